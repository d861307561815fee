//! The one writer of an object's status. What must be durable is written at once and answered; the picture for
//! people is debounced, compared without timestamps, and written only if it differs. Because one task does both,
//! they never race.

use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::internal::{MultiCluster, MultiClusterStatus};
use flagship_k8s_api::{
    ConditionType, FIELD_MANAGER, InventoryEntry, RemedyStatus, conditions as k8s_conditions,
};
use flagship_node::{DurableRecord, Store, StoreError};
use flagship_payload::Urgency;
use flagship_types::{Callsign, Epoch};
use futures::future::OptionFuture;
use jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use tokio::sync::{Mutex, OwnedMutexGuard, mpsc, oneshot, watch};
use tokio::time::Instant;
use tracing::{debug, warn};

use crate::api::answers::Answer;
use crate::api::commands::Advice;
use crate::api::memory;
use crate::api::recall::{Judgement, Recall};
use crate::api::request::{CallError, Caller, Verb};
use crate::api::status_patch::{difference, field, fields, is_only_for_people, missing};
use crate::daemon::planted::{self, PlantedBug};
use crate::daemon::tasks::{sleep_until, tell};

/// How long changes of the picture are collected before they are written.
const DEBOUNCE: Duration = Duration::from_millis(300);
/// How long after a failed write of the picture it is tried again.
const RETRY: Duration = Duration::from_secs(1);
/// Conflicts in a row that one write survives: each means that somebody else changed the object in between.
const MAX_CONFLICTS: u32 = 5;
/// Requests that may wait: one member has one node, which waits for each answer.
const QUEUE: usize = 8;

/// What to say under one condition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Condition {
    pub which: ConditionType,
    /// `None` is Unknown.
    pub status: Option<bool>,
    pub reason: String,
    pub message: String,
    /// The command that `message` ends with.
    pub remedy: Option<RemedyStatus>,
}

impl Condition {
    pub(crate) fn new(which: ConditionType, status: bool, reason: &str, message: impl Into<String>) -> Self {
        Self { which, status: Some(status), reason: reason.into(), message: message.into(), remedy: None }
    }

    /// Ends the message with a command.
    pub(crate) fn advising(mut self, advice: impl Into<Option<Advice>>) -> Self {
        if let Some(Advice { description, command }) = advice.into() {
            let remedy = RemedyStatus::new(&self.reason, &description, &command);
            self.message.push_str(&remedy.suffix());
            self.remedy = Some(remedy);
        }
        self
    }

    pub(crate) fn unknown(which: ConditionType, reason: &str, message: impl Into<String>) -> Self {
        Self { status: None, ..Self::new(which, false, reason, message) }
    }
}

/// The status as people should see it. Its durable fields are ignored, and so are its
/// own conditions: `conditions` has them.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct Picture {
    pub status: MultiClusterStatus,
    pub conditions: Vec<Condition>,
}

/// Why the status cannot be written by this process any more, or not now.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WriteError {
    /// Try again later.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The object is gone, or another one has its name.
    #[error("the MultiCluster was deleted, or recreated under the same name")]
    Gone,
    /// Others change the object all the time. Try again later.
    #[error(
        "the status update of the MultiCluster conflicted with other writers {MAX_CONFLICTS} times in a \
         row"
    )]
    Contended,
    /// Another process of the same member wrote after this one.
    #[error("daemon process {0:?} has taken over this member")]
    TakenOver(String),
    /// The API server answered that all is well, and left fields out that its CRD does not know.
    #[error("the API server dropped {}: the MultiCluster CRD is older than this daemon", .0.join(", "))]
    Dropped(Vec<String>),
    /// An operator removed the record: nothing of the old one is written again.
    #[error("this member's saved votes were removed from its status, so it is restarting without them")]
    Forgotten,
}

/// Since when the API server is known to have what was to be written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Written {
    /// It said so just now.
    Now,
    /// It had it when it was last asked.
    Before,
}

type Change = Box<dyn Fn(&mut MultiClusterStatus) + Send + Sync>;
type Reply<T> = oneshot::Sender<Result<T, WriteError>>;

enum Request {
    /// Makes this durable.
    Change(Change, Reply<()>),
    Begin(Reply<Start>),
    Read(Reply<MultiClusterStatus>),
    Flush(Reply<()>),
}

