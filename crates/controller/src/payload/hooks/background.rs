//! Deliveries that nobody waits for: one at a time, and a newer one ends the attempts of an older one.

use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::{Hook, HookPoint};
use flagship_types::Term;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tracing::debug;

use crate::api::happenings::Teller;
use crate::api::request::Caller;
use crate::daemon::context::Context;
use crate::daemon::tasks::until;
use crate::payload::hooks::attempts::{deliver, delivered, failed};
use crate::payload::hooks::delivery::Delivery;
use crate::payload::progress::Progress;

/// Deliveries that may wait: a lead that comes and goes makes four.
const QUEUE: usize = 4;
/// The pause between rounds of attempts at a hook that has to succeed.
const ROUND: Duration = Duration::from_secs(30);

/// A delivery that is due.
#[derive(Debug)]
pub(crate) struct Due {
    pub hook: Hook,
    pub delivery: Delivery,
    pub term: Term,
}

/// Where deliveries are put.
pub(crate) struct Background {
    queue: mpsc::Sender<Due>,
    /// The newest term whose lead is over here.
    ended: watch::Sender<Term>,
}

impl Background {
    /// A queue, and what empties it.
    pub(crate) fn new(
        context: Arc<Context>,
        caller: Caller,
        namespace: String,
        progress: watch::Sender<Progress>,
        happenings: Teller,
    ) -> (Self, impl Future<Output = ()> + Send) {
        let (queue, due) = mpsc::channel(QUEUE);
        let (ended, is_ended) = watch::channel(Term::NONE);
        (
            Self { queue, ended },
            Runner { context, caller, namespace, progress, happenings, due }.run(is_ended),
        )
    }

    /// Cancels afterPromote of that lead: a late retry would point traffic at a cluster without the payload.
    pub(crate) fn lead_ended(&self, term: Term) {
        self.ended.send_modify(|ended| *ended = term.max(*ended));
    }

    pub(crate) fn send(&self, due: Due) {
        if let Err(error) = self.queue.try_send(due) {
            debug!(%error, "skipped a call to a webhook in spec.hooks: too many calls are queued");
        }
    }
}

struct Runner {
    context: Arc<Context>,
    caller: Caller,
    namespace: String,
    progress: watch::Sender<Progress>,
    happenings: Teller,
    due: mpsc::Receiver<Due>,
}

impl Runner {
    async fn run(mut self, mut ended: watch::Receiver<Term>) {
        let mut next = self.due.recv().await;
        while let Some(due) = next.take() {
            let (point, term) = (due.delivery.point, due.term);
            next = tokio::select! {
                biased;
                () = until(&mut ended, |ended| *ended >= term), if point == HookPoint::AfterPromote => {
                    self.trouble(point, None);
                    self.due.recv().await
                }
                next = self.serve(due) => next,
            };
        }
        // Nobody sends any more; the worker says when all ends.
        std::future::pending::<()>().await;
    }

    /// Until it is delivered or given up; returns the next one.
    async fn serve(&mut self, due: Due) -> Option<Due> {
        let Due { hook, delivery, term } = due;
        let point = delivery.point;
        loop {
            let began = Instant::now();
            let round = deliver(&self.context, &self.caller, &self.namespace, &hook, &delivery).await;
            let error = match round {
                Ok(()) => {
                    self.trouble(point, None);
                    self.happenings.tell(delivered(point, term, began.elapsed()));
                    return self.due.recv().await;
                }
                Err(error) => error,
            };
            self.happenings.tell(failed(point, term, &error));
            if !hook.must_succeed {
                return self.due.recv().await;
            }
            self.trouble(point, Some(error));
            tokio::select! {
                newer = self.due.recv() => {
                    // The newer one says that what this one was about is over.
                    self.trouble(point, None);
                    return newer;
                }
                () = tokio::time::sleep(ROUND) => {}
            }
        }
    }

    fn trouble(&self, point: HookPoint, error: Option<String>) {
        self.progress.send_if_modified(|progress| match error {
            Some(error) => progress.hooks.insert(point, error.clone()) != Some(error),
            None => progress.hooks.remove(&point).is_some(),
        });
    }
}
