//! Every call to the API server goes through here: one timeout, one place that counts, one that knows whether
//! the API server answers.

use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use flagship_k8s_api::LOCAL_LEASE;
use flagship_payload::{MemberApi, Retries, Seat, Urgency};
use jiff::Timestamp;

use crate::daemon::planted::{self, PlantedBug};
use crate::daemon::ports::Observer;

/// The longest any single call may take. Long enough for a loaded API server, short enough that a mute one is
/// noticed before people do.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// An API server whose last answer is older than this counts as down. It is as long as the replica lease lasts, which
/// is renewed four times in that: one lost answer changes nothing.
pub(crate) const REACH_WINDOW: Duration = LOCAL_LEASE;
/// Retries of one call start within this time: votes and stops queue behind a status write.
const RETRY_WINDOW: Duration = Duration::from_millis(2500);

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// No answer in time; the call may have had its effect.
    #[error("API server request timed out after {}", flagship_types::format_duration(*.0))]
    Timeout(Duration),
    /// An error answer, or the connection failed.
    #[error("{}", sentence(.0))]
    Kube(#[from] kube::Error),
}

impl CallError {
    /// The HTTP status of the answer; 0 if there was none.
    pub(crate) fn code(&self) -> u16 {
        match self {
            Self::Kube(kube::Error::Api(status)) => status.code,
            Self::Kube(_) | Self::Timeout(_) => 0,
        }
    }

    /// How long to wait before repeating the call; `None` unless it was a 429 or a transient 5xx.
    pub(crate) fn pause(&self, retries: &mut Retries) -> Option<Duration> {
        let Self::Kube(error) = self else { return None };
        retries.pause_after(error)
    }

    /// Whether the object changed under us.
    pub(crate) fn is_conflict(&self) -> bool {
        self.code() == 409
    }

    /// Whether the object is not there.
    pub(crate) fn is_not_found(&self) -> bool {
        self.code() == 404
    }
}

/// The API server's own message, or what happened to the connection.
fn sentence(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => format!("the API server returned {}: {}", status.code, status.message),
        other => format!("cannot reach the API server: {other}"),
    }
}

/// What a call does, for metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verb {
    Get,
    Create,
    Update,
    Patch,
    Delete,
}

impl Verb {
    fn as_str(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Create => "create",
            Self::Update => "update",
            Self::Patch => "patch",
            Self::Delete => "delete",
        }
    }
}

/// When the API server last did what this member asked.
#[derive(Debug, Default)]
struct Reach {
    answered: Option<Instant>,
    failing_since: Option<Timestamp>,
    error: Option<String>,
}

impl Reach {
    fn note(&mut self, is_good: bool, error: Option<String>) {
        if is_good {
            *self = Self { answered: Some(Instant::now()), failing_since: None, error: None };
        } else {
            self.failing_since.get_or_insert_with(Timestamp::now);
            self.error = error;
        }
    }

    /// Since when it fails, and the last error, if it has for long enough to count.
    fn failure(&self) -> Option<(Timestamp, String)> {
        let recent = self.answered.is_some_and(|at| at.elapsed() <= REACH_WINDOW);
        let since = self.failing_since.filter(|_| !recent)?;
        Some((since, self.error.clone().unwrap_or_else(|| "no response yet".into())))
    }
}

/// What is known of the API server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reachability {
    /// It answered lately, and took what was written.
    Up,
    /// It answers, and takes no write since then: nothing can be applied or stopped here. So it is with a full etcd.
    ReadOnly { since: Timestamp, error: String },
    /// It does not answer since then, and this was the last error.
    Down { since: Timestamp, error: String },
}

/// Makes calls on behalf of one member. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Caller {
    observer: Arc<dyn Observer>,
    /// How all calls went, and those among them that write. The replica lease alone writes four times in
    /// [`REACH_WINDOW`].
    reach: Arc<Mutex<(Reach, Reach)>>,
    queue: Option<MemberApi>,
}

impl Caller {
    pub(crate) fn new(observer: Arc<dyn Observer>) -> Self {
        Self { observer, reach: Arc::default(), queue: None }
    }

    /// The same, with this member's place in the daemon's request queue.
    pub(crate) fn queued(self, queue: MemberApi) -> Self {
        Self { queue: Some(queue), ..self }
    }

    /// Waits for the member's turn. Calls that take no seat first, such as those for Leases, never wait.
    pub(crate) async fn seat(&self, urgency: Urgency) -> Option<Seat> {
        Some(self.queue.as_ref()?.seat(urgency).await)
    }

    /// Makes one call within [`CALL_TIMEOUT`].
    pub(crate) async fn call<T>(
        &self,
        verb: Verb,
        request: impl Future<Output = Result<T, kube::Error>>,
    ) -> Result<T, CallError> {
        self.call_within(CALL_TIMEOUT, verb, request).await
    }

