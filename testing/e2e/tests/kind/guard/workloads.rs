//! The payloads that write timestamps, with their image and volumes.

use anyhow::Result;
use serde_json::{Value, json};

use crate::lab::{Lab, load_image, run};
use crate::site::{NAMESPACE, Release, Site, documents, payload, restricted};

const IMAGE: &str = "flagship-guard-test:1";
const BUILD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/kind/guard/image.sh");
/// On every node, with one file for each pod.
pub(super) const WRITES: &str = "/var/guard-test/writes";
const LOCAL: &str = "/var/guard-test/local";
/// Ignores SIGTERM, which is the worst case. `read` waits without starting a process.
const WRITER: &str =
    "trap '' TERM; exec 3<> <(:); while :; do echo $EPOCHREALTIME >>/writes/$POD; read -t 0.01 -u 3; done";

/// Loads the image, creates the volumes, and enforces Pod Security `restricted`.
pub(super) async fn prepare(lab: &Lab) -> Result<()> {
    if run("docker", &["image", "inspect", IMAGE]).await.is_err() {
        run(BUILD, &[IMAGE]).await?;
    }
    load_image(IMAGE).await?;
    for site in lab.sites() {
        for node in site.node_names() {
            run("docker", &["exec", node, "mkdir", "-p", "-m", "777", WRITES, LOCAL]).await?;
        }
        let shared = json!({"accessModes": ["ReadWriteMany"], "hostPath": {"path": WRITES}});
        let local = json!({
            "accessModes": ["ReadWriteOnce"], "local": {"path": LOCAL},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [on_worker(site)]}}
        });
        kubectl(site, "apply", &[volume("writes", shared), volume("local", local)].concat()).await?;
        let label = "pod-security.kubernetes.io/enforce=restricted";
        site.kubectl(&["label", "--overwrite", "namespace", NAMESPACE, label]).await?;
    }
    Ok(())
}

/// Applies or deletes objects outside the payload.
pub(super) async fn kubectl(site: &Site, verb: &str, objects: &[Value]) -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, documents(objects))?;
    site.kubectl(&["-n", NAMESPACE, verb, "-f", &file.path().to_string_lossy()]).await.map(drop)
}

fn volume(name: &str, mut spec: Value) -> [Value; 2] {
    spec["capacity"] = json!({"storage": "1Gi"});
    let claim = json!({
        "storageClassName": "", "volumeName": name, "accessModes": spec["accessModes"], "resources": {"requests": spec["capacity"]}
    });
    [("PersistentVolume", spec), ("PersistentVolumeClaim", claim)].map(
        |(kind, spec)| json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "spec": spec}),
    )
}

fn on_worker(site: &Site) -> Value {
    json!({"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [site.worker()]}]})
}

/// A container of the test image, with each of these volumes at `/NAME`.
pub(super) fn container(name: &str, command: &[&str], volumes: &[&str]) -> Value {
    let mounts: Value =
        volumes.iter().map(|name| json!({"name": name, "mountPath": format!("/{name}")})).collect();
    json!({
        "name": name, "image": IMAGE, "imagePullPolicy": "Never", "command": command, "volumeMounts": mounts,
        "securityContext": restricted(), "resources": {"requests": {"cpu": "50m"}}
    })
}

/// One pod that serves HTTP and writes timestamps, and its Service.
fn writer(site: &Site, claims: &[&str]) -> [Value; 2] {
    let [mut workload, service, _] = payload(site, Release::Good);
    let mut writer = container("writer", &["bash", "-c", WRITER], claims);
    writer["env"] = json!([{"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.uid"}}}]);
    workload["spec"]["replicas"] = json!(1);
    let pod = &mut workload["spec"]["template"]["spec"];
    pod["containers"] = json!([pod["containers"][0], writer]);
    pod["terminationGracePeriodSeconds"] = json!(2);
    pod["volumes"] = claims
        .iter()
        .map(|name| json!({"name": name, "persistentVolumeClaim": {"claimName": name}}))
        .collect();
    [workload, service]
}

pub(super) fn deployment(site: &Site) -> Vec<Value> {
    writer(site, &["writes"]).into()
}

/// It prefers the worker, so the scheduler would also put a replacement on the stopped node.
pub(super) fn stateful_set(site: &Site, claims: &[&str]) -> Vec<Value> {
    let [mut workload, service] = writer(site, claims);
    workload["kind"] = json!("StatefulSet");
    workload["spec"]["serviceName"] = json!("web");
    workload["spec"]["template"]["spec"]["affinity"] = json!({"nodeAffinity": {
        "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": on_worker(site)}]
    }});
    vec![workload, service]
}
