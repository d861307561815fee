//! Decides when all watches of this daemon relist. A watch cannot tell a quiet API server from a dead connection or a
//! restored etcd, but the replica leases are polled twice a second and can.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use tracing::info;

/// A gap this long between two answers is an outage. It spans two timed-out Lease requests, so one slow request does not
/// add lists to a busy API server.
const OUTAGE: Duration = Duration::from_secs(4);

/// The signal to relist, shared by all leases and watches. It holds the time of the API server's last answer.
#[derive(Clone, Default)]
pub(crate) struct Relist(watch::Sender<Option<Instant>>);

impl Relist {
    /// Records a successful request. The first one after an outage makes all watches relist.
    pub(crate) fn api_answered(&self) {
        let now = Instant::now();
        if self.0.send_if_modified(|last| last.replace(now).is_some_and(|last| now - last >= OUTAGE)) {
            info!("the API server is responding again after an outage; reloading all watched objects");
        }
    }

    /// Makes all watches relist.
    pub(crate) fn request(&self) {
        self.0.send_modify(|_| {});
    }

    /// Changes whenever watches have to relist.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Option<Instant>> {
        self.0.subscribe()
    }
}
