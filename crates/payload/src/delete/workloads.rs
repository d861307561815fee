//! Workloads and what they own: gone only when the last pod is.
//!
//! The API server forgets a Deployment long before its pods have ended, so the chain of owners is recorded first, every
//! level is deleted from the top (a ReplicaSet whose pods go first makes new ones), and the end of all is waited for.

use std::collections::btree_map::Entry as Place;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, Either, select};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use kube::core::ObjectMeta;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::client::cluster::{CONCURRENCY, concurrently};
use crate::client::queue::Urgency;
use crate::delete::deletion::{Deletion, FIRST_PAUSE, Look};
use crate::delete::operated::{Operand, Operated};
use crate::delete::unblock;
use crate::delete::volumes::protect::{Unprotected, may_have_volumes};
use crate::dependents::walk::{Walk, owned_kind};
use crate::inventory::entries::Entry;
use crate::inventory::grace::Pod;
use crate::model::error::{ApiError, DeleteError, Stuck};
use crate::model::object::{ObjectId, pod_id};
use crate::model::owner::Owner;

/// After the last pod is gone, one more look this much later: a controller that had not yet seen its owner's deletion
/// may have made another one. Its watch is behind by milliseconds.
const CONFIRM_AFTER: Duration = Duration::from_millis(100);
/// A deletion takes no longer than this, leave and record included, unless something holds it up.
const USUAL: Duration = Duration::from_millis(500);
/// How long refusals are not told while other deletions are under way.
const TOLD_AFTER: Duration = Duration::from_secs(5);
/// In a hurry pods are asked for so many at once: each may wait for a slow webhook, and all have to end in time.
const SEATS_IN_A_HURRY: usize = 4 * CONCURRENCY;
/// In a hurry, how long after its owners an object is asked for at the latest. An admission webhook may take longer for
/// each of them than all of it may take.
const HEAD_START: Duration = Duration::from_secs(1);

/// One object of the chain. How many there are is bounded by what the cluster runs for the payload.
struct Link {
    id: ObjectId,
    uid: String,
    /// 0 for objects of the inventory, then one more for each owner.
    level: usize,
    /// From the inventory: its entry goes when the chain has ended.
    listed: bool,
    /// `None`: gone.
    live: Option<ObjectMeta>,
    /// Of a pod that has to go at once.
    pod: Option<Pod>,
    /// It came up after the others were told to end: an operator outside of the payload goes on making them.
    restarted: bool,
}

/// A workload stage being deleted.
pub(crate) struct Chain<'a> {
    deletion: &'a Deletion<'a>,
    links: BTreeMap<String, Link>,
    /// Why some workloads were not deleted.
    held_back: Option<DeleteError>,
    walk: Walk,
    operated: Operated,
    /// The deletions that are being asked for, and of what.
    asking: FuturesUnordered<Asking<'a>>,
    asked: BTreeMap<String, Instant>,
    /// The longest that one of them took beyond what is usual.
    slowest: Duration,
}

/// Says of which object, by uid, whether it is gone already, and how long that took.
type Asking<'a> = BoxFuture<'a, (String, Result<bool, DeleteError>, Duration)>;

/// Keeps the deletions going during other work, as they hold seats in the request queue. Their answers stay to be taken.
async fn beside<T>(asking: &mut FuturesUnordered<Asking<'_>>, work: impl Future<Output = T>) -> T {
    let (mut work, mut answers) = (Box::pin(work), Vec::new());
    let done = loop {
        tokio::select! {
            biased;
            Some(answer) = asking.next() => answers.push(answer),
            done = &mut work => break done,
        }
    };
    asking.extend(answers.into_iter().map(|answer| std::future::ready(answer).boxed()));
    done
}

fn is_pod(id: &ObjectId) -> bool {
    id.group.is_empty() && id.kind == "Pod"
}

impl<'a> Chain<'a> {
    fn new(deletion: &'a Deletion<'a>, operated: Operated) -> Self {
        let (links, asking, asked) = (BTreeMap::new(), FuturesUnordered::new(), BTreeMap::new());
        Self {
            deletion,
            links,
            held_back: None,
            walk: Walk::default(),
            operated,
            asking,
            asked,
            slowest: Duration::ZERO,
        }
    }

