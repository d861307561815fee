//! Whether the guard covers all pods of a fleet, and would after a failover.

use flagship_k8s_api::{ConditionType, conditions};

use super::objects::Located;
use super::report::{Finding, Topic};
use crate::application::objects::listed;

pub(super) fn check(fleet: &[Located]) -> Vec<Finding> {
    let current = fleet.iter().filter(|one| one.silence(fleet).is_none());
    current.filter_map(coverage).chain(difference(fleet)).collect()
}

/// The condition's message begins with the count of guarded pods.
fn coverage(one: &Located) -> Option<Finding> {
    let guarded = conditions::get(&one.object.status.as_ref()?.conditions, ConditionType::Guarded)?;
    let message = format!("{}: Guarded={} in {}: {}", one.fleet, guarded.status, one.name, guarded.message);
    Some(match guarded.status.as_str() {
        "True" => Finding::ok(Topic::Failover, message),
        _ => Finding::warn(Topic::Failover, message, "docs/troubleshooting.md#pods-are-not-guarded"),
    })
}

fn difference(fleet: &[Located]) -> Option<Finding> {
    let (on, off): (Vec<_>, Vec<_>) = fleet.iter().partition(|one| one.object.spec.election.guard);
    let names = |members: &[&Located]| listed(members.iter().map(|one| &one.name));
    let message = format!(
        "{}: the guard is on in {}, but the payload would run unguarded in {}",
        on.first()?.fleet,
        names(&on),
        names(&off)
    );
    let hint = "set spec.election.guard to true in every member";
    (!off.is_empty()).then(|| Finding::warn(Topic::Failover, message, hint))
}