/// What a member starts with.
#[derive(Debug, Clone)]
pub(crate) struct Start {
    /// The epoch, stored.
    pub epoch: Epoch,
    /// The status it stands in.
    pub status: MultiClusterStatus,
}

/// How the worker and the node reach the writer. Cheap to clone; the writer ends when all are dropped.
#[derive(Clone)]
pub(crate) struct StatusHandle {
    requests: mpsc::Sender<Request>,
    picture: watch::Sender<Picture>,
    usurper: watch::Receiver<Option<String>>,
    recall: Recall,
    answering: Arc<Mutex<()>>,
}

impl StatusHandle {
    /// Holds the node's records back until the guard is dropped, so that a command's answer is stored with its effect.
    pub(crate) async fn hold_records(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.answering).lock_owned().await
    }

    /// Looks whether the memory is still there, if this status, which a watch showed, has another one. Does not wait.
    pub(crate) fn compare(&self, seen: &MultiClusterStatus) {
        if self.recall.judge(seen) != Judgement::Good {
            let status = self.clone();
            // Whatever differs is written anew before this is answered; an error is told by the writer.
            tokio::spawn(async move { drop(status.change(|_| {}).await) });
        }
    }

    /// The name of the process that wrote the status after this one, once one did. From then on this process must not
    /// write.
    pub(crate) fn usurper(&self) -> watch::Receiver<Option<String>> {
        self.usurper.clone()
    }

    /// Shows this, soon.
    pub(crate) fn show(&self, picture: Picture) {
        tell(&self.picture, picture);
    }

    /// Where the node of this member in this fleet stores its records.
    pub(crate) fn store(&self, callsign: &Callsign) -> Arc<dyn Store> {
        Arc::new(MemberStore { status: self.clone(), callsign: callsign.clone() })
    }

    /// Stores a new epoch, and that this process serves the member.
    pub(crate) async fn begin(&self) -> Result<Start, WriteError> {
        self.ask(Request::Begin).await
    }

    /// What the status says now.
    pub(crate) async fn read(&self) -> Result<MultiClusterStatus, WriteError> {
        self.ask(Request::Read).await
    }

    /// Writes the newest picture now.
    pub(crate) async fn flush(&self) -> Result<(), WriteError> {
        self.ask(Request::Flush).await
    }

    /// Puts the inventory into the picture first, so that no later write brings the old one back, then stores it at
    /// once. After an error it may or may not be stored.
    pub(crate) async fn record(&self, inventory: Vec<InventoryEntry>) -> Result<(), WriteError> {
        self.picture.send_if_modified(|picture| {
            // Without a picture there is nothing yet that could write an older inventory.
            let changed = *picture != Picture::default() && picture.status.inventory != inventory;
            if changed {
                picture.status.inventory.clone_from(&inventory);
            }
            changed
        });
        self.change(move |status| status.inventory.clone_from(&inventory)).await
    }

    /// Makes a change durable.
    pub(crate) async fn change(
        &self,
        change: impl Fn(&mut MultiClusterStatus) + Send + Sync + 'static,
    ) -> Result<(), WriteError> {
        self.ask(|reply| Request::Change(Box::new(change), reply)).await
    }

    async fn ask<T>(&self, request: impl FnOnce(Reply<T>) -> Request) -> Result<T, WriteError> {
        let (reply, answer) = oneshot::channel();
        if self.requests.send(request(reply)).await.is_err() {
            return Err(WriteError::Gone);
        }
        answer.await.unwrap_or(Err(WriteError::Gone))
    }
}

/// A member's durable memory: the status of its object.
struct MemberStore {
    status: StatusHandle,
    callsign: Callsign,
}

#[async_trait::async_trait]
impl Store for MemberStore {
    async fn persist(&self, record: &DurableRecord) -> Result<(), StoreError> {
        let (callsign, record) = (self.callsign.clone(), record.clone());
        drop(self.status.hold_records().await);
        let answer = Answer::of(&self.status.picture.borrow().status);
        let store = move |status: &mut MultiClusterStatus| {
            memory::store(status, &record, &callsign);
            answer.add_to(status);
        };
        self.status.change(store).await.map_err(|error| StoreError(error.to_string()))
    }
}

