//! Three members of the same rank.

use std::time::Duration;

use anyhow::{Result, ensure};
use clusters::fleet::{Member, Plan};
use flagship_e2e::{Expect, World, e2e};
use serde_json::json;

const MINUTE: Duration = Duration::from_secs(60);
const UNATTENDED: &str = "the payload of a daemon that is dead or stopped runs on";

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn three_of_equal_rank() -> Result<Vec<Plan>> {
    let mut plans = clusters::fleet::three_members()?;
    for plan in &mut plans {
        plan.set("rank", json!(5));
    }
    Ok(plans)
}

/// newyork leads and the other two have joined it.
async fn newyork_leads_all_three(world: &World) -> Result<&Member> {
    let newyork = world.member("newyork");
    newyork.apply().await?;
    newyork.wait_leading(MINUTE).await?;
    for name in ["sheffield", "denver"] {
        world.member(name).apply().await?;
        world.condition(name, "Joined", "True", "").await?;
    }
    Ok(newyork)
}

#[test]
fn three_of_equal_rank_have_one_leader_and_survive_two_kills() {
    e2e("three_of_equal_rank_have_one_leader_and_survive_two_kills", three_of_equal_rank(), async |world| {
        world.expect(Expect::Overlap(UNATTENDED));
        let first = newyork_leads_all_three(world).await?;
        let before = world.facts("newyork")?;
        world.nothing_moves("newyork", &before, secs(6)).await?;
        // Killed together with one more: the last one leads.
        let sheffield = world.member("sheffield");
        first.kill().await?;
        sheffield.kill().await?;
        world.member("denver").wait_leading(MINUTE).await?;
        Ok(())
    });
}

#[test]
fn of_equal_rank_the_smaller_name_wins_the_election() {
    e2e("of_equal_rank_the_smaller_name_wins_the_election", three_of_equal_rank(), async |world| {
        world.expect(Expect::Overlap(UNATTENDED));
        let first = newyork_leads_all_three(world).await?;
        first.kill().await?;
        world.member("denver").wait_leading(MINUTE).await?;
        ensure!(
            !world.member("sheffield").state().present(),
            "sheffield has the same rank and a larger name"
        );
        Ok(())
    });
}
