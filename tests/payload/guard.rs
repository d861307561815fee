//! The guard's changes to templates and pods, as a real API server takes them.

use flagship_payload::{Census, GuardConfig, GuardTrial, GuardedPod, Plan, Purpose};
use flagship_types::Term;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use crate::bench::{Bench, OPTIONS, Open, definition, owned_by, until};

fn template() -> Value {
    let resources = json!({"requests": {"cpu": "10m"}, "limits": {"memory": "64Mi"}});
    json!({
        "metadata": {"labels": {"app": "web"}, "annotations": {"kube-vip.io/guard-exempt": "logs, proxy"}},
        "spec": {
            "automountServiceAccountToken": false,
            "initContainers": [{"name": "migrate", "image": "example.com/web:1", "command": ["migrate"]}],
            "containers": [
                {"name": "web", "image": "example.com/web:1", "command": ["web"], "args": ["-v"], "resources": resources},
                {"name": "proxy", "image": "example.com/proxy:1"},
            ],
        },
    })
}

fn deployment() -> String {
    let spec = json!({"selector": {"matchLabels": {"app": "web"}}, "template": template()});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec})
        .to_string()
}

fn config() -> GuardConfig {
    GuardConfig {
        image: "example.com/flagship:1".into(),
        address: "10.96.0.9:9991".into(),
        key: "ab".repeat(32),
    }
}

async fn guarded_plan(bench: &Bench) -> Plan {
    let plan = bench.plan(&deployment(), false).await.unwrap();
    let guards = [(plan.objects()[0].id.clone(), config())].into();
    plan.with_guards(&guards)
}

async fn guarded_pods(bench: &Bench) -> Vec<GuardedPod> {
    let pods =
        bench.objects("v1", "Pod").list(&ListParams::default().labels("kube-vip.io/guard")).await.unwrap();
    pods.iter().map(|pod| GuardedPod::of(&json!(pod))).collect()
}

async fn census(bench: &Bench) -> Census {
    let inventory = bench.tracker.borrow().inventory.clone();
    bench.cluster.guard_census(&bench.owner, &inventory, &[].into()).await.unwrap()
}

pub(crate) async fn is_added_counted_and_removed(client: &kube::Client) {
    let bench = Bench::new(client, "pt-guard").await;
    let (cluster, permits) = (&bench.cluster, Open::new(1));
    let spec = async || bench.objects("apps/v1", "Deployment").get("web").await.unwrap().data["spec"].clone();
    bench.run(&deployment(), 1).await;
    until("its pod is counted", async || census(&bench).await.unguarded_pods.len() == 1).await;
    assert_eq!(census(&bench).await.gaps.len(), 1);
    let original = spec().await;

    let plan = guarded_plan(&bench).await;
    let checked = cluster.check(&plan, Term(1), false).await.unwrap();
    cluster.apply(&plan, &checked, &permits, Term(1), OPTIONS, &bench.tracker).await.unwrap();
    assert_eq!(spec().await["template"]["spec"]["initContainers"][0]["name"], "flagship-guard");
    let live = cluster.live_guards(&bench.owner, plan.workloads_to_guard().collect()).await.unwrap();
    assert_eq!(Vec::from_iter(live.into_values().map(|live| live.config)), [Some(config())]);

    until("a guarded pod exists", async || !guarded_pods(&bench).await.is_empty()).await;
    let gated = guarded_pods(&bench).await.remove(0);
    assert!(gated.gated.is_some() && gated.is_covered && gated.node.is_none());
    let lost = ["one".to_owned(), "two".to_owned()];
    cluster.ungate(&gated, &lost).await.unwrap();
    until("the rollout ends", async || census(&bench).await.unguarded_pods.is_empty()).await;
    assert_eq!(census(&bench).await.gaps, [""; 0]);
    assert!(cluster.check(&plan, Term(1), false).await.unwrap().is_clean());

    let running = guarded_pods(&bench).await.remove(0);
    assert!(running.is_running && running.avoids == lost, "{running:?}");
    assert!(cluster.revoke(&gated, &permits, Purpose::Prune).await.is_err(), "it has changed since");
    cluster.revoke(&running, &permits, Purpose::Prune).await.unwrap();
    let revoked = guarded_pods(&bench).await.remove(0);
    assert!(revoked.is_revoked);
    cluster.force_delete(&revoked, &permits, Purpose::Prune).await.unwrap();
    assert!(guarded_pods(&bench).await.iter().all(|pod| pod.uid != revoked.uid));

    bench.run(&deployment(), 1).await;
    assert_eq!(spec().await, original);
}

