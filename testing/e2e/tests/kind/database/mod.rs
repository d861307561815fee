//! `examples/database` with the real operator. `docs/dev/kind.md` describes the cases and variables.

mod blocked_moves;
mod cli;
mod commits;
mod example;
mod failures;
mod fleet;
mod health;
mod instances;
mod member;
mod moves;
mod outages;
mod restarts;
mod rewinds;
mod settings;
pub(crate) mod setup;
mod stalls;
mod timeline;

use std::time::Instant;

use anyhow::{Context, Result, ensure};

use crate::{lab, tell};
use failures::Fault;
use fleet::Fleet;
use restarts::Restart;

#[derive(Clone, Copy)]
enum Case {
    Switchover,
    Failover(Fault),
    DaemonKilled,
    StandbyLost,
    Asynchronous,
    Strict,
    Rebuild,
    Guard,
    Adopt,
    Removal,
    Restart(Restart),
    PrimaryDown,
    CrashLoop,
    RolledBack,
    SlowLink,
    Parameters,
    ArchiveFailing,
    AutoRewind,
    ForcedNoRewind,
    LogGone,
    Instances,
    ReplicaBlocked,
    InstancesCut,
}

/// Each with its default number of runs. The last three leave 3 instances.
const CASES: [(&str, Case, usize); 29] = [
    ("switchovers", Case::Switchover, 20),
    ("killed", Case::Failover(Fault::Killed), 3),
    ("cut", Case::Failover(Fault::Cut), 3),
    ("paused", Case::Failover(Fault::Paused), 3),
    ("daemon-killed", Case::DaemonKilled, moves::KILLS.len()),
    ("standby-lost", Case::StandbyLost, 1),
    ("asynchronous", Case::Asynchronous, 1),
    ("strict", Case::Strict, 1),
    ("operator-down", Case::Failover(Fault::CutWithoutOperator), 1),
    ("daemons-cut", Case::Failover(Fault::DaemonsCut), 1),
    ("rebuild", Case::Rebuild, 1),
    ("guard", Case::Guard, 1),
    ("adopt", Case::Adopt, 1),
    ("removal", Case::Removal, 1),
    ("restart", Case::Restart(Restart::Primary), 5),
    ("parameter-change", Case::Restart(Restart::Parameter), 5),
    ("operator-restart", Case::Restart(Restart::Operator), 5),
    ("primary-down", Case::PrimaryDown, 1),
    ("crash-loop", Case::CrashLoop, 1),
    ("rolled-back", Case::RolledBack, 1),
    ("slow-link", Case::SlowLink, 1),
    ("parameters", Case::Parameters, 1),
    ("archive-failing", Case::ArchiveFailing, 1),
    ("auto-rewind", Case::AutoRewind, 1),
    ("forced-no-rewind", Case::ForcedNoRewind, 1),
    ("log-gone", Case::LogGone, 1),
    ("instances", Case::Instances, 1),
    ("replica-blocked", Case::ReplicaBlocked, 1),
    ("instances-cut", Case::InstancesCut, 1),
];

/// What is reported at the end.
#[derive(Default)]
struct Results {
    switchovers: Vec<moves::Switchover>,
    failed: Vec<String>,
}

impl Results {
    fn target(&mut self, what: &str, seconds: f64, limit: f64) {
        if seconds > limit {
            let missed = format!("{what} took {seconds:.2} s, over {limit} s");
            tell(&format!("MISSED: {missed}"));
            self.failed.push(missed);
        }
    }
}

impl Case {
    /// Returns what it measured.
    async fn run(self, fleet: &Fleet, index: usize, results: &mut Results) -> Result<String> {
        match self {
            Self::Switchover => moves::measured(fleet, results).await,
            Self::Failover(fault) => failures::failover(fleet, fault).await,
            Self::DaemonKilled => moves::with_killed_daemon(fleet, index).await,
            Self::StandbyLost => failures::standby_lost(fleet, results).await,
            Self::Asynchronous => failures::asynchronous(fleet).await,
            Self::Strict => failures::strict(fleet).await,
            Self::Rebuild => settings::rebuild(fleet).await,
            Self::Guard => settings::guard(fleet).await,
            Self::Adopt => settings::adopt(fleet).await,
            Self::Removal => settings::removal(fleet).await,
            Self::Restart(restart) => restarts::run(fleet, restart, index, results).await,
            Self::PrimaryDown => outages::primary_down(fleet, results).await,
            Self::CrashLoop => outages::crash_loop(fleet, results).await,
            Self::RolledBack => outages::rolled_back(fleet, results).await,
            Self::SlowLink => stalls::slow_link(fleet, results).await,
            Self::Parameters => blocked_moves::parameters(fleet).await,
            Self::ArchiveFailing => blocked_moves::archive_failing(fleet).await,
            Self::AutoRewind => rewinds::automatic(fleet).await,
            Self::ForcedNoRewind => rewinds::not_after_force_lead(fleet).await,
            Self::LogGone => rewinds::log_gone(fleet).await,
            Self::Instances => instances::local_failovers(fleet).await,
            Self::ReplicaBlocked => stalls::replica_blocked(fleet, results).await,
            Self::InstancesCut => instances::cut(fleet).await,
        }
    }
}

pub(crate) async fn run() -> Result<()> {
    let runs =
        variable("DATABASE_RUNS").ok().map(|runs| runs.parse()).transpose().context("DATABASE_RUNS")?;
    let cases = selected()?;
    let fleet = Fleet::open().await?;
    let mut results = Results::default();
    for (name, case, default_runs) in cases {
        let started = Instant::now();
        if let Err(error) = fleet.restore().await {
            fleet.describe().await;
            results.failed.push(format!("not healthy before {name}: {error:#}"));
            break;
        }
        tell(&format!("== {name}: in sync after {:.0?}", started.elapsed()));
        for index in 0..runs.unwrap_or(default_runs) {
            let (number, started) = (index + 1, Instant::now());
            match Box::pin(case.run(&fleet, index, &mut results)).await {
                Ok(result) => tell(&format!("ok {name} {number} ({:.0?}): {result}", started.elapsed())),
                Err(error) => {
                    tell(&format!("FAILED {name} {number} ({:.0?}): {error:#}", started.elapsed()));
                    fleet.describe().await;
                    results.failed.push(name.to_owned());
                    if let Err(error) = fleet.reset().await {
                        tell(&format!("cannot undo the faults of {name}: {error:#}"));
                    }
                    break;
                }
            }
        }
        moves::summarize(&std::mem::take(&mut results.switchovers));
    }
    drop(fleet);
    lab::remove_clusters().await?;
    ensure!(results.failed.is_empty(), "failed: {}", results.failed.join("; "));
    Ok(())
}

fn selected() -> Result<Vec<(&'static str, Case, usize)>> {
    let Ok(wanted) = variable("DATABASE_CASES") else { return Ok(CASES.into()) };
    let names = CASES.map(|(name, ..)| name).join(", ");
    let find = |word| {
        let case = CASES.into_iter().find(|(name, ..)| *name == word);
        case.with_context(|| format!("DATABASE_CASES has the unknown case {word:?}: choose from {names}"))
    };
    wanted.split(',').map(find).collect()
}

fn variable(name: &str) -> Result<String> {
    std::env::var(name).with_context(|| format!("{name} is not set: see docs/dev/kind.md"))
}
