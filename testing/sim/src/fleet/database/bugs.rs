//! The database rules reversed, each with the invariant and the plan that catch it.

use flagship_database::PlantedBug as InCoordinator;
use flagship_election::PlantedBug as InElection;

use super::Databases;
use crate::bugs::{Buggy, Planted};
use crate::fleet::Record;
use crate::fleet::fault::Plan;
use crate::fleet::run::{run, run_twice};
use crate::model::Violation;

/// A bug, by the core that has it.
#[derive(Debug, Clone, Copy)]
pub enum Bug {
    Election(InElection),
    Coordinator(InCoordinator),
}

impl Bug {
    fn planted(self) -> Record {
        match self {
            Self::Election(bug) => Record { planted: Some(bug), ..Record::default() },
            Self::Coordinator(bug) => Record { planted_in_database: Some(bug), ..Record::default() },
        }
    }
}

impl Buggy for Databases {
    type Bug = Bug;

    const PLANTED: &'static [Planted<Bug>] = &[
        Planted::new(Bug::Election(InElection::StaleCopyLeads), &[20], "stale-standby"),
        Planted::new(Bug::Election(InElection::SetCommittedAlone), &[18], "partition"),
        Planted::new(Bug::Election(InElection::VersionsRunOut), &[20, 9], "versions"),
        Planted::new(Bug::Election(InElection::AbandonedSetAdopted), &[20], "mix"),
        Planted::new(Bug::Coordinator(InCoordinator::AloneBeforeRemoval), &[18], "site"),
        Planted::new(Bug::Coordinator(InCoordinator::StandbyNeverRemoved), &[20], "site"),
        Planted::new(Bug::Coordinator(InCoordinator::AddedBeforeWaiting), &[18], "admission"),
        Planted::new(Bug::Coordinator(InCoordinator::AddedWhileBehind), &[18], "admission"),
        Planted::new(Bug::Coordinator(InCoordinator::PromotedBeforeRemoval), &[18], "site"),
        Planted::new(Bug::Coordinator(InCoordinator::OldPrimaryStopsWaiting), &[19], "site"),
        Planted::new(Bug::Coordinator(InCoordinator::StandbyDoesNotWait), &[21], "site"),
        Planted::new(Bug::Election(InElection::ReadyPayloadKeepsFailedDatabase), &[22], "primary"),
        Planted::new(Bug::Coordinator(InCoordinator::AnswerResetsDowntime), &[22], "primary"),
        Planted::new(Bug::Coordinator(InCoordinator::EvictedAfterRestart), &[22], "primary"),
        Planted::new(Bug::Coordinator(InCoordinator::LogsNotCompared), &[18], "lost-log"),
    ];

    fn run_with(&self, bug: Bug, plan: &Plan, seed: u64) -> Vec<Violation> {
        run(plan, seed, bug.planted()).violations
    }

    fn run_twice_with(&self, bug: Bug, plan: &Plan, seed: u64) -> Option<Violation> {
        run_twice(plan, seed, bug.planted())
    }
}