pub(crate) async fn the_policy_guards_an_operators_pod_like_a_template(client: &kube::Client) {
    let bench = Bench::new(client, "pt-guard-policy").await;
    bench.run(include_str!("../../deploy/extra/guard-operators.yaml"), 1).await;
    for name in ["guarded", "other"] {
        let member = json!({"apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster", "metadata": {"name": name}, "spec": {}});
        bench.write_as("test", member).await;
    }
    let GuardConfig { image, address, key } = config();
    let owners = ["example.org/Database/db", "apps/Deployment/pool"];
    let operators = json!({"image": image, "address": address, "key": key, "label": bench.owner.label(), "owners": owners});
    let members = bench.objects("kube-vip.io/v1alpha1", "MultiCluster");
    let status = Patch::Merge(json!({"status": {"guard": {"operators": operators}}}));
    members.patch_status("guarded", &PatchParams::default(), &status).await.unwrap();

    let admitted = async |mut pod: Value, [version, kind, name]: [&str; 3]| {
        pod["metadata"]["name"] = "pod".into();
        pod["metadata"]["labels"]["pod-template-hash"] = "5d9".into();
        pod["metadata"]["ownerReferences"] =
            json!([{"apiVersion": version, "kind": kind, "name": name, "uid": "u"}]);
        let dry_run = PostParams { dry_run: true, ..Default::default() };
        let pod =
            bench.objects("v1", "Pod").create(&dry_run, &serde_json::from_value(pod).unwrap()).await.unwrap();
        (pod.metadata.labels, pod.metadata.annotations, pod.data["spec"].clone())
    };
    let (database, foreign) = (["example.org/v1", "Database", "db"], ["example.org/v1", "Database", "db2"]);
    until("pods are admitted", async || !bench.names("ServiceAccount").await.is_empty()).await;
    let plain = admitted(template(), foreign).await;
    until("the policy applies", async || admitted(template(), database).await != plain).await;

    let injected = guarded_plan(&bench).await.objects()[0].body(Term(1))["spec"]["template"].clone();
    let guarded = admitted(injected.clone(), foreign).await;
    assert_eq!(admitted(template(), database).await, guarded);
    assert_eq!(admitted(injected, database).await, guarded, "never twice");
    assert_eq!(admitted(template(), ["apps/v1", "ReplicaSet", "pool-5d9"]).await, guarded);
    assert_eq!(admitted(template(), ["apps/v1", "ReplicaSet", "pool-two-5d9"]).await, plain);
    assert_eq!(admitted(template(), foreign).await, plain);
    let mut bare = json!({"spec": {"containers": [{"name": "db", "image": "example.com/db:1"}]}});
    assert!(admitted(bare.clone(), database).await.2["initContainers"].is_null(), "it has no command");
    bare["spec"]["containers"][0]["command"] = json!(["db"]);
    assert_eq!(admitted(bare, database).await.2["initContainers"][0]["name"], "flagship-guard");

    members.delete("guarded", &DeleteParams::default()).await.unwrap();
    until("it ends with the MultiCluster", async || admitted(template(), database).await == plain).await;
}

