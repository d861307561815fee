//! Keeps a replica lease that this process holds, and notices when another one has taken it.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::{DURATION, RENEWAL, ReplicaLease};
use crate::daemon::planted::{self, PlantedBug};
use crate::replica::replicas::Replicas;

/// What a renewal showed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Renewal {
    Held,
    /// The API server did not answer. While it does not, nobody else can take the lease either; if somebody took it
    /// before, the next renewal shows that.
    Unknown,
    /// Another process has it, or had it since the last renewal. Names it, if it still does.
    Lost(String),
}

impl ReplicaLease {
    /// Renews for as long as it runs, and says through `lost` who took the lease if somebody did. Returns the
    /// lease when `stop` is dropped or set, so that it can be released.
    pub(crate) async fn keep(self, lost: watch::Sender<Option<String>>, stop: CancellationToken) -> Self {
        let (confirm, acts) = (self.confirm_while_late(), self.active.is_none());
        let _counted = self.replicas.as_ref().filter(|_| acts).map(Replicas::act);
        tokio::select! {
            biased;
            lease = self.renew_until(lost, stop) => lease,
            never = confirm, if acts => match never {},
        }
    }

    /// While renewals are late, reads whether this process is still the holder (E77).
    fn confirm_while_late(&self) -> impl Future<Output = Infallible> + use<> {
        let mut reader =
            Self::new(self.api.clone(), self.caller.clone(), self.name.clone(), self.holder.clone())
                .reporting_to(self.relist.clone());
        reader.is_stuck = self.is_stuck;
        let (renewed, confirmed) = (self.renewed.subscribe(), self.confirmed.clone());
        let is_following = Arc::clone(&self.is_following);
        async move {
            loop {
                tokio::time::sleep(RENEWAL).await;
                let sent = flagship_node::boot_now();
                let is_late = renewed.borrow().is_some_and(|at| sent.since(at) >= DURATION / 2);
                if is_late && !is_following.load(Ordering::Relaxed) && reader.look().await {
                    confirmed.send_replace(reader.is_unclaimed().then_some(sent));
                }
            }
        }
    }

    async fn renew_until(mut self, lost: watch::Sender<Option<String>>, stop: CancellationToken) -> Self {
        let mut due = tokio::time::interval(self.timing.renewal);
        due.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        // After a failed write, the Lease may say something else than was last seen.
        let mut is_as_seen = true;
        loop {
            let next = async {
                due.tick().await;
                if is_as_seen {
                    self.follow_delegate().await;
                }
            };
            if stop.run_until_cancelled(next).await.is_none() {
                return self;
            }
            // Not cancelled in the middle: what was written must be known for the release.
            let renewal = self.renew().await;
            is_as_seen = renewal == Renewal::Held;
            match renewal {
                Renewal::Held => {}
                Renewal::Unknown => debug!(lease = self.name, "cannot renew the Lease; retrying"),
                Renewal::Lost(holder) => {
                    self.renewed.send_replace(None);
                    warn!(lease = self.name, holder, "another daemon replica took over this member's Lease");
                    lost.send_replace(Some(holder));
                    stop.cancelled().await;
                    // Not ours any more: nothing to release.
                    self.seen = None;
                    return self;
                }
            }
        }
    }

    pub(super) async fn renew(&mut self) -> Renewal {
        let Err(error) = self.write(false).await else { return Renewal::Held };
        if !error.is_conflict() && !error.is_not_found() {
            return Renewal::Unknown;
        }
        if self.read().await.is_err() {
            return Renewal::Unknown;
        }
        // A lease that is free by now was somebody else's in between: what that process did for the member, a vote for
        // instance, is not known here. One that is not there was deleted by hand, and is recreated: whoever takes it
        // before is seen.
        let is_free = self.seen.is_some() && self.holder_seen().is_empty();
        let is_held = self.seen.is_none()
            || self.is_unclaimed()
            || (is_free && planted::has(PlantedBug::FreeMeansHeld));
        if !is_held {
            return Renewal::Lost(self.holder_seen().to_owned());
        }
        match self.write(false).await {
            Ok(()) => Renewal::Held,
            Err(_) => Renewal::Unknown,
        }
    }
}