/// Writes the status of one object. Lives as long as this process serves the member.
pub(crate) struct StatusWriter {
    api: Api<MultiCluster>,
    caller: Caller,
    name: String,
    uid: String,
    holder: String,
    /// The status as the API server last told it.
    server: MultiClusterStatus,
    /// The object's version then; `None` if a write went unanswered, so that it is not known any more.
    version: Option<String>,
    /// The epoch that this process stored. If the status has a higher one of another holder, that one serves the
    /// member now.
    began: Option<i64>,
    /// The highest epoch that this process wrote, or tried to.
    highest: Option<i64>,
    /// The record was removed, and no process has begun without it yet.
    forgotten: bool,
    recall: Recall,
    usurper: watch::Sender<Option<String>>,
}

impl StatusWriter {
    /// Reads the object and starts the writer. Returns what the status says.
    pub(crate) async fn open(
        api: Api<MultiCluster>,
        caller: Caller,
        name: &str,
        uid: &str,
        holder: &str,
        recall: Recall,
    ) -> Result<(StatusHandle, MultiClusterStatus), WriteError> {
        let mut writer = Self {
            api,
            caller,
            name: name.into(),
            uid: uid.into(),
            holder: holder.into(),
            server: MultiClusterStatus::default(),
            version: None,
            began: None,
            highest: None,
            forgotten: false,
            recall: recall.clone(),
            usurper: watch::Sender::new(None),
        };
        let usurper = writer.usurper.subscribe();
        writer.read().await?;
        let status = writer.remembered();
        let (requests, queue) = mpsc::channel(QUEUE);
        let (picture, pictures) = watch::channel(Picture::default());
        tokio::spawn(writer.run(queue, pictures));
        Ok((StatusHandle { requests, picture, usurper, recall, answering: Arc::default() }, status))
    }

    async fn run(mut self, mut queue: mpsc::Receiver<Request>, mut pictures: watch::Receiver<Picture>) {
        let (mut due, caller): (Option<Instant>, _) = (None, self.caller.clone());
        // The picture waits for its turn here, where a vote can overtake it. Meanwhile newer pictures replace it.
        let (mut urgency, mut turn) = (None, None);
        loop {
            tokio::select! {
                biased;
                request = queue.recv() => match request {
                    Some(request) => self.serve(request, &mut pictures).await,
                    None => return,
                },
                changed = pictures.changed(), if due.is_none() => {
                    if changed.is_err() {
                        return;
                    }
                    due = Some(Instant::now() + DEBOUNCE);
                }
                () = sleep_until(due) => {
                    due = None;
                    let now = self.urgency(&pictures.borrow_and_update());
                    if std::mem::replace(&mut urgency, now) != now {
                        turn = now.map(|urgency| Box::pin(caller.seat(urgency)));
                    }
                }
                Some(_seat) = OptionFuture::from(turn.as_mut()) => {
                    (urgency, turn) = (None, None);
                    due = self.show(&mut pictures).await.err().map(|error| Instant::now() + pause_after(&error));
                }
            }
        }
    }

    async fn serve(&mut self, request: Request, pictures: &mut watch::Receiver<Picture>) {
        let _seat = self.caller.seat(Urgency::Vote).await;
        // Whoever asked may have been cancelled; what was written stands.
        let (result, reply) = match request {
            Request::Change(change, reply) => {
                let stored = self.store(&change).await;
                (self.or_in_memory(stored, change), reply)
            }
            Request::Flush(reply) => (self.show(pictures).await, reply),
            Request::Begin(reply) => {
                let _ = reply.send(self.begin().await);
                return;
            }
            Request::Read(reply) => {
                let read = self.read().await;
                let _ = reply.send(self.or_in_memory(read, |_| {}).map(|()| self.remembered()));
                return;
            }
        };
        if let Err(error) = &result {
            warn!(%error, "cannot update the MultiCluster status");
        }
        let _ = reply.send(result);
    }

    /// For a member that outlives its object, the status is kept here once that has gone.
    fn or_in_memory(
        &mut self,
        result: Result<(), WriteError>,
        change: impl Fn(&mut MultiClusterStatus),
    ) -> Result<(), WriteError> {
        if !(matches!(result, Err(WriteError::Gone)) && self.recall.outlives_object()) {
            return result;
        }
        change(&mut self.server);
        self.recall.learnt(memory::of(&self.server));
        Ok(())
    }

