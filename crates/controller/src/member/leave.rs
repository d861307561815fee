//! A MultiCluster is being deleted: whether its payload goes first or may stay behind (`spec.apply.deletionPolicy`),
//! and letting the object go.

use flagship_k8s_api::DeletionPolicy;
use flagship_k8s_api::internal::{MultiCluster, MultiClusterStatus, Settings};
use flagship_node::{Directive, MemberSnapshot, Snapshot, State};
use flagship_payload::Inventory;
use flagship_types::{MemberName, Role};
use tracing::{info, warn};

use crate::api::annotations::{self, Order};
use crate::api::finalizer;
use crate::api::happenings::Happening;
use crate::api::lists::{names, objects};
use crate::api::request::CallError;
use crate::conditions::view::Stall;
use crate::daemon::tasks::amend;
use crate::member::ending_namespace::leave_out;
use crate::member::ends::End;
use crate::member::node_config::known_members;
use crate::member::pivot::is_moved_away;
use crate::member::prepare::payload_rights;
use crate::member::promised::Promised;
use crate::member::running::Member;
use crate::member::session::{MAX_RETRY, RETRY, Session};
use crate::payload::demote::{CLEAR_TIMEOUT, clear};
use crate::payload::discovery::{noted_kinds, reach};
use crate::payload::write_permit::DeletePermits;

/// The reason of the condition that says why a payload cannot stay behind.
pub(crate) const CANNOT_ORPHAN: &str = "CannotOrphan";

/// Why nothing is done while the lead moves.
const UNDER_WAY: &str = "deletion of this MultiCluster is on hold: spec.apply.deletionPolicy is Orphan, but \
    the payload is moving to another member or has no leader. Wait until a member runs it, or set \
    spec.apply.deletionPolicy to Delete";

/// Why a guarded payload cannot stay behind.
const GUARDED: &str = "deletion of this MultiCluster is on hold: spec.apply.deletionPolicy is Orphan, but guarded pods \
    would stop without it. The daemon removes the guard first, unless spec.suspend is set: see the Guarded condition";

/// What follows from the deletion of the object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Removal {
    /// The lead is given up, then the payload, then the name.
    Depart,
    /// The name is given up and the payload stays.
    Orphan,
    /// Nothing, for this reason.
    Blocked(String),
}

impl Removal {
    /// Turns the guard off before the payload is orphaned, and holds that back until no pod needs permits. `newest` are the
    /// valid settings of the object: resuming it, or correcting its payload, may be what the rollout waits for.
    pub(crate) fn without_guard(self, member: &mut Member, newest: Option<Settings>) -> Self {
        if self != Self::Orphan || member.progress.borrow().guard.is_none() {
            return self;
        }
        member.settings.guard = false;
        if let Some(Settings { suspend, sources, apply, .. }) = newest {
            member.settings = Settings { suspend, sources, apply, ..member.settings.clone() };
        }
        amend(&member.target, |target| target.settings = member.settings.clone());
        Self::Blocked(GUARDED.into())
    }
}

/// What becomes of a member whose object is being deleted, with so many objects of its payload here (E58).
///
/// With Orphan the payload stays only if no other member is left that could run it: one that is down may come back, or
/// live behind a cut and run it already. A witness never could. While the lead moves nothing is decided, because the
/// successor may give up and the payload then has to run here again. A last member that does not run the payload stays
/// too: it may have deleted it for a successor that left without starting it.
pub(crate) fn removal(policy: DeletionPolicy, snapshot: &Snapshot, here: usize) -> Removal {
    if policy == DeletionPolicy::Delete {
        return Removal::Depart;
    }
    let others = snapshot.members.iter().filter(|other| other.name != snapshot.member);
    let others = others.filter(|other| other.state != State::Left && other.role != Some(Role::Witness));
    let (down, others): (Vec<_>, Vec<_>) = others.partition(|other| other.state == State::Down);
    let names =
        |members: Vec<&MemberSnapshot>| members.into_iter().map(|member| member.name.clone()).collect();
    let (down, mut others): (Vec<_>, Vec<_>) = (names(down), names(others));
    // Another process of this very name.
    others.extend(snapshot.name_in_use.then(|| snapshot.member.clone()));
    match &snapshot.directive {
        Directive::Run { .. } | Directive::Hold if others.is_empty() && down.is_empty() => Removal::Orphan,
        Directive::Run { .. } | Directive::Hold => Removal::Blocked(cannot_orphan(&others, &down)),
        Directive::Absent if here == 0 && leads_elsewhere(snapshot) => Removal::Depart,
        Directive::Absent | Directive::Stop { .. } => Removal::Blocked(UNDER_WAY.to_owned()),
    }
}

/// Whether another member leads and is alive.
fn leads_elsewhere(snapshot: &Snapshot) -> bool {
    let leader = snapshot.leader.as_ref().filter(|leader| **leader != snapshot.member);
    let leader = leader.and_then(|leader| snapshot.members.iter().find(|other| other.name == *leader));
    leader.is_some_and(|leader| leader.state == State::Alive && leader.role == Some(Role::Leader))
}

