//! What a cluster's API server counts, and what its daemon's replicas use.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clusters::fleet::Member;
use futures::future::try_join_all;

use crate::estate::Estate;

/// Of the times in /proc.
const TICKS_PER_SECOND: f64 = 100.0;

pub(crate) struct Usage {
    cluster: String,
    /// These three are totals when read, and per second as a difference.
    requests: f64,
    writes: f64,
    cpu_seconds: f64,
    /// Of the larger replica.
    resident_mib: f64,
}

impl Usage {
    /// For each cluster.
    pub(crate) async fn during(estate: &Estate, time: Duration) -> Result<Vec<Self>> {
        let read = || try_join_all(estate.fleet.members.iter().map(Self::read));
        let (before, began) = (read().await?, Instant::now());
        tokio::time::sleep(time).await;
        let (after, seconds) = (read().await?, began.elapsed().as_secs_f64());
        let rates = after.into_iter().zip(before).map(|(after, before)| Self {
            requests: (after.requests - before.requests) / seconds,
            writes: (after.writes - before.writes) / seconds,
            cpu_seconds: (after.cpu_seconds - before.cpu_seconds) / seconds,
            ..after
        });
        Ok(rates.collect())
    }

    /// Without the requests of Kubernetes itself.
    pub(crate) fn above(&self, idle: &Self) -> String {
        format!(
            "{}: {:.1} requests/s, {:.1} etcd writes/s, {:.0} MiB, {:.1} % of a core",
            self.cluster,
            self.requests - idle.requests,
            self.writes - idle.writes,
            self.resident_mib,
            self.cpu_seconds * 100.0
        )
    }

    async fn read(member: &Member) -> Result<Self> {
        let request = kube::core::Request::new("").get("metrics", &kube::api::GetParams::default())?;
        let metrics = member.cluster.client().await?.request_text(request).await.context("read /metrics")?;
        let sum = |counts: &dyn Fn(&str) -> bool| -> f64 {
            let lines = metrics.lines().filter(|line| counts(line));
            lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum()
        };
        let is_write = |line: &str| {
            ["create", "update", "delete"].iter().any(|one| line.contains(&format!("operation=\"{one}\"")))
        };
        let (mut cpu_seconds, mut resident_mib) = (0.0, 0.0_f64);
        for daemon in member.daemons() {
            let pid = daemon.pid(&member.cluster).await?;
            let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
            // After the name: the state, ten counters, and then the time in user and in kernel mode.
            let ticks = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11).take(2);
            cpu_seconds += ticks.map(str::parse::<f64>).sum::<Result<f64, _>>()? / TICKS_PER_SECOND;
            let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
            let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.split_whitespace().next());
            resident_mib = resident_mib.max(kib.context("no VmRSS")?.parse::<f64>()? / 1024.0);
        }
        Ok(Self {
            cluster: member.name().into(),
            requests: sum(&|line| line.starts_with("apiserver_request_total{")),
            writes: sum(&|line| line.starts_with("etcd_requests_total{") && is_write(line)),
            cpu_seconds,
            resident_mib,
        })
    }
}
