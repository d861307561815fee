//! Deleting what does not run: objects that own nothing, and custom resources, whose controllers know what they own.

use std::collections::BTreeMap;
use std::time::Duration;

use flagship_types::Purpose;
use kube::core::ObjectMeta;
use tokio::time::Instant;

use crate::client::cluster::concurrently;
use crate::delete::deletion::{Deletion, FIRST_PAUSE, Live, Look, Propagation};
use crate::delete::operated::Operated;
use crate::delete::tracked::Tracked;
use crate::delete::unblock;
use crate::delete::workloads::Chain;
use crate::dependents::running::Parent;
use crate::model::error::{ApiError, DeleteError, Stuck};
use crate::model::object::ObjectId;
use crate::model::owner::Owner;
use crate::model::retention::Stay;
use crate::model::stage::is_custom_resource;

/// How long nothing may change before what is left is left alone: whoever has to finish it does not do so. Nothing of it
/// runs, so that the payload can start elsewhere.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long the garbage collector gets for an object that owns nothing. It needs no time for that, unless it has not
/// heard of the kind yet: of new definitions it hears twice a minute.
const COLLECTION: Duration = Duration::from_millis(200);
/// Between two looks at what runs for a custom resource: each asks for all pods of its namespace.
const BELOW: Duration = Duration::from_secs(2);
/// What the garbage collector takes off, once all that the object owns is gone.
const BY_COLLECTOR: &str = "foregroundDeletion";
const LEFT_BEHIND: &str = "it has workloads, and the resource that created it, such as a Flux \
    Kustomization, has not deleted it. The daemon will not delete it, because that could destroy data";

/// An object that is still there after its deletion was asked for.
struct Left<'a> {
    id: &'a ObjectId,
    /// `None`: the API server refused to delete it, or to say how it is.
    live: Option<Box<Live>>,
    refusal: Option<ApiError>,
}

impl Left<'_> {
    fn stuck(&self, blocker: Option<&String>) -> Stuck {
        let finalizers = self.live.as_ref().and_then(|live| live.metadata.finalizers.clone());
        let advice = || unblock::resource(self.id, self.live.as_ref().is_some_and(|live| live.is_deleting()));
        let what = match (&self.refusal, blocker) {
            (Some(refusal), None) => format!("{} ({refusal})", self.id),
            (Some(refusal), Some(_)) => format!("{} ({refusal}. {})", self.id, advice()),
            (None, Some(blocker)) => format!("{} ({blocker}. {})", self.id, advice()),
            (None, None) if self.is_left_behind() => format!("{} ({LEFT_BEHIND})", self.id),
            (None, None) => self.id.to_string(),
        };
        Stuck { what, finalizers: finalizers.unwrap_or_default() }
    }

    fn is_left_behind(&self) -> bool {
        self.live.as_ref().is_some_and(|live| live.is_noted && !live.is_deleting())
    }

    fn version(&self) -> Option<&String> {
        self.live.as_ref()?.metadata.resource_version.as_ref()
    }
}

/// Since when nothing has changed of what is left.
struct Standstill {
    since: Instant,
    seen: Vec<(ObjectId, Option<String>)>,
}

impl Standstill {
    fn lasts(&mut self, left: &[Left<'_>]) -> Duration {
        let mut seen: Vec<_> = left.iter().map(|left| (left.id.clone(), left.version().cloned())).collect();
        seen.sort();
        if seen != self.seen {
            *self = Self { since: Instant::now(), seen };
        }
        self.since.elapsed()
    }
}

impl Deletion<'_> {
    /// Deletes objects that own nothing that runs, or that stay until it has ended, and waits for each.
    pub(crate) async fn delete_resources(
        &self,
        ids: &[&ObjectId],
        owner: &Owner,
    ) -> Result<usize, DeleteError> {
        self.delete_resources_with(None, ids, owner).await
    }