/// Why the payload cannot stay behind: because of these members, and of those that are silent.
fn cannot_orphan(others: &[MemberName], silent: &[MemberName]) -> String {
    let names = names(&[others, silent].concat());
    let forget = |name: &MemberName| format!("flagship fleet forget {name} --reason \"gone for good\"");
    let forget = match silent {
        [] => String::new(),
        silent => {
            let commands: Vec<_> = silent.iter().map(forget).collect();
            format!(
                ". If you are certain that a member is stopped and will not come back: {}",
                commands.join(" && ")
            )
        }
    };
    format!(
        "deletion of this MultiCluster is on hold: spec.apply.deletionPolicy is Orphan, but {names} \
         could start a second copy of the payload. Delete their MultiClusters first, or set \
         spec.apply.deletionPolicy to Delete{forget}"
    )
}

/// The same for a member that takes part in no fleet: whether its payload stays. An error says why nothing is done
/// yet.
pub(crate) fn keeps(
    object: &MultiCluster,
    status: &MultiClusterStatus,
    own: &MemberName,
    inventory: &Inventory,
) -> Result<bool, String> {
    if inventory.is_empty()
        || is_moved_away(object)
        || object.spec.apply.deletion_policy != Some(DeletionPolicy::Orphan)
    {
        return Ok(false);
    }
    if status.stopping.is_some() {
        return Err(UNDER_WAY.to_owned());
    }
    if status.guard.is_some() {
        return Err(GUARDED.to_owned());
    }
    let witness = Role::Witness.as_str();
    let is_witness = |name: &MemberName| {
        status.members.iter().any(|row| row.name == name.as_str() && row.role.as_deref() == Some(witness))
    };
    // No node runs that could be told.
    let forgotten = forgotten(object);
    let others = known_members(status, own).into_iter().map(|other| other.name);
    let others: Vec<_> = others.filter(|other| !is_witness(other) && !forgotten.contains(other)).collect();
    if others.is_empty() { Ok(true) } else { Err(cannot_orphan(&[], &others)) }
}

/// The members that an order on the object says are gone for good.
fn forgotten(object: &MultiCluster) -> Vec<MemberName> {
    let member = |order| match order {
        Ok(Order::Forget { member, .. }) => Some(member),
        Ok(_) | Err(_) => None,
    };
    annotations::read(object).into_iter().filter_map(|annotation| member(annotation.order)).collect()
}

impl Session {
    /// Deletes whatever is still here of an object that is being deleted, without a node: it has left its fleet or
    /// cannot be in one. Then takes the finalizer off.
    pub(crate) async fn remove_leftovers(&mut self) -> Option<End> {
        let mut ends = self.ends.clone();
        let removed = tokio::select! {
            biased;
            end = ends.wait() => return Some(end),
            removed = self.try_remove_leftovers() => removed,
        };
        match removed {
            Ok(()) => Some(End::Removed),
            Err(error) => {
                let note = format!("cannot finish deleting this MultiCluster yet: {error}; retrying");
                self.history.tell(Happening::warning("RemovalFailed", note).event_only());
                self.wait(MAX_RETRY).await
            }
        }
    }

