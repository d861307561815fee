//! A member's replica lease that is not renewed itself, but names the process Lease that is (E134).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flagship_k8s_api::{LOCAL_LEASE, process_lease_of};
use tokio::time::{Instant, sleep_until};

use super::{RENEWAL, ReplicaLease};
use crate::daemon::planted::{self, PlantedBug};
use crate::daemon::tasks::{tell, until};
use crate::replica::directory::{Directory, MAX_LAG};
use crate::replica::record::revision;
use crate::replica::replicas::Ending;

/// Up to this many members, their Leases are still rewritten now and then: released command lines look only at those.
const FEW_MEMBERS: usize = 8;
/// Those take a Lease that is unchanged for 2 s for that of a dead daemon.
const SIGN_OF_LIFE: Duration = Duration::from_millis(1500);
/// How long a free member is left to the preferred replica. Well within what a replica that ends waits for relief.
const COURTESY: Duration = Duration::from_secs(2);
/// The same for a new member, which has no payload to lose. A hundred new ones at once keep the preferred replica busy.
const NEW_MEMBER_COURTESY: Duration = Duration::from_secs(10);

impl ReplicaLease {
    /// The process Lease that the next write should name.
    pub(super) fn wanted_delegate(&self) -> Option<String> {
        let (replicas, standby_lease) = self.replicas.as_ref().zip(self.delegates.as_ref())?;
        Some(replicas.directory.borrow().stands_for(standby_lease)?.name.clone())
    }

    /// The process Lease that it named when it was last seen.
    pub(super) fn delegate(&self) -> Option<&str> {
        self.replicas.as_ref().and(self.seen.as_ref()).and_then(process_lease_of)
    }

    /// Passes the renewals of the process Lease on. Returns when the member's own Lease has to be written.
    pub(super) async fn follow_delegate(&self) {
        let (Some(replicas), Some(standby_lease), Some(delegate)) =
            (&self.replicas, &self.delegates, self.delegate())
        else {
            return;
        };
        let (mut directory, version) =
            (replicas.directory.subscribe(), self.seen.as_ref().and_then(revision));
        self.is_following.store(true, Ordering::Relaxed);
        let rewrite_at = Instant::now() + SIGN_OF_LIFE.saturating_sub(RENEWAL);
        loop {
            let own = {
                let directory = directory.borrow_and_update();
                let own = directory.stands_for(standby_lease).filter(|own| own.name == delegate);
                own.filter(|_| !directory.is_outdated(&self.name, version)).cloned()
            };
            let Some(own) = own else { break };
            let renewed = (*self.renewed.borrow()).max(Some(own.renewed));
            tell(&self.renewed, renewed);
            tell(&self.confirmed, own.confirmed);
            tokio::select! {
                Ok(()) = directory.changed() => {}
                () = sleep_until(rewrite_at), if replicas.members() <= FEW_MEMBERS => break,
                else => break,
            }
        }
        self.is_following.store(false, Ordering::Relaxed);
    }

    /// The end of the process Lease that another replica has named in it.
    pub(super) fn foreign_delegate(&self) -> Option<Arc<Ending>> {
        let name = self
            .delegate()
            .filter(|_| self.is_held_by_another() && !planted::has(PlantedBug::DelegateIgnored))?;
        Some(self.replicas.as_ref()?.ending(name))
    }

    /// Whether its holder learns from this replica's process Lease that it waits.
    pub(super) fn holder_sees_claims(&self) -> bool {
        self.delegate().is_some()
            && self.replicas.as_ref().is_some_and(|replicas| replicas.directory.borrow().trusted().is_some())
    }

    /// For a Lease that another replica has delegated: waits until it may be taken, or has to be read again. Returns
    /// whether it may be taken. Like any write, the last one of this Lease holds for 2 s by itself.
    pub(super) async fn outlast_delegate(&self, ending: &Ending, unchanged_since: Instant) -> bool {
        let Some(replicas) = &self.replicas else { return false };
        let (read_at, version) = (Instant::now(), self.seen.as_ref().and_then(revision));
        let was_trusted = replicas.directory.borrow().trusted().is_some();
        let must_read = |directory: &Directory| {
            !was_trusted
                || directory.trusted().is_none()
                || directory.lag() >= MAX_LAG
                || directory.is_outdated(&self.name, version)
        };
        let is_free = async {
            ending.over.cancelled().await;
            sleep_until(unchanged_since + LOCAL_LEASE).await;
        };
        let must_look = async {
            sleep_until(read_at + RENEWAL).await;
            until(&mut replicas.directory.subscribe(), must_read).await;
        };
        tokio::select! {
            biased;
            () = is_free => true,
            () = must_look => false,
        }
    }

    /// When to look again, if the Lease, unchanged for this long, is free and left to another replica for now.
    pub(super) fn deferral(&self, free_for: Duration) -> Option<Duration> {
        let (replicas, standby_lease) = self.replicas.as_ref().zip(self.delegates.as_ref())?;
        let (was_held, acts) = (self.elsewhere.borrow().is_some(), replicas.acting() > 0);
        let is_untouched = self.seen.is_none() && !was_held;
        // The replica that has the first member may not have a process Lease yet.
        let joins_others = is_untouched && !acts && replicas.waiting() > 0;
        let courtesy = if is_untouched && self.is_new { NEW_MEMBER_COURTESY } else { COURTESY };
        let defers = self.holder_seen().is_empty()
            && free_for < courtesy
            && (joins_others || replicas.directory.borrow().prefers_another(standby_lease, was_held, acts));
        defers.then_some(if free_for < COURTESY { RENEWAL / 2 } else { COURTESY })
    }
}
