//! Two members with the same payload.

use anyhow::Result;
use clusters::fleet::Plan;
use flagship_e2e::World;
use serde_json::{Value, json};

pub(crate) fn payload(objects: &[Value]) -> Value {
    json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string().into()
}

/// newyork founds the fleet and has the higher rank.
pub(crate) fn fleet(objects: &[Value]) -> Result<Vec<Plan>> {
    let mut plans = World::two()?;
    for plan in &mut plans {
        let rank = if plan.name() == "newyork" { 20 } else { 10 };
        plan.set("rank", rank.into()).set("payload", payload(objects));
    }
    Ok(plans)
}
