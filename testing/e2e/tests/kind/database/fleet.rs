//! The two members with their databases, and what the cases do to them.

use std::cell::RefCell;
use std::collections::HashSet;

use anyhow::{Context, Result, ensure};
use clusters::daemon::Flagship;
use clusters::kind;
use serde_json::{Value, json};

use super::example::{self, Applier, DATABASE};
use super::health::{self, eventually};
use super::timeline::{Timeline, now};
use super::{setup, variable};
use crate::lab::{self, PLOTS, SETTLE};
use crate::pods::Pod;
use crate::site::{NAMESPACE, Plot, Site};
use crate::{tell, witness};

const OPERATOR_NAMESPACE: &str = "cnpg-system";

pub(super) struct Fleet {
    pub(super) members: [Member; 2],
    /// Every audit looks for all commits since then.
    pub(super) opened: f64,
    /// The ids that an earlier audit has reported.
    pub(super) lost: RefCell<HashSet<String>>,
}

pub(super) struct Member {
    pub(super) site: Site,
    pub(super) timeline: Timeline,
    pub(super) applier: Applier,
}

impl Fleet {
    pub(super) async fn open() -> Result<Self> {
        let [newyork, sheffield] = PLOTS.map(|plot| Plot { nodes: 1, ..plot });
        lab::unblock_and_unpause();
        for plot in [newyork, sheffield] {
            lab::harness(Some(plot)).await?;
        }
        let (newyork, sheffield) = (Site::open(newyork).await?, Site::open(sheffield).await?);
        let is_new = variable("DATABASE_REUSE").is_err();
        if is_new {
            setup::prepare([&newyork, &sheffield]).await?;
        }
        let members = [Member::open(newyork).await?, Member::open(sheffield).await?];
        if is_new {
            eventually(async || members.iter().try_for_each(|member| member.applier.last_result())).await?;
            for Member { site, .. } in &members {
                site.put(example::member_kind(), &example::manifest(site, "MultiCluster")?).await?;
            }
            tell("founding: applied two empty Clusters and their MultiClusters");
        }
        Ok(Self { members, opened: now(), lost: RefCell::default() })
    }

    /// Returns to the example's settings and to health, from whatever a case has left.
    pub(super) async fn restore(&self) -> Result<()> {
        self.undo_faults().await?;
        let mut database =
            example::manifest(&self.members[0].site, "MultiCluster")?["spec"]["database"].take();
        database["durability"] = Value::Null;
        self.edit(&json!({"database": database, "election": {"guard": null}})).await?;
        health::recover(self).await.map(drop)
    }

    pub(super) async fn undo_faults(&self) -> Result<()> {
        lab::unblock().await?;
        for member in &self.members {
            member.site.wake().await?;
            member.scale_operator(1).await?;
        }
        Ok(())
    }

    pub(super) async fn edit(&self, spec: &Value) -> Result<()> {
        for member in &self.members {
            member.site.edit(spec).await?;
        }
        Ok(())
    }

    /// Cuts a member off from the other one and the witness.
    pub(super) async fn cut(&self, member: &Member) -> Result<()> {
        self.cut_matching(member, &[]).await
    }

    pub(super) async fn cut_matching(&self, member: &Member, matches: &[&str]) -> Result<()> {
        let own = member.site.addresses();
        let all = self.members.iter().flat_map(|member| member.site.addresses()).chain([witness::ADDRESS]);
        let others: Vec<_> = all.filter(|address| !own.contains(address)).collect();
        lab::drop_matching(&own, &others, matches).await?;
        lab::drop_matching(&others, &own, matches).await
    }

    pub(super) async fn flagship(&self, args: &[&str]) -> Result<()> {
        flagship(&self.members.each_ref(), args).await
    }

    pub(super) async fn describe(&self) {
        for member in &self.members {
            if let Err(error) = member.describe().await {
                tell(&format!("{}: {error:#}", member.site.name));
            }
        }
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        lab::unblock_and_unpause();
    }
}

/// Runs the CLI with the contexts of these members.
pub(super) async fn flagship(members: &[&Member], args: &[&str]) -> Result<()> {
    let contexts: Vec<_> = members.iter().map(|member| format!("kind-{}", member.site.name)).collect();
    let (program, contexts) = (Flagship::find()?, contexts.join(","));
    kind::output(&program.path().to_string_lossy(), &[args, &["--context", &contexts]].concat(), SETTLE)
        .await
        .map(drop)
}

impl Member {
    async fn open(mut site: Site) -> Result<Self> {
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

    async fn describe(&self) -> Result<()> {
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
