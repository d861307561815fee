use serde_json::{Value, json};

use super::census::Census;
use super::pod::GuardedPod;
use super::trial::{is_node_full, verdict};
use crate::apply::check::immutable_field;
use crate::model::error::ApiError;
use crate::model::guard::{GuardConfig, allow_permits, inject, obstacles, strip};
use crate::model::object::ObjectId;
use crate::model::observer::Verb;

fn template() -> Value {
    json!({
        "metadata": {"labels": {"app": "db"}, "annotations": {"a": "b"}},
        "spec": {"containers": [{"name": "db", "image": "db:1", "command": ["tini", "--", "db"],
            "resources": {"limits": {"cpu": "1", "example.com/gpu": 1}}}]},
    })
}

fn guarded(mut template: Value) -> Option<Value> {
    let config =
        GuardConfig { image: "flagship:1".into(), address: "10.96.0.9:9991".into(), key: "ab".into() };
    inject(&mut template, &config, "shop.east", true).map(|()| template)
}

/// A difference here would restart every guarded pod when the daemon is upgraded.
#[test]
fn the_guarded_template_is_frozen() {
    let installer = json!({
        "name": "flagship-guard", "image": "flagship:1", "imagePullPolicy": "IfNotPresent",
        "command": ["/flagship-guard", "install", "--dir", "/.flagship-guard", "--address", "10.96.0.9:9991", "--key", "ab"],
        "env": [{"name": "POD_UID", "valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.uid"}}}],
        "resources": {"limits": {"cpu": "1"}},
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
            "readOnlyRootFilesystem": true, "runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
        "volumeMounts": [{"name": "flagship-guard", "mountPath": "/.flagship-guard"}],
    });
    let expected = json!({
        "metadata": {
            "labels": {"app": "db", "kube-vip.io/guard": "shop.east"},
            "annotations": {"a": "b", "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes": "flagship-guard"},
        },
        "spec": {
            "initContainers": [installer],
            "containers": [{
                "name": "db", "image": "db:1", "resources": {"limits": {"cpu": "1", "example.com/gpu": 1}},
                "command": ["/.flagship-guard/flagship-guard", "run", "--termination-log", "/dev/termination-log", "--", "tini", "--", "db"],
                "volumeMounts": [{"name": "flagship-guard", "mountPath": "/.flagship-guard", "readOnly": true}],
            }],
            "volumes": [{"name": "flagship-guard", "emptyDir": {}}],
            "schedulingGates": [{"name": "kube-vip.io/guard"}],
        },
    });
    assert_eq!(guarded(template()), Some(expected));
}

#[test]
fn an_export_loses_its_guard() {
    let mut exported = guarded(template()).unwrap();
    strip(&mut exported);
    assert_eq!(exported, template());
}

#[test]
fn malformed_templates_are_left_to_the_api_server() {
    for path in [
        "/metadata",
        "/metadata/labels",
        "/metadata/annotations",
        "/spec",
        "/spec/containers/0",
        "/spec/containers/0/command",
    ] {
        let (mut plain, mut exported) = (template(), guarded(template()).unwrap());
        for template in [&mut plain, &mut exported] {
            *template.pointer_mut(path).unwrap() = "text".into();
        }
        strip(&mut exported);
        assert_eq!(guarded(plain), None, "{path}");
    }
}

#[test]
fn every_container_that_cannot_be_guarded_is_named() {
    let pod = json!({"metadata": {"annotations": {"kube-vip.io/guard-exempt": "proxy"}}, "spec": {
        "shareProcessNamespace": true,
        "initContainers": [{"name": "setup", "command": []}],
        "containers": [{"name": "s6", "command": ["/init"]}, {"name": "proxy"}, {"name": "fine", "command": ["x"]}],
    }});
    let found = obstacles(&pod);
    let starts = ["shareProcessNamespace", "container setup has no command", "container s6 runs /init"];
    assert!(
        found.len() == 3 && found.iter().zip(starts).all(|(one, start)| one.starts_with(start)),
        "{found:?}"
    );
}

#[test]
fn only_policies_that_restrict_egress_are_opened() {
    for (spec, rules) in [
        (json!({"policyTypes": ["Egress"]}), 1),
        (json!({"egress": [{"ports": [{"port": 53}]}]}), 2),
        (json!({"policyTypes": ["Ingress"]}), 0),
        (json!({"egress": []}), 0),
    ] {
        let mut policy = json!({"spec": spec});
        allow_permits(&mut policy);
        assert_eq!(allow_permits(&mut policy), None);
        assert_eq!(policy["spec"]["egress"].as_array().map_or(0, Vec::len), rules, "{policy}");
    }
}

#[test]
fn a_sidecar_from_a_webhook_leaves_its_pod_unguarded() {
    let mut pod = guarded(template()).unwrap();
    pod["spec"]["containers"].as_array_mut().unwrap().push(json!({"name": "istio-proxy"}));
    let mut census = Census::default();
    census.add_pod(&ObjectId::new("", "Pod", "shop", "db-0"), &pod, false);
    assert!(!GuardedPod::of(&pod).is_covered && census.unguarded_pods[0].contains("container istio-proxy"));
    pod["metadata"]["annotations"]["kube-vip.io/guard-exempt"] = "istio-proxy".into();
    assert!(GuardedPod::of(&pod).is_covered);
}

#[test]
fn only_the_kubelet_ends_a_pod() {
    let mut pod = guarded(template()).unwrap();
    for (state, has_ended) in [("running", false), ("terminated", true)] {
        pod["status"] =
            json!({"phase": "Failed", "containerStatuses": [{"name": "db", "state": {state: {}}}]});
        assert_eq!(GuardedPod::of(&pod).has_ended, has_ended);
    }
}

#[test]
fn a_trial_is_judged_by_its_container() {
    let pod = |state| json!({"metadata": {"name": "t"}, "status": {"containerStatuses": [{"name": "flagship-guard", "state": state}]}});
    assert_eq!(verdict(&pod(json!({"terminated": {"exitCode": 0}})), false), Some(Ok(())));
    let silent = pod(json!({"terminated": {"exitCode": 1, "message": "no answer\n"}}));
    assert_eq!(verdict(&silent, false), Some(Err("no answer".into())));
    let pulling = pod(json!({"waiting": {"reason": "ImagePullBackOff"}}));
    assert_eq!(verdict(&pulling, false), None);
    assert_eq!(verdict(&pulling, true), Some(Err("pod t: ImagePullBackOff".into())));
}

#[test]
fn a_full_node_is_recognized_by_the_kubelets_reason() {
    for (reason, is_full) in [("OutOfcpu", true), ("OutOfpods", true), ("DeadlineExceeded", false)] {
        let pod = json!({"status": {"phase": "Failed", "reason": reason}});
        assert_eq!(is_node_full(&pod), is_full, "{reason}");
    }
}

#[test]
fn a_refusal_that_quotes_a_long_template_names_the_immutable_field() {
    let quoted = "é".repeat(2000);
    let message = format!("Job.batch once is invalid: spec.template: {quoted}: field is immutable");
    let status = kube::core::Status::failure(&message, "Invalid").with_code(422);
    let error = ApiError::from_kube(Verb::DryRun, "Job shop/once".into(), &kube::Error::Api(status.boxed()));
    assert_eq!(immutable_field(&error).as_deref(), Some("spec.template"));
}