    /// The same where some may have been made for others.
    pub(crate) async fn delete_resources_with(
        &self,
        tracked: Option<&Tracked<'_>>,
        ids: &[&ObjectId],
        owner: &Owner,
    ) -> Result<usize, DeleteError> {
        if ids.is_empty() {
            return Ok(0);
        }
        let (mut gone, mut pause) = (0, FIRST_PAUSE);
        let mut standstill = Standstill { since: Instant::now(), seen: Vec::new() };
        let mut ids = ids.to_vec();
        let mut looked_below: Option<Instant> = None;
        let mut blockers = BTreeMap::new();
        loop {
            let asked = concurrently(ids.iter().map(|id| self.delete_resource(id, owner)).collect()).await;
            let mut left = Vec::new();
            let mut failed = None;
            for (id, step) in asked {
                match step {
                    Ok(Look::Gone) => {
                        self.gone(id);
                        gone += 1;
                    }
                    Ok(Look::Foreign) => self.forget(id),
                    Ok(Look::Stays(why)) => self.let_stay(id, why),
                    Ok(Look::Live(live)) => left.push(Left { id, live: Some(live), refusal: None }),
                    Err(DeleteError::Api(error)) if error.code() != 0 => {
                        left.push(Left { id, live: None, refusal: Some(error) });
                    }
                    Err(error) => failed = Some(error),
                }
            }
            if let Some(error) = failed {
                return Err(error);
            }
            let known = self.tracker.borrow().stayed.clone();
            let (waited_for, left): (Vec<_>, Vec<_>) = left
                .into_iter()
                .partition(|left| known.get(left.id) == Some(&Stay::Held) && !left.is_left_behind());
            waited_for.iter().for_each(|left| self.let_stay(left.id, Stay::Held));
            if left.is_empty() {
                return Ok(gone);
            }
            let stands = standstill.lasts(&left);
            // Without this, a short timeout or an operator that keeps updating the status would restart the wait for ever.
            let is_due = self.timeout.is_some_and(|timeout| self.begin.elapsed() > timeout);
            let looks_below =
                is_due || (stands >= COLLECTION && looked_below.is_none_or(|at| at.elapsed() >= BELOW));
            if looks_below {
                looked_below = Some(Instant::now());
                self.hurry_collector(&left).await?;
            }
            // What left a payload that runs here has to go: nobody else waits for it.
            if looks_below && self.purpose == Purpose::Delete && (stands >= PATIENCE || is_due) {
                if let Some(tracked) = tracked.filter(|_| stands >= PATIENCE) {
                    gone += self.end_unfinished(tracked, &left, owner).await?;
                }
                blockers = self.blockers(&left).await;
                if blockers.is_empty() && is_due {
                    // This round still fails, so a planned move is called off. The next round skips these objects.
                    let held = left.iter().map(|left| (left.id.clone(), Stay::Held));
                    self.tracker.send_modify(|progress| progress.stayed.extend(held));
                } else if blockers.is_empty() {
                    left.iter().for_each(|left| self.let_stay(left.id, Stay::Held));
                    return Ok(gone);
                }
            }
            // Objects that only wait for a blocked one are not worth reporting.
            blockers.retain(|id, _| left.iter().any(|left| left.id == *id));
            let blocked = left.iter().filter(|left| blockers.is_empty() || blockers.contains_key(left.id));
            let stuck = blocked.map(|left| left.stuck(blockers.get(left.id))).collect();
            self.wait(&mut pause, stuck).await?;
            ids = left.into_iter().map(|left| left.id).collect();
        }
    }

    /// A chart deletes an operator together with its resource, which nobody finishes then. Ends the workloads of such
    /// resources, and lets these stay.
    async fn end_unfinished(
        &self,
        tracked: &Tracked<'_>,
        left: &[Left<'_>],
        owner: &Owner,
    ) -> Result<usize, DeleteError> {
        let noted = left.iter().filter(|left| left.live.as_ref().is_some_and(|live| live.is_noted));
        let unfinished: Vec<&ObjectId> = noted.map(|left| left.id).collect();
        if unfinished.is_empty() || left.iter().any(Left::is_left_behind) {
            return Ok(0);
        }
        let workloads = tracked.workloads_of(&unfinished).await;
        let gone = Chain::delete(self, &Vec::from_iter(&workloads), Operated::default(), owner).await?;
        // An operator that is only slow may have made them anew.
        tracked.search().await?;
        if tracked.workloads_of(&unfinished).await.is_empty() {
            self.tracker.send_modify(|progress| {
                progress.stayed.extend(unfinished.into_iter().map(|id| (id.clone(), Stay::Held)));
            });
        }
        Ok(gone)
    }

    /// One look at a leaf, and its deletion if that was not asked for yet. Says how it is after that.
    pub(crate) async fn delete_resource<'a>(
        &self,
        id: &'a ObjectId,
        owner: &Owner,
    ) -> (&'a ObjectId, Result<Look, DeleteError>) {
        let step = async {
            match self.look(id, owner).await? {
                Look::Live(live) if !live.is_deleting() && !live.is_noted => {
                    match self.ask(id, &live.uid, None).await? {
                        true => Ok(Look::Gone),
                        false => Ok(Look::Live(live)),
                    }
                }
                other => Ok(other),
            }
        };
        (id, step.await)
    }

    /// What only waits for the garbage collector, and has nothing that runs below it, goes now.
    async fn hurry_collector(&self, left: &[Left<'_>]) -> Result<(), DeleteError> {
        let waits = |metadata: &ObjectMeta| {
            metadata.finalizers.as_ref().is_some_and(|all| all.iter().all(|one| one == BY_COLLECTOR))
        };
        let waiting = left.iter().filter_map(|left| Some((left.id, left.live.as_ref()?)));
        for (id, live) in waiting.filter(|(_, live)| live.is_deleting() && waits(&live.metadata)) {
            if self.cluster.runs_below(&Parent { id, metadata: &live.metadata }).await.is_none() {
                let _ = self.ask_in(Propagation::Background, id, &live.uid, None).await?;
            }
        }
        Ok(())
    }

    /// The custom resources among these that may still have pods, and why.
    async fn blockers<'a>(&self, left: &[Left<'a>]) -> BTreeMap<&'a ObjectId, String> {
        let mut blockers = BTreeMap::new();
        for left in left.iter().filter(|left| is_custom_resource(&left.id.group_kind())) {
            let uid = self.tracker.borrow().inventory.get(left.id).map(|entry| entry.uid.clone());
            let recorded = ObjectMeta { uid: uid.filter(|uid| !uid.is_empty()), ..Default::default() };
            let metadata = left.live.as_ref().map_or(&recorded, |live| &live.metadata);
            let why = match metadata.uid {
                None => Some("the daemon could not read it, and so cannot tell whether it has pods".into()),
                Some(_) if left.is_left_behind() => Some(LEFT_BEHIND.into()),
                Some(_) => self.cluster.runs_below(&Parent { id: left.id, metadata }).await,
            };
            blockers.extend(why.map(|why| (left.id, why)));
        }
        blockers
    }
}
