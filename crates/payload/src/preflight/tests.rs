use serde_json::{Value, json};

use super::demand::Demand;
use super::placement::{Node, obstacles};
use super::quota::Additions;
use super::startup::probe_seconds;
use super::stranded::has_lost_its_node;
use crate::model::object::ObjectId;
use crate::plan::threshold::Threshold;
use crate::preflight::obstacle::Severity::{self, Degraded, Fatal, Warning};

fn workload(kind: &str, replicas: u64, spec: &Value) -> Demand {
    let group = if kind == "Job" { "batch" } else { "apps" };
    let [group, kind, namespace, name] = [group, kind, "shop", "web"].map(String::from);
    let manifest = json!({"spec": {"replicas": replicas, "template": {"spec": spec}}});
    Demand::new(&ObjectId { group, kind, namespace, name }, &manifest, Some(spec.clone())).unwrap()
}

fn cpu(amount: &str) -> Value {
    json!({"containers": [{"resources": {"requests": {"cpu": amount}}}]})
}

fn node(spec: &Value) -> Node {
    Node::new(json!({"metadata": {"name": "n1", "labels": {"zone": "a", "cores": "8"}}, "spec": spec,
        "status": {"allocatable": {"cpu": "1", "pods": "20"}}}))
}

fn verdict(nodes: &[Node], demands: &[Demand]) -> Option<Severity> {
    obstacles(nodes, demands).iter().map(|obstacle| obstacle.severity).max()
}

