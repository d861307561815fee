//! Every ordinary bundle of manifests moves between two clusters and comes out of it unharmed: `testing/manifests/bundles`
//! and two that are made here, each the payload of a fleet of its own. The lead goes there and back three times; after
//! each move everything is as `kubectl apply --server-side` makes it, nothing runs where it was before, volumes, keys and
//! addresses are the same, and applying it again writes nothing. It prints a table, and fails with everything that did not hold.
//!
//! `BUNDLES=database,jobs` moves only these. It needs `kubectl`.

mod bundle;
mod comparable;
mod fleet;
mod journey;
mod look;
mod made;
mod players;
mod promise;
mod reference;
mod table;
mod webhook;

use anyhow::{Result, ensure};
use clusters::fleet::Plan;
use flagship_e2e::{Expect, World, e2e};
use futures::StreamExt;

use crate::bundle::Bundle;
use crate::fleet::Lab;
use crate::table::Table;

/// Bundles that move side by side. Each waits for most of its time.
const SIDE_BY_SIDE: usize = 6;

/// newyork and sheffield, whose daemons may write whatever a bundle holds.
fn plans() -> Result<Vec<Plan>> {
    let mut plans = World::two()?;
    for plan in &mut plans {
        plan.args.push("--allow-cross-namespace=true".to_owned());
    }
    Ok(plans)
}

#[test]
fn every_bundle_moves_and_comes_out_of_it_unharmed() {
    e2e("every_bundle_moves_and_comes_out_of_it_unharmed", plans(), async |world| {
        world.tell_fleets_apart(fleet_of);
        world.expect(Expect::Either(
            "whose the pods of a CronJob are cannot be seen from outside; objects are judged one bundle at a time",
        ));
        let bundles = Bundle::chosen()?;
        let lab = Lab::open(world, &bundles).await?;
        let journeys = bundles.iter().map(|bundle| journey::travel(&lab, bundle));
        let rows = futures::stream::iter(journeys).buffer_unordered(SIDE_BY_SIDE).collect().await;
        lab.close().await?;
        let table = Table::new(rows);
        eprintln!("\n{table}");
        let failures = table.failures();
        ensure!(failures.is_empty(), "what did not hold:\n{}", failures.join("\n"));
        Ok(())
    });
}

/// The label's value is NAMESPACE.CLUSTER-BUNDLE.
fn fleet_of(label: &str) -> &str {
    label.rsplit('-').next().unwrap_or(label)
}
