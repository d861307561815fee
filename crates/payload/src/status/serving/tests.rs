use flagship_k8s_api::MIN_AVAILABLE_ANNOTATION;
use serde_json::json;

use super::Availability::{Current, Idle, Ignored, OldPods, Unavailable};
use super::workload::{builtin, custom, decisive};
use super::*;
use crate::status::readiness::{Readiness, assess};

fn id(kind: &str) -> ObjectId {
    let (kind, group) = kind.split_once('.').unwrap_or((kind, ""));
    ObjectId { group: group.into(), kind: kind.into(), namespace: "default".into(), name: "web".into() }
}

fn replicas(desired: u64, all: u64, updated: u64, available: u64) -> Value {
    json!({"metadata": {"generation": 2}, "spec": {"replicas": desired}, "status": {"observedGeneration": 2,
        "replicas": all, "updatedReplicas": updated, "availableReplicas": available, "readyReplicas": available}})
}

fn with_ready(status: &str) -> Value {
    json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": status}]}})
}

fn annotated(mut live: Value, threshold: &str) -> Value {
    live["metadata"]["annotations"][MIN_AVAILABLE_ANNOTATION] = threshold.into();
    live
}

fn judge(kind: &str, live: &Value) -> Option<Availability> {
    builtin(&id(kind), live, None, &[]).map(|workload| workload.availability)
}

fn serves(workloads: Vec<Workload>) -> bool {
    decisive(workloads).iter().all(|workload| workload.availability != Unavailable)
}

#[test]
fn one_available_pod_of_any_revision_serves() {
    for kind in ["Deployment.apps", "StatefulSet.apps"] {
        assert_eq!(judge(kind, &replicas(3, 3, 3, 1)), Some(Current));
        assert_eq!(judge(kind, &replicas(3, 4, 1, 3)), Some(OldPods));
        assert_eq!(judge(kind, &replicas(3, 3, 3, 0)), Some(Unavailable));
        assert_eq!(judge(kind, &replicas(0, 0, 0, 0)), Some(Idle));
        let mut edited = replicas(3, 3, 3, 3);
        edited["metadata"]["generation"] = 3.into();
        assert_eq!(judge(kind, &edited), Some(OldPods), "the status predates the edit");
    }
    for kind in ["Deployment.apps", "DaemonSet.apps", "ReplicaSet.apps", "ReplicationController", "Pod"] {
        for live in [Value::Null, json!({}), json!({"status": "garbage", "spec": []})] {
            assert_eq!(judge(kind, &live), Some(Unavailable), "{kind} {live}");
        }
    }
    assert_eq!(judge("Pod", &with_ready("True")), Some(Current));
    assert_eq!(judge("Pod", &json!({"spec": {"restartPolicy": "Never"}})), None);
    assert_eq!(judge("Deployment.apps", &json!({"spec": {"paused": true}})), Some(Idle));
}

#[test]
fn nothing_is_ready_without_a_running_pod() {
    let is_ready = |kind: &str, live: &Value| assess(&id(kind).group_kind(), live) == Readiness::Ready;
    for strategy in [json!({"type": "OnDelete"}), json!({"rollingUpdate": {"partition": 5}})] {
        for available in [0, 2] {
            let mut live = replicas(2, 2, 0, available);
            live["spec"]["updateStrategy"] = strategy.clone();
            assert_eq!(is_ready("StatefulSet.apps", &live), available == 2, "{live}");
        }
    }
    let job = |ready: u64| json!({"status": {"startTime": "x", "ready": ready}});
    assert!(!is_ready("Job.batch", &job(0)) && is_ready("Job.batch", &job(1)));
}

#[test]
fn the_annotation_raises_the_threshold_or_exempts() {
    for (threshold, available, expected) in [
        ("2", 1, Unavailable),
        ("2", 2, Current),
        ("9", 3, Current),
        ("50%", 1, Unavailable),
        ("50%", 2, Current),
        ("0", 0, Ignored),
        ("101%", 1, Current),
        ("-1", 0, Unavailable),
    ] {
        let live = annotated(replicas(3, 3, 3, available), threshold);
        assert_eq!(judge("Deployment.apps", &live), Some(expected), "{threshold} with {available}");
    }
}