#[test]
fn taints_cordons_and_selectors_decide_as_in_the_scheduler() {
    let taint = |effect: &str| json!({"taints": [{"key": "team", "value": "db", "effect": effect}]});
    let tolerate = |toleration: Value| json!({"tolerations": [toleration]});
    let require = |key: &str, operator: &str, value: &str| {
        let term = json!({"matchExpressions": [{"key": key, "operator": operator, "values": [value]}]});
        json!({"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [{}, term]}}}})
    };
    for (on, pod, cause) in [
        (taint("NoSchedule"), json!({}), Some("taint team:NoSchedule")),
        (taint("PreferNoSchedule"), json!({}), None),
        (taint("NoSchedule"), tolerate(json!({"key": "team", "value": "db"})), None),
        (taint("NoSchedule"), tolerate(json!({"key": "team", "value": "web"})), Some("taint")),
        (taint("NoExecute"), tolerate(json!({"operator": "Exists"})), None),
        (taint("NoExecute"), tolerate(json!({"operator": "Exists", "effect": "NoSchedule"})), Some("taint")),
        (taint("NoSchedule"), json!({"nodeName": "n1"}), None),
        (json!({"unschedulable": true}), json!({}), Some("1 cordoned")),
        (json!({}), json!({"nodeName": "n2"}), Some("selector")),
        (json!({}), json!({"nodeSelector": {"zone": "a"}}), None),
        (json!({}), json!({"nodeSelector": {"zone": "b"}}), Some("selector")),
        (json!({}), require("zone", "In", "a"), None),
        (json!({}), require("zone", "NotIn", "a"), Some("affinity")),
        (json!({}), require("rack", "NotIn", "a"), None),
        (json!({}), require("cores", "Gt", "4"), None),
        (json!({}), require("cores", "Lt", "4"), Some("affinity")),
    ] {
        let found = obstacles(&[node(&on)], &[workload("Deployment", 1, &pod)]);
        match cause {
            Some(cause) => assert!(found[0].severity == Fatal && found[0].cause.contains(cause), "{found:?}"),
            None => assert_eq!(found, [], "{on} {pod}"),
        }
    }
}

#[test]
fn capacity_counts_every_replica_and_the_pods_already_there() {
    let mut nodes = [node(&json!({})), node(&json!({})), node(&json!({"unschedulable": true}))];
    let web = |replicas, amount| workload("Deployment", replicas, &cpu(amount));
    assert_eq!(verdict(&nodes, &[web(20, "100m")]), None);
    assert_eq!(verdict(&nodes, &[web(21, "100m")]), Some(Degraded));
    assert_eq!(verdict(&nodes, &[web(u64::MAX, "0")]), Some(Degraded), "20 pods per node");
    assert_eq!(verdict(&nodes, &[web(1, "1500m")]), Some(Fatal));
    assert_eq!(verdict(&nodes, &[web(3, "330m"), web(2, "500m")]), None);
    assert_eq!(verdict(&nodes, &[web(1, "1"), workload("Job", 9, &cpu("1"))]), None, "Jobs take turns");
    let gpu = json!({"containers": [{"resources": {"limits": {"example.com/gpu": 1}}}]});
    assert_eq!(verdict(&nodes, &[workload("Deployment", 1, &gpu)]), Some(Fatal));
    nodes
        .iter_mut()
        .for_each(|node| node.occupy(&super::demand::Resources::of_pod(&cpu("950m"), "requests")));
    assert_eq!(verdict(&nodes, &[web(1, "100m")]), Some(Fatal));
}

#[test]
fn sidecars_add_up_and_init_containers_set_a_floor() {
    let with_init = |policy: &str, amount: &str| {
        let mut spec = cpu("500m");
        spec["initContainers"] = json!([{"restartPolicy": policy, "resources": {"limits": {"cpu": amount}}}]);
        workload("Deployment", 1, &spec).describe_requests()
    };
    assert_eq!(with_init("Always", "100m"), "cpu 0.6");
    assert_eq!(with_init("", "100m"), "cpu 0.5");
    assert_eq!(with_init("", "2"), "cpu 2");
}

#[test]
fn daemon_sets_and_other_schedulers_cause_no_false_refusal() {
    let cordoned = [node(&json!({"unschedulable": true}))];
    let agent = workload("DaemonSet", 1, &json!({}));
    let windows = workload("DaemonSet", 1, &json!({"nodeSelector": {"os": "windows"}}));
    assert_eq!(verdict(&cordoned, &[agent, windows.clone()]), Some(Warning));
    assert_eq!(verdict(&cordoned, &[windows]), Some(Fatal), "nothing at all would run");
    assert_eq!(
        verdict(&[], &[workload("Deployment", 1, &json!({"schedulerName": "serverless"}))]),
        Some(Warning)
    );
}

#[test]
fn a_quota_is_charged_for_all_pods_in_its_scope() {
    let web = workload("Deployment", 3, &cpu("100m"));
    let additions = Additions { objects: Vec::new(), demands: vec![&web, &web], existing_pvcs: None };
    for (spec, expected) in [
        (json!({"hard": {"pods": "7", "requests.cpu": "600m"}}), None),
        (json!({"hard": {"pods": "6"}}), Some(Degraded)),
        (json!({"hard": {"pods": "2"}}), Some(Fatal)),
        (json!({"hard": {"cpu": "500m"}}), Some(Degraded)),
        (json!({"hard": {"secrets": "1"}}), None),
        (json!({"hard": {"pods": "2"}, "scopes": ["BestEffort"]}), None),
        (json!({"hard": {"pods": "2"}, "scopes": ["NotTerminating"]}), Some(Fatal)),
    ] {
        let quota = json!({"spec": spec, "status": {"used": {"pods": "1", "secrets": "5"}}});
        assert_eq!(additions.exceed(&quota).map(|obstacle| obstacle.severity), expected, "{spec}");
    }
}

#[test]
fn without_nodes_a_stranded_pod_is_told_from_an_unready_one() {
    let pod = |containers: &str, gates: Value| {
        let conditions =
            json!([{"type": "Ready", "status": "False"}, {"type": "ContainersReady", "status": containers}]);
        has_lost_its_node(&json!({"spec": {"readinessGates": gates}, "status": {"conditions": conditions}}))
    };
    assert!(pod("True", json!([])));
    assert!(!pod("False", json!([])));
    assert!(!pod("True", json!([{"conditionType": "balancer"}])));
}

#[test]
fn the_serving_threshold_decides_how_many_pods_must_fit() {
    let mut nodes = [node(&json!({})), node(&json!({}))];
    nodes[0].occupy(&super::demand::Resources::of_pod(&cpu("1"), "requests"));
    for (kind, by_default) in [("Deployment", Some(Degraded)), ("DaemonSet", None)] {
        let mut demands = [workload(kind, 2, &cpu("600m"))];
        assert_eq!(verdict(&nodes, &demands), by_default);
        demands[0].threshold = Threshold::Percent(100);
        assert_eq!(verdict(&nodes, &demands), Some(Fatal));
    }
}

#[test]
fn probes_declare_how_long_a_start_may_take() {
    let slow = json!({"startupProbe": {"failureThreshold": 30, "initialDelaySeconds": 5}});
    let delayed = json!({"readinessProbe": {"initialDelaySeconds": 180}});
    assert_eq!(probe_seconds(&cpu("1")), 0);
    assert_eq!(probe_seconds(&json!({"containers": [delayed]})), 180);
    assert_eq!(probe_seconds(&json!({"containers": [slow, delayed]})), 305);
}
