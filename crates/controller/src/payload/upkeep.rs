//! A payload that runs is watched and kept as it was applied: each object for itself, as it changes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use flagship_k8s_api::ObjectState;
use flagship_payload::{ObjectId, Plan};
use tokio::time::Instant;
use tracing::info;

use crate::api::happenings::Happening;
use crate::daemon::tasks::sleep_until;
use crate::payload::contest::Contests;
use crate::payload::drift::{Drift, Sight};
use crate::payload::promote::Run;
use crate::payload::source_watch::SourceWatch;
use crate::payload::step::Steps;
use crate::payload::volumes::VolumeCare;

/// How often a payload is compared as a whole while something of it, or of what it is read from, cannot be watched.
const RESYNC: Duration = Duration::from_secs(60);
/// How long what objects say of themselves is collected before it is read: a Deployment's status changes in bursts.
const GATHER: Duration = Duration::from_millis(150);
/// The pause after a look that failed: an API server that is away for a while comes back without an event.
const RETRY: Duration = Duration::from_secs(1);

/// What is watched of a payload that runs, and what is known of who changes it. It goes on while the payload is applied
/// anew, so that nothing is missed.
pub(crate) struct Upkeep {
    drift: Drift,
    sources: SourceWatch,
    contests: Contests,
    /// The objects that changed, each with when it is looked at.
    changed: BTreeMap<ObjectId, Instant>,
    /// The last write back did not succeed.
    failed: bool,
    volumes: VolumeCare,
    prune_pause: Duration,
}

impl Upkeep {
    /// Between two attempts to prune configuration that running pods need: some never stop needing it.
    pub(crate) const PRUNE_PAUSE: Range<Duration> = Duration::from_secs(15)..Duration::from_secs(600);

    /// The next such pause.
    pub(crate) fn prune_pause(&mut self, is_deferred: bool) -> Duration {
        let Range { start, end } = Self::PRUNE_PAUSE;
        let next = if is_deferred { (self.prune_pause * 2).min(end) } else { start };
        std::mem::replace(&mut self.prune_pause, next)
    }

    fn begin(steps: &Steps, plan: &Plan, run: Run<'_>) -> Self {
        let (home, namespace) = (&steps.context.client, &plan.owner().namespace);
        Self {
            drift: Drift::watch(&steps.context, &steps.cluster, plan),
            sources: SourceWatch::new(home, namespace, &run.target.settings.sources, &steps.context.relist),
            contests: Contests::default(),
            changed: BTreeMap::new(),
            failed: false,
            volumes: VolumeCare::default(),
            prune_pause: Self::PRUNE_PAUSE.start,
        }
    }

    /// Whether it goes on for a newer plan.
    fn take_over(&mut self, plan: &Plan, run: Run<'_>) -> bool {
        self.sources.take_over(&run.target.settings.sources) && self.drift.take_over(plan)
    }

    /// The plan that was applied last.
    pub(crate) fn plan(&self) -> &Plan {
        self.drift.plan()
    }

    fn changed(&mut self, id: ObjectId) {
        let now = Instant::now();
        let due = self.contests.due(&id, now);
        self.changed.entry(id).or_insert(due);
    }

    /// What is not there any more is missed at once.
    fn lost(&mut self, id: ObjectId) {
        let due = self.contests.due_if_lost(&id, Instant::now());
        self.changed.insert(id, due);
    }

    /// When the next changed object is looked at.
    fn next_due(&self) -> Option<Instant> {
        self.changed.values().min().copied()
    }

    /// Takes out those that are to be looked at by now.
    fn take_due(&mut self) -> BTreeSet<ObjectId> {
        let now = Instant::now();
        let due: BTreeSet<_> =
            self.changed.iter().filter(|(_, at)| **at <= now).map(|(id, _)| id.clone()).collect();
        self.changed.retain(|id, _| !due.contains(id));
        due
    }
}

impl Steps {
    /// Keeps what was applied just now, until all of it is to be looked at anew: at `again`, or when its sources change.
    pub(crate) async fn keep(
        &self,
        plan: &Plan,
        run: Run<'_>,
        upkeep: &mut Option<Upkeep>,
        again: Option<Instant>,
    ) {
        let fitting = upkeep.take().and_then(|mut upkeep| upkeep.take_over(plan, run).then_some(upkeep));
        let mut now = fitting.unwrap_or_else(|| Upkeep::begin(self, plan, run));
        self.watch_over(plan, &mut now, run, again).await;
        *upkeep = Some(now);
    }

