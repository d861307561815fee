//! `flagship install --check`: what a cluster lacks for an installation. Changes nothing.

mod pod;

use std::collections::BTreeSet;

use futures::future::try_join_all;
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use kube::api::{Api, DynamicObject, Patch, PatchParams, PostParams};
use serde_json::Value;

use super::args::{Installation, ServiceType};
use super::migrate::Predecessor;
use super::objects::{Named, found, items, kind, list};
use super::verify::address;
use super::{SYSTEM, service, service_type};
use crate::check::report::{Finding, Topic};
use crate::cluster::{Cluster, ClusterError};
use crate::style::counted;

pub(super) const VERDICTS: [&str; 3] =
    ["ready to install", "ready to install, with warnings", "not ready to install"];

/// The first Kubernetes that serves aggregated discovery, by which the daemon learns a cluster's kinds.
const OLDEST: (u32, u32) = (1, 27);
/// The one that the tests run on.
const NEWEST: (u32, u32) = (1, 36);
/// The first one with ValidatingAdmissionPolicies.
const FENCING_SINCE: (u32, u32) = (1, 30);
/// What `kubectl apply` does to an object.
const VERBS: [&str; 3] = ["get", "create", "patch"];

pub(crate) async fn findings(
    cluster: &Cluster,
    chosen: &Installation,
    manifests: &[Value],
) -> Result<Vec<Finding>, ClusterError> {
    let server = cluster.call(cluster.client.apiserver_version()).await?;
    let mut findings = vec![version(&server.git_version, chosen.fencing)];
    let mut add = |topic, what: &str, found: Result<Finding, ClusterError>| {
        findings.push(found.unwrap_or_else(|error| {
            let message = format!("{what} could not be checked: {}", error.what);
            Finding::warn(topic, message, "run this again as a cluster administrator")
        }));
    };
    add(Topic::Clusters, "the nodes", nodes(cluster, chosen.replicas).await);
    add(Topic::Objects, "leftovers of the proof of concept", predecessor(cluster).await);
    for name in chosen.namespaces.iter().filter(|name| *name != SYSTEM) {
        add(Topic::Objects, "a payload namespace", namespace(cluster, name).await);
    }
    add(Topic::Objects, "admission of the daemon's pod", pod::admission(cluster, manifests).await);
    if chosen.service_type == ServiceType::LoadBalancer {
        add(Topic::Links, "the load balancer", load_balancer(cluster).await);
        if let Ok(Some(now)) = service_type(cluster).await
            && now != "LoadBalancer"
        {
            let message =
                format!("{} has type {now} and would become a LoadBalancer, which may be public", service());
            findings.push(Finding::warn(
                Topic::Links,
                message,
                format!("to keep the type, pass --service-type {now}"),
            ));
        }
    }
    findings.push(rights(cluster, manifests).await?);
    Ok(findings)
}

fn version(told: &str, fencing: bool) -> Finding {
    let mut numbers = told.trim_start_matches('v').split('.').map(|number| number.parse::<u32>().ok());
    let supported = format!("{}.{} to {}.{}", OLDEST.0, OLDEST.1, NEWEST.0, NEWEST.1);
    // A build without version information reports 0.0.
    match numbers.next().flatten().zip(numbers.next().flatten()).filter(|version| *version != (0, 0)) {
        Some(version) if version < OLDEST => Finding::fail(
            Topic::Clusters,
            format!("Kubernetes {told} is too old: Flagship supports {supported}"),
            "upgrade the cluster",
        ),
        Some(version) if fencing && version < FENCING_SINCE => Finding::fail(
            Topic::Clusters,
            format!("Kubernetes {told} has no ValidatingAdmissionPolicy, which --fencing needs"),
            format!("upgrade to {}.{}, or install without --fencing", FENCING_SINCE.0, FENCING_SINCE.1),
        ),
        Some(version) if version <= NEWEST => {
            Finding::ok(Topic::Clusters, format!("Kubernetes {told} is supported"))
        }
        _ => Finding::warn(
            Topic::Clusters,
            format!("Kubernetes {told} is untested: Flagship supports {supported}"),
            "test a failover before you rely on it",
        ),
    }
}

async fn nodes(cluster: &Cluster, replicas: u16) -> Result<Finding, ClusterError> {
    let nodes = list(cluster, &kind("v1", "Node"), "", "kubernetes.io/os=linux").await?;
    Ok(match (nodes.iter().filter(|(_, node)| takes_pods(node)).count(), replicas) {
        (0, _) => Finding::fail(
            Topic::Clusters,
            "no Linux node is ready, schedulable and untainted",
            format!("inspect the nodes: {} describe nodes", cluster.kubectl),
        ),
        (_, 1) => Finding::warn(
            Topic::Clusters,
            "with one replica, nothing stops the payload in this cluster if the daemon fails",
            "if the payload must never run in two clusters, omit --replicas to get two replicas",
        ),
        (1, _) => Finding::warn(
            Topic::Clusters,
            "only one node is schedulable, so all replicas fail if that node fails",
            "if the payload must never run in two clusters, add a node so that one replica survives",
        ),
        (usable, _) => {
            Finding::ok(Topic::Clusters, format!("{usable} nodes are schedulable for {replicas} replicas"))
        }
    })
}

