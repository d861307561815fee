//! Pre-pulls the payload's images on a standby with `spec.health.warm`, and reports the failures.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::internal::MultiCluster;
use flagship_node::Directive;
use flagship_payload::Warmth;
use kube::Api;
use tokio::sync::watch;
use tracing::debug;

use crate::api::happenings::Happening;
use crate::api::lists::clauses;
use crate::api::request::Verb;
use crate::payload::preflight::findings::MAX_WARNINGS;
use crate::payload::progress::Target;
use crate::payload::step::Steps;

/// The pause between rounds while no node pulls: nodes are added, and images change.
const AGAIN: Duration = Duration::from_secs(300);
/// The bounds of the pause while a node pulls. It grows with the age of the newest pull.
const SOON: Duration = Duration::from_secs(5);
const SLOW: Duration = Duration::from_secs(60);

/// Runs for as long as it is polled.
pub(crate) async fn keep_warm(steps: Arc<Steps>, mut targets: watch::Receiver<Target>) {
    let mut warmth = Warmth::default();
    let mut directive = steps.node.directive();
    // An earlier process, or time as a standby, may have left pods that pull.
    let mut is_clean = false;
    loop {
        let target = targets.borrow_and_update().clone();
        let stands_by = *directive.borrow_and_update() == Directive::Absent;
        let is_wanted = target.settings.health.warm && stands_by;
        if is_wanted || !is_clean {
            let result = round(&steps, is_wanted.then_some(&target), &mut warmth).await;
            is_clean = !is_wanted && result.is_ok();
            if let Err(error) = result {
                debug!(%error, "cannot pre-pull the payload's images");
            }
        }
        report(&steps, if is_wanted { warmth.failures() } else { Vec::new() });
        let pause = match (is_wanted, is_clean) {
            (true, _) => warmth.pulling_for().map_or(AGAIN, |age| age.clamp(SOON, SLOW)),
            // Leftover pods use the payload's quota.
            (false, false) => SLOW,
            (false, true) => AGAIN,
        };
        tokio::select! {
            changed = targets.changed() => if changed.is_err() { return std::future::pending().await },
            // A promotion needs the capacity of the pulling pods.
            changed = directive.changed() => if changed.is_err() { return std::future::pending().await },
            () = tokio::time::sleep(pause) => {}
        }
    }
}

/// Without a `target` it only deletes pods. The standby's trial reports a payload that cannot be planned.
async fn round(
    steps: &Steps,
    target: Option<&Target>,
    warmth: &mut Warmth,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let plan = match target {
        Some(target) => Some(steps.checks.plan(target).await?),
        None => None,
    };
    let objects: Api<MultiCluster> = Api::namespaced(steps.context.client.clone(), &steps.owner.namespace);
    let object = steps.caller.call(Verb::Get, objects.get_metadata(&steps.owner.name)).await?;
    let uid = object.metadata.uid.unwrap_or_default();
    steps.cluster.keep_warm(&steps.owner, &uid, plan.as_ref(), warmth).await?;
    Ok(())
}

fn report(steps: &Steps, failures: Vec<String>) {
    if !failures.is_empty() && steps.progress.borrow().warm_failures != failures {
        steps
            .happenings
            .tell(Happening::warning("WarmFailed", clauses(&failures, MAX_WARNINGS)).event_only());
    }
    steps.report(|progress| progress.warm_failures = failures);
}
