//! Logs of the daemon.

use std::fmt::Debug;

use flagship_cli::LogFormat;
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer};

use crate::repeats::{Counting, Repeats};

/// Repeats in a line of its own what the controller says of a watch that is refused.
const WATCHER: &str = "kube_runtime::watcher";
/// Logs every 5xx as an error, without the request. Callers report those that matter; a restarting database's probe does not.
const CLIENT: &str = "kube_client::client::builder";

/// Drops the lines of the Kubernetes client that add nothing to the controller's.
struct DropRedundant;

impl<S: Subscriber> Layer<S> for DropRedundant {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        match (event.metadata().target(), *event.metadata().level()) {
            (WATCHER, Level::WARN) => false,
            (CLIENT, Level::ERROR) => {
                let mut is_status = false;
                event.record(&mut |_: &Field, value: &dyn Debug| {
                    is_status |= format!("{value:?}").starts_with("failed with status");
                });
                !is_status
            }
            _ => true,
        }
    }
}

/// Sets up logging to standard error. The result is to be kept until the process ends.
pub(crate) fn init(format: LogFormat, level: &str) -> Result<Counting, String> {
    let filter = EnvFilter::try_new(level).map_err(|error| {
        format!(
            "--log-level {level:?} is not valid ({error}). Use a level such as info, optionally with \
            per-module levels, as in info,flagship_node=debug"
        )
    })?;
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    let lines = match format {
        LogFormat::Text => lines.with_ansi(std::io::IsTerminal::is_terminal(&std::io::stderr())).boxed(),
        LogFormat::Json => lines.json().flatten_event(true).boxed(),
    };
    let repeats = Repeats::default();
    let subscriber =
        tracing_subscriber::registry().with(lines).with(repeats.clone()).with(DropRedundant).with(filter);
    subscriber.try_init().map_err(|error| error.to_string())?;
    Ok(repeats.count())
}
