//! A drained cluster leads only while no other can.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use flagship_e2e::{Expect, World, e2e};
use serde_json::json;

const MINUTE: Duration = Duration::from_secs(60);
/// Several times `failbackDelay`.
const FAILBACK: Duration = Duration::from_secs(5);

fn flagship(world: &World, command: &str) -> Result<String> {
    flagship_e2e::cli::flagship(world, &command.split(' ').collect::<Vec<_>>())
}

#[test]
fn undrain_lets_the_lead_fail_back() {
    e2e("undrain_lets_the_lead_fail_back", World::two_in_quorum(), async |world| {
        let (newyork, sheffield) = world.settle_in_quorum().await?;
        let (since, facts) = (Instant::now(), world.facts("sheffield")?);
        flagship(world, "pause --all --reason work")?;
        let said = flagship(world, "drain sheffield").err().context("a paused fleet moved")?;
        ensure!(said.to_string().contains("the fleet is paused"), "{said}");
        flagship(world, "resume --all")?;
        world.nothing_moves("sheffield", &facts, FAILBACK).await?;
        flagship(world, "drain sheffield --dry-run")?;
        flagship(world, "drain sheffield")?;
        newyork.wait_leading(MINUTE).await?;
        flagship(world, "undrain sheffield")?;
        sheffield.wait_leading(MINUTE).await?;
        world.no_overlap(since)
    });
}

#[test]
fn a_drained_member_leads_only_as_the_last_one() {
    e2e("a_drained_member_leads_only_as_the_last_one", World::two(), async |world| {
        let (newyork, sheffield) = world.settle().await?;
        flagship(world, "drain sheffield")?;
        // A changed rank ends the switchover's pin, so only the drain keeps the lead away from here on.
        sheffield.patch(&json!({"spec": {"rank": 99}})).await?;
        let facts = world.facts("newyork")?;
        world.nothing_moves("newyork", &facts, FAILBACK).await?;
        sheffield.apply().await?;
        sheffield.kill().await?;
        sheffield.start_again().await?;
        world.nothing_moves("newyork", &facts, 2 * FAILBACK).await?;
        ensure!(flagship(world, "status")?.contains("sheffield is drained"));
        ensure!(flagship(world, "explain")?.contains("although it is drained"));
        let said = flagship(world, "drain newyork").err().context("the lead went to a drained member")?;
        ensure!(said.to_string().contains("no other member is eligible"), "{said}");
        flagship(world, "undrain newyork")?;

        world.expect(Expect::Either("the killed daemon's payload runs on"));
        newyork.kill().await?;
        sheffield.wait_leading(MINUTE).await?;
        newyork.start_again().await?;
        sheffield.wait_gone(MINUTE).await?;
        ensure!(world.one_active(MINUTE).await? == "newyork");
        Ok(())
    });
}

#[test]
fn the_lead_returns_to_a_drained_member_if_the_successor_does_not_serve() {
    e2e(
        "the_lead_returns_to_a_drained_member_if_the_successor_does_not_serve",
        World::two(),
        async |world| {
            let (newyork, sheffield) = world.settle().await?;
            newyork.patch(&crate::probation::unschedulable()?).await?;
            world.condition("newyork", "Ready", "True", "Standby").await?;
            let said =
                flagship(world, "drain sheffield --timeout=90s").err().context("the drain succeeded")?;
            ensure!(said.to_string().contains("sheffield leads now"), "{said}");
            sheffield.wait_leading(MINUTE).await.map(drop)
        },
    );
}
