//! The manifests of an installation: the files of `deploy/`, with what was chosen written into them.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::PAYLOADS;
use super::args::{Installation, ServiceType};
use crate::exit::{Exit, Stop};

const INSTALL: &str = include_str!("../../../../deploy/install.yaml");
const SERVICE: &str = include_str!("../../../../deploy/service.yaml");
const WITNESS: &str = include_str!("../../../../deploy/witness/witness.yaml");
const FENCING: &str = include_str!("../../../../deploy/extra/fencing.yaml");

const HEAD: &str = "\
# Made by `flagship install`, for `kubectl apply -f -`. Remove it with `flagship uninstall`: `kubectl delete` would
# leave the payload running here while another cluster starts it.
";

/// All objects, in the order in which they are applied.
pub(crate) fn objects(chosen: &Installation) -> Result<Vec<Value>, Stop> {
    if chosen.load_balancer_ip.is_some() && chosen.service_type != ServiceType::LoadBalancer {
        return Err(Stop::new(Exit::Usage, "--load-balancer-ip requires --service-type LoadBalancer"));
    }
    let mut objects = Vec::new();
    for source in [INSTALL, SERVICE].into_iter().chain(chosen.fencing.then_some(FENCING)) {
        for object in serde_saphyr::from_multiple::<Value>(source).map_err(broken)? {
            match object["kind"].as_str() {
                Some("Deployment") => objects.push(deployment(object, chosen)),
                Some("Service") if !is_guard(&object) => objects.push(service(object, chosen)),
                _ if object["metadata"]["name"] == PAYLOADS => objects.extend(bindings(&object, chosen)),
                _ => objects.push(object),
            }
        }
    }
    // The CRD stays last: deploy/kustomization.yaml says why. The first Service is the one for peers.
    objects.sort_by_key(|object| (object["kind"] == "CustomResourceDefinition", is_guard(object)));
    Ok(objects)
}

/// Whether this is the guard's Service, which is never exposed outside the cluster.
pub(crate) fn is_guard(object: &Value) -> bool {
    object["metadata"]["name"] == flagship_k8s_api::GUARD_NAME
}

/// The objects of a witness with a cluster identity, which is told its name by the environment.
pub(crate) fn witness(chosen: &Installation) -> Result<Vec<Value>, Stop> {
    let objects = serde_saphyr::from_multiple::<Value>(WITNESS).map_err(broken)?.into_iter();
    let adapt = |mut object: Value| match object["kind"].as_str() {
        Some("Deployment") => {
            if let Some(args) = object["spec"]["template"]["spec"]["containers"][0]["args"].as_array_mut() {
                let is_of_one_fleet = |arg: &str| arg.starts_with("--callsign") || arg.starts_with("--fleet");
                args.retain(|arg| !arg.as_str().is_some_and(is_of_one_fleet));
            }
            with_image(object, chosen)
        }
        Some("Service") => service(object, chosen),
        _ => object,
    };
    Ok(objects.map(adapt).collect())
}

/// The RoleBinding that lets the daemon apply payloads in a namespace.
pub(crate) fn payload_binding(namespace: &str) -> Result<Value, Stop> {
    let mut objects = objects(&Installation::for_namespace(namespace))?.into_iter();
    objects.find(|object| object["metadata"]["name"] == PAYLOADS).ok_or_else(|| broken("no RoleBinding"))
}

pub(super) fn yaml(objects: &[Value]) -> Result<String, Stop> {
    Ok(format!("{HEAD}{}", crate::writer::yaml(objects)?))
}

fn with_image(mut deployment: Value, chosen: &Installation) -> Value {
    let pod = &mut deployment["spec"]["template"]["spec"];
    if let Some(secret) = &chosen.image_pull_secret {
        pod["imagePullSecrets"] = json!([{"name": secret}]);
    }
    pod["containers"][0]["image"] = json!(chosen.image);
    deployment
}

fn deployment(deployment: Value, chosen: &Installation) -> Value {
    let mut deployment = with_image(deployment, chosen);
    deployment["spec"]["replicas"] = json!(chosen.replicas);
    let container = &mut deployment["spec"]["template"]["spec"]["containers"][0];
    if let Some(args) = container["args"].as_array_mut() {
        args.extend(chosen.allow_cross_namespace.then(|| json!("--allow-cross-namespace")));
        args.extend(chosen.cluster_name.iter().map(|name| json!(format!("--cluster-name={name}"))));
        args.extend(
            chosen.cluster_address.iter().map(|address| json!(format!("--cluster-address={address}"))),
        );
        args.extend(chosen.peers.iter().map(|peer| json!(format!("--peer={peer}"))));
    }
    deployment
}

fn service(mut service: Value, chosen: &Installation) -> Value {
    service["spec"]["type"] = json!(chosen.service_type);
    if let Some(address) = chosen.load_balancer_ip {
        service["spec"]["loadBalancerIP"] = json!(address);
    }
    for (key, value) in &chosen.service_annotations {
        service["metadata"]["annotations"][key] = json!(value);
    }
    service
}

fn bindings(binding: &Value, chosen: &Installation) -> impl Iterator<Item = Value> {
    BTreeSet::from_iter(&chosen.namespaces).into_iter().map(|namespace| {
        let mut binding = binding.clone();
        binding["metadata"]["namespace"] = json!(namespace);
        binding
    })
}

fn broken(error: impl std::fmt::Display) -> Stop {
    Stop::failure(format!("cannot render the manifests: {error}"))
}
