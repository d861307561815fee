use super::*;

fn live(kind: &str, authored: &Value, spec: &Value) -> (ObjectId, Value) {
    let managers = json!([
        {"manager": "kubectl-client-side-apply", "operation": "Update", "fieldsV1": {"f:spec": authored}},
        {"manager": "kube-controller-manager", "operation": "Update", "fieldsV1": {"f:spec": {"f:volumeName": {}}}},
    ]);
    let metadata = json!({"name": "shop", "namespace": "shop", "uid": "u", "resourceVersion": "7", "managedFields": managers,
        "finalizers": ["example.com/cleanup"], "labels": {MULTICLUSTER_LABEL: "shop.old"},
        "annotations": {"kubectl.kubernetes.io/last-applied-configuration": "{}"}});
    let object = json!({"apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": spec, "status": {}});
    (ObjectId::new("", kind, "shop", "shop"), object)
}

#[test]
fn assigned_fields_go_and_authored_ones_stay() {
    let port = |port: u16| json!({"port": port, "protocol": "TCP", "nodePort": 30000 + port});
    let spec = json!({"clusterIP": "10.0.0.1", "clusterIPs": ["10.0.0.1"], "ipFamilies": ["IPv4"],
        "sessionAffinity": "None", "ports": [port(80), port(443)]});
    let authored = json!({"f:ports": {r#"k:{"port":443,"protocol":"TCP"}"#: {"f:nodePort": {}}}});
    let (id, service) = live("Service", &authored, &spec);
    let spec = json!({"sessionAffinity": "None", "ports": [{"port": 80, "protocol": "TCP"}, port(443)]});
    assert_eq!(
        export(&id, &service),
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "shop"}, "spec": spec})
    );

    let (id, headless) = live("Service", &json!({}), &json!({"clusterIP": "None", "clusterIPs": ["None"]}));
    assert_eq!(export(&id, &headless)["spec"], json!({"clusterIP": "None"}));

    let spec = json!({"volumeName": "pvc-1", "storageClassName": "fast"});
    let (id, defaulted) = live("PersistentVolumeClaim", &json!({}), &spec);
    assert_eq!(export(&id, &defaulted)["spec"], json!({}));
    let (id, pinned) =
        live("PersistentVolumeClaim", &json!({"f:volumeName": {}, "f:storageClassName": {}}), &spec);
    assert_eq!(export(&id, &pinned)["spec"], spec);
}

#[test]
fn a_workload_names_what_it_needs_even_when_scaled_to_zero() {
    let pod = json!({
        "serviceAccountName": "shop", "imagePullSecrets": [{"name": "registry"}],
        "volumes": [{"persistentVolumeClaim": {"claimName": "data"}}, {"configMap": {"name": "kube-root-ca.crt"}}],
        "containers": [{"envFrom": [{"secretRef": {"name": "db"}}, {"configMapRef": {"name": "extra", "optional": true}}]}],
    });
    let body = json!({"spec": {"replicas": 0, "template": {"spec": pod}}});
    let found = dependencies(&ObjectId::new("apps", "Deployment", "shop", "shop"), &body);
    let found: Vec<_> = found.iter().map(|(id, required)| (id.name.as_str(), *required)).collect();
    assert_eq!(found, [("extra", false), ("data", true), ("db", true), ("registry", false), ("shop", true)]);
}

#[test]
fn backends_in_other_namespaces_do_not_count() {
    let route =
        json!({"spec": {"rules": [{"backendRefs": [{"name": "a"}, {"name": "b", "namespace": "other"}]}]}});
    assert_eq!(
        backends(&ObjectId::new("gateway.networking.k8s.io", "HTTPRoute", "shop", "r"), &route),
        ["a"]
    );
    let ingress =
        json!({"spec": {"rules": [{"http": {"paths": [{"backend": {"service": {"name": "a"}}}]}}]}});
    assert_eq!(backends(&ObjectId::new("networking.k8s.io", "Ingress", "shop", "i"), &ingress), ["a"]);
}

#[test]
fn what_a_controller_wrote_goes_and_a_persons_edit_stays() {
    let (id, mut service) =
        live("Service", &json!({}), &json!({"loadBalancerIP": "192.0.2.1", "type": "LoadBalancer"}));
    service["metadata"]["annotations"] =
        json!({"lb.example.com/address": "192.0.2.1", "lb.example.com/internal": "true"});
    let wrote = |manager: &str, key: &str, spec: Value| json!({"manager": manager, "fieldsV1": {"f:metadata": {"f:annotations": {format!("f:{key}"): {}}}, "f:spec": spec}});
    service["metadata"]["managedFields"].as_array_mut().unwrap().extend([
        wrote("cloud-provider", "lb.example.com/address", json!({"f:loadBalancerIP": {}})),
        wrote("an-editor", "lb.example.com/internal", json!({})),
    ]);
    let exported = export(&id, &service);
    assert_eq!(exported["metadata"]["annotations"], json!({"lb.example.com/internal": "true"}));
    assert_eq!(exported["spec"], json!({"type": "LoadBalancer"}));
}
