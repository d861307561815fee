//! The guard on real kubelets. `GUARD_CASES=killed,fast` selects cases, and `GUARD_RUNS` says how often each one runs.

mod applications;
mod fleet;
mod lost_node;
mod rollouts;
mod takeover;
mod workloads;
mod writes;

use std::time::Instant;

use anyhow::{Context, Result, ensure};

use crate::lab::{Lab, Promise};
use crate::placement::Where;
use crate::site::NAMESPACE;
use crate::{control_plane, tell};
pub(crate) use fleet::Guard;
use takeover::Fault;

/// The exit code of a container that its guard has stopped.
pub(crate) const EXIT_CODE: i32 = 88;

#[derive(Clone, Copy)]
enum Case {
    Toggle,
    Upgrade,
    StaleService,
    Applications,
    Takeover(Fault, Guard),
    FastTakeover,
    /// With the active replica on this node.
    LostWorker(Where),
    LocalVolume,
}

const CASES: [(&str, Case); 15] = [
    ("toggle", Case::Toggle),
    ("upgrade", Case::Upgrade),
    ("stale-service", Case::StaleService),
    ("applications", Case::Applications),
    ("killed-unguarded", Case::Takeover(Fault::Killed, Guard::Off)),
    ("rebooted-unguarded", Case::Takeover(Fault::Rebooted, Guard::Off)),
    ("killed", Case::Takeover(Fault::Killed, Guard::On)),
    ("hung", Case::Takeover(Fault::Hung, Guard::On)),
    ("paused", Case::Takeover(Fault::Paused, Guard::On)),
    ("api-down", Case::Takeover(Fault::CutWithoutApi, Guard::On)),
    ("rebooted", Case::Takeover(Fault::Rebooted, Guard::On)),
    ("fast", Case::FastTakeover),
    ("worker", Case::LostWorker(Where::ControlPlane)),
    ("worker-active", Case::LostWorker(Where::Worker)),
    ("local-volume", Case::LocalVolume),
];

impl Case {
    /// Returns what it measured.
    async fn run(self, lab: &Lab) -> Result<String> {
        match self {
            Self::Toggle => rollouts::toggle(lab).await,
            Self::Upgrade => rollouts::upgrade(lab).await,
            Self::StaleService => rollouts::behind_stale_service(lab).await,
            Self::Applications => applications::compare(lab).await,
            Self::Takeover(fault, guard) => takeover::with_defaults(lab, fault, guard).await,
            Self::FastTakeover => takeover::fast(lab).await,
            Self::LostWorker(active) => lost_node::replacement(lab, active).await,
            Self::LocalVolume => lost_node::handover(lab).await,
        }
    }

    fn runs_once(self) -> bool {
        matches!(self, Self::Toggle | Self::Upgrade | Self::StaleService | Self::LocalVolume)
    }
}

pub(crate) async fn run() -> Result<()> {
    let runs: u32 = std::env::var("GUARD_RUNS").map_or(Ok(3), |runs| runs.parse()).context("GUARD_RUNS")?;
    let cases = selected()?;
    let lab = Lab::open(Promise::Quorum).await?;
    control_plane::disable_leader_election(&lab.sheffield).await?;
    workloads::prepare(&lab).await?;
    let mut failed = Vec::new();
    for (name, case) in cases {
        for number in 1..=if case.runs_once() { 1 } else { runs } {
            let started = Instant::now();
            match case.run(&lab).await {
                Ok(result) => tell(&format!("ok {name} {number} ({:.0?}): {result}", started.elapsed())),
                Err(error) => {
                    tell(&format!("FAILED {name} {number} ({:.0?}): {error:#}", started.elapsed()));
                    failed.push(name);
                    clean_up(&lab).await;
                }
            }
        }
    }
    // Other tests may reuse the clusters.
    let removed = Guard::Off.set(&lab).await;
    lab.close().await?;
    ensure!(failed.is_empty(), "failed: {}", failed.join(", "));
    removed
}

fn selected() -> Result<Vec<(&'static str, Case)>> {
    let Ok(wanted) = std::env::var("GUARD_CASES") else { return Ok(CASES.into()) };
    let names = CASES.map(|(name, _)| name).join(", ");
    let find = |word| {
        let case = CASES.into_iter().find(|(name, _)| *name == word);
        case.with_context(|| format!("GUARD_CASES has the unknown case {word:?}: choose from {names}"))
    };
    wanted.split(',').map(find).collect()
}

/// Shows the pods after a failure, and undoes its fault for the next case.
async fn clean_up(lab: &Lab) {
    for site in lab.sites() {
        let pods =
            site.kubectl(&["-n", NAMESPACE, "get", "pods", "-o", "wide", "--request-timeout=3s"]).await;
        tell(&pods.unwrap_or_else(|error| error.to_string()));
    }
    if let Err(error) = fleet::repair(lab).await {
        tell(&format!("cannot repair the clusters: {error:#}"));
    }
}
