//! Runs the guard's tasks while it is in use. A member without it makes none of their requests.

use std::sync::Arc;

use tokio::sync::watch;

use super::{blocked_pods, census, endpoint, lost_nodes, permit_length, pods, trials};
use crate::daemon::tasks::until;
use crate::payload::progress::Target;
use crate::payload::step::Steps;

/// Runs for as long as it is polled.
pub(crate) async fn run(steps: Arc<Steps>, mut targets: watch::Receiver<Target>) {
    let mut progress = steps.progress.subscribe();
    loop {
        tokio::select! {
            () = until(&mut targets, |target| target.settings.guard) => {}
            () = until(&mut progress, |progress| progress.guard.is_some()) => {}
        }
        steps.use_guard();
        tokio::select! {
            biased;
            () = Box::pin(pods::follow(&steps)) => {}
            () = Box::pin(endpoint::keep(&steps)) => {}
            () = Box::pin(pods::ungate(&steps)) => {}
            () = Box::pin(permit_length::run(&steps)) => {}
            () = Box::pin(lost_nodes::run(&steps, &targets)) => {}
            () = Box::pin(blocked_pods::run(&steps, &targets)) => {}
            () = Box::pin(trials::run(&steps, targets.clone())) => {}
            () = Box::pin(census::until_removed(&steps, &targets)) => {}
        }
        steps.report(|progress| progress.guard = None);
        steps.guard.replan.notify_one();
    }
}