pub(crate) async fn jobs_keep_the_guard_that_they_have(client: &kube::Client) {
    let bench = Bench::new(client, "pt-guard-jobs").await;
    let mut spec = json!({"suspend": true, "template": template()});
    spec["template"]["spec"]["restartPolicy"] = "Never".into();
    let metadata = json!({"name": "once", "annotations": {"kube-vip.io/recreate": "true"}});
    let mut job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec});
    let cron_job = json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "daily"},
        "spec": {"schedule": "@daily", "suspend": true, "jobTemplate": {"spec": spec}}});
    bench.run(&format!("---\n{job}\n---\n{cron_job}"), 1).await;

    let stays = async |job: &Value| {
        let plan = bench.plan(&job.to_string(), false).await.unwrap();
        bench.cluster.live_guards(&bench.owner, plan.workloads_to_guard().collect()).await.unwrap().len() == 1
    };
    job["spec"]["parallelism"] = 2.into();
    assert!(stays(&job).await, "this edit is made in place");
    job["spec"]["template"]["spec"]["containers"][0]["args"] = json!(["-q"]);
    assert!(!stays(&job).await, "this one recreates it");

    // A run from before the guard was turned off, which has no pod at the moment.
    let owner = bench.objects("batch/v1", "CronJob").get("daily").await.unwrap();
    job["metadata"] = json!({"name": "daily-1", "ownerReferences": owned_by(&owner)});
    job["spec"]["template"] =
        guarded_plan(&bench).await.objects()[0].body(Term(1))["spec"]["template"].clone();
    job["spec"]["template"]["spec"]["restartPolicy"] = "Never".into();
    bench.write_as("kube-controller-manager", job).await;
    assert_eq!(
        Vec::from_iter(census(&bench).await.guarded_workloads.into_iter().map(|id| id.name)),
        ["daily-1"]
    );
}

