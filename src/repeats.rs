//! A warning that comes again with the same error is logged once, and then as a count: what is tried twice a second
//! would bury everything else.

use std::collections::HashMap;
use std::fmt::{Debug, Write as _};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tracing::field::Field;
use tracing::{Event, Id, Level, Subscriber, warn};
use tracing_subscriber::layer::{Context, Layer};

/// How often counts are logged: longer than the longest pause between two tries of a watch.
const INTERVAL: Duration = Duration::from_secs(120);
/// Different warnings that are counted, a few for each of a hundred members. Further ones are logged as they come.
const MAX_COUNTED: usize = 512;

/// A warning's text, with its span: each member says its own once.
type Warning = (String, Option<Id>);

/// How often each warning was held back since the last count.
#[derive(Clone, Default)]
pub(crate) struct Repeats(Arc<Mutex<HashMap<Warning, u64>>>);

/// Logs the last counts when it is dropped.
pub(crate) struct Counting(Repeats);

impl Repeats {
    /// Logs the counts from now on. Must be called within a tokio runtime.
    pub(crate) fn count(self) -> Counting {
        let repeats = self.clone();
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(INTERVAL).await;
                repeats.tell();
            }
        });
        Counting(self)
    }

    /// What did not come again is forgotten, and is news the next time.
    fn tell(&self) {
        let counts: Vec<_> = {
            let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            all.retain(|_, times| *times > 0);
            all.iter_mut().map(|((text, _), times)| (text.clone(), std::mem::take(times))).collect()
        };
        for (text, times) in counts {
            warn!(times, "an earlier warning was repeated since it was last logged: {text}");
        }
    }
}

impl Drop for Counting {
    fn drop(&mut self) {
        self.0.tell();
    }
}

impl<S: Subscriber> Layer<S> for Repeats {
    fn event_enabled(&self, event: &Event<'_>, context: Context<'_, S>) -> bool {
        // Other warnings tell what happened in the fleet, and there each time counts.
        if *event.metadata().level() != Level::WARN || event.fields().all(|field| field.name() != "error") {
            return true;
        }
        let mut text = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            // Writing to a String cannot fail.
            let _ = match field.name() {
                "message" => write!(text, "{value:?}"),
                name => write!(text, " {name}={value:?}"),
            };
        });
        let warning = (text, context.current_span().id().cloned());
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(times) = all.get_mut(&warning) {
            *times += 1;
            return false;
        }
        if all.len() < MAX_COUNTED {
            all.insert(warning, 0);
        }
        true
    }
}
