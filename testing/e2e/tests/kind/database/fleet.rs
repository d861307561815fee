//! The two members with their databases, and what the cases do to them.

use std::cell::RefCell;
use std::collections::HashSet;

use anyhow::Result;
use serde_json::{Value, json};

use super::health::{self, SLOW, eventually};
use super::member::Member;
use super::timeline::now;
use super::{cli, example, rewinds, setup, stalls, variable};
use crate::lab::{self, PLOTS};
use crate::site::{Plot, Site};
use crate::tell;
use crate::witness::{self, Witness};

pub(super) struct Fleet {
    pub(super) members: [Member; 2],
    /// Every audit looks for all commits since then.
    pub(super) opened: f64,
    /// The ids that an earlier audit has reported.
    pub(super) lost: RefCell<HashSet<String>>,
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
        self.reset().await?;
        health::recover_within(self, SLOW).await.map(drop)
    }

    /// Undoes the faults and settings of any case, also of one in a run that was killed.
    pub(super) async fn reset(&self) -> Result<()> {
        self.undo_faults().await?;
        let highest = self.members.iter().map(|member| member.applier.wanted().max_connections).max();
        for member in &self.members {
            member.applier.wanted.send_modify(|wanted| {
                wanted.max_connections = highest.unwrap_or(wanted.max_connections);
                wanted.has_broken_archive = false;
            });
            rewinds::revoke(member).await?;
            // The kubelet's backoff would last for minutes.
            for pod in member.instances().await? {
                if pod.container()["restartCount"].as_u64() > Some(2) {
                    pod.delete().await?;
                }
            }
        }
        let mut database =
            example::manifest(&self.members[0].site, "MultiCluster")?["spec"]["database"].take();
        database["durability"] = Value::Null;
        database["autoRewind"] = Value::Null;
        self.edit(&json!({"database": database, "election": {"guard": null}})).await
    }

    pub(super) async fn undo_faults(&self) -> Result<()> {
        lab::unblock().await?;
        Witness.wake().await?;
        for member in &self.members {
            member.site.wake().await?;
            stalls::undo(member).await?;
            member.site.schedule_anywhere().await?;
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
        cli::succeed(&self.members.each_ref(), args).await
    }

    /// What `flagship status` says first, for the message of a failure.
    pub(super) async fn summary(&self) -> Result<String> {
        let status =
            cli::output(&self.members.each_ref(), &["status", "--fail-on-trouble"], health::LIMIT).await?;
        let verb = if status.succeeded { "succeeds" } else { "fails" };
        Ok(format!("status {verb} with {:?}", status.text.lines().next().unwrap_or_default()))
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
