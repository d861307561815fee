//! The manifests of `examples/database`, adapted to the kind clusters, and their continuous reapplication.

use std::time::Duration;

use anyhow::{Context, Result};
use kube::api::{Api, DynamicObject, Patch, PatchParams};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::variable;
use crate::site::{CALL_TIMEOUT, NAMESPACE, Site};

pub(super) const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
pub(super) const DATABASE: &str = "db";
pub(super) const PAYLOAD: &str = "client";
pub(super) const STORAGE_CLASS: &str = "database";
/// PostgreSQL's default.
const MAX_CONNECTIONS: u64 = 100;
const REAPPLY: Duration = Duration::from_secs(3);

pub(super) fn cluster_kind() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("postgresql.cnpg.io", "v1", "Cluster"))
}

pub(super) fn member_kind() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("kube-vip.io", "v1alpha1", "MultiCluster"))
}

pub(super) fn api(site: &Site, kind: &ApiResource) -> Api<DynamicObject> {
    Api::namespaced_with(site.client.clone(), NAMESPACE, kind)
}

pub(super) fn manifest(site: &Site, kind: &str) -> Result<Value> {
    // All Services of a kind cluster share one address.
    let text = std::fs::read_to_string(format!("{ROOT}/examples/database/{}.yaml", site.name))?
        .replace("172.18.100.101", "172.18.100.100")
        .replace("172.18.100.201", "172.18.100.200")
        .replace("ghcr.io/cloudnative-pg/postgresql:15", &variable("KIND_POSTGRES_IMAGE")?);
    let objects: Vec<Value> = serde_saphyr::from_multiple(&text)?;
    objects.into_iter().find(|one| one["kind"] == kind).with_context(|| format!("the example has no {kind}"))
}

/// What the cases change in the example's Cluster.
#[derive(Clone, Copy)]
pub(super) struct Wanted {
    pub(super) instances: u64,
    pub(super) max_connections: u64,
    pub(super) has_short_probe_period: bool,
    pub(super) has_broken_archive: bool,
}

impl Wanted {
    /// Keeps what an earlier run has left and cannot be undone.
    fn of(spec: &Value) -> Self {
        let max_connections = spec["postgresql"]["parameters"]["max_connections"].as_str();
        Self {
            instances: if spec["instances"] == 3 { 3 } else { 1 },
            max_connections: max_connections.and_then(|text| text.parse().ok()).unwrap_or(MAX_CONNECTIONS),
            has_short_probe_period: spec["probes"]["readiness"]["periodSeconds"] == 3,
            has_broken_archive: false,
        }
    }

    fn apply_to(self, mut cluster: Value) -> Value {
        let spec = &mut cluster["spec"];
        spec["instances"] = json!(self.instances);
        if self.max_connections != MAX_CONNECTIONS {
            spec["postgresql"]["parameters"]["max_connections"] = json!(self.max_connections.to_string());
        }
        if self.has_short_probe_period {
            spec["probes"]["readiness"] = json!({"periodSeconds": 3});
        }
        if self.has_broken_archive {
            let key = json!({"name": "db-password", "key": "username"});
            spec["backup"]["barmanObjectStore"] = json!({
                "destinationPath": "s3://missing", "endpointURL": "http://127.0.0.1:1",
                "s3Credentials": {"accessKeyId": key, "secretAccessKey": key}
            });
        }
        cluster
    }
}

/// Applies the Cluster again and again, as a GitOps controller does.
pub(super) struct Applier {
    pub(super) wanted: watch::Sender<Wanted>,
    last: watch::Receiver<Result<(), String>>,
    _task: JoinSet<()>,
}

impl Applier {
    pub(super) async fn start(site: &Site) -> Result<Self> {
        let (api, mut cluster) = (api(site, &cluster_kind()), manifest(site, "Cluster")?);
        cluster["spec"]["storage"]["storageClass"] = json!(STORAGE_CLASS);
        let kept = api.get_opt(DATABASE).await?.map(|mut kept| kept.data["spec"].take());
        let (wanted, current) = watch::channel(Wanted::of(&kept.unwrap_or_default()));
        let (report, last) = watch::channel(Err("no answer yet".to_owned()));
        let mut task = JoinSet::new();
        task.spawn(async move {
            let params = PatchParams::apply("gitops").force();
            loop {
                let cluster = current.borrow().apply_to(cluster.clone());
                let result = match timeout(
                    CALL_TIMEOUT,
                    api.patch(DATABASE, &params, &Patch::Apply(&cluster)),
                )
                .await
                {
                    Ok(answer) => answer.map(drop).map_err(|error| error.to_string()),
                    Err(error) => Err(error.to_string()),
                };
                report.send_modify(|last| *last = result);
                sleep(REAPPLY).await;
            }
        });
        Ok(Self { wanted, last, _task: task })
    }

    pub(super) fn wanted(&self) -> Wanted {
        *self.wanted.borrow()
    }

    pub(super) fn last_result(&self) -> Result<()> {
        self.last.borrow().clone().map_err(anyhow::Error::msg).context("apply the Cluster")
    }
}
