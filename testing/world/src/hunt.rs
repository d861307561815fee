//! Runs over seeds. Each has a process of its own: the runtime draws numbers from counters of its process, so that only
//! the same run of the same process repeats to the byte.

use std::io::{self, Write};
use std::ops::Range;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::checks::{Invariant, Violation};
use crate::plan::{Fault, Plan, Timed, Whose};
use crate::plans;
use crate::world::Outcome;

/// Every so many seeds a run is made twice, to compare the trails.
const TWICE_EVERY: u64 = 16;
/// Without a named plan, every so many seeds also run a guarded world. Coprime with the periods in [`plans::draw`].
const GUARDED_EVERY: u64 = 7;
/// Runs that making a plan smaller may take.
const MAX_SHRINKS: usize = 60;

/// What to run.
#[derive(Debug, Clone)]
pub struct Hunt {
    /// The program `world`: each seed has a process of its own.
    pub program: PathBuf,
    /// Seeds.
    pub seeds: Range<u64>,
    /// One kind of plan; none: all.
    pub plan: Option<String>,
    /// How much virtual time a run has; none: as much as its plan needs.
    pub seconds: Option<u64>,
    /// A planted bug.
    pub bug: Option<String>,
    /// Goes on after a violation.
    pub keep_going: bool,
    /// Begins no new run after so much true time.
    pub limit: Option<Duration>,
}

/// A seed that violates something.
#[derive(Debug, Clone)]
pub struct Caught {
    /// The seed.
    pub seed: u64,
    pub(crate) plan: Plan,
    pub(crate) violation: Violation,
}

/// All that a hunt found.
#[derive(Debug, Default)]
pub struct Bag {
    /// Runs made.
    pub runs: u64,
    /// Virtual time of all.
    pub seconds: f64,
    /// Requests to simulated API servers.
    pub requests: u64,
    /// By seed.
    pub caught: Vec<Caught>,
}

impl Caught {
    /// What was violated, in a line.
    pub fn tell(&self) -> String {
        let Violation { invariant, at_ms, text } = &self.violation;
        format!(
            "seed {} ({}) violates {invariant} at {:.3} s: {text}",
            self.seed,
            self.plan.name,
            *at_ms as f64 / 1e3
        )
    }

    /// The invariant.
    pub fn invariant(&self) -> String {
        self.violation.invariant.to_string()
    }

    /// Its plan, line by line.
    pub fn plan(&self) -> Vec<String> {
        self.plan.tell()
    }

    /// Its plan as `world show --given` takes it.
    pub fn data(&self) -> String {
        serde_json::to_string(&self.plan).unwrap_or_default()
    }
}

impl Hunt {
    /// Runs one plan in a process of its own.
    fn run(&self, seed: u64, plan: &Plan) -> io::Result<Outcome> {
        let mut command = Command::new(&self.program);
        command.args(["run", "--seed", &seed.to_string()]);
        if let Some(seconds) = self.seconds {
            command.args(["--seconds", &seconds.to_string()]);
        }
        if let Some(bug) = &self.bug {
            command.args(["--bug", bug]);
        }
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        if let Some(mut input) = child.stdin.take() {
            input.write_all(&serde_json::to_vec(plan)?)?;
        }
        let output = child.wait_with_output()?;
        if output.status.success() {
            return Ok(serde_json::from_slice(&output.stdout)?);
        }
        let text = format!("the run of seed {seed} ended with {}", output.status);
        let violation = Violation { invariant: Invariant::NoPanic, at_ms: 0, text };
        Ok(Outcome { violations: vec![violation], ..Outcome::default() })
    }

    /// The same, some of them twice.
    fn run_seed(&self, seed: u64, plan: &Plan) -> io::Result<Outcome> {
        let mut outcome = self.run(seed, plan)?;
        if seed.is_multiple_of(TWICE_EVERY) && outcome.violations.is_empty() {
            outcome.violations.extend(self.differs(seed, plan, &outcome)?);
        }
        Ok(outcome)
    }

    fn differs(&self, seed: u64, plan: &Plan, first: &Outcome) -> io::Result<Option<Violation>> {
        let second = self.run(seed, plan)?;
        let text = format!("two runs have the trails {:016x} and {:016x}", first.trail, second.trail);
        let is_same = (first.trail, first.requests) == (second.trail, second.requests);
        Ok((!is_same).then_some(Violation { invariant: Invariant::Repeats, at_ms: 0, text }))
    }

