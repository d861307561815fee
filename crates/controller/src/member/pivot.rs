//! `clusterctl move` takes a member to another cluster (E59). It creates a copy there that has no status, deletes the
//! original, and strips its finalizers at once. So the original has to leave in order without its object, and the copy
//! has to learn from its metadata that it belongs to a fleet already.

use std::time::Duration;

use flagship_k8s_api::FIELD_MANAGER;
use flagship_k8s_api::internal::{MultiCluster, Settings};
use flagship_node::{Snapshot, State};
use flagship_types::{PeerAddress, Role};
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tracing::warn;

use crate::api::finalizer;
use crate::api::happenings::Happening;
use crate::api::request::Verb;
use crate::member::session::Session;

const MOVE_LABELS: [&str; 2] =
    ["clusterctl.cluster.x-k8s.io/move", "clusterctl.cluster.x-k8s.io/move-hierarchy"];
const DELETE_FOR_MOVE: &str = "clusterctl.cluster.x-k8s.io/delete-for-move";
/// Its value is a [`Joined`].
const JOINED: &str = "kube-vip.io/joined";
/// One that answers is enough.
const MAX_ADDRESSES: usize = 8;
/// The least time between two writes of the annotation: somebody may keep taking it off.
const NOTE_AGAIN: Duration = Duration::from_secs(5);

/// What a copy has to know of the fleet that its original was in.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Joined {
    /// Of the object that this was written on.
    uid: String,
    callsign: String,
    /// The fleet had no other member.
    alone: bool,
    /// Who refuses the copy while the original has the name (M11): the other members, or else the original itself.
    addresses: Vec<String>,
}

impl Joined {
    fn noted(object: &MultiCluster) -> Option<Self> {
        serde_json::from_str(object.annotations().get(JOINED)?).ok()
    }

    fn inherited(object: &MultiCluster) -> Option<Self> {
        Self::noted(object).filter(|joined| {
            Some(&joined.uid) != object.metadata.uid.as_ref() && joined.callsign == object.fleet()
        })
    }

    /// `None`: the member has not found its place yet.
    fn seen(object: &MultiCluster, snapshot: &Snapshot) -> Option<Self> {
        // While it joins, a member that found a payload takes itself for the leader.
        let has_role = matches!(snapshot.role, Role::Leader | Role::Standby);
        if !has_role || snapshot.leader.is_none() || snapshot.name_in_use {
            return None;
        }
        let members = snapshot.members.iter().filter(|member| member.state != State::Left);
        let (own, others): (Vec<_>, Vec<_>) = members.partition(|member| member.name == snapshot.member);
        let alone = others.is_empty();
        let dialled = if alone { own } else { others };
        let mut addresses: Vec<_> =
            dialled.iter().filter_map(|member| member.address.as_ref()).map(ToString::to_string).collect();
        addresses.sort();
        addresses.truncate(MAX_ADDRESSES);
        Some(Self { uid: object.uid()?, callsign: object.fleet(), alone, addresses })
    }
}

/// Whether clusterctl would take the object along.
fn is_movable(object: &MultiCluster) -> bool {
    MOVE_LABELS.iter().any(|label| object.labels().contains_key(*label))
        || object.owner_references().iter().any(|owner| owner.api_version.contains("cluster.x-k8s.io/"))
}

/// Whether the object is being deleted because another cluster has its copy.
pub(crate) fn is_moved_away(object: &MultiCluster) -> bool {
    finalizer::is_deleting(object) && object.annotations().contains_key(DELETE_FOR_MOVE)
}

/// Whether the object is a copy that has not taken its original's place yet.
pub(crate) fn is_arriving(object: &MultiCluster) -> bool {
    Joined::inherited(object).is_some()
}

/// Whether the object no longer says which fleet it joined.
pub(crate) fn is_unbound(object: &MultiCluster) -> bool {
    !object.annotations().contains_key(JOINED)
}

/// A copy dials whom its original knew, and founds no second fleet beside them.
pub(crate) fn inherit(object: &MultiCluster, mut settings: Settings) -> Settings {
    let Some(joined) = Joined::inherited(object) else { return settings };
    settings.ready &= joined.alone;
    for address in joined.addresses.iter().take(MAX_ADDRESSES) {
        let address = PeerAddress::parse(address, settings.port).ok();
        let new = address.filter(|address| !settings.seeds.contains(address));
        settings.seeds.extend(new);
    }
    settings
}