    async fn begin(&mut self) -> Result<Start, WriteError> {
        let (holder, wall_ms) = (self.holder.clone(), flagship_node::wall_ms());
        let uid = self.uid.clone();
        self.forgotten = false;
        self.store(|status| {
            status.epoch = Some(memory::signed(memory::next_epoch(status, wall_ms).0));
            status.holder = Some(holder.clone());
            status.object_uid = Some(uid.clone());
        })
        .await?;
        self.began = self.server.epoch;
        self.recall.learnt(memory::of(&self.server));
        let epoch = Epoch(self.server.epoch.and_then(|epoch| u64::try_from(epoch).ok()).unwrap_or(wall_ms));
        Ok(Start { epoch, status: self.server.clone() })
    }

    /// `None`: only its timestamps are new, and turns are rationed.
    fn urgency(&self, picture: &Picture) -> Option<Urgency> {
        let next = compose(&self.remembered(), picture, Timestamp::now());
        if self.version.is_some() && next.same_but_times(&self.server) {
            return None;
        }
        Some(if is_only_for_people(&self.server, next) { Urgency::Report } else { Urgency::Status })
    }

    async fn show(&mut self, pictures: &mut watch::Receiver<Picture>) -> Result<(), WriteError> {
        let picture = pictures.borrow_and_update().clone();
        if picture == Picture::default() {
            return Ok(());
        }
        let result =
            self.write(|status| *status = compose(status, &picture, Timestamp::now())).await.map(drop);
        let result =
            self.or_in_memory(result, |status| *status = compose(status, &picture, Timestamp::now()));
        if let Err(error) = &result {
            debug!(%error, "cannot update the conditions in the MultiCluster status");
        }
        result
    }

    /// Makes a change of the memory durable, and confirms that it is, also if it was before: somebody may have put an
    /// older memory in its place, or serve the member by now.
    async fn store(&mut self, change: impl Fn(&mut MultiClusterStatus)) -> Result<(), WriteError> {
        if self.write(&change).await? == Written::Before {
            self.read().await?;
            self.write(&change).await?;
        }
        Ok(())
    }

    /// What the API server has, with the newest memory that was written.
    fn remembered(&self) -> MultiClusterStatus {
        let mut status = self.server.clone();
        match self.recall.judge(&status) {
            Judgement::PutBack(written) => memory::copy(&written, &mut status),
            Judgement::Lost(newest) => {
                status.epoch = Some(newest);
                memory::forget(&mut status);
            }
            Judgement::Good | Judgement::Forgotten => {}
        }
        status
    }

    /// Writes a change: computed on what the API server has, written with its resource version, and computed anew after a
    /// conflict.
    async fn write(&mut self, change: impl Fn(&mut MultiClusterStatus)) -> Result<Written, WriteError> {
        let mut written = Written::Before;
        for _ in 0..MAX_CONFLICTS {
            if self.version.is_none() {
                self.read().await?;
                written = Written::Now;
            }
            if self.forgotten {
                return Err(WriteError::Forgotten);
            }
            let before = self.remembered();
            let mut next = before.clone();
            change(&mut next);
            if next.same_but_times(&self.server) {
                return Ok(written);
            }
            let was_put_back = memory::of(&before) != memory::of(&self.server);
            match self.patch(&next).await {
                Ok(()) if was_put_back => {
                    warn!(
                        "the MultiCluster status was overwritten with an older copy; restored this \
                        member's election state"
                    );
                    self.recall.note(|kept| kept.put_back += 1);
                    return self.confirm(&before, &next).map(|()| Written::Now);
                }
                Ok(()) => return self.confirm(&before, &next).map(|()| Written::Now),
                Err(error) if error.is_not_found() => return Err(WriteError::Gone),
                Err(error) if error.is_conflict() => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(WriteError::Contended)
    }

    /// Whether what the API server has now is what was sent, as far as it has to be remembered. Without this an upgraded
    /// daemon under an old CRD promises things that it forgets with its next restart. A request fails for what it changed:
    /// that something else is missing must not keep a member from joining, or from stopping its payload.
    fn confirm(&self, before: &MultiClusterStatus, sent: &MultiClusterStatus) -> Result<(), WriteError> {
        let has = memory::of(&self.server);
        let needed = memory::with_trifles_of(memory::of(sent), &has);
        let old_crd = needed != memory::of(sent);
        let dropped = missing(&needed, &has);
        let changed = fields(&missing(&needed, &memory::of(before)));
        let refused: Vec<String> =
            dropped.iter().filter(|path| changed.contains(field(path))).cloned().collect();
        if self.began.is_some() {
            // Before that an operator may mend what this process could not start with.
            self.recall.learnt(has.clone());
        }
        self.recall.note(|kept| {
            kept.old_crd = old_crd || (kept.old_crd && has.object_uid.is_none());
            kept.dropped = dropped;
        });
        match refused.is_empty() || planted::has(PlantedBug::DroppedUnnoticed) {
            true => Ok(()),
            false => Err(WriteError::Dropped(refused)),
        }
    }

    async fn patch(&mut self, next: &MultiClusterStatus) -> Result<(), CallError> {
        let patch = serde_json::json!({
            "metadata": { "resourceVersion": self.version },
            "status": difference(&self.server, next),
        });
        // Without a good answer the object may have changed: then the next write reads it first.
        self.version = None;
        self.highest = self.highest.max(next.epoch);
        self.recall.sent(memory::of(next));
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.into()), ..Default::default() };
        let patch = Patch::Merge(patch);
        let object =
            self.caller.retrying(Verb::Patch, || self.api.patch_status(&self.name, &params, &patch)).await?;
        self.learn(object);
        Ok(())
    }