    /// The same with these watches.
    pub(crate) async fn watch_over(
        &self,
        plan: &Plan,
        upkeep: &mut Upkeep,
        run: Run<'_>,
        again: Option<Instant>,
    ) {
        let began = Instant::now();
        let mut look_at = Some(began);
        // What changed since the last look; `None`: there was none.
        let mut news: Option<BTreeSet<ObjectId>> = None;
        // The plan repeats the guard that such an object had. Its replacement gets the one that is wanted now.
        let needs_new_plan =
            |id: &ObjectId| id.has_fixed_guard() && plan.guards(id) != run.target.settings.guard;
        loop {
            let blind = upkeep.drift.is_blind() || upkeep.sources.is_blind();
            let resync = again.or_else(|| blind.then_some(began + RESYNC));
            let inventory = self.tracker.borrow().inventory.clone();
            let (next_due, calm_at) = (upkeep.next_due(), upkeep.contests.calm_at());
            tokio::select! {
                biased;
                () = run.overtaken.cancelled() => return,
                () = sleep_until(resync) => return,
                () = upkeep.sources.changed() => return,
                () = self.guard.replan.notified() => return,
                () = sleep_until(look_at) => {
                    look_at = match self.look(run, news.as_ref()).await {
                        Ok(lost) => {
                            lost.into_iter().for_each(|id| upkeep.changed(id));
                            upkeep.volumes.changed(news.as_ref());
                            news = Some(BTreeSet::new());
                            None
                        }
                        Err(_) => Some(Instant::now() + RETRY),
                    };
                }
                () = sleep_until(next_due) => {
                    let due = upkeep.take_due();
                    news.iter_mut().for_each(|news| news.extend(due.iter().cloned()));
                    if self.put_right(plan, due, upkeep, run).await {
                        look_at = look_at.or_else(|| Some(Instant::now() + GATHER));
                    }
                }
                () = sleep_until(upkeep.volumes.due()) => {
                    let care = Box::pin(self.care_for_volumes(&mut upkeep.volumes, run));
                    run.overtaken.run_until_cancelled(care).await;
                }
                () = sleep_until(calm_at) => {
                    upkeep.contests.forget_calm(Instant::now());
                    self.report(|progress| progress.fights = upkeep.contests.fights());
                }
                sight = upkeep.drift.next(&inventory) => match sight {
                    Sight::Nothing => {}
                    Sight::Changed(ids) => {
                        news.iter_mut().for_each(|news| news.extend(ids.iter().cloned()));
                        look_at = look_at.or_else(|| Some(Instant::now() + GATHER));
                    }
                    Sight::Drifted(ids) => ids.into_iter().for_each(|id| upkeep.changed(id)),
                    Sight::Lost(ids) if ids.iter().any(needs_new_plan) => return,
                    Sight::Lost(ids) => ids.into_iter().for_each(|id| upkeep.lost(id)),
                },
            }
        }
    }

    /// Compares some objects with the payload, and writes back what differs. Returns whether the payload has to be looked at:
    /// it may be less ready than before, or more.
    async fn put_right(
        &self,
        plan: &Plan,
        due: BTreeSet<ObjectId>,
        upkeep: &mut Upkeep,
        run: Run<'_>,
    ) -> bool {
        let part = plan.only(&due);
        let known = self.tracker.borrow().clone();
        let checked = self.cluster.examine(&part, run.term, run.target.settings.apply.force, &known).await;
        let rivals = checked.rivals(&part);
        for id in &due {
            if let Some(fight) = upkeep.contests.looked(id, rivals.get(id), Instant::now()) {
                self.happenings.tell(Happening::warning("PayloadContested", fight).under(run.term));
            }
        }
        self.report(|progress| progress.fights = upkeep.contests.fights());
        let began = Instant::now();
        // If nothing differs this notes how the objects are now: their next change is judged by it.
        match self.write(&part, &checked, run).await {
            Ok(applied) => {
                self.tell_applied(run.term, applied, 0, false, run.resumed, began.elapsed());
                if std::mem::take(&mut upkeep.failed) {
                    self.report(|progress| progress.error = None);
                }
            }
            Err(error) => {
                info!(%error, "cannot correct payload drift yet; retrying");
                due.iter().for_each(|id| upkeep.changed(id.clone()));
                upkeep.failed = true;
                self.report(|progress| progress.error = Some(error.to_string()));
            }
        }
        let now = self.tracker.borrow().inventory.clone();
        let says_more = |id: &ObjectId| {
            let is_ready = now.get(id).is_some_and(|entry| entry.state == ObjectState::Ready);
            // A pod's status may be all that changed of it, and of others without a generation, once they are ready, nothing.
            !is_ready || id.kind == "Pod" || known.inventory.get(id) != now.get(id)
        };
        due.iter().any(says_more)
    }

    /// Reads how the payload is, as far as it can have changed. Returns what of it is not there.
    async fn look(
        &self,
        run: Run<'_>,
        changed: Option<&BTreeSet<ObjectId>>,
    ) -> Result<Vec<ObjectId>, String> {
        let summary = self.observe(changed).await?;
        if summary.is_ready() {
            self.promotion_is_through(run.term).await;
            self.after_promote(run.term, run.target);
        }
        Ok(summary.lost)
    }
}