    /// Runs all seeds, on all processors.
    ///
    /// # Errors
    /// There is no such plan, or no process can be started.
    pub fn hunt(&self, tell: impl Fn(&Caught) + Sync) -> io::Result<Bag> {
        let unknown = || io::Error::new(io::ErrorKind::InvalidInput, plans::unknown());
        plans::draw(0, self.plan.as_deref()).ok_or_else(unknown)?;
        let (next, over, began) = (AtomicU64::new(self.seeds.start), AtomicBool::new(false), Instant::now());
        let bag = Mutex::new(Bag::default());
        let is_late = || self.limit.is_some_and(|limit| began.elapsed() > limit);
        let work = || -> io::Result<()> {
            while !over.load(Ordering::Relaxed) && !is_late() {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                let Some(plan) = plans::draw(seed, self.plan.as_deref()).filter(|_| seed < self.seeds.end)
                else {
                    return Ok(());
                };
                let adds_guarded = self.plan.is_none() && seed.is_multiple_of(GUARDED_EVERY);
                let guarded = plans::draw(seed, Some(plans::ANY_GUARDED)).filter(|_| adds_guarded);
                for plan in [plan].into_iter().chain(guarded) {
                    let outcome = self.run_seed(seed, &plan)?;
                    let Ok(mut bag) = bag.lock() else { return Ok(()) };
                    bag.runs += 1;
                    bag.seconds += outcome.seconds;
                    bag.requests += outcome.requests;
                    if let Some(violation) = outcome.violations.into_iter().next() {
                        let caught = Caught { seed, plan, violation };
                        tell(&caught);
                        bag.caught.push(caught);
                        over.fetch_or(!self.keep_going, Ordering::Relaxed);
                    }
                }
            }
            Ok(())
        };
        let workers = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        std::thread::scope(|scope| {
            let workers: Vec<_> = (0..workers).map(|_| scope.spawn(work)).collect();
            let ends = workers
                .into_iter()
                .map(|worker| worker.join().unwrap_or_else(|_| Err(io::Error::other("a worker panicked"))));
            ends.collect::<io::Result<Vec<()>>>()
        })?;
        let mut bag = bag.into_inner().unwrap_or_default();
        bag.caught.sort_by_key(|caught| caught.seed);
        Ok(bag)
    }

    /// The smallest plan that was found to violate the same in the same seed.
    ///
    /// # Errors
    /// No process can be started.
    pub fn shrink(&self, caught: &Caught) -> io::Result<Caught> {
        let (mut best, mut runs) = (caught.clone(), 0);
        loop {
            let mut better = false;
            for plan in smaller(&best.plan) {
                if runs >= MAX_SHRINKS {
                    return Ok(best);
                }
                runs += 1;
                let outcome = self.run(caught.seed, &plan)?;
                let violation = match best.violation.invariant {
                    Invariant::Repeats => self.differs(caught.seed, &plan, &outcome)?,
                    wanted => outcome.violations.into_iter().find(|found| found.invariant == wanted),
                };
                if let Some(violation) = violation {
                    best = Caught { plan, violation, ..best };
                    better = true;
                    break;
                }
            }
            if !better {
                return Ok(best);
            }
        }
    }
}

/// Smaller plans, the boldest first: without a fault, with a shorter one, with less to run.
fn smaller(plan: &Plan) -> Vec<Plan> {
    let mut plans = Vec::new();
    let with = |change: &dyn Fn(&mut Plan)| {
        let mut smaller = plan.clone();
        change(&mut smaller);
        smaller
    };
    plans.extend((0..plan.faults.len()).map(|at| with(&|plan| drop(plan.faults.remove(at)))));
    let named = |timed: &Timed| {
        let site = if let Whose::Cluster(site) = timed.whose { site + 1 } else { 0 };
        if let Fault::Apart(other) = timed.fault { site.max(other + 1) } else { site }
    };
    let needed = plan.faults.iter().map(named);
    if plan.clusters > needed.max().unwrap_or(0).max(2) {
        plans.push(with(&|plan| plan.clusters -= 1));
    }
    if plan.replicas > 1 {
        plans.push(with(&|plan| plan.replicas -= 1));
    }
    if plan.payload.pods > 1 {
        plans.push(with(&|plan| plan.payload.pods = 1));
    }
    for (at, timed) in plan.faults.iter().enumerate() {
        if timed.lasts_ms > 2_000 && !matches!(timed.fault, Fault::OldDefinition { .. }) {
            plans.push(with(&|plan| plan.faults[at].lasts_ms /= 2));
        }
    }
    plans
}
