//! Bugs that can be planted (feature `planted-bugs`): mends taken out of the shipped controller, and wrong lines in the
//! election. Without the feature there are none.

use std::sync::Arc;

use flagship_node::{LinkEvent, Links, MachineConfig, NodeEvent, NodeHandle, Signer, Store};
use tokio::sync::{broadcast, mpsc};
use tokio::task::JoinHandle;

/// A running node, what it tells, and its task.
type Spawned = (NodeHandle, broadcast::Receiver<NodeEvent>, JoinHandle<()>);

/// Starts a node, with the planted bug if there is one.
pub(crate) fn spawn_node(
    config: MachineConfig,
    links: Arc<dyn Links>,
    signer: Arc<dyn Signer>,
    events: mpsc::Receiver<LinkEvent>,
    store: Arc<dyn Store>,
) -> Spawned {
    #[cfg(feature = "planted-bugs")]
    if let Some(bug) = planted::in_the_election() {
        return planted::spawn_node(bug, config, links, signer, events, store);
    }
    flagship_node::spawn(config, links, signer, events, store)
}

/// Whether guards count a permit from the arrival of the answer.
pub(crate) fn counts_from_receipt() -> bool {
    #[cfg(feature = "planted-bugs")]
    return planted::FROM_RECEIPT.get().is_some();
    #[cfg(not(feature = "planted-bugs"))]
    false
}

/// Plants a bug in all that this process runs.
///
/// # Errors
/// There is no such bug, or none can be planted in this build.
pub fn plant(name: &str) -> Result<(), String> {
    #[cfg(feature = "planted-bugs")]
    return planted::plant(name);
    #[cfg(not(feature = "planted-bugs"))]
    Err(format!("{name:?} cannot be planted: build with --features world/planted-bugs"))
}

/// The plan that brings a bug out.
pub fn plan_for(name: &str) -> Option<&'static str> {
    #[cfg(feature = "planted-bugs")]
    return PLANTED.iter().find(|planted| planted.name == name).map(|planted| planted.plan);
    #[cfg(not(feature = "planted-bugs"))]
    {
        let _ = name;
        None
    }
}

#[cfg(feature = "planted-bugs")]
pub use planted::{PLANTED, Planted, SEEDS};

#[cfg(feature = "planted-bugs")]
mod planted {
    use std::io;
    use std::path::PathBuf;
    use std::sync::{Arc, OnceLock};

    use flagship_controller::PlantedBug;
    use flagship_node::{ElectionBug, LinkEvent, Links, Machine, MachineConfig, Signer, Store, boot_now};
    use tokio::sync::mpsc;

    use super::Spawned;
    use crate::hunt::{Caught, Hunt};