    /// Lists what [`Self::delete`] would delete.
    pub(crate) async fn list(
        deletion: &'a Deletion<'a>,
        ids: &[&ObjectId],
        operated: Operated,
        owner: &Owner,
    ) -> Result<Vec<(ObjectId, ObjectMeta)>, ApiError> {
        let mut chain = Self::new(deletion, operated);
        for (id, look) in deletion.look_at_all(ids, owner).await? {
            match look {
                Look::Live(live) => chain.add_root(id, live.uid, Some(live.metadata)),
                // Its pods may outlive it.
                Look::Gone => {
                    let uid = deletion.tracker.borrow().inventory.get(id).map(|entry| entry.uid.clone());
                    chain.add_root(id, uid.unwrap_or_default(), None);
                }
                Look::Foreign | Look::Stays(_) => {}
            }
        }
        chain.record_owned().await?;
        chain.record_operated(owner).await;
        let found = chain.links.into_values().filter_map(|link| Some((link.id, link.live?)));
        chain.operated.failure().map_or_else(|| Ok(found.collect()), Err)
    }

    /// Deletes workloads and everything below them. Returns how many inventory entries went.
    pub(crate) async fn delete(
        deletion: &'a Deletion<'a>,
        ids: &[&ObjectId],
        operated: Operated,
        owner: &Owner,
    ) -> Result<usize, DeleteError> {
        let mut chain = Self::new(deletion, operated);
        chain.record_roots(ids, owner).await?;
        chain.record_owned().await?;
        chain.note_ending_pods();
        // Under a deadline, other pods are searched for only once all that is known was told to end.
        let is_urgent = deletion.pods.is_some();
        if !is_urgent {
            chain.record_operated(owner).await;
        }
        let had_pods =
            (is_urgent && !chain.operated.is_empty()) || chain.links.values().any(|link| is_pod(&link.id));
        let mut pause = FIRST_PAUSE;
        let (mut confirmed, mut refused_since) = (!had_pods, None::<Instant>);
        loop {
            // Also what came up since the last look: whoever gives leave makes it durable first.
            chain.note_between();
            // While other deletions are under way what was refused is asked for again, for a while: to end would call them off.
            let refused = chain.ask_top_down().await.err();
            refused_since = refused.is_some().then(|| refused_since.unwrap_or_else(Instant::now));
            let is_over =
                chain.asking.is_empty() || refused_since.is_some_and(|since| since.elapsed() >= TOLD_AFTER);
            if let Some(refused) = refused.filter(|_| is_over) {
                // What was refused keeps nothing else running: the pods of custom resources are asked as well.
                let asked: BTreeSet<String> = chain.links.keys().cloned().collect();
                chain.record_operated(owner).await;
                chain.links.retain(|uid, _| !asked.contains(uid));
                // The first refusal is told.
                let _ = chain.ask_top_down().await;
                let _ = chain.answered(None).await;
                return Err(refused);
            }
            match chain.look_again(owner).await {
                Err(error) if chain.asking.is_empty() => return Err(error.into()),
                Err(error) => {
                    tracing::debug!(%error, "cannot refresh the workloads while deletions are in progress");
                }
                Ok(()) => {}
            }
            let left: Vec<Stuck> = chain.links.values().filter_map(Link::stuck).collect();
            chain.tell_unconfirmed();
            match (left.is_empty(), confirmed) {
                (true, true) => break,
                (true, false) => {
                    confirmed = true;
                    chain.operated.hasten();
                    tokio::time::sleep(CONFIRM_AFTER).await;
                    chain.look_again(owner).await?;
                }
                (false, _) => beside(&mut chain.asking, deletion.wait(&mut pause, left)).await?,
            }
        }
        // Nobody knows whether more runs: this is tried again, with more time for each answer.
        if let Some(error) = chain.operated.trouble() {
            return Err(error.into());
        }
        let listed: Vec<ObjectId> =
            chain.links.values().filter(|link| link.listed).map(|link| link.id.clone()).collect();
        listed.iter().for_each(|id| deletion.gone(id));
        chain.held_back.map_or(Ok(listed.len()), Err)
    }

