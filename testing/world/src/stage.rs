//! One run, for the command line: as data for a hunt, or as a story for people.

use std::io::Read;

use crate::plan::Plan;
use crate::{plans, world};

/// Which run.
#[derive(Debug, Clone, Default)]
pub struct Run {
    /// The seed.
    pub seed: u64,
    /// How much virtual time it has; none: as much as its plan needs.
    pub seconds: Option<u64>,
}

/// Runs a plan given as JSON. Returns what came of it as JSON.
///
/// # Errors
/// It is no plan.
pub fn run(run: &Run, mut plan: impl Read) -> Result<String, String> {
    let mut text = String::new();
    plan.read_to_string(&mut text).map_err(|error| error.to_string())?;
    let plan: Plan = serde_json::from_str(&text).map_err(|error| format!("this is no plan: {error}"))?;
    let outcome = world::run(run.seed, &plan, run.seconds, false);
    serde_json::to_string(&outcome).map_err(|error| error.to_string())
}

/// Tells a run as a story. Returns it with whether all was well.
///
/// # Errors
/// There is no such plan.
pub fn show(run: &Run, name: Option<&str>, given: Option<&str>) -> Result<(Vec<String>, bool), String> {
    let plan = match given {
        Some(text) => serde_json::from_str(text).map_err(|error| format!("this is no plan: {error}"))?,
        None => plans::draw(run.seed, name).ok_or_else(plans::unknown)?,
    };
    let outcome = world::run(run.seed, &plan, run.seconds, true);
    let mut lines = plan.tell();
    lines.extend(outcome.story);
    lines.push(format!("{} s, {} requests, trail {:016x}", outcome.seconds, outcome.requests, outcome.trail));
    let is_well = outcome.violations.is_empty();
    let violated = outcome.violations.into_iter();
    lines
        .extend(violated.map(|found| {
            format!("{} at {:.3} s: {}", found.invariant, found.at_ms as f64 / 1e3, found.text)
        }));
    Ok((lines, is_well))
}
