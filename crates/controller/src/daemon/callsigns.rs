//! Which namespace has a callsign. Certificates belong to the daemon, so without this a manifest copied into another
//! namespace would be as good a member as its original. A scoped fleet has its namespace in its name, so there the question is
//! which object of that namespace has it.
//!
//! The answer depends only on what the MultiClusters of the cluster say, so every replica and every restart finds the same.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use flagship_k8s_api::internal::MultiCluster;
use flagship_k8s_api::{ConditionType, REFUSED_CALLSIGN_ANNOTATION, conditions};
use jiff::Timestamp;
use kube::ResourceExt as _;
use kube::runtime::watcher::Event;
use tokio::sync::watch;

use crate::daemon::tasks::until;

/// Why an object may not use a callsign.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// An object of another namespace has it; of a scoped fleet, another object of the same one.
    Taken {
        namespace: String,
        name: String,
        /// That object has been in the fleet, and is not being deleted.
        is_settled: bool,
    },
    /// Nobody has it now, but the object has [`REFUSED_CALLSIGN_ANNOTATION`].
    Annotated,
}

/// How far the object got when a daemon last tried to join as it; the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Standing {
    Refused,
    Idle,
    Running,
}

/// What one object says about callsigns.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Claim {
    namespace: String,
    name: String,
    /// The fleet that it has been in. A status copied from another object does not count.
    joined: Option<String>,
    /// The fleet that it is about to join.
    wanted: Option<String>,
    standing: Standing,
    /// The status names this object's uid. One written by b94a776 names none, and neither does a copy of it.
    is_proven: bool,
    leads: bool,
    created: Option<Timestamp>,
    is_deleting: bool,
}

impl Claim {
    fn of(object: &MultiCluster) -> Self {
        let status = object.status.as_ref().filter(|_| !has_foreign_status(object));
        let reason = |which| Some(conditions::get(&status?.conditions, which)?.reason.as_str());
        let stalled = reason(ConditionType::Stalled);
        let has_node = reason(ConditionType::Joined).is_some_and(|reason| reason != "NotStarted");
        let standing = match stalled {
            Some("CallsignTaken") => Standing::Refused,
            // It never gets as far as being refused.
            Some("InvalidSpec") if !has_node => Standing::Refused,
            _ if has_node && stalled != Some("NameInUse") => Standing::Running,
            _ => Standing::Idle,
        };
        // A manifest that went to the wrong namespace first must not block the right one.
        let is_hopeless = !has_node && matches!(stalled, Some("Forbidden" | "InvalidSpec"));
        let wanted = object.spec.callsign.as_ref().filter(|_| !is_hopeless).map(|_| object.fleet());
        let is_own = |stored: &String| {
            stored
                .split_once('/')
                .is_none_or(|(scope, _)| Some(scope) == object.metadata.namespace.as_deref())
        };
        let stored = status.and_then(|status| status.callsign.clone()).filter(is_own);
        let allowed = |callsign: &String| !is_annotated(object, callsign);
        Self {
            namespace: object.namespace().unwrap_or_default(),
            name: object.name_any(),
            joined: stored.or_else(|| wanted.clone().filter(|_| has_node)).filter(allowed),
            wanted: wanted.filter(allowed),
            standing,
            is_proven: status.is_some_and(|status| status.object_uid.is_some()),
            leads: status.is_some_and(|status| status.leading),
            created: object.creation_timestamp().map(|time| time.0),
            is_deleting: object.metadata.deletion_timestamp.is_some(),
        }
    }

    fn has_joined(&self, callsign: &str) -> bool {
        self.joined.as_deref() == Some(callsign)
    }

    /// Whether it competes with the member of this name. Between objects that never joined only namesakes do: with
    /// different names the certificate decides. In a scoped fleet all have the cluster's name.
    fn competes(&self, callsign: &str, member: &str) -> bool {
        let is_namesake = self.name == member || is_scoped(callsign);
        self.has_joined(callsign) || (self.wanted.as_deref() == Some(callsign) && is_namesake)
    }