    /// A planned stop has protected all volumes beforehand. One with a deadline does it beside its first reads.
    async fn look_and_protect<'i>(
        deletion: &Deletion<'_>,
        ids: &[&'i ObjectId],
        owner: &Owner,
    ) -> Result<(Vec<(&'i ObjectId, Look)>, Option<Unprotected>), ApiError> {
        if deletion.pods.is_none() {
            return Ok((deletion.look_at_all(ids, owner).await?, None));
        }
        let looks = Box::pin(deletion.look_at_all(ids, owner));
        Ok(match select(looks, Box::pin(deletion.protect_volumes(ids, owner))).await {
            Either::Right((protected, looks)) => (looks.await?, protected.err()),
            Either::Left((looks, protect)) if ids.iter().any(|id| may_have_volumes(id)) => {
                (looks?, protect.await.err())
            }
            // Other workloads hardly ever own a PVC.
            Either::Left((looks, protect)) => {
                (looks?, tokio::time::timeout(USUAL, protect).await.ok().and_then(Result::err))
            }
        })
    }

    async fn record_roots(&mut self, ids: &[&ObjectId], owner: &Owner) -> Result<(), DeleteError> {
        let (looks, unprotected) = Self::look_and_protect(self.deletion, ids, owner).await?;
        for (id, look) in looks {
            let known = self.deletion.tracker.borrow().inventory.get(id).map(|entry| entry.uid.clone());
            let (uid, live) = match look {
                Look::Foreign => {
                    self.deletion.forget(id);
                    continue;
                }
                Look::Stays(why) => {
                    self.deletion.let_stay(id, why);
                    continue;
                }
                // Gone, but what it owned may still run: an earlier process may have begun to delete it.
                Look::Gone => (known.unwrap_or_default(), None),
                Look::Live(live) => {
                    // Only the workloads whose volumes are in danger are held back.
                    if let Some(unprotected) =
                        unprotected.as_ref().filter(|one| one.holds_back(id) && !live.is_deleting())
                    {
                        self.held_back = Some(unprotected.error.clone());
                        continue;
                    }
                    (live.uid.clone(), Some(live.metadata))
                }
            };
            if uid.is_empty() {
                // Announced and never created.
                self.deletion.forget(id);
                continue;
            }
            self.add_root(id, uid, live);
        }
        Ok(())
    }

    fn add_root(&mut self, id: &ObjectId, uid: String, live: Option<ObjectMeta>) {
        let link = Link {
            id: id.clone(),
            uid: uid.clone(),
            level: 0,
            listed: true,
            live,
            pod: None,
            restarted: false,
        };
        self.walk.add(id, "v1", &uid, None);
        self.links.insert(uid, link);
    }

    /// Adds what the links own.
    async fn record_owned(&mut self) -> Result<(), ApiError> {
        self.walk.run(self.deletion.cluster).await;
        for object in self.walk.found() {
            let (id, uid) = (object.id.clone(), object.uid().to_owned());
            let level = self.walk.lineage(&uid).count() - 1;
            let new =
                Link { id, uid: uid.clone(), level, listed: false, live: None, pod: None, restarted: false };
            let link = self.links.entry(uid).or_insert(new);
            (link.level, link.live) = (link.level.max(level), Some(object.metadata.clone()));
        }
        self.walk.error().cloned().map_or(Ok(()), Err)
    }

    /// Adds the pods that run for custom resources.
    async fn record_operated(&mut self, owner: &Owner) {
        for Operand { metadata, restarted } in self.operated.look(self.deletion, owner).await {
            let (id, uid) = (pod_id(&metadata), metadata.uid.clone().unwrap_or_default());
            let new =
                Link { id, uid: uid.clone(), level: 1, listed: false, live: None, pod: None, restarted };
            self.links.entry(uid).or_insert(new).live = Some(metadata);
        }
    }

    /// Notes which pods that have to go at once are ending by now, maybe by somebody else's word.
    fn note_ending_pods(&self) {
        if self.deletion.pods.is_none() {
            return;
        }
        let is_there = |uid: &str| self.links.get(uid).is_some_and(|link| link.live.is_some());
        self.deletion.note_endings(|endings| {
            endings.retain(is_there);
            for link in self.links.values().filter(|link| is_pod(&link.id)) {
                let given = link.live.as_ref().and_then(|live| live.deletion_grace_period_seconds);
                given.into_iter().for_each(|given| endings.seen(&link.uid, given));
            }
        });
    }

    /// Puts what stands between workloads and pods into the inventory: if this process dies after it is deleted, the
    /// next one could not tell any more whose the pods are.
    fn note_between(&mut self) {
        let between = self.links.values_mut().filter(|link| !link.listed && owned_kind(&link.id).is_some());
        let mut entries = Vec::new();
        for link in between {
            link.listed = true;
            entries.push((link.id.clone(), Entry::noted("v1", &link.uid)));
        }
        if !entries.is_empty() {
            self.deletion.tracker.send_modify(|progress| {
                entries.drain(..).for_each(|(id, entry)| progress.inventory.insert(id, entry));
            });
        }
    }

    /// Asks for the deletion of everything that is there and not yet being deleted, owners first. What has to go at once
    /// is asked for whatever became of the rest, and an error is told at the end.
    async fn ask_top_down(&mut self) -> Result<(), DeleteError> {
        let deepest = self.links.values().map(|link| link.level).max().unwrap_or(0);
        let in_a_hurry = self.deletion.pods.is_some();
        let mut failed = None;
        for level in 0..=deepest {
            let asked = match self.learn_graces(level).await {
                Ok(()) => {
                    self.ask_level(level);
                    self.answered(in_a_hurry.then_some(HEAD_START)).await
                }
                Err(error) => Err(error.into()),
            };
            match asked {
                Err(error) if !in_a_hurry => return Err(error),
                Err(error) => failed = failed.or(Some(error)),
                Ok(()) => {}
            }
        }
        failed.map_or(Ok(()), Err)
    }

    /// Begins to ask for what is not being asked for yet.
    fn ask_level(&mut self, level: usize) {
        let deletion = self.deletion;
        let seats = if deletion.pods.is_some() { SEATS_IN_A_HURRY } else { CONCURRENCY };
        let seats = Arc::new(Semaphore::new(seats));
        let unanswered = self.asked.values().map(Instant::elapsed).max().unwrap_or_default();
        let pods = deletion.pods.map(|most| most.ahead_by(self.slowest.max(unanswered)));
        let here = self.links.values().filter(|link| link.level == level && link.is_to_ask(deletion));
        for link in here {
            let Place::Vacant(asked) = self.asked.entry(link.uid.clone()) else { continue };
            asked.insert(Instant::now());
            let (id, uid, pod, seats) =
                (link.id.clone(), link.uid.clone(), link.pod.clone(), Arc::clone(&seats));
            let ask = async move {
                // Nobody closes it.
                let _seat = seats.acquire().await;
                let begin = Instant::now();
                let gone = deletion.ask(&id, &uid, pod.as_ref().zip(pods)).await;
                (uid, gone, begin.elapsed())
            };
            self.asking.push(ask.boxed());
        }
    }

    /// Takes the answers: all, or those that come within this time. The others are waited for later.
    async fn answered(&mut self, within: Option<Duration>) -> Result<(), DeleteError> {
        let until = within.map(|time| Instant::now() + time);
        let mut failed = None;
        loop {
            let next = self.asking.next();
            let answer = match until {
                Some(until) => tokio::time::timeout_at(until, next).await.ok().flatten(),
                None => next.await,
            };
            let Some((uid, gone, took)) = answer else { break };
            self.asked.remove(&uid);
            self.slowest = self.slowest.max(took.saturating_sub(USUAL));
            match gone {
                Ok(true) => {
                    if let Some(link) = self.links.get_mut(&uid) {
                        link.live = None;
                    }
                }
                Ok(false) => {}
                Err(error) => failed = failed.or(Some(error)),
            }
        }
        failed.map_or(Ok(()), Err)
    }

    /// Finds out how long the pods of a level want to take to end, where that is not to be their own affair.
    async fn learn_graces(&mut self, level: usize) -> Result<(), ApiError> {
        if self.deletion.pods.is_none() {
            return Ok(());
        }
        let deletion = self.deletion;
        let unknown = |link: &&Link| is_pod(&link.id) && link.live.is_some() && link.pod.is_none();
        let reads: Vec<_> = (self.links.values().filter(|link| link.level == level).filter(unknown))
            .map(|link| async move { (link.uid.clone(), deletion.pod(&link.id, &link.uid).await) })
            .collect();
        for (uid, read) in beside(&mut self.asking, concurrently(reads)).await {
            let read = read?;
            if let Some(link) = self.links.get_mut(&uid) {
                link.live = link.live.take().filter(|_| read.is_some());
                link.pod = read;
            }
        }
        Ok(())
    }

    /// Names the pods that should have ended by now and that nobody says have. With time they become more or fewer.
    fn tell_unconfirmed(&self) {
        if self.deletion.pods.is_none() {
            return;
        }
        let now = k8s_openapi::jiff::Timestamp::now();
        let overdue = self.links.values().filter_map(|link| {
            let live = link.live.as_ref()?;
            link.pod.as_ref().filter(|pod| pod.is_overdue(live, now)).map(|pod| pod.place(&link.id))
        });
        let overdue: Vec<String> = overdue.collect();
        let restarted = self.links.values().filter(|link| link.restarted && link.live.is_some());
        let restarted: Vec<String> = restarted.map(Link::with_maker).collect();
        self.deletion.tracker.send_if_modified(|progress| {
            let changed = progress.unconfirmed != overdue || progress.restarted != restarted;
            (progress.unconfirmed, progress.restarted) = (overdue, restarted);
            changed
        });
    }

    /// Reads how everything is now, new objects of old owners included.
    async fn look_again(&mut self, owner: &Owner) -> Result<(), ApiError> {
        // Once all was told to end, other payloads' deletes go first. Custom resources' pods are not known yet.
        let only_waits = self.deletion.pods.is_some() && self.operated.is_empty() && self.asking.is_empty();
        if only_waits {
            return Urgency::Stop.scope(self.read_all(owner)).await;
        }
        let mut asking = std::mem::take(&mut self.asking);
        let read = beside(&mut asking, self.read_all(owner)).await;
        self.asking = asking;
        read
    }

    async fn read_all(&mut self, owner: &Owner) -> Result<(), ApiError> {
        let roots: Vec<ObjectId> = self
            .links
            .values()
            .filter(|link| link.level == 0 && link.live.is_some())
            .map(|link| link.id.clone())
            .collect();
        let looks = self.deletion.look_at_all(&roots.iter().collect::<Vec<_>>(), owner).await?;
        let there: BTreeMap<String, ObjectMeta> = (looks.into_iter())
            .filter_map(|(_, look)| match look {
                Look::Live(live) => Some((live.uid.clone(), live.metadata)),
                Look::Gone | Look::Foreign | Look::Stays(_) => None,
            })
            .collect();
        for link in self.links.values_mut() {
            link.live = there.get(&link.uid).cloned();
        }
        self.record_owned().await?;
        self.record_operated(owner).await;
        self.note_ending_pods();
        Ok(())
    }
}

impl Link {
    /// Whether it is there and its deletion, or its end in time, is still to be asked for.
    fn is_to_ask(&self, deletion: &Deletion<'_>) -> bool {
        let Some(live) = &self.live else { return false };
        let ends_late = || {
            let ending = deletion.tracker.borrow().endings.get(&self.uid);
            let (pod, most, ending) = (self.pod.as_ref()?, deletion.pods?, ending?);
            Some(most.is_exceeded_by(pod, ending))
        };
        live.deletion_timestamp.is_none() || ends_late().unwrap_or(false)
    }

    /// Its name, and who goes on making it: the program, as it told the API server, and for what.
    fn with_maker(&self) -> String {
        let live = self.live.as_ref();
        let program = live.and_then(|live| live.managed_fields.as_ref()?.first()?.manager.clone());
        let owner = live.and_then(|live| {
            live.owner_references.as_ref()?.iter().find(|owner| owner.controller == Some(true))
        });
        let by = program.map(|program| format!("by {program}"));
        let of = owner.map(|owner| format!("for {} {}", owner.kind, owner.name));
        let told: Vec<String> = by.into_iter().chain(of).collect();
        match told.is_empty() {
            true => self.id.to_string(),
            false => format!("{} (created {})", self.id, told.join(" ")),
        }
    }

    fn stuck(&self) -> Option<Stuck> {
        let live = self.live.as_ref()?;
        let what = match unblock::workload(&self.id, live) {
            Some(advice) => format!("{} ({advice})", self.id),
            None => self.id.to_string(),
        };
        Some(Stuck { what, finalizers: live.finalizers.clone().unwrap_or_default() })
    }
}
