//! Fleets with a database as a model to hunt on. Only the plans differ from those of [`Fleet`].

use crate::fleet::Fleet;
use crate::fleet::fault::Plan;
use crate::fleet::plans::database;
use crate::model::{Model, Outcome, Violation};

/// Two clusters with a database, and a witness.
#[derive(Debug, Clone, Copy, Default)]
pub struct Databases;

impl Model for Databases {
    type Plan = Plan;

    fn plans(&self) -> Vec<&'static str> {
        database::KINDS.iter().map(|kind| kind.name).collect()
    }

    fn draw(&self, seed: u64, plan: Option<&str>, _members: Option<usize>) -> Plan {
        database::draw(seed, plan)
    }

    fn run(&self, plan: &Plan, seed: u64, timeline: bool) -> Outcome {
        Fleet.run(plan, seed, timeline)
    }

    fn repeats(&self) -> u8 {
        Fleet.repeats()
    }

    fn run_twice(&self, plan: &Plan, seed: u64) -> Option<Violation> {
        Fleet.run_twice(plan, seed)
    }

    fn smaller(&self, plan: &Plan) -> Vec<Plan> {
        Fleet.smaller(plan).into_iter().filter(|smaller| smaller.hosts == plan.hosts).collect()
    }

    fn label(&self, plan: &Plan) -> (&'static str, usize) {
        Fleet.label(plan)
    }

    fn tell(&self, plan: &Plan) -> Vec<String> {
        Fleet.tell(plan).into_iter().chain(plan.database.map(|setup| format!("  {setup:?}"))).collect()
    }
}
