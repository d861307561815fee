//! What all tasks of the daemon share, and which object each of them serves.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::internal::MultiCluster;
use flagship_k8s_api::{ClusterSettings, Lockdown};
use flagship_payload::{Capacity, Owner, SharedApi};
use flagship_types::{MemberName, OnShutdown};
use kube::runtime::events::Recorder;
use kube::{Client, ResourceExt};
use tokio::sync::watch;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};
use tokio_util::sync::CancellationToken;

use crate::daemon::callsigns::Callsigns;
use crate::daemon::failbacks::Failbacks;
use crate::daemon::guard_issuer::Issuer;
use crate::daemon::ports::{Joiner, Observer};
use crate::daemon::relist::Relist;
use crate::daemon::shares::Shares;
use crate::daemon::stop_backlog::StopBacklog;
use crate::daemon::stop_schedule::StopSchedule;

/// What a daemon that ends asks the others to wait for it, the default of the Away announcement.
pub(crate) const AWAY_GRACE: Duration = Duration::from_secs(30);

/// How much longer than the restart grace the next process needs to start this many members (E21). It rises in steps, so
/// one more fleet seldom changes what all advertise.
pub(crate) fn takeover_seconds(members: usize) -> u8 {
    u8::try_from(members / 6).unwrap_or(u8::MAX)
}

/// How a controller works.
#[derive(Debug, Clone)]
pub struct Options {
    /// The namespace whose MultiClusters are served; `None`: all.
    pub namespace: Option<String>,
    /// Where replica leases are kept; `None`: beside each MultiCluster.
    pub lease_namespace: Option<String>,
    /// Payloads may have objects outside of their MultiCluster's namespace.
    pub allow_cross_namespace: bool,
    /// The name of this process, different from that of every other replica and the same again after a restart of
    /// its container: the uid of its pod.
    pub holder: String,
    /// The node that this process runs on; `None`: not known, as outside of a cluster.
    pub node: Option<String>,
    /// What becomes of a payload that runs when the daemon ends.
    pub on_shutdown: OnShutdown,
}

/// What all workers share.
pub(crate) struct Context {
    pub client: Client,
    pub options: Options,
    pub lockdown: Lockdown,
    pub cluster: Option<ClusterSettings>,
    pub callsigns: Callsigns,
    pub joiner: Arc<dyn Joiner>,
    pub observer: Arc<dyn Observer>,
    pub recorder: Recorder,
    pub relist: Relist,
    pub api: SharedApi,
    pub capacity: Capacity,
    pub shares: Shares,
    pub stop_backlog: Arc<StopBacklog>,
    pub stop_schedule: StopSchedule,
    pub failbacks: Failbacks,
    pub issuer: Issuer,
    /// The uids of members that another replica serves and this process could not join as.
    pub unservable: watch::Sender<BTreeSet<String>>,
    pub started: Instant,
    /// The daemon ends.
    pub shutdown: CancellationToken,
}

impl Context {
    /// Ticks at once, and then in step with those of all other members: waking the process costs more than their work.
    pub(crate) fn ticks(&self, period: Duration) -> Interval {
        let mut ticks = interval_at(self.started, period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        ticks
    }
}

/// Which object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Identity {
    pub namespace: String,
    pub name: String,
    pub uid: String,
    /// The object's name, until a session finds that the member is named after its cluster.
    pub member: MemberName,
}

impl Identity {
    /// Of an object as the API server has it. `None`: it has no uid or no valid name, so no API server sent it.
    pub(crate) fn of(object: &MultiCluster) -> Option<Self> {
        let name = object.name_any();
        let member = MemberName::new(&name).ok()?;
        Some(Self { namespace: object.namespace()?, name, uid: object.uid()?, member })
    }

    /// Whose label the payload's objects carry.
    pub(crate) fn owner(&self) -> Owner {
        Owner { namespace: self.namespace.clone(), name: self.name.clone() }
    }
}
