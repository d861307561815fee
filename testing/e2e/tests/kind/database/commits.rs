//! The writers, and the comparison of their logs with the database.

use std::collections::HashSet;
use std::fmt;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, LogParams};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::fleet::Fleet;
use super::health::{Start, eventually, settle, within};
use super::member::Member;
use super::timeline::{Step, now};
use super::variable;
use crate::lab::run;
use crate::site::{CALL_TIMEOUT, NAMESPACE, Site};

pub(super) const WRITER: &str = "writer";
/// On the node, so the log survives a restart.
const LOG_DIR: &str = "/var/log/flagship-writer";
/// Seconds between two commits that count as an interruption.
const GAP: f64 = 1.0;

pub(super) struct Commit {
    pub(super) start: f64,
    pub(super) end: f64,
    id: String,
}

impl Commit {
    fn parse(line: &str) -> Result<Self> {
        let [start, end, id] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            bail!("the writer logged {line:?}");
        };
        Ok(Self { start: start.parse()?, end: end.parse()?, id: id.to_owned() })
    }
}

/// Creates an empty log, and returns the writer's pod.
pub(super) async fn writer(site: &Site) -> Result<Value> {
    let log = format!("{LOG_DIR}/commits");
    run("docker", &["exec", site.control_plane(), "install", "-Dm666", "/dev/null", &log]).await?;
    Ok(json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": WRITER, "labels": {"app": WRITER}},
        "spec": {
            "terminationGracePeriodSeconds": 1,
            "volumes": [{"name": "log", "hostPath": {"path": LOG_DIR}}],
            "containers": [{
                "name": WRITER, "image": variable("KIND_POSTGRES_IMAGE")?,
                "command": ["python3", "-c", include_str!("writer.py")],
                "resources": {"requests": {"cpu": "100m"}}, "volumeMounts": [{"name": "log", "mountPath": "/log"}],
                "env": [
                    {"name": "PGHOST", "value": format!("db-rw.{NAMESPACE}.svc.cluster.local.")},
                    {"name": "PGUSER", "value": "app"},
                    {"name": "PGCONNECT_TIMEOUT", "value": "2"},
                    {"name": "PGPASSWORD", "valueFrom": {"secretKeyRef": {"name": "db-password", "key": "password"}}}
                ]
            }]
        }
    }))
}

/// Fails unless the member has acknowledged a commit that started after this time.
pub(super) async fn check_since(member: &Member, since: f64) -> Result<()> {
    let api: Api<Pod> = Api::namespaced(member.site.client.clone(), NAMESPACE);
    let params = LogParams { tail_lines: Some(1), ..LogParams::default() };
    let line = timeout(CALL_TIMEOUT, api.logs(WRITER, &params)).await??;
    ensure!(!line.is_empty() && Commit::parse(&line)?.start > since, "{} commits nothing", member.site.name);
    Ok(())
}

pub(super) async fn await_next(member: &Member) -> Result<()> {
    let since = now();
    eventually(async || check_since(member, since).await).await
}

/// Waits until one of the members acknowledges a commit that started after the fault. Returns it, and the seconds since the fault.
pub(super) async fn resumption<'a>(
    members: &[&'a Member],
    struck: f64,
    limit: Duration,
) -> Result<(&'a Member, f64)> {
    within(limit, async || {
        for member in members {
            if check_since(member, struck).await.is_ok() {
                let first = read(member, struck).await?.into_iter().find(|commit| commit.start > struck);
                return Ok((*member, first.context("the log lacks the commit")?.end - struck));
            }
        }
        bail!("no commit in {:?}", members.iter().map(|member| member.site.name).collect::<Vec<_>>())
    })
    .await
}

/// How many of these commits the member's own copy lacks.
pub(super) async fn count_missing(member: &Member, commits: &[Commit]) -> Result<usize> {
    let ids = eventually(async || member.sql("select id from ids").await).await?;
    let stored: HashSet<_> = ids.lines().collect();
    Ok(commits.iter().filter(|commit| !stored.contains(commit.id.as_str())).count())
}

/// The commits that the member acknowledged after this time.
pub(super) async fn read(member: &Member, since: f64) -> Result<Vec<Commit>> {
    let log =
        run("docker", &["exec", member.site.control_plane(), "cat", &format!("{LOG_DIR}/commits")]).await?;
    let lines = log.split_inclusive('\n').filter(|line| line.ends_with('\n'));
    let mut commits = lines.map(Commit::parse).collect::<Result<Vec<_>>>()?;
    commits.retain(|commit| commit.end > since);
    Ok(commits)
}

/// Where a run must leave the primary.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Primary {
    Stayed,
    Moved,
}

pub(super) struct Audit {
    checked: usize,
    pub(super) lost: usize,
    /// The sum of the interruptions, in seconds.
    pub(super) interrupted: f64,
    pub(super) longest: f64,
}

/// Like [`audit`], and fails if an id is lost.
pub(super) async fn verify(fleet: &Fleet, start: Start<'_>, primary: Primary) -> Result<Audit> {
    let audit = audit(fleet, start, primary).await?;
    ensure!(audit.lost == 0, "{audit}");
    Ok(audit)
}

/// Waits for health, fails if there were two writers, and counts the lost ids.
pub(super) async fn audit(fleet: &Fleet, start: Start<'_>, primary: Primary) -> Result<Audit> {
    let end = settle(fleet).await?;
    let (leader, moved) = (end.primary.site.name, primary == Primary::Moved);
    ensure!((leader == start.standby.site.name) == moved, "{leader} leads in the end");
    let promotions =
        [start.primary, start.standby].map(|one| one.timeline.count(Step::LeadPatch, start.time));
    ensure!(
        promotions == [0, usize::from(moved)],
        "lead patches of the primary and the standby: {promotions:?}"
    );

    let (old, new) = (read(start.primary, fleet.opened).await?, read(start.standby, fleet.opened).await?);
    if let Some(first) = new.iter().find(|commit| commit.end > start.time) {
        let late = old.iter().filter(|commit| commit.start > first.end).count();
        ensure!(moved && late == 0, "two writers: {late} commits started after the standby's first");
    }
    let all = || old.iter().chain(&new);
    let stored = eventually(async || stored_ids(end.standby).await).await?;
    let missing = all().filter(|commit| !stored.contains(&commit.id));
    let lost = missing.filter(|commit| fleet.lost.borrow_mut().insert(commit.id.clone())).count();

    let mut times: Vec<f64> = all().map(|commit| commit.end).filter(|end| *end > start.time).collect();
    times.push(start.time);
    times.sort_by(f64::total_cmp);
    let gaps = || times.windows(2).map(|pair| pair[1] - pair[0]);
    let longest = gaps().reduce(f64::max).context("no commit during the run")?;
    let interrupted = gaps().filter(|gap| *gap > GAP).fold(0.0, |sum, gap| sum + gap);
    Ok(Audit { checked: all().count(), lost, interrupted, longest })
}

/// Asks from the standby's cluster, which also tests the example's `follow`.
async fn stored_ids(standby: &Member) -> Result<HashSet<String>> {
    let target = "host=db-leader target_session_attrs=read-write";
    let ids =
        standby.site.kubectl(&["exec", WRITER, "--", "psql", "-Atc", "select id from ids", target]).await?;
    Ok(ids.lines().map(str::to_owned).collect())
}

impl fmt::Display for Audit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { checked, lost, interrupted, longest } = self;
        write!(
            f,
            "{lost} of {checked} ids lost, one writer, {interrupted:.1} s without a commit (longest gap {longest:.1} s)"
        )
    }
}