/// Runs the trial of the payload's workload, and plays a kubelet on which every probe passes. Returns the trial pod.
async fn try_guard(bench: &Bench, payload: &str) -> Result<Value, String> {
    until("pods are admitted", async || !bench.names("ServiceAccount").await.is_empty()).await;
    let plan = bench.plan(payload, false).await.unwrap();
    let trial = GuardTrial::of(plan.workloads_to_guard().next().unwrap(), &config()).unwrap();
    let (pods, trials) =
        (bench.objects("v1", "Pod"), ListParams::default().labels("kube-vip.io/guard-trial"));
    let ended =
        json!({"name": "flagship-guard", "image": config().image, "state": {"terminated": {"exitCode": 0}}});
    let passed = Patch::Merge(json!({"status": {"containerStatuses": [ended]}}));
    let mut last = Value::Null;
    let kubelet = async {
        loop {
            for pod in pods.list(&trials).await.unwrap() {
                if pod.data["status"]["phase"] == "Running" && pod.metadata.deletion_timestamp.is_none() {
                    last = json!(pod);
                    pods.patch_status(&pod.metadata.name.unwrap(), &PatchParams::default(), &passed)
                        .await
                        .unwrap();
                }
            }
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
    };
    let result = tokio::select! {
        result = bench.cluster.try_guard(&plan, &trial, 0) => result,
        () = kubelet => unreachable!(),
    };
    bench.cluster.delete_guard_trials(&bench.owner, &bench.owner.namespace).await.unwrap();
    until("the trial pods are gone", async || pods.list(&trials).await.unwrap().items.is_empty()).await;
    result.map(|()| last).map_err(|error| error.to_string())
}

/// Changes the pods whose annotation `inject` asks for it.
const INJECTOR: &str = "
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {name: pt-injector}
spec:
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules: [{apiGroups: [''], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  variables: [{name: inject, expression: \"object.metadata.?annotations.?inject.orValue('')\"}]
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: >-
        variables.inject == 'share' ? [JSONPatch{op: 'add', path: '/spec/shareProcessNamespace', value: true}]
        : variables.inject == 'wrap' ? [JSONPatch{op: 'add', path: '/spec/containers/0/command/0', value: '/tini'}]
        : variables.inject == 'root' ? [JSONPatch{op: 'add', path: '/spec/securityContext/runAsUser', value: 0}]
        : variables.inject == 'zone' ? [JSONPatch{op: 'add', path: '/metadata/labels/zone', value: 'dmz'},
            JSONPatch{op: 'add', path: '/spec/nodeSelector', value: {'kubernetes.io/os': 'linux'}}]
        : []
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {name: pt-injector}
spec: {policyName: pt-injector}
";

pub(crate) async fn a_trial_fails_if_admission_breaks_the_guard(client: &kube::Client) {
    let injector = Bench::new(client, "pt-guard-injector").await;
    let bench = Bench::new(client, "pt-guard-admission").await;
    injector.run(INJECTOR, 1).await;
    let workload = |inject: &str, replicas: u8| {
        let mut template = template();
        template["metadata"]["annotations"]["inject"] = inject.into();
        let spec =
            json!({"replicas": replicas, "selector": {"matchLabels": {"app": "web"}}, "template": template});
        json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "web"}, "spec": spec})
    };
    let mut pod = workload("share", 1)["spec"]["template"].take();
    pod["metadata"]["name"] = "pod".into();
    let (pod, dry_run) =
        (serde_json::from_value(pod).unwrap(), PostParams { dry_run: true, ..Default::default() });
    until("the policy applies", async || {
        let admitted = bench.objects("v1", "Pod").create(&dry_run, &pod).await;
        admitted.is_ok_and(|pod| pod.data["spec"]["shareProcessNamespace"] == true)
    })
    .await;

    // Its own pod is refused with or without the guard, so a dry run of that shows nothing.
    let mut refused = workload("share", 1);
    refused["spec"]["template"]["spec"]["priorityClassName"] = "absent".into();
    for (workload, cause) in [
        (workload("share", 1), "shareProcessNamespace"),
        (workload("share", 0), "shareProcessNamespace"),
        (refused, "shareProcessNamespace"),
        (workload("wrap", 1), "command of container web"),
        (workload("root", 1), "runAsUser"),
    ] {
        let error = try_guard(&bench, &workload.to_string()).await.expect_err(cause);
        assert!(error.contains(cause), "{error}");
    }
    let pod = try_guard(&bench, &workload("zone", 1).to_string()).await.unwrap();
    assert_eq!(pod["metadata"]["labels"]["zone"], "dmz", "network policies select by the admitted labels");
    assert_eq!(pod["spec"]["nodeSelector"], json!({"kubernetes.io/os": "linux"}));
    assert!(pod["metadata"]["labels"]["kube-vip.io/guard"].is_null());
    injector.delete_all().await.unwrap();
}

pub(crate) async fn a_trial_needs_the_payloads_own_policies_in_place(client: &kube::Client) {
    let cni = Bench::new(client, "pt-guard-cni").await;
    cni.run(&definition("cilium.io", "CiliumNetworkPolicy"), 1).await;
    let bench = Bench::new(client, "pt-guard-egress").await;
    let payload = |direction: &str, rule: Value| {
        let policy = json!({"apiVersion": "cilium.io/v1", "kind": "CiliumNetworkPolicy", "metadata": {"name": "deny"},
            "spec": {"endpointSelector": {}, direction: [rule]}});
        format!("---\n{}\n---\n{policy}", deployment())
    };
    try_guard(&bench, &payload("ingress", json!({}))).await.unwrap();

    let is_named = |error: String| error.contains("CiliumNetworkPolicy.cilium.io pt-guard-egress/deny");
    let (open, closed) =
        (payload("egress", json!({"toEntities": ["cluster"]})), payload("egress", json!({})));
    assert!(try_guard(&bench, &closed).await.is_err_and(is_named), "a standby lacks the policy");
    bench.run(&open, 1).await;
    try_guard(&bench, &open).await.unwrap();
    assert!(try_guard(&bench, &closed).await.is_err_and(is_named), "the edit has not been applied");
    bench.delete_all().await.unwrap();
}
