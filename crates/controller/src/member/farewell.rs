//! Farewell, in mode Quorum only (E57). The daemon ends, no other replica took over, and the payload was stopped
//! without a node. But the lead is still on record, and the other members wait for the return that was announced to
//! them. So a node joins once more, finds a stop that was begun, and completes it: it releases the lead, and the best
//! member takes it.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::api::memory;
use crate::member::departure::{Departure, Why};
use crate::member::prepare::Prepared;
use crate::member::reconcile::Outcome;
use crate::member::running::Member;
use crate::member::session::{RETRY, Session};
use crate::replica::standby_lease::StandbyReplica;

/// How long the release may take to be heard. Links come up within a second; the record of the stop and a successor's
/// claim are a few writes. If nobody heard it by then, the next process says it again, as it is on record.
const FAREWELL: Duration = Duration::from_secs(8);

/// Something of the payload is there again: a write that arrived late, or an object that was not found before.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RunsAgain;

impl Session {
    /// Releases the lead of a payload that is gone, if one is on record. `lost`: another process has the replica lease.
    ///
    /// # Errors
    /// Nothing was released, as the payload is not gone.
    pub(crate) async fn release_lead(
        &mut self,
        lost: watch::Receiver<Option<String>>,
    ) -> Result<(), RunsAgain> {
        self.ends.lost = lost;
        // This shutdown is being dealt with. Were the token kept, it would end this at once.
        self.ends.shutdown = CancellationToken::new();
        // No other replica took over: that one was seen to wait before does not count any more.
        self.standby_replica
            .send_replace(StandbyReplica::Missing { here: self.context.options.node.clone() });
        let until = Instant::now() + FAREWELL;
        let Ok(joined) = tokio::time::timeout_at(until, self.join_to_release()).await else {
            warn!(
                "cannot rejoin the fleet to release leadership before shutdown; the other members take \
                 over only after they have marked this member Down"
            );
            return Ok(());
        };
        let Some(mut member) = joined? else { return Ok(()) };
        let departure = Departure::of_stopped(Instant::now());
        let reconciled =
            tokio::time::timeout_at(until, self.reconcile_departing(&mut member, departure)).await;
        let outcome = match reconciled {
            Ok(Outcome::Interrupted(end)) => Outcome::Interrupted(end),
            Ok(_) => Outcome::Departed(Why::Shutdown),
            Err(_) => {
                warn!(
                    "timed out waiting for another member to take over before shutdown; when the daemon \
                     restarts, it tells the other members again that it has stepped down"
                );
                Outcome::Departed(Why::Shutdown)
            }
        };
        self.follow(outcome, member).await;
        Ok(())
    }

    /// A node for the lead that is on record; `None`: there is none.
    async fn join_to_release(&mut self) -> Result<Option<Member>, RunsAgain> {
        loop {
            let Some(status) = self.status.clone() else { return Ok(None) };
            match status.read().await.map(|status| memory::held(&status)) {
                Ok(None) => return Ok(None),
                Ok(Some(term)) => match self.prepare().await {
                    Prepared::Ready(ready) if !ready.inventory.is_empty() => return Err(RunsAgain),
                    Prepared::Ready(ready) => {
                        if let Ok(member) = self.join(*ready).await {
                            info!(%term, "the payload is deleted; releasing leadership before shutdown");
                            return Ok(Some(member));
                        }
                    }
                    Prepared::Wait(_) => {}
                    Prepared::Done | Prepared::Leftovers => return Ok(None),
                },
                Err(_) => {}
            }
            tokio::time::sleep(RETRY).await;
        }
    }
}

#[cfg(test)]
#[path = "farewell_tests.rs"]
mod tests;