    async fn read(&mut self) -> Result<(), WriteError> {
        let object = match self.caller.retrying(Verb::Get, || self.api.get(&self.name)).await {
            Err(error) if error.is_not_found() => return Err(WriteError::Gone),
            result => result?,
        };
        if object.uid().as_deref() != Some(&self.uid) {
            return Err(WriteError::Gone);
        }
        if let Some(status) =
            object.status.as_ref().filter(|status| self.began.is_some() && status.epoch > self.highest)
        {
            let other = status.holder.clone().unwrap_or_default();
            self.usurper.send_replace(Some(other.clone()));
            return Err(WriteError::TakenOver(other));
        }
        self.learn(object);
        if self.recall.judge(&self.server) == Judgement::Forgotten {
            warn!(
                "this member's saved votes were removed from its status; it restarts and fetches the \
                election state from the other members"
            );
            self.recall.learnt(memory::of(&self.server));
            self.recall.note(|kept| kept.forgotten += 1);
            self.forgotten = self.began.is_some();
        }
        Ok(())
    }

    fn learn(&mut self, object: MultiCluster) {
        self.version = object.resource_version();
        self.server = object.status.unwrap_or_default();
    }
}

/// Honours a Retry-After that was too long to wait for within the write.
fn pause_after(error: &WriteError) -> Duration {
    let WriteError::Call(error) = error else { return RETRY };
    error.pause(&mut flagship_payload::Retries::start()).unwrap_or_default().max(RETRY)
}

/// The picture on top of what is durable. Conditions keep the time of their last transition.
fn compose(server: &MultiClusterStatus, picture: &Picture, now: Timestamp) -> MultiClusterStatus {
    let mut next = picture.status.clone();
    memory::copy(server, &mut next);
    if Answer::of(&next).is_ahead_of(server) {
        next.last_order.clone_from(&server.last_order);
        next.history.clone_from(&server.history);
    }
    if next.members.is_empty() {
        // No node runs: what the last one knew of the others still holds.
        next.members.clone_from(&server.members);
    }
    next.failed_lead = match next.failed_lead {
        None => server.failed_lead.clone(),
        Some(failed) => Some(failed).filter(|failed| failed.times > 0),
    };
    next.conditions.clone_from(&server.conditions);
    // A condition that nothing is said of any more goes.
    next.conditions.retain(|old| picture.conditions.iter().any(|new| new.which.as_str() == old.type_));
    for Condition { which, status, reason, message, .. } in &picture.conditions {
        let generation = next.observed_generation;
        let report = k8s_conditions::Report { status: *status, reason, message, generation, now };
        k8s_conditions::set(&mut next.conditions, *which, report);
    }
    next
}

#[cfg(test)]
#[path = "status_writer_tests.rs"]
mod tests;