    async fn try_remove_leftovers(&mut self) -> Result<(), String> {
        if self.copy_finds_payload() || self.original_has_payload() {
            info!(
                "this MultiCluster is being deleted, but its payload is kept in the remote cluster \
                 (spec.apply.kubeConfig): after a clusterctl move, the same MultiCluster in the other \
                 management cluster may be managing that payload. No action is needed"
            );
            return self.let_go().await.map_err(|error| error.to_string());
        }
        let stored = self.stored().await.map_err(|error| error.to_string())?;
        let mut inventory = match self.discover(&stored).await {
            Ok((inventory, _)) => inventory,
            Err(error) => {
                let mut message = error.to_string();
                if self.destination().kube_config.is_some() {
                    if self.may_stay_elsewhere() {
                        self.tell_orphaned(self.history.kept.inventory.len());
                        return self.let_go().await.map_err(|error| error.to_string());
                    }
                    message = format!(
                        "{message}. The payload may still be running in the remote cluster \
                         (spec.apply.kubeConfig). If that cluster is permanently gone, or the payload \
                         can stay there, set spec.apply.deletionPolicy to Orphan"
                    );
                    self.waits_for_a_person("PayloadClusterAway", message.clone());
                } else if error.code() == 403 {
                    message = format!("{message}. {}", payload_rights(&self.identity.namespace, &message));
                    self.waits_for_a_person("Forbidden", message.clone());
                }
                return Err(message);
            }
        };
        let object = self.object.borrow().clone();
        let with_namespace = !inventory.is_empty() && self.takes_payload_along().await;
        if with_namespace {
            leave_out(&mut inventory, &self.identity.namespace);
        }
        // The API server's check goes first. It would refuse these deletes if the status still names an earlier
        // process.
        self.fencing().take_down().await.map_err(|error| error.to_string())?;
        // The next order takes the place of this one, and must not bring them back.
        let gone: Vec<String> = forgotten(&object).iter().map(ToString::to_string).collect();
        if stored.members.iter().any(|row| gone.contains(&row.name)) {
            let status = self.open_status().await.map_err(|error| error.to_string())?;
            let forget = status.change(move |status| status.members.retain(|row| !gone.contains(&row.name)));
            forget.await.map_err(|error| error.to_string())?;
        }
        let keeps = match keeps(&object, &stored, &self.identity.member, &inventory) {
            // Nobody can wait for the others in a namespace that ends.
            Err(_) if with_namespace => false,
            Err(message) => {
                self.waits_for_a_person(CANNOT_ORPHAN, message.clone());
                return Err(message);
            }
            Ok(keeps) => keeps,
        };
        if keeps {
            self.tell_orphaned(inventory.len());
        } else if !inventory.is_empty() {
            let pods = Promised::of(&stored).map(|promised| self.pods_left(promised.stop_grace));
            let (cluster, tracker) = (self.payload_cluster(), self.tracker(inventory));
            let cleared =
                clear(&cluster, &self.identity.owner(), self.replica_lease.clone(), &tracker, pods).await;
            self.endings = tracker.borrow().endings.clone();
            cleared?;
        }
        let is_final =
            !is_moved_away(&object) && object.spec.apply.deletion_policy != Some(DeletionPolicy::Orphan);
        let had_service =
            noted_kinds(&*object).iter().any(|kind| kind.group.is_empty() && kind.kind == "Service");
        if is_final && had_service {
            let permits = DeletePermits::removal(self.replica_lease.clone());
            let (cluster, owner) = (self.payload_cluster(), self.identity.owner());
            let deleted = cluster.delete_kept_services(&owner, reach(&self.context), &permits, CLEAR_TIMEOUT);
            Box::pin(deleted).await.map_err(|error| error.to_string())?;
        }
        finalizer::remove(&self.api, &self.caller, &object).await.map_err(|error| error.to_string())
    }

    /// What becomes of a member that is moved away, whatever its deletion policy says (E59). Its payload stays only where
    /// the copy takes it over, and nobody else could start one.
    pub(crate) fn removal_for_move(&self, snapshot: &Snapshot) -> Option<Removal> {
        let stays =
            self.copy_finds_payload() && removal(DeletionPolicy::Orphan, snapshot, 0) == Removal::Orphan;
        is_moved_away(&self.object.borrow()).then_some(if stays { Removal::Orphan } else { Removal::Depart })
    }

    /// Whether the object says that a payload in another cluster stays there. Nobody else of the fleet runs one there, so
    /// that it is not asked who could. A move is nobody's consent to a second payload.
    pub(crate) fn may_stay_elsewhere(&self) -> bool {
        let object = self.object.borrow();
        let apply = &object.spec.apply;
        apply.kube_config.is_some()
            && apply.deletion_policy == Some(DeletionPolicy::Orphan)
            && !is_moved_away(&object)
    }

    /// Shows why the removal does not go on, where no node runs.
    fn waits_for_a_person(&mut self, reason: &str, message: String) {
        self.goes_on(Stall { reason: reason.into(), message });
        let generation = self.object.borrow().metadata.generation;
        self.show(None, generation);
    }

    /// Takes the finalizer off, so that the object goes. Before that the API server's check is taken down: later
    /// nobody would.
    async fn let_go(&self) -> Result<(), CallError> {
        self.fencing().take_down().await?;
        let object = self.object.borrow().clone();
        finalizer::remove(&self.api, &self.caller, &object).await
    }

    /// Lets the object go and leaves the payload as it is.
    pub(crate) async fn release(&mut self) -> Option<End> {
        self.tell_orphaned(self.history.kept.inventory.len());
        match self.let_go().await {
            Ok(()) => Some(End::Removed),
            Err(error) => {
                warn!(%error, "cannot remove the finalizer; retrying");
                self.wait(RETRY).await
            }
        }
    }

    pub(crate) fn tell_orphaned(&mut self, left: usize) {
        self.orphaned = true;
        let why =
            if self.copy_finds_payload() { "clusterctl move" } else { "spec.apply.deletionPolicy: Orphan" };
        let note = format!(
            "this MultiCluster is being deleted, but its payload ({}) is left in place because of {why}. A \
             new MultiCluster with the same namespace and name will adopt it",
            objects(left)
        );
        info!(objects = left, "removing the MultiCluster and leaving its payload in place");
        self.history.tell(Happening::normal("PayloadOrphaned", note).event_only());
    }
}

#[cfg(test)]
#[path = "leave_tests.rs"]
mod tests;
