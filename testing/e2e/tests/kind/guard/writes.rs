//! Reads the timestamps that pods have written. All nodes share this machine's clock.

use std::collections::BTreeMap;
use std::fmt;
use std::time::UNIX_EPOCH;

use anyhow::{Context, Result, bail, ensure};

use super::fleet::eventually;
use super::workloads::WRITES;
use crate::lab::{Lab, run};
use crate::site::Site;

/// Seconds since the epoch.
pub(super) fn now() -> f64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64()
}

/// Discards all timestamps, and waits for a new one from the leader.
pub(super) async fn reset(lab: &Lab) -> Result<()> {
    for node in lab.sites().into_iter().flat_map(Site::node_names) {
        run("docker", &["exec", node, "find", WRITES, "-type", "f", "-delete"]).await?;
    }
    eventually(async || by_pod(&[&lab.sheffield]).await?.pop().map(drop).context("no pod writes")).await
}

/// The timestamps of each pod, in the order in which the pods began to write. No list is empty.
pub(super) async fn by_pod(sites: &[&Site]) -> Result<Vec<Vec<f64>>> {
    let mut pods: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    for node in sites.iter().flat_map(|site| site.node_names()) {
        // The last line may be incomplete.
        let script = format!("grep -rE '[.][0-9]{{6}}$' {WRITES}; [ $? -le 1 ]");
        for line in run("docker", &["exec", node, "sh", "-c", &script]).await?.lines() {
            let (pod, time) = line.split_once(':').with_context(|| format!("parse {line:?}"))?;
            pods.entry(pod.to_owned()).or_default().push(time.parse()?);
        }
    }
    let mut pods: Vec<_> = pods.into_values().collect();
    pods.sort_by(|one, other| one[0].total_cmp(&other[0]));
    Ok(pods)
}

/// How writing passed from one pod to the next. Times are seconds after the fault.
pub(super) struct Succession {
    /// The old pod's last write before `first`.
    last: f64,
    /// The successor's first write.
    first: f64,
    /// The writes of any pod after a newer one had begun, including on the way back.
    pub(super) late: Vec<f64>,
}

impl Succession {
    pub(super) async fn read(lab: &Lab, fault: f64) -> Result<Self> {
        let mut pods = by_pod(&lab.sites()).await?;
        pods.iter_mut().flatten().for_each(|time| *time -= fault);
        let [old, new, ..] = &pods[..] else { bail!("only {} pods wrote", pods.len()) };
        let first = new[0];
        ensure!(old[0] < 0.0 && first > 0.0, "not exactly one pod wrote before the fault");
        let last = old.iter().copied().rfind(|time| *time < first).context("the old pod wrote nothing")?;
        let late =
            pods.windows(2).flat_map(|pair| pair[0].iter().copied().filter(|time| *time >= pair[1][0]));
        Ok(Self { last, first, late: late.collect() })
    }

    /// Seconds from the first late write to the last.
    pub(super) fn overlap(&self) -> f64 {
        self.late.last().zip(self.late.first()).map_or(0.0, |(last, first)| last - first)
    }
}

impl fmt::Display for Succession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { last, first, late } = self;
        write!(f, "last write {last:.2}s, successor's first {first:.2}s, {} late writes", late.len())?;
        late.first().map_or(Ok(()), |from| write!(f, " over {:.3}s from {from:.2}s", self.overlap()))
    }
}