    /// The highest wins. Under earlier releases several objects may have joined in turn; the one that serves stays.
    fn rank(&self, callsign: &str) -> impl Ord {
        let has_joined = self.has_joined(callsign);
        let record = has_joined.then_some((self.is_proven, self.leads));
        (has_joined, self.standing, record, Reverse((self.created, &self.namespace, &self.name)))
    }
}

fn is_scoped(callsign: &str) -> bool {
    callsign.contains('/')
}

/// Whether the status was written for another object: it came with a copy or a backup.
pub(crate) fn has_foreign_status(object: &MultiCluster) -> bool {
    let written_for = object.status.as_ref().and_then(|status| status.object_uid.as_ref());
    written_for.is_some_and(|uid| Some(uid) != object.metadata.uid.as_ref())
}

/// Whether the object was refused this callsign until somebody removes the annotation.
pub(crate) fn is_annotated(object: &MultiCluster, callsign: &str) -> bool {
    object.annotations().get(REFUSED_CALLSIGN_ANNOTATION).is_some_and(|refused| refused == callsign)
}

/// Namespace and name.
type Key = (String, String);

fn key(object: &MultiCluster) -> Key {
    (object.namespace().unwrap_or_default(), object.name_any())
}

#[derive(Default)]
struct Known {
    claims: BTreeMap<Key, Claim>,
    /// The objects of the list that is under way.
    listed: Option<BTreeSet<Key>>,
    has_listed: bool,
}

/// The claims of all MultiClusters that the daemon serves.
#[derive(Default)]
pub(crate) struct Callsigns(watch::Sender<Known>);

impl Callsigns {
    /// Takes each event of the watch on MultiClusters, before the workers get it.
    pub(crate) fn observe(&self, event: &Event<MultiCluster>) {
        self.0.send_if_modified(|known| match event {
            Event::Init => {
                known.listed = Some(BTreeSet::new());
                false
            }
            Event::InitApply(object) | Event::Apply(object) => {
                if let Some(listed) = &mut known.listed {
                    listed.insert(key(object));
                }
                let claim = Claim::of(object);
                known.claims.insert(key(object), claim.clone()) != Some(claim)
            }
            Event::InitDone => {
                let listed = known.listed.take().unwrap_or_default();
                known.claims.retain(|key, _| listed.contains(key));
                known.has_listed = true;
                true
            }
            Event::Delete(object) => known.claims.remove(&key(object)).is_some(),
        });
    }

    /// Why this object may not use the callsign. Waits for the end of the first list, whose order must not matter.
    pub(crate) async fn refusal(&self, object: &MultiCluster, callsign: &str) -> Option<Refusal> {
        until(&mut self.0.subscribe(), |known| known.has_listed || known.listed.is_none()).await;
        let (known, own, own_key) = (self.0.borrow(), Claim::of(object), key(object));
        let is_annotated = is_annotated(object, callsign);
        let others = known.claims.iter().filter(|(key, _)| **key != own_key).map(|(_, claim)| claim);
        let rivals = others.filter(|claim| claim.competes(callsign, &own.name));
        let best = rivals.chain((!is_annotated).then_some(&own)).max_by_key(|claim| claim.rank(callsign));
        match best
            .filter(|best| best.namespace != own.namespace || (is_scoped(callsign) && best.name != own.name))
        {
            Some(holder) => Some(Refusal::Taken {
                namespace: holder.namespace.clone(),
                name: holder.name.clone(),
                is_settled: holder.has_joined(callsign) && !holder.is_deleting,
            }),
            None => is_annotated.then_some(Refusal::Annotated),
        }
    }

    /// Ends at the first change of a claim after this call.
    pub(crate) fn changed(&self) -> impl Future<Output = ()> + use<> {
        let mut known = self.0.subscribe();
        async move {
            if known.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}

#[cfg(test)]
#[path = "callsigns_tests.rs"]
pub(crate) mod tests;
