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

/// Applies the Cluster again and again, as a GitOps controller does.
pub(super) struct Applier {
    pub(super) instances: watch::Sender<u64>,
    last: watch::Receiver<Result<(), String>>,
    _task: JoinSet<()>,
}

impl Applier {
    pub(super) async fn start(site: &Site) -> Result<Self> {
        let (api, mut cluster) = (api(site, &cluster_kind()), manifest(site, "Cluster")?);
        cluster["spec"]["storage"]["storageClass"] = json!(STORAGE_CLASS);
        let is_scaled = api.get_opt(DATABASE).await?.is_some_and(|kept| kept.data["spec"]["instances"] == 3);
        let (instances, wanted) = watch::channel(if is_scaled { 3 } else { 1 });
        let (report, last) = watch::channel(Err("no answer yet".to_owned()));
        let mut task = JoinSet::new();
        task.spawn(async move {
            let params = PatchParams::apply("gitops").force();
            loop {
                cluster["spec"]["instances"] = json!(*wanted.borrow());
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
        Ok(Self { instances, last, _task: task })
    }

    pub(super) fn last_result(&self) -> Result<()> {
        self.last.borrow().clone().map_err(anyhow::Error::msg).context("apply the Cluster")
    }
}