    /// Makes a call that is safe to repeat, and repeats it after a 429 or a transient 5xx.
    pub(crate) async fn retrying<T, F>(&self, verb: Verb, request: impl Fn() -> F) -> Result<T, CallError>
    where
        F: Future<Output = Result<T, kube::Error>>,
    {
        let (began, mut retries) = (tokio::time::Instant::now(), Retries::start());
        loop {
            let error = match self.call(verb, request()).await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            let pause = error.pause(&mut retries).filter(|pause| began.elapsed() + *pause <= RETRY_WINDOW);
            tokio::time::sleep(pause.ok_or(error)?).await;
        }
    }

    /// Makes one call within `limit`.
    pub(crate) async fn call_within<T>(
        &self,
        limit: Duration,
        verb: Verb,
        request: impl Future<Output = Result<T, kube::Error>>,
    ) -> Result<T, CallError> {
        let result = match tokio::time::timeout(limit, request).await {
            Ok(result) => result.map_err(CallError::from),
            Err(_) => Err(CallError::Timeout(limit)),
        };
        let code = result.as_ref().map_or_else(CallError::code, |_| 200);
        self.observer.api_request(verb.as_str(), code);
        let error = result.as_ref().err().map(ToString::to_string);
        let mut reach = self.reach.lock().unwrap_or_else(PoisonError::into_inner);
        if verb != Verb::Get {
            // That there is no such object, or that it changed, is no refusal. A policy's "no" is one: so long as no write
            // gets through, neither does that of the replica lease, without which nothing is stopped.
            reach.1.note(matches!(code, 200 | 404 | 409), error.clone());
        }
        // An API server that answers "unavailable" or "timeout" is as good as away.
        reach.0.note(code > 0 && code < 500, error);
        result
    }

    /// Whether the API server answers this member, and takes its writes.
    pub(crate) fn reachability(&self) -> Reachability {
        let reach = self.reach.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((since, error)) = reach.0.failure() {
            return Reachability::Down { since, error };
        }
        match reach.1.failure().filter(|_| !planted::has(PlantedBug::ReadsAreEnough)) {
            Some((since, error)) => Reachability::ReadOnly { since, error },
            None => Reachability::Up,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::daemon::ports::NoObserver;

    fn answer(code: u16) -> kube::Error {
        kube::Error::Api(Box::new(kube::core::Status { code, ..Default::default() }))
    }

    #[tokio::test]
    async fn error_answers_still_show_that_the_server_is_there() {
        let caller = Caller::new(Arc::new(NoObserver));
        let conflict = caller.call(Verb::Get, async { Err::<(), _>(answer(409)) }).await.unwrap_err();
        assert!(conflict.is_conflict());
        assert_eq!(caller.reachability(), Reachability::Up);
    }

    #[tokio::test(start_paused = true)]
    async fn a_mute_server_is_a_timeout_and_down() {
        let caller = Caller::new(Arc::new(NoObserver));
        let error = caller.call(Verb::Get, std::future::pending::<Result<(), _>>()).await.unwrap_err();
        assert!(matches!(error, CallError::Timeout(_)));
        assert!(matches!(caller.reachability(), Reachability::Down { .. }));
        caller.call(Verb::Get, async { Ok(()) }).await.unwrap();
        assert_eq!(caller.reachability(), Reachability::Up);
    }

    #[tokio::test]
    async fn an_unavailable_server_is_down() {
        let caller = Caller::new(Arc::new(NoObserver));
        let _ = caller.call(Verb::Get, async { Err::<(), _>(answer(503)) }).await;
        assert!(matches!(caller.reachability(), Reachability::Down { .. }));
    }

    /// A full etcd: reads are answered all the time.
    #[tokio::test]
    async fn a_server_that_takes_no_writes_is_not_up() {
        let caller = Caller::new(Arc::new(NoObserver));
        let refuse = || async { Err::<(), _>(answer(500)) };
        let _ = caller.call(Verb::Update, refuse()).await;
        caller.call(Verb::Get, async { Ok(()) }).await.unwrap();
        assert!(matches!(caller.reachability(), Reachability::ReadOnly { .. }), "none was ever taken");
        let _ = caller.call(Verb::Update, async { Err::<(), _>(answer(409)) }).await;
        assert_eq!(caller.reachability(), Reachability::Up, "a conflict is an answer to a write");
        let _ = caller.call(Verb::Update, refuse()).await;
        assert_eq!(caller.reachability(), Reachability::Up, "one refusal is no rule");
    }

    /// A policy that freezes a namespace: not even the replica lease can be renewed.
    #[tokio::test]
    async fn a_server_that_forbids_every_write_is_not_up() {
        let caller = Caller::new(Arc::new(NoObserver));
        let _ = caller.call(Verb::Update, async { Err::<(), _>(answer(403)) }).await;
        assert!(matches!(caller.reachability(), Reachability::ReadOnly { .. }));
    }
}
