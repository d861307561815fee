//! What a cluster's API server counts, and what its daemon's replicas use.

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::{Context, Result};
use clusters::fleet::Member;
use futures::future::try_join_all;

/// Half of the pace at which the daemon writes statuses and Events.
const MAX_QUIET_WRITES: f64 = 10.0;
/// Lines of a breakdown.
const KINDS: usize = 30;

pub(crate) struct Usage {
    cluster: String,
    seconds: f64,
    /// These three are totals when read, and per second as a difference. Requests are by verb, resource and code.
    requests: BTreeMap<String, f64>,
    writes: f64,
    cpu_seconds: f64,
    /// Of the larger replica.
    resident_mib: f64,
}

impl Usage {
    /// For each of these clusters, while `work` is done.
    pub(crate) async fn during<T>(
        members: &[&Member],
        work: impl Future<Output = T>,
    ) -> Result<(Vec<Self>, T)> {
        let read = || try_join_all(members.iter().copied().map(Self::read));
        let (before, began) = (read().await?, Instant::now());
        let done = work.await;
        let (after, seconds) = (read().await?, began.elapsed().as_secs_f64());
        let rates = after.into_iter().zip(before).map(|(after, before)| Self {
            seconds,
            requests: (after.requests.into_iter())
                .map(|(kind, count)| {
                    let rate = (count - before.requests.get(&kind).unwrap_or(&0.0)) / seconds;
                    (kind, rate)
                })
                .collect(),
            writes: (after.writes - before.writes) / seconds,
            cpu_seconds: (after.cpu_seconds - before.cpu_seconds) / seconds,
            ..after
        });
        Ok((rates.collect(), done))
    }

    /// Without the requests of Kubernetes itself.
    pub(crate) fn above(&self, idle: &Self) -> String {
        format!(
            "{}: {:.1} requests/s, {:.1} etcd writes/s, {:.0} MiB, {:.1} % of a core",
            self.cluster,
            self.requests.values().sum::<f64>() - idle.requests.values().sum::<f64>(),
            self.writes - idle.writes,
            self.resident_mib,
            self.cpu_seconds * 100.0
        )
    }

    /// Whether there was more to write than a few Leases.
    pub(crate) fn is_writing(&self) -> bool {
        self.writes > MAX_QUIET_WRITES
    }

    /// How many requests there were of the most frequent kinds, whoever made them.
    pub(crate) fn breakdown(&self) -> String {
        let mut kinds: Vec<_> = self.requests.iter().filter(|(_, rate)| **rate > 0.0).collect();
        kinds.sort_by(|a, b| b.1.total_cmp(a.1));
        let lines =
            kinds.iter().take(KINDS).map(|(kind, rate)| format!("\n{:8.0} {kind}", *rate * self.seconds));
        format!("requests in {} during {:.0} s:{}", self.cluster, self.seconds, lines.collect::<String>())
    }

    async fn read(member: &Member) -> Result<Self> {
        let request = kube::core::Request::new("").get("metrics", &kube::api::GetParams::default())?;
        let metrics = member.cluster.client().await?.request_text(request).await.context("read /metrics")?;
        let series = |name: &'static str| {
            let lines = metrics.lines().filter_map(move |line| line.strip_prefix(name)?.rsplit_once(' '));
            lines.filter_map(|(labels, value)| Some((labels, value.parse::<f64>().ok()?)))
        };
        let mut requests = BTreeMap::new();
        for (labels, count) in series("apiserver_request_total{") {
            *requests.entry(kind(labels)).or_default() += count;
        }
        let is_write = |line: &str| {
            ["create", "update", "delete"].iter().any(|one| line.contains(&format!("operation=\"{one}\"")))
        };
        let (mut cpu_seconds, mut resident_mib) = (0.0, 0.0_f64);
        for daemon in member.daemons() {
            let pid = daemon.pid(&member.cluster).await?;
            cpu_seconds += flagship_e2e::cpu_seconds(pid)?;
            let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
            let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.split_whitespace().next());
            resident_mib = resident_mib.max(kib.context("no VmRSS")?.parse::<f64>()? / 1024.0);
        }
        Ok(Self {
            cluster: member.name().into(),
            seconds: 0.0,
            requests,
            writes: series("etcd_requests_total{")
                .filter(|(labels, _)| is_write(labels))
                .map(|(_, count)| count)
                .sum(),
            cpu_seconds,
            resident_mib,
        })
    }
}

/// Such as `PATCH multiclusters status 200`.
fn kind(labels: &str) -> String {
    let value = |name: &str| {
        let rest = labels.split(',').find_map(|label| label.strip_prefix(name)?.strip_prefix("=\""))?;
        rest.split('"').next().filter(|value| !value.is_empty())
    };
    let words = [
        value("verb"),
        value("resource"),
        value("subresource"),
        value("code"),
        value("dry_run").and(Some("dry run")),
    ];
    words.into_iter().flatten().collect::<Vec<_>>().join(" ")
}