fn takes_pods(node: &DynamicObject) -> bool {
    let (spec, status) = (&node.data["spec"], &node.data["status"]);
    items(&status["conditions"])
        .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
        && spec["unschedulable"] != true
        && items(&spec["taints"]).all(|taint| taint["effect"] == "PreferNoSchedule")
}

async fn predecessor(cluster: &Cluster) -> Result<Finding, ClusterError> {
    let left = Predecessor::find(cluster).await?;
    let Some(first) = left.all().next() else {
        return Ok(Finding::ok(
            Topic::Objects,
            "the earlier proof of concept (kube-vip-multi-cluster) is not installed",
        ));
    };
    let message = match left.wildcard.is_empty() {
        true => format!("the earlier proof of concept is still installed: found {first}"),
        false => format!(
            "the earlier proof of concept is still installed, and its {first} grants the daemon all permissions"
        ),
    };
    Ok(Finding::fail(Topic::Objects, message, "preview its removal: flagship migrate --dry-run"))
}

async fn namespace(cluster: &Cluster, name: &str) -> Result<Finding, ClusterError> {
    let namespace = Named::new(kind("v1", "Namespace"), "", name);
    Ok(match namespace.get(cluster).await? {
        Some(_) => Finding::ok(Topic::Objects, format!("payload namespace {name} exists")),
        None => Finding::fail(
            Topic::Objects,
            format!("payload namespace {name} does not exist"),
            format!("create it: {}", namespace.kubectl(cluster, "create")),
        ),
    })
}

/// Looks at existing Services: creating one as a test would cost money in a cloud.
async fn load_balancer(cluster: &Cluster) -> Result<Finding, ClusterError> {
    let ours = service();
    let mut services = list(cluster, &ours.kind, "", "").await?;
    services.retain(|(_, service)| service.data["spec"]["type"] == "LoadBalancer");
    if services.iter().any(|(name, _)| *name == ours) {
        services.retain(|(name, _)| *name == ours);
    }
    if let Some((name, address)) = services.iter().find_map(|(name, it)| Some((name, address(&it.data)?))) {
        return Ok(Finding::ok(
            Topic::Links,
            format!("a load balancer assigned the address {address} to {name}"),
        ));
    }
    let message = match services.first() {
        Some((name, _)) => format!("no load balancer has given {name} an external address"),
        None => "cannot tell whether there is a load balancer: no Service uses one yet".into(),
    };
    Ok(Finding::warn(
        Topic::Links,
        message,
        "if the cluster has no load balancer, install with --service-type NodePort",
    ))
}

async fn rights(cluster: &Cluster, manifests: &[Value]) -> Result<Finding, ClusterError> {
    let mut denied = BTreeSet::new();
    for object in manifests.iter().map(Named::of_manifest) {
        if try_join_all(VERBS.map(|verb| may(cluster, verb, &object))).await?.contains(&false) {
            denied.insert(object.kind.plural);
        }
    }
    let ask = "ask a cluster administrator to install Flagship";
    if !denied.is_empty() {
        let message = format!("you lack the RBAC permissions to apply {}", Vec::from_iter(denied).join(", "));
        return Ok(Finding::fail(Topic::Rights, message, ask));
    }
    // Only a dry run reveals admission rejections and RBAC escalation. It cannot test objects whose namespace does not
    // exist yet.
    let params = PatchParams::apply("kubectl").force().dry_run();
    let mut tried = 0;
    for manifest in manifests {
        let object = Named::of_manifest(manifest);
        match cluster
            .call(found(object.api(cluster).patch(&object.name, &params, &Patch::Apply(manifest))))
            .await
        {
            Ok(answer) => tried += usize::from(answer.is_some()),
            Err(error) => {
                let message = format!("a dry run of {object} failed: {}", error.what);
                return Ok(Finding::fail(Topic::Rights, message, format!("fix that, or {ask}")));
            }
        }
    }
    let all = counted(manifests.len(), "object");
    Ok(Finding::ok(
        Topic::Rights,
        format!("you have permission to apply all {all}; {tried} could be tested in a dry run, and passed"),
    ))
}

async fn may(cluster: &Cluster, verb: &str, object: &Named) -> Result<bool, ClusterError> {
    let attributes = ResourceAttributes {
        verb: Some(verb.into()),
        group: Some(object.kind.group.clone()),
        resource: Some(object.kind.plural.clone()),
        namespace: Some(object.namespace.clone()),
        // A request to create has no name yet.
        name: (verb != "create").then(|| object.name.clone()),
        ..ResourceAttributes::default()
    };
    let spec = SelfSubjectAccessReviewSpec { resource_attributes: Some(attributes), ..Default::default() };
    let review = SelfSubjectAccessReview { spec, ..Default::default() };
    let api: Api<SelfSubjectAccessReview> = Api::all(cluster.client.clone());
    let answer = cluster.call(api.create(&PostParams::default(), &review)).await?;
    Ok(answer.status.is_some_and(|status| status.allowed))
}
