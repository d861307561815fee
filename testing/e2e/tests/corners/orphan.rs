//! `spec.apply.deletionPolicy: Orphan`: an object goes and its payload stays, but never beside another one.

use std::time::Duration;

use anyhow::{Result, ensure};
use clusters::fleet::{Layout, Plan, leads};
use clusters::watch::State;
use clusters::witness::WitnessPlan;
use flagship_e2e::{World, e2e};
use serde_json::json;

const MINUTE: Duration = Duration::from_secs(60);

/// newyork leads, sheffield stands by.
fn plans() -> Result<Vec<Plan>> {
    let mut plans = World::two()?;
    plans[1].set("rank", json!(1));
    Ok(plans)
}

#[test]
fn a_payload_stays_behind_when_the_last_member_goes_and_is_taken_over_again() {
    let name = "a_payload_stays_behind_when_the_last_member_goes_and_is_taken_over_again";
    e2e(name, plans(), async |world| {
        let (newyork, sheffield) = (world.member("newyork"), world.member("sheffield"));
        newyork.apply().await?;
        newyork.wait_leading(MINUTE).await?;
        sheffield.apply().await?;
        sheffield
            .watch
            .wait("sheffield follows", MINUTE, |s| s.status("sheffield", "leader") == "newyork")
            .await?;
        let before = world.facts("newyork")?;

        world.patch(newyork, json!({"spec": {"apply": {"deletionPolicy": "Orphan"}}})).await?;
        newyork.request_deletion().await?;
        world
            .condition("newyork", "Stalled", "True", "sheffield could start a second copy of the payload")
            .await?;
        world.nothing_moves("newyork", &before, Duration::from_secs(6)).await?;
        ensure!(leads(&newyork.state(), "newyork"), "it leads for as long as it may not go");

        // The other one goes, and with it what was in the way.
        sheffield.delete().await?;
        newyork.watch.wait("newyork is removed", MINUTE, |state| state.members.is_empty()).await?;
        world.nothing_moves("newyork", &before, Duration::from_secs(3)).await?;

        newyork.apply().await?;
        newyork.wait_leading(MINUTE).await?;
        world.nothing_moves("newyork", &before, Duration::from_secs(6)).await?;
        newyork.delete().await?;
        newyork.wait_gone(MINUTE).await.map(drop)
    });
}

/// The same in mode Quorum, with a witness.
fn with_a_witness() -> Result<Layout> {
    Ok(Layout { witness: Some(WitnessPlan::new()), ..Layout::from(plans()?) }.in_quorum())
}

#[test]
fn a_payload_stays_behind_once_who_is_down_is_forgotten_and_a_witness_is_not_waited_for() {
    let name = "a_payload_stays_behind_once_who_is_down_is_forgotten_and_a_witness_is_not_waited_for";
    e2e(name, with_a_witness(), async |world| {
        let (newyork, sheffield) = (world.member("newyork"), world.member("sheffield"));
        newyork.apply().await?;
        sheffield.apply().await?;
        newyork.wait_leading(MINUTE).await?;
        let follows = |state: &State| state.status("sheffield", "leader") == "newyork";
        sheffield.watch.wait("sheffield follows", MINUTE, follows).await?;
        sheffield.kill().await?;
        let is_down = |state: &State| {
            let members = state.status("newyork", "members").as_array().cloned().unwrap_or_default();
            members.iter().any(|member| member["name"] == "sheffield" && member["state"] == "Down")
        };
        newyork.watch.wait("sheffield is Down", MINUTE, is_down).await?;
        let before = world.facts("newyork")?;

        world.patch(newyork, json!({"spec": {"apply": {"deletionPolicy": "Orphan"}}})).await?;
        newyork.request_deletion().await?;
        world
            .condition("newyork", "Stalled", "True", "but sheffield could start a second copy of the payload")
            .await?;
        let command = "flagship fleet forget sheffield --reason \"gone for good\"";
        world.condition("newyork", "Stalled", "True", command).await?;
        world.nothing_moves("newyork", &before, Duration::from_secs(6)).await?;

        let kubeconfig = newyork.cluster.admin_kubeconfig().display().to_string();
        let forget =
            ["fleet", "forget", "sheffield", "--reason", "gone for good", "--kubeconfig", &kubeconfig];
        world.fleet.flagship.run(&forget)?;
        newyork.watch.wait("newyork is removed", MINUTE, |state| state.members.is_empty()).await?;
        world.nothing_moves("newyork", &before, Duration::from_secs(6)).await
    });
}
