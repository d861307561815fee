//! Watches that resume as soon as the API server answers again. Every watch of the daemon is one of these.
//!
//! kube's own backoff grows to 30 s and more, and its watcher resumes from the last resource version. After an etcd
//! restore that version lies in the future, and the watch stays silent without an error.

use std::fmt::Debug;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use kube::runtime::watcher::{Config, Error, Event, watcher};
use kube::{Api, Resource};
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::daemon::relist::Relist;

/// The pause after a first error. It doubles with each further one.
const MIN_PAUSE: Duration = Duration::from_millis(250);
/// The longest pause while the API server is unreachable: these attempts cost it nothing.
const UNREACHABLE_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause while it is overloaded or still starting.
const BUSY_PAUSE: Duration = Duration::from_secs(4);
/// The longest pause after any other refusal, which usually lasts until an administrator acts.
const REFUSED_PAUSE: Duration = Duration::from_secs(30);
/// A watch that ran this long without an error starts its backoff over.
const STABLE: Duration = Duration::from_secs(10);
/// Requests to relist are merged over this time: every member's Lease reports the same restore.
const RELIST_INTERVAL: Duration = Duration::from_secs(1);

type Events<K> = BoxStream<'static, Result<Event<K>, Error>>;

/// Lists and watches for ever. Errors are passed on and retried.
pub(crate) fn watch_objects<K>(api: Api<K>, config: Config, relist: &Relist) -> Events<K>
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    let start = Box::new(move || watcher(api.clone(), config.clone()).boxed());
    let watch = Watch {
        events: start(),
        start,
        relist: relist.subscribe(),
        resume_at: Instant::now(),
        next_relist: Instant::now(),
        backoff: None,
    };
    stream::unfold(watch, |mut watch| async move { Some((stream::iter(watch.next().await?), watch)) })
        .flatten()
        .boxed()
}

/// The HTTP status with which the list or the watch was refused.
pub(crate) fn refusal_code(error: &Error) -> Option<u16> {
    match error {
        Error::InitialListFailed(kube::Error::Api(status))
        | Error::WatchStartFailed(kube::Error::Api(status)) => Some(status.code),
        _ => None,
    }
}

struct Watch<K> {
    start: Box<dyn Fn() -> Events<K> + Send>,
    events: Events<K>,
    relist: watch::Receiver<Option<Instant>>,
    resume_at: Instant,
    /// The earliest time for the next requested relist.
    next_relist: Instant,
    /// The last failure and the pause that followed it.
    backoff: Option<(Failure, Duration)>,
}

impl<K> Watch<K> {
    /// The next events. `Init` is held back until its list succeeds, so a failed retry shows only as an error.
    async fn next(&mut self) -> Option<Vec<Result<Event<K>, Error>>> {
        let mut init = None;
        loop {
            let (resume_at, events) = (self.resume_at, &mut self.events);
            let event = async move {
                if Instant::now() < resume_at {
                    sleep_until(resume_at).await;
                }
                events.next().await
            };
            tokio::select! {
                biased;
                Ok(()) = self.relist.changed() => self.relist().await,
                event = event => match event? {
                    Ok(Event::Init) => init = Some(Event::Init),
                    Ok(event) => return Some(init.into_iter().chain([event]).map(Ok).collect()),
                    Err(error) => {
                        self.back_off(&error);
                        return Some(vec![Err(error)]);
                    }
                },
            }
        }
    }

    async fn relist(&mut self) {
        sleep_until(self.next_relist).await;
        self.relist.mark_unchanged();
        self.events = (self.start)();
        self.resume_at = Instant::now();
        self.next_relist = self.resume_at + RELIST_INTERVAL;
        self.backoff = None;
    }

    fn back_off(&mut self, error: &Error) {
        let failure = Failure::of(error);
        let repeated = self.backoff.filter(|(last, _)| *last == failure && self.resume_at.elapsed() < STABLE);
        let pause = repeated.map_or(MIN_PAUSE, |(_, pause)| (pause * 2).min(failure.max_pause()));
        self.backoff = Some((failure, pause));
        self.resume_at = Instant::now() + pause;
        if repeated.is_some() && failure == Failure::Unreachable {
            // It may come back with a restored etcd, and a remote cluster has no Lease that would show it.
            self.events = (self.start)();
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Failure {
    Unreachable,
    Busy,
    Refused,
}

impl Failure {
    fn of(error: &Error) -> Self {
        let code = match error {
            Error::InitialListFailed(error) | Error::WatchStartFailed(error) | Error::WatchFailed(error) => {
                match error {
                    kube::Error::Api(status) => status.code,
                    kube::Error::SerdeError(_) => return Self::Busy,
                    _ => return Self::Unreachable,
                }
            }
            Error::WatchError(status) => status.code,
            Error::NoResourceVersion => return Self::Refused,
        };
        match code {
            // A proxy's answers for an API server that is down.
            502..=504 => Self::Unreachable,
            410 | 429 | 500.. => Self::Busy,
            _ => Self::Refused,
        }
    }

    fn max_pause(self) -> Duration {
        match self {
            Self::Unreachable => UNREACHABLE_PAUSE,
            Self::Busy => BUSY_PAUSE,
            Self::Refused => REFUSED_PAUSE,
        }
    }
}

#[cfg(test)]
#[path = "watches_tests.rs"]
mod tests;
