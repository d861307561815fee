//! `examples/database` with the real operator. `docs/dev/kind.md` describes the cases and variables.

mod commits;
mod example;
mod failures;
mod fleet;
mod health;
mod moves;
mod settings;
mod setup;
mod timeline;

use std::time::Instant;

use anyhow::{Context, Result, ensure};

use crate::{lab, tell};
use failures::Fault;
use fleet::Fleet;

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
    Instances,
}

/// Each with its default number of runs.
const CASES: [(&str, Case, usize); 15] = [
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
    ("instances", Case::Instances, 1),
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
            Self::Instances => settings::instances(fleet).await,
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
