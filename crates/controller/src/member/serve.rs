//! Serves a member for as long as this process has its replica lease: prepare, join, reconcile, and again if the object's
//! settings ask for it. The states follow each other from the top down in [`Session::serve`].

use std::time::Duration;

use flagship_node::{Command, Directive, ElectionInput, Snapshot};
use flagship_types::Instant as BootInstant;
use flagship_types::quorum::{confirm_within, self_stop_after};
use tokio::time::Instant;
use tracing::{info, warn};

use crate::api::finalizer;
use crate::api::happenings::Happening;
use crate::daemon::context::AWAY_GRACE;
use crate::member::departure::Why;
use crate::member::ends::End;
use crate::member::node_config::runs_under_a_lease;
use crate::member::prepare::Prepared;
use crate::member::reconcile::Outcome;
use crate::member::running::Member;
use crate::member::session::{RETRY, Session};
use crate::payload::demote::ends_at_once;

/// What a member that rejoins asks for: it takes well under a second.
const REJOIN_GRACE: Duration = Duration::from_secs(10);
/// How long the fleet waits for the replica that took over. That one needs the API server to join, and a slow API server
/// is the usual cause of a takeover. Peers grant no more than this (M7).
const TAKEOVER_GRACE: Duration = Duration::from_secs(60);
/// Long enough for the next renewal, its round trip, and the next snapshot.
const RENEWAL_WAIT: Duration = Duration::from_millis(2500);
/// How long a node may take to close its links. Then it is left behind.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether the node stops its payload in a planned move, during which it keeps the lease (E55).
fn stops_as_planned(snapshot: &Snapshot) -> bool {
    matches!(snapshot.directive, Directive::Stop { reason, .. } if !ends_at_once(reason, snapshot.quorum))
}

/// Whether the node has a lead that another replica could continue.
fn holds_lead(snapshot: &Snapshot) -> bool {
    matches!(snapshot.directive, Directive::Run { .. } | Directive::Hold) || stops_as_planned(snapshot)
}

/// The latest start of a stop that ends before a successor starts. It counts from the last renewal: in a partition nobody
/// hears the announced absence.
fn stop_due(snapshot: &Snapshot) -> BootInstant {
    let lease = snapshot.config.lease;
    let time = self_stop_after(lease) + confirm_within(lease, snapshot.stop_grace);
    snapshot.renewed_at.map_or(BootInstant::ZERO, |renewed| renewed + time)
}

/// Tells the fleet that the payload may not stop here, so it promotes nobody without a fence (E120).
async fn report_unstoppable(member: &Member) {
    let health = member.progress.borrow().health(false, member.gates.borrow().hold());
    member.node.tell(Command::Election(ElectionInput::Health(health))).await;
}

/// The same, and whether a majority has heard it: a later renewal shows that.
async fn is_known_unstoppable(member: &Member) -> bool {
    report_unstoppable(member).await;
    let reported = flagship_node::boot_now();
    let renewed = async {
        while member.node.snapshot().renewed_at <= Some(reported) {
            tokio::time::sleep(RENEWAL_WAIT / 20).await;
        }
    };
    tokio::time::timeout(RENEWAL_WAIT, renewed).await.is_ok()
}

impl Session {
    /// Until the end of the session.
    pub(crate) async fn serve(&mut self) -> End {
        loop {
            let mut ends = self.ends.clone();
            let prepared = tokio::select! {
                biased;
                end = ends.wait() => return end,
                prepared = self.prepare() => prepared,
            };
            let step = match prepared {
                Prepared::Done => Some(End::Removed),
                Prepared::Leftovers => self.remove_leftovers().await,
                Prepared::Wait(time) => self.wait_unjoined(time).await,
                Prepared::Ready(ready) => match self.join(*ready).await {
                    Ok(member) => self.run(member).await,
                    // A member that cannot join cannot hand over either: what it left behind is removed.
                    Err(_) if finalizer::is_deleting(&self.object.borrow()) => self.remove_leftovers().await,
                    Err(time) => self.wait_unjoined(time).await,
                },
            };
            if let Some(end) = step {
                return end;
            }
        }
    }