#[test]
fn objects_without_pods_count_only_in_a_payload_without_workloads() {
    let web = Vec::from_iter(builtin(&id("Deployment.apps"), &replicas(1, 1, 1, 1), None, &[]));
    let beside_web = |other: Vec<Workload>| serves([other, web.clone()].concat());
    let no_nodes = builtin(&id("DaemonSet.apps"), &json!({"status": {"observedGeneration": 1}}), None, &[]);
    let certificate = |live| custom(&id("Certificate.cert-manager.io"), &live, &[]);
    for podless in [Vec::from_iter(no_nodes), certificate(with_ready("False"))] {
        assert!(!serves(podless.clone()) && beside_web(podless));
    }
    assert!(!beside_web(certificate(annotated(with_ready("False"), "1"))));
    for (spec, is_ignored) in
        [(json!({"instances": 3}), false), (json!({"replicas": 3, "partitions": 1}), true)]
    {
        let live = json!({"spec": spec, "status": with_ready("False")["status"]});
        assert_eq!(beside_web(custom(&id("Thing.example.org"), &live, &[])), is_ignored, "{spec}");
    }
    let never_installed = custom(&id("HelmRelease.helm.toolkit.fluxcd.io"), &with_ready("False"), &[]);
    assert!(!beside_web(never_installed));
}

#[test]
fn a_custom_resource_is_judged_by_its_pods() {
    let release = id("HelmRelease.helm.toolkit.fluxcd.io");
    let deployment = |available| [(id("Deployment.apps"), replicas(3, 4, 1, available))];
    assert!(serves(custom(&release, &with_ready("False"), &deployment(3))), "a failed upgrade");
    assert!(!serves(custom(&release, &with_ready("True"), &deployment(0))), "ready without a pod");
    assert!(serves(custom(&release, &annotated(with_ready("True"), "0"), &deployment(0))));
    let suspended = custom(&release, &json!({"spec": {"suspend": true}}), &deployment(0));
    assert!(!suspended[0].ready && serves(suspended));
    let database = id("Cluster.example.org");
    let pods = |first| [(id("Pod"), with_ready(first)), (id("Pod"), with_ready("False"))];
    assert!(serves(custom(&database, &with_ready("False"), &pods("True"))));
    assert!(!serves(custom(&database, &with_ready("True"), &pods("False"))));
    let no_operator = json!({"spec": {"replicas": 2, "template": {"spec": {"containers": []}}}});
    assert!(!serves(custom(&database, &no_operator, &[])));
    assert!(!serves(custom(&database, &json!({"spec": {"instances": 3}}), &[])), "never reconciled");
    let mut evicted = (id("Pod"), with_ready("True"));
    evicted.1["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
    let all_required = annotated(with_ready("True"), "100%");
    assert!(serves(custom(&database, &all_required, &[evicted.clone(), (id("Pod"), with_ready("True"))])));
    assert!(!serves(custom(&database, &with_ready("True"), &[evicted])), "its operator died with the pod");
}

#[test]
fn a_revision_follows_the_template_and_its_configuration_but_not_the_scale() {
    let web = id("Deployment.apps");
    let revision =
        |live: &Value, config: &str| builtin(&web, live, None, &[&config.into()]).unwrap().revision;
    let mut live = replicas(1, 1, 1, 1);
    let first = revision(&live, "a");
    assert_eq!(first, revision(&replicas(5, 1, 1, 0), "a"));
    assert_ne!(first, revision(&live, "b"));
    live["spec"]["template"]["spec"] = json!({"volumes": [{"secret": {"secretName": "web"}}],
        "containers": [{"envFrom": [{"configMapRef": {"name": "web", "optional": true}}]}]});
    assert_ne!(first, revision(&live, "a"));
    assert_eq!(configs_of(&web, &live), [id("ConfigMap"), id("Secret")].into());
}

#[test]
fn a_pod_gives_its_own_reason() {
    let state = |state: Value| json!({"containerStatuses": [{"state": state}]});
    let unscheduled = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable"});
    for (status, text, is_failure) in [
        (state(json!({"waiting": {"reason": "ErrImagePull", "message": "no."}})), "ErrImagePull: no", true),
        (state(json!({"waiting": {"reason": "ContainerCreating"}})), "ContainerCreating", false),
        (state(json!({"terminated": {"reason": "Error", "exitCode": 1}})), "Error: exit code 1", true),
        (json!({"conditions": [unscheduled]}), "Unschedulable", true),
    ] {
        let reason = pod_reason::of_pod(&json!({"metadata": {"name": "a"}, "status": status}));
        assert_eq!(reason, Some(PodReason { text: format!("pod a: {text}"), is_failure }));
    }
}