    /// Where a bug is, and which.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    enum Bug {
        /// A mend of the controller is missing.
        Controller(PlantedBug),
        /// A wrong line in the election.
        Election(ElectionBug),
        /// In this crate's driver of the guard.
        CountedFromReceipt,
    }

    /// A bug, and what is to catch it within [`SEEDS`].
    #[derive(Debug, Clone, Copy)]
    pub struct Planted {
        /// As `--bug` takes it.
        pub name: &'static str,
        bug: Bug,
        /// The plan that brings it out.
        pub plan: &'static str,
        /// The invariant that it breaks.
        pub invariant: &'static str,
    }

    /// No bug may take more seeds than this, from 0: the plans are aimed at them.
    pub const SEEDS: u64 = 4;

    /// All that are known here. Other bugs of the cores are caught by `sim`.
    pub const PLANTED: &[Planted] = &[
        controller("StopsUntried", PlantedBug::StopsUntried, "webhook-then-cut", "HeldBack"),
        controller("ReadsAreEnough", PlantedBug::ReadsAreEnough, "full-then-cut", "HeldBack"),
        controller("PutBackBelieved", PlantedBug::PutBackBelieved, "old-status", "HeldBack"),
        controller("DroppedUnnoticed", PlantedBug::DroppedUnnoticed, "old-definition", "OnePayload"),
        controller("ArrivalsOverlooked", PlantedBug::ArrivalsOverlooked, "restored", "OnePayload"),
        controller("FreeMeansHeld", PlantedBug::FreeMeansHeld, "lease-in-a-stop", "Permitted"),
        controller(
            "OlderReplicaOverlooked",
            PlantedBug::OlderReplicaOverlooked,
            "stuck-rollback",
            "OneReplica",
        ),
        controller("DelegateIgnored", PlantedBug::DelegateIgnored, "stuck-upgrade", "OneReplica"),
        controller(
            "PermitsWithoutLease",
            PlantedBug::PermitsWithoutLease,
            "guarded-down-then-cut",
            "OnePayload",
        ),
        controller("ForcedTooEarly", PlantedBug::ForcedTooEarly, "guarded-isolated-node", "DeadWhenForced"),
        Planted {
            name: "CountedFromReceipt",
            bug: Bug::CountedFromReceipt,
            plan: "guarded-late-permits",
            invariant: "OnePayload",
        },
        election("BarForgotten", ElectionBug::BarForgotten, "full-then-forgotten", "HeldBack"),
        election("OwedForgotten", ElectionBug::OwedForgotten, "voter-restarts", "OnePayload"),
        election("GraceNotWaited", ElectionBug::GraceNotWaited, "voter-restarts", "OnePayload"),
        election("SelfStopForgotten", ElectionBug::SelfStopForgotten, "voter-restarts", "OnePayload"),
    ];

    const fn controller(
        name: &'static str,
        bug: PlantedBug,
        plan: &'static str,
        invariant: &'static str,
    ) -> Planted {
        Planted { name, bug: Bug::Controller(bug), plan, invariant }
    }

    const fn election(
        name: &'static str,
        bug: ElectionBug,
        plan: &'static str,
        invariant: &'static str,
    ) -> Planted {
        Planted { name, bug: Bug::Election(bug), plan, invariant }
    }

    impl Planted {
        /// Runs its plan until the bug is caught, each seed in a process of this program.
        ///
        /// # Errors
        /// No process can be started.
        pub fn hunt(&self, program: PathBuf) -> io::Result<Option<Caught>> {
            let hunt = Hunt {
                program,
                seeds: 0..SEEDS,
                plan: Some(self.plan.to_owned()),
                seconds: None,
                bug: Some(self.name.to_owned()),
                keep_going: false,
                limit: None,
            };
            Ok(hunt.hunt(|_| {})?.caught.into_iter().next())
        }
    }

    pub(super) static FROM_RECEIPT: OnceLock<()> = OnceLock::new();
    static IN_THE_ELECTION: OnceLock<ElectionBug> = OnceLock::new();

    /// The bug that every node gets.
    pub(super) fn in_the_election() -> Option<ElectionBug> {
        IN_THE_ELECTION.get().copied()
    }

    pub(super) fn plant(name: &str) -> Result<(), String> {
        let Some(found) = PLANTED.iter().find(|planted| planted.name == name) else {
            let known: Vec<_> = PLANTED.iter().map(|planted| planted.name).collect();
            return Err(format!("there is no bug {name:?}; there are {}", known.join(", ")));
        };
        match found.bug {
            Bug::Controller(bug) => flagship_controller::plant(Some(bug)),
            Bug::Election(bug) => _ = IN_THE_ELECTION.get_or_init(|| bug),
            Bug::CountedFromReceipt => _ = FROM_RECEIPT.set(()),
        }
        Ok(())
    }

    pub(super) fn spawn_node(
        bug: ElectionBug,
        config: MachineConfig,
        links: Arc<dyn Links>,
        signer: Arc<dyn Signer>,
        events: mpsc::Receiver<LinkEvent>,
        store: Arc<dyn Store>,
    ) -> Spawned {
        let now = boot_now();
        let machine = Machine::with_bug(config, signer, now, Some(bug));
        flagship_node::spawn_machine(machine, now, links, events, store)
    }
}
