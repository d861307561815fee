//! Carries the leader's working state to its successor, and compares the members' payloads (E133). Nothing here can
//! delay an election: without a record, the payload starts as its manifests say.

mod cron_jobs;
mod gossip;
pub(crate) mod record;

use std::sync::Arc;
use std::time::Duration;

use flagship_node::{Directive, NodeEvent};
use flagship_types::Term;
use tokio::sync::{broadcast, watch};

use crate::api::happenings::Happening;
use crate::api::lists::names;
use crate::daemon::context::Context;
use crate::daemon::tasks::until;
use crate::payload::progress::Target;
use crate::payload::source_watch::SourceWatch;
use crate::payload::step::Steps;

/// How long the release of the lead waits for a lagging watch to report the CronJobs' last runs.
const FINAL_STATE: Duration = Duration::from_millis(500);
/// How long a planned stop waits for its own read of the CronJobs.
const LAST_READ: Duration = Duration::from_secs(2);
/// The least time between two trials that edits of a source cause.
const TRIAL_PAUSE: Duration = Duration::from_secs(2);

/// Runs until the node ends.
pub(crate) async fn run(
    steps: Arc<Steps>,
    events: broadcast::Receiver<NodeEvent>,
    targets: watch::Receiver<Target>,
) {
    tokio::select! {
        () = gossip::run(&steps, events) => {}
        () = cron_jobs::observe(&steps) => {}
        () = cron_jobs::restore(&steps, targets.clone()) => {}
        () = follow_sources(&steps, targets) => {}
    }
}

/// Has a standby repeat its trial when a source of its payload is edited, so its digest stays current.
async fn follow_sources(steps: &Steps, mut targets: watch::Receiver<Target>) {
    let mut directives = steps.node.directive();
    loop {
        let is_standby = *directives.borrow_and_update() == Directive::Absent;
        let sources = targets.borrow_and_update().settings.sources.clone();
        let follow = async {
            let Context { client, relist, .. } = &*steps.context;
            let mut watch = SourceWatch::new(client, &steps.owner.namespace, &sources, relist);
            loop {
                watch.changed().await;
                steps.checks.outdated.notify_one();
                tokio::time::sleep(TRIAL_PAUSE).await;
            }
        };
        tokio::select! {
            () = follow, if is_standby => {}
            Ok(()) = directives.changed() => {}
            changed = targets.changed() => if changed.is_err() { std::future::pending().await },
        }
    }
}

/// The term under which this member has a payload to run or stop.
fn held_term(directive: &Directive) -> Option<Term> {
    match directive {
        Directive::Run { term, .. } | Directive::Stop { term, .. } => Some(*term),
        Directive::Absent | Directive::Hold => None,
    }
}

impl Steps {
    /// Brings the state up to date before a planned stop.
    pub(crate) async fn read_last_runs(&self) {
        let _ = tokio::time::timeout(LAST_READ, Box::pin(cron_jobs::read(self))).await;
    }

    /// Waits until the state of a deleted payload is queued on the links, ahead of the release. Names the runs that the
    /// stop cut short, including those that began after the preflight.
    pub(crate) async fn send_final_state(&self, term: Term) {
        let mut record = self.checks.record.subscribe();
        let is_sent = until(&mut record, |record| record.cron_jobs.is_empty() && record.is_sent());
        let _ = tokio::time::timeout(FINAL_STATE, is_sent).await;
        let interrupted = Vec::from_iter(self.checks.record.borrow().interrupted.iter().cloned());
        if !interrupted.is_empty() {
            let note = format!(
                "stopping the payload interrupted {}; the next leader does not rerun interrupted Jobs",
                names(&interrupted)
            );
            self.happenings.tell(Happening::warning("JobsInterrupted", note).under(term).event_only());
        }
    }
}
