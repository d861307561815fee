//! One member with its copy of the database.

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::example::{Applier, DATABASE};
use super::health::eventually;
use super::timeline::Timeline;
use crate::pods::Pod;
use crate::site::{NAMESPACE, Site};
use crate::{lab, tell};

pub(super) const OPERATOR_NAMESPACE: &str = "cnpg-system";

pub(super) struct Member {
    pub(super) site: Site,
    pub(super) timeline: Timeline,
    pub(super) applier: Applier,
}

impl Member {
    pub(super) async fn open(mut site: Site) -> Result<Self> {
        site.stop_load_balancer();
        Ok(Self { timeline: Timeline::watch(&site), applier: Applier::start(&site).await?, site })
    }

    pub(super) async fn multicluster(&self) -> Result<Value> {
        let name = self.site.name;
        self.site
            .get(&format!("/apis/kube-vip.io/v1alpha1/namespaces/{NAMESPACE}/multiclusters/{name}"))
            .await
    }

    pub(super) async fn status(&self) -> Result<Value> {
        Ok(self.multicluster().await?["status"].take())
    }

    pub(super) async fn cluster(&self) -> Result<Value> {
        self.site
            .get(&format!("/apis/postgresql.cnpg.io/v1/namespaces/{NAMESPACE}/clusters/{DATABASE}"))
            .await
    }

    pub(super) async fn instances(&self) -> Result<Vec<Pod>> {
        Pod::list(&self.site, NAMESPACE, "cnpg.io/podRole=instance").await
    }

    /// The pod that takes writes, or streams from the other cluster.
    pub(super) async fn primary_pod(&self) -> Result<String> {
        self.cluster().await?["status"]["currentPrimary"]
            .as_str()
            .map(str::to_owned)
            .context("no currentPrimary")
    }

    pub(super) async fn primary_instance(&self) -> Result<Pod> {
        let name = self.primary_pod().await?;
        self.instances().await?.into_iter().find(|pod| pod.name() == name).context("no primary pod")
    }

    /// Runs statements as the superuser in the primary pod, and returns their rows.
    pub(super) async fn sql(&self, statements: &str) -> Result<String> {
        let pod = self.primary_pod().await?;
        let psql = ["exec", &pod, "-c", "postgres", "--", "psql", "-qAt", "-d", "app", "-c", statements];
        Ok(self.site.kubectl(&psql).await?.trim().to_owned())
    }

    /// When PostgreSQL in the primary pod started.
    pub(super) async fn start_time(&self) -> Result<f64> {
        Ok(self.sql("select extract(epoch from pg_postmaster_start_time())").await?.parse()?)
    }

    pub(super) async fn on_node(&self, script: &str) -> Result<()> {
        lab::run("docker", &["exec", self.site.control_plane(), "sh", "-ec", script]).await.map(drop)
    }

    /// Runs a script on the node, in the primary pod's volume.
    pub(super) async fn in_volume(&self, script: &str) -> Result<()> {
        let pod = self.primary_pod().await?;
        let claim =
            self.site.get(&format!("/api/v1/namespaces/{NAMESPACE}/persistentvolumeclaims/{pod}")).await?;
        let name = claim["spec"]["volumeName"].as_str().context("the PVC is not bound")?;
        let volume = self.site.get(&format!("/api/v1/persistentvolumes/{name}")).await?;
        let path = volume["spec"]["local"]["path"].as_str().context("the volume is not local")?;
        self.on_node(&format!("cd {path}; {script}")).await
    }

    pub(super) async fn scale_operator(&self, replicas: usize) -> Result<()> {
        let flag = format!("--replicas={replicas}");
        self.site.kubectl(&["-n", OPERATOR_NAMESPACE, "scale", "deployment", "--all", &flag]).await?;
        eventually(async || {
            let count = Pod::list(&self.site, OPERATOR_NAMESPACE, "").await?.len();
            ensure!(count == replicas, "the operator has {count} pods");
            Ok(())
        })
        .await
    }

    pub(super) async fn describe(&self) -> Result<()> {
        let status = self.status().await?;
        tell(&format!("{} is {}: {}", self.site.name, status["role"], status["database"]));
        tell(&format!("  inSync: {}", status["configuration"]["inSync"]));
        for one in status["conditions"].as_array().into_iter().flatten() {
            tell(&format!("  {}={} {}: {}", one["type"], one["status"], one["reason"], one["message"]));
        }
        tell(&self.site.kubectl(&["get", "clusters.postgresql.cnpg.io,pods", "--request-timeout=3s"]).await?);
        Ok(())
    }
}
