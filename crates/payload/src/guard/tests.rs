use serde_json::{Value, json};

use super::admission::breakage;
use super::blocked::BlockedPod;
use super::census::Census;
use super::pod::GuardedPod;
use super::policies::PodPolicies;
use super::trial_run::verdict;
use crate::apply::check::immutable_field;
use crate::model::error::ApiError;
use crate::model::guard::{GuardConfig, allow_permits, inject, obstacles, strip};
use crate::model::object::ObjectId;
use crate::model::observer::Verb;
use crate::{Catalog, Kind, Owner, Plan, Reach, SourceText, parse};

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
fn only_a_fault_of_the_guard_fails_a_trial() {
    let pod = |state| json!({"metadata": {"name": "t"}, "status": {"containerStatuses": [{"name": "flagship-guard", "state": state}]}});
    let waiting = |reason| pod(json!({"waiting": {"reason": reason}}));
    let rejected =
        |reason| json!({"metadata": {"name": "t"}, "status": {"phase": "Failed", "reason": reason}});
    let silent = pod(json!({"terminated": {"exitCode": 1, "message": "no answer\n"}}));
    for (pod, is_late, expected) in [
        (pod(json!({"terminated": {"exitCode": 0}})), false, "Some(Ok(()))"),
        (silent, false, "Some(Err(Failed(\"no answer\""),
        (waiting("ImagePullBackOff"), false, "None"),
        (waiting("ImagePullBackOff"), true, "Some(Err(Failed(\"pod t: ImagePullBackOff\""),
        (waiting("ContainerCreating"), true, "Some(Err(Inconclusive"),
        (rejected("OutOfcpu"), false, "Some(Err(NodeFull"),
        (rejected("OutOfpods"), false, "Some(Err(NodeFull"),
        (rejected("Evicted"), false, "Some(Err(Inconclusive"),
        (Value::Null, false, "Some(Err(Inconclusive"),
    ] {
        let verdict = format!("{:?}", verdict(&pod, is_late));
        assert!(verdict.starts_with(expected), "{pod}: {verdict}");
    }
}

#[test]
fn changes_at_admission_that_break_the_guard_are_named() {
    let sent = guarded(template()).unwrap();
    let installer = &sent["spec"]["initContainers"][0];
    let sidecar = json!({"name": "istio-init"});
    for (path, value, expected) in [
        ("/spec/initContainers", json!([sidecar, installer]), None),
        ("/spec/initContainers/0/image", json!("mirror/flagship:1"), None),
        ("/spec/containers/0/command/5", json!("vault-env"), None),
        ("/spec/containers/0/command/0", json!("tini"), Some("command of container db")),
        ("/spec/containers/0/volumeMounts", json!([]), Some("no longer mounts")),
        ("/spec/initContainers", json!([sidecar]), Some("is removed")),
        ("/spec/initContainers", json!([sent["spec"]["containers"][0], installer]), Some("starts before")),
        ("/spec/initContainers/0/env", json!([]), Some("POD_UID")),
        ("/metadata/labels", json!({"app": "db"}), Some("label")),
    ] {
        let mut admitted = sent.clone();
        *admitted.pointer_mut(path).unwrap() = value;
        match (breakage(&sent, &admitted), expected) {
            (Some(found), Some(expected)) => assert!(found.contains(expected), "{found}"),
            (found, expected) => assert_eq!(found.as_deref(), expected, "{path}"),
        }
    }
}

#[test]
fn a_pod_is_blocked_only_by_its_guard() {
    let exit = |code| json!({"terminated": {"exitCode": code}});
    let waiting = |reason| json!({"waiting": {"reason": reason}});
    for (name, state, last, shares_pids, is_blocked) in [
        ("flagship-guard", waiting("ImagePullBackOff"), json!({}), false, true),
        ("flagship-guard", waiting("PodInitializing"), json!({}), false, false),
        ("flagship-guard", exit(0), exit(88), false, false),
        ("db", waiting("ImagePullBackOff"), json!({}), false, false),
        ("db", waiting("CrashLoopBackOff"), exit(88), false, true),
        ("db", waiting("CrashLoopBackOff"), exit(2), false, false),
        ("db", waiting("CrashLoopBackOff"), exit(2), true, true),
        ("sidecar", exit(88), json!({}), false, false),
    ] {
        let mut pod = guarded(template()).unwrap();
        pod["spec"]["shareProcessNamespace"] = shares_pids.into();
        pod["metadata"]["ownerReferences"] =
            json!([{"apiVersion": "batch/v1", "kind": "Job", "name": "daily-2911"}]);
        pod["status"] = json!({"containerStatuses": [{"name": name, "state": state, "lastState": last}]});
        let blocked = BlockedPod::of(&pod);
        assert_eq!(blocked.is_some(), is_blocked, "{}", pod["status"]);
        assert!(blocked.is_none_or(|pod| pod.belongs_to(&ObjectId::new("batch", "CronJob", "", "daily"))));
    }
}

#[test]
fn a_trial_depends_on_the_policies_that_the_daemon_cannot_open() {
    let pods = json!({"matchConstraints": {"resourceRules": [{"resources": ["pods"]}]}});
    for (group, kind, namespace, spec, counts) in [
        ("networking.k8s.io", "NetworkPolicy", "shop", json!({"policyTypes": ["Egress"]}), false),
        ("networking.k8s.io", "NetworkPolicy", "daemon", json!({"policyTypes": ["Ingress"]}), true),
        ("cilium.io", "CiliumNetworkPolicy", "shop", json!({"egressDeny": [{}]}), true),
        ("cilium.io", "CiliumNetworkPolicy", "other", json!({"egress": [{}]}), false),
        ("projectcalico.org", "NetworkPolicy", "shop", json!({"types": ["Egress"]}), true),
        ("projectcalico.org", "NetworkPolicy", "shop", json!({"types": ["Ingress"]}), false),
        ("projectcalico.org", "StagedNetworkPolicy", "shop", json!({"types": ["Egress"]}), false),
        (
            "kyverno.io",
            "ClusterPolicy",
            "",
            json!({"rules": [{"generate": {"kind": "NetworkPolicy"}}]}),
            true,
        ),
        ("kyverno.io", "ClusterPolicy", "", json!({"rules": [{"generate": {"kind": "Secret"}}]}), false),
        ("policy.networking.k8s.io", "AdminNetworkPolicy", "", json!({"ingress": [{}]}), true),
        ("admissionregistration.k8s.io", "MutatingAdmissionPolicy", "", pods, true),
        ("admissionregistration.k8s.io", "MutatingAdmissionPolicy", "", json!({}), false),
    ] {
        let mut catalog = Catalog::default();
        let resource =
            kube::core::ApiResource::from_gvk(&kube::core::GroupVersionKind::gvk(group, "v1", kind));
        catalog.add(Kind { resource, namespaced: !namespace.is_empty() });
        let mut policy = json!({"apiVersion": format!("{group}/v1"), "kind": kind, "metadata": {"name": "p"}, "spec": spec});
        if !namespace.is_empty() {
            policy["metadata"]["namespace"] = namespace.into();
        }
        let manifests = parse(&[SourceText { origin: "test".into(), text: policy.to_string() }]).unwrap();
        let owner = Owner { namespace: "shop".into(), name: "east".into() };
        let plan = Plan::build(manifests, &catalog, owner, Reach { cross_namespace: true }).unwrap();
        assert_eq!(
            PodPolicies::of(&plan, Some("daemon")).affecting("shop").len(),
            usize::from(counts),
            "{policy}"
        );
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