    /// Reconciles the member until that ends, and does what follows from how it ended.
    async fn run(&mut self, mut member: Member) -> Option<End> {
        let outcome = self.reconcile(&mut member).await;
        let cause = match &outcome {
            Outcome::Rejoin => {
                "in order to reconnect, for example with changed settings; no action is needed"
            }
            Outcome::Departed(Why::Removal) => "because its MultiCluster is being deleted",
            Outcome::Departed(Why::OtherFleet) => "because spec.callsign now names another fleet",
            Outcome::Departed(Why::Shutdown) | Outcome::Interrupted(End::Shutdown) => {
                "because the daemon is shutting down"
            }
            Outcome::Orphaned => "because its MultiCluster is being deleted; the payload is left running",
            Outcome::Interrupted(_) => "because this daemon pod no longer manages its MultiCluster",
            Outcome::WorkerEnded | Outcome::Ended => "because one of its internal tasks ended",
        };
        info!(?outcome, "this member is disconnecting from its fleet {cause}");
        self.follow(outcome, member).await
    }

    /// Says to the other members what is to come, ends the node, and does what follows.
    pub(crate) async fn follow(&mut self, outcome: Outcome, member: Member) -> Option<End> {
        let callsign = member.settings.callsign.clone();
        let outcome = match outcome {
            // The daemon ends, so no new node is started. The shutdown has already been dealt with and is not reported
            // again, so it is checked here.
            Outcome::Rejoin | Outcome::WorkerEnded | Outcome::Ended
                if self.context.shutdown.is_cancelled() =>
            {
                Outcome::Interrupted(End::Shutdown)
            }
            Outcome::Departed(Why::Shutdown) => Outcome::Interrupted(End::Shutdown),
            other => other,
        };
        let farewell = match outcome {
            Outcome::Ended => {
                let note = "this member's election and membership task exited unexpectedly; restarting it";
                self.history.tell(Happening::warning("NodeEnded", note));
                None
            }
            Outcome::Rejoin | Outcome::WorkerEnded => Some(Command::Away(REJOIN_GRACE)),
            Outcome::Interrupted(End::Shutdown) => {
                self.left_nothing = !runs_under_a_lease(&member.node.snapshot());
                // A Lease that cannot be renewed cannot be handed over either (E77).
                let is_stuck = !self.left_nothing && self.replica_lease.held_until().is_none();
                let holds_back = is_stuck && is_known_unstoppable(&member).await;
                self.stop_due = (!holds_back).then(|| stop_due(&member.node.snapshot()));
                Some(Command::Away(AWAY_GRACE))
            }
            Outcome::Interrupted(End::Replaced) if holds_lead(&member.node.snapshot()) => {
                // E76. If the other replica never joins, the payload may still run here (E120).
                report_unstoppable(&member).await;
                Some(Command::Away(TAKEOVER_GRACE))
            }
            Outcome::Interrupted(_) => None,
            Outcome::Orphaned => {
                // The payload worker ends first: it would delete the payload when the node gives the lead up.
                member.payload.0.abort();
                Some(Command::Leave)
            }
            Outcome::Departed(_) => Some(Command::Leave),
        };
        if let Some(farewell) = farewell {
            member.node.tell(farewell).await;
        }
        self.close(member).await;
        let stays = matches!(outcome, Outcome::Rejoin | Outcome::WorkerEnded | Outcome::Ended);
        if !stays && outcome != Outcome::Interrupted(End::Shutdown) {
            self.context.observer.member_gone(&callsign, &self.identity.member);
        }
        match outcome {
            Outcome::Interrupted(End::Shutdown) => {
                self.flush().await;
                Some(End::Shutdown)
            }
            Outcome::Interrupted(end) => Some(end),
            Outcome::Orphaned => self.release().await,
            Outcome::Departed(Why::Removal) => self.remove_leftovers().await,
            Outcome::Rejoin | Outcome::Departed(_) => {
                // What the next node starts from is read from the status.
                self.flush().await;
                None
            }
            Outcome::Ended | Outcome::WorkerEnded => {
                self.flush().await;
                self.wait(RETRY).await
            }
        }
    }

    /// Stops all payload writes, then the node. The payload stays as it is.
    async fn close(&mut self, mut member: Member) {
        member.payload.0.abort();
        member.node.tell(Command::Shutdown).await;
        // Its end may have been seen already, and is not to be waited for twice.
        if !member.ended.is_finished()
            && tokio::time::timeout(CLOSE_TIMEOUT, &mut member.ended).await.is_err()
        {
            warn!("timed out waiting for the election and membership task to exit; aborting it");
            member.ended.abort();
        }
        let snapshot = member.node.snapshot();
        // A process that stood still may have lost its lease meanwhile.
        let led = (member.progress.borrow().applied.is_some() || stops_as_planned(&snapshot))
            && !snapshot.interrupted;
        self.led_until = led.then(Instant::now);
        self.without_node_since = Some(Instant::now());
        self.join_failing_since = None;
        self.hear_the_rest(&mut member);
    }
}

#[cfg(test)]
#[path = "serve_tests.rs"]
pub(crate) mod tests;
