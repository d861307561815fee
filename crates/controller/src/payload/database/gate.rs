//! Orders the payload and the database: the payload stops before the demotion, and starts after the promotion.

use std::sync::atomic::{AtomicU64, Ordering};

use flagship_node::{Command, ElectionInput};
use flagship_types::Term;
use tokio::sync::watch;

use crate::daemon::tasks::{tell, until};
use crate::payload::progress::Target;
use crate::payload::step::Steps;

/// A role change in one term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Promotion(Term),
    Demotion(Term),
}

#[derive(Default)]
pub(crate) struct Gate {
    /// What the payload is ready for.
    pub(super) allowed: watch::Sender<Option<Change>>,
    /// What the database has completed.
    pub(super) done: watch::Sender<Option<Change>>,
    /// The last term in which the payload was let through.
    started: AtomicU64,
}

impl Steps {
    /// Lets the promotion begin, and waits for it. A payload that already runs does not depend on the probe.
    pub(crate) async fn promote_database(&self, term: Term, resumed: bool, target: &Target) {
        let change = Change::Promotion(term);
        tell(&self.database.allowed, Some(change));
        let has_started = self.database.started.load(Ordering::Relaxed) == term.0;
        let runs = (resumed || has_started) && !self.tracker.borrow().inventory.is_empty();
        if self.has_database(target) && !runs {
            self.await_database(change, target).await;
        }
        self.database.started.store(term.0, Ordering::Relaxed);
    }

    /// Lets the demotion begin, and waits until the lead may be released.
    pub(crate) async fn demote_database(&self, term: Term, target: &Target) {
        // An empty payload has deleted nothing, so the stop could still be called off.
        self.node.tell(Command::Election(ElectionInput::DeletionBegan(term))).await;
        self.database.allowed.send_replace(Some(Change::Demotion(term)));
        self.await_database(Change::Demotion(term), target).await;
    }

    pub(crate) fn has_database(&self, target: &Target) -> bool {
        target.settings.database.is_some() || self.progress.borrow().database.is_some()
    }

    async fn await_database(&self, change: Change, target: &Target) {
        let (mut done, mut progress) = (self.database.done.subscribe(), self.progress.subscribe());
        tokio::select! {
            () = until(&mut done, |done| *done == Some(change)) => {}
            () = until(&mut progress, |progress| progress.database.is_none()), if target.settings.database.is_none() => {}
        }
    }
}