impl Session {
    /// Keeps the annotation up to date on an object that may be moved, or was. `last`: when it was last written.
    pub(crate) async fn note_fleet(&self, snapshot: &Snapshot, last: &mut Option<Instant>) {
        let object = self.object.borrow().clone();
        let is_wanted = is_movable(&object) || !is_unbound(&object);
        if !is_wanted || finalizer::is_deleting(&object) || last.is_some_and(|at| at.elapsed() < NOTE_AGAIN) {
            return;
        }
        let seen = Joined::seen(&object, snapshot);
        if seen.is_none() || seen == Joined::noted(&object) {
            return;
        }
        let value = serde_json::json!(seen).to_string();
        // With the uid, or a new object of this name could be made to take itself for a copy.
        let metadata = serde_json::json!({ "uid": self.identity.uid, "annotations": { JOINED: value } });
        let patch = Patch::Merge(serde_json::json!({ "metadata": metadata }));
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.into()), ..Default::default() };
        let write = self.api.patch_metadata(&self.identity.name, &params, &patch);
        if let Err(error) = self.caller.call(Verb::Patch, write).await {
            warn!(%error, "cannot write the annotation {JOINED}; retrying");
        }
        *last = Some(Instant::now());
    }

    pub(crate) fn tell_arrival(&mut self) {
        let note = format!(
            "this MultiCluster is a copy, for example from clusterctl move, and joins the fleet once the \
             original has left. If the whole fleet is gone, remove the annotation {JOINED}"
        );
        self.history.tell(Happening::normal("Arriving", note).event_only().throttled("arriving".into()));
    }

    /// Whether the object is moved away, and its copy reaches the very same payload: in a third cluster.
    pub(crate) fn copy_finds_payload(&self) -> bool {
        let object = self.object.borrow();
        is_moved_away(&object) && object.spec.apply.kube_config.is_some()
    }

    /// Whether the object is a copy that never took over the payload which it reaches, as in a move that is called off.
    pub(crate) fn original_has_payload(&self) -> bool {
        let object = self.object.borrow();
        is_arriving(&object) && object.spec.apply.kube_config.is_some()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use flagship_k8s_api::DeletionPolicy;

    use super::*;
    use crate::fixtures::{api_server, peer, refusal, snapshot};
    use crate::member::departure::Why;
    use crate::member::ends::End;
    use crate::member::reconcile::Outcome;
    use crate::member::serve::tests::{Bench, bench_over, deleting, object};

    /// A founder that names nobody, with what it noted of this fleet.
    fn founder(snapshot: &Snapshot) -> MultiCluster {
        let mut object = (*object(9990, 1)).clone();
        let joined = serde_json::to_string(&Joined::seen(&object, snapshot).unwrap()).unwrap();
        object.annotations_mut().insert(JOINED.into(), joined);
        object
    }

    fn moved() -> MultiCluster {
        let mut moved = (*deleting(DeletionPolicy::Orphan)).clone();
        moved.annotations_mut().insert(DELETE_FOR_MOVE.into(), String::new());
        moved
    }

    fn with_kubeconfig(mut object: MultiCluster) -> Arc<MultiCluster> {
        let reference = serde_json::json!({"secretRef": {"name": "production-kubeconfig"}});
        object.spec.apply.kube_config = serde_json::from_value(reference).unwrap();
        Arc::new(object)
    }

    fn settings(object: &MultiCluster) -> Settings {
        inherit(object, Settings { ready: true, seeds: Vec::new(), ..object.spec.settings().unwrap() })
    }

    #[test]
    fn the_copy_of_a_founder_dials_its_fleet_and_founds_no_other() {
        let address = PeerAddress::parse("10.0.0.2", 9990).unwrap();
        let (mut fleet, mut other) = (snapshot(), peer("sheffield", State::Down));
        other.address = Some(address.clone());
        fleet.members.push(other);
        let mut object = founder(&fleet);
        assert!(settings(&object).ready && settings(&object).seeds.is_empty(), "the original");
        object.metadata.uid = Some("u-2".into());
        assert_eq!((settings(&object).ready, settings(&object).seeds), (false, vec![address]));
        object.spec.callsign = Some("rebels".into());
        assert!(settings(&object).ready, "it is meant for another fleet");
    }

    #[test]
    fn the_copy_of_an_only_member_may_found_the_fleet_again() {
        let mut object = founder(&snapshot());
        object.metadata.uid = Some("u-2".into());
        assert!(is_arriving(&object) && settings(&object).ready);
    }

    #[test]
    fn a_copy_keeps_what_it_inherited_until_it_has_joined() {
        for early in
            [Snapshot { role: Role::Joining, ..snapshot() }, Snapshot { name_in_use: true, ..snapshot() }]
        {
            assert_eq!(Joined::seen(&object(9990, 1), &early), None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_move_orphans_no_payload_in_the_old_cluster() {
        let Bench { mut session, mut member, object: edit, links: _links, .. } =
            bench_over(api_server(|_, _, _| refusal(404, "NotFound")));
        edit.send_replace(Arc::new(moved()));
        let outcome = tokio::time::timeout(Duration::from_secs(2), session.reconcile(&mut member)).await;
        assert_ne!(outcome, Ok(Outcome::Orphaned));
        assert_eq!(session.stall, None);
        edit.send_replace(with_kubeconfig(moved()));
        assert!(!session.may_stay_elsewhere(), "nor in a cluster that does not answer");
    }

    #[tokio::test(start_paused = true)]
    async fn a_daemon_that_ends_during_a_move_goes_on_with_the_stop() {
        let mut bench = bench_over(api_server(|_, _, _| refusal(404, "NotFound")));
        bench.object.send_replace(Arc::new(moved()));
        bench.session.ends.shutdown.cancel();
        assert_eq!(bench.session.reconcile(&mut bench.member).await, Outcome::Departed(Why::Shutdown));
    }

    #[tokio::test(start_paused = true)]
    async fn a_copy_that_is_deleted_before_it_joined_does_not_look_for_the_originals_payload() {
        let mut bench = bench_over(api_server(|_, _, _| refusal(404, "NotFound")));
        let mut copy = (*deleting(DeletionPolicy::Delete)).clone();
        copy.metadata.annotations = founder(&snapshot()).metadata.annotations;
        copy.metadata.uid = Some("u-2".into());
        bench.object.send_replace(with_kubeconfig(copy));
        assert_eq!(bench.session.remove_leftovers().await, Some(End::Removed));
    }
}
