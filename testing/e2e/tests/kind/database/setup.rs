//! Everything that the example needs: clusters, witness, operator, volumes and Secrets.

use anyhow::{Context, Result};
use clusters::kind;
use futures::future::try_join_all;
use serde_json::{Value, json};

use super::example::{ROOT, STORAGE_CLASS};
use super::health::eventually;
use super::{commits, variable};
use crate::control_plane;
use crate::lab::{harness, load_image, run, state_dir};
use crate::site::{NAMESPACE, Site, documents};
use crate::witness::Witness;

/// Each PVC uses one up.
const VOLUMES: usize = 12;

/// Also removes the members and databases of an earlier run.
pub(crate) async fn prepare(sites: [&Site; 2]) -> Result<()> {
    if variable("KIND_NO_RELOAD").is_err() {
        harness(None).await?;
    }
    for image in ["KIND_CNPG_IMAGE", "KIND_POSTGRES_IMAGE"] {
        load_image(&variable(image)?).await?;
    }
    let secrets = secrets().await?;
    try_join_all(sites.map(|site| prepare_site(site, &secrets))).await?;
    Witness::make(&state_dir(), &kind::certificates_in(&state_dir()), &sites.map(|site| site.address))
        .await
        .map(drop)
}

async fn prepare_site(site: &Site, secrets: &[Value]) -> Result<()> {
    control_plane::disable_leader_election(site).await?;
    // Without a request, a busy machine starves it, and Services change late.
    site.kubectl(&["-n", "kube-system", "set", "resources", "daemonset/kube-proxy", "--requests=cpu=100m"])
        .await?;
    site.kubectl(&["-n", "kube-system", "scale", "deployment/coredns", "--replicas=1"]).await?;
    apply(site, &operator()?).await?;
    site.kubectl(&["wait", "--for=condition=Established", "crd/clusters.postgresql.cnpg.io"]).await?;
    for kinds in ["multiclusters", "clusters.postgresql.cnpg.io,pods,pvc"] {
        site.kubectl(&["delete", kinds, "--all"]).await?;
    }
    for file in ["deploy/extra/cloudnative-pg", "deploy/extra/follow", "examples/database/services"] {
        site.kubectl(&["apply", "-f", &format!("{ROOT}/{file}.yaml")]).await?;
    }
    apply(site, &[secrets, &volumes(site).await?, &[commits::writer(site).await?]].concat()).await?;
    eventually(async || {
        let service = site.get(&format!("/api/v1/namespaces/{NAMESPACE}/services/db-local")).await?;
        service.pointer("/status/loadBalancer/ingress/0").map(drop).context("db-local has no address")
    })
    .await
}

async fn apply(site: &Site, objects: &[Value]) -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, documents(objects))?;
    site.kubectl(&["apply", "--server-side", "--force-conflicts", "-f", &file.path().to_string_lossy()])
        .await
        .map(drop)
}

fn operator() -> Result<Vec<Value>> {
    let (path, image) = (variable("KIND_CNPG_MANIFEST")?, json!(variable("KIND_CNPG_IMAGE")?));
    let text = std::fs::read_to_string(&path).with_context(|| format!("read {path}"))?;
    let mut objects: Vec<Value> = serde_saphyr::from_multiple(&text)?;
    let container =
        objects.iter_mut().find_map(|object| object.pointer_mut("/spec/template/spec/containers/0"));
    let container = container.with_context(|| format!("{path} has no Deployment"))?;
    let mut env = container["env"].as_array_mut().into_iter().flatten();
    env.find(|one| one["name"] == "OPERATOR_IMAGE_NAME").context("no OPERATOR_IMAGE_NAME")?["value"] =
        image.clone();
    container["image"] = image;
    container["imagePullPolicy"] = json!("Never");
    // On a busy machine, its election, limits and probes would restart it.
    container["args"].as_array_mut().context("no args")?.retain(|arg| arg != "--leader-elect");
    container["resources"]["limits"] = json!({});
    for probe in ["startupProbe", "livenessProbe", "readinessProbe"] {
        container[probe]["timeoutSeconds"] = json!(10);
    }
    Ok(objects)
}

/// Those of the example's README.
async fn secrets() -> Result<[Value; 2]> {
    let key = run("openssl", &["ecparam", "-name", "prime256v1", "-genkey", "-noout"]).await?;
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, &key)?;
    let path = file.path().to_string_lossy();
    let ca =
        run("openssl", &["req", "-x509", "-new", "-key", &path, "-subj", "/CN=db", "-days", "3650"]).await?;
    let password = run("openssl", &["rand", "-hex", "16"]).await?;
    let secret = |name: &str, kind: &str, data: Value| {
        json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "type": kind, "stringData": data
        })
    };
    Ok([
        secret("db-ca", "Opaque", json!({"ca.crt": ca, "ca.key": key})),
        secret(
            "db-password",
            "kubernetes.io/basic-auth",
            json!({"username": "app", "password": password.trim()}),
        ),
    ])
}

/// The node image may have no provisioner.
async fn volumes(site: &Site) -> Result<Vec<Value>> {
    let script = format!("for _ in $(seq {VOLUMES}); do mktemp -d /var/database-XXXXXXXX; done");
    let paths = run("docker", &["exec", site.control_plane(), "sh", "-c", &script]).await?;
    let node = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [site.control_plane()]});
    let volume = |path: &str| {
        json!({
            "apiVersion": "v1", "kind": "PersistentVolume",
            "metadata": {"name": path.trim_start_matches("/var/").to_lowercase()},
            "spec": {
                "storageClassName": STORAGE_CLASS, "capacity": {"storage": "2Gi"}, "accessModes": ["ReadWriteOnce"],
                "local": {"path": path}, "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [node]}]}}
            }
        })
    };
    Ok(paths.lines().map(volume).collect())
}
