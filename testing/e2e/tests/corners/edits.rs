//! Edits of a member's rank, port and callsign, and of the fleet's members.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clusters::fleet::leads;
use flagship_e2e::{World, e2e};
use serde_json::json;

const MINUTE: Duration = Duration::from_secs(60);

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

#[test]
fn a_new_rank_moves_the_lead() {
    e2e("a_new_rank_moves_the_lead", World::two(), async |world| {
        let (newyork, sheffield) = world.settle().await?;
        let edited = Instant::now();
        world.patch(newyork, json!({"spec": {"rank": 20}})).await?;
        newyork.wait_leading(MINUTE).await?;
        sheffield.wait_gone(MINUTE).await?;
        world.no_overlap(edited)
    });
}

#[test]
fn an_edited_port_makes_the_member_rejoin() {
    e2e("an_edited_port_makes_the_member_rejoin", World::two(), async |world| {
        let (newyork, sheffield) = world.settle().await?;
        let before = world.facts("sheffield")?;
        world.patch(sheffield, json!({"spec": {"port": 9991}})).await?;
        newyork
            .watch
            .wait("newyork sees sheffield at its new port", MINUTE, |state| {
                let members = state.status("newyork", "members").as_array().cloned().unwrap_or_default();
                members.iter().any(|m| m["address"] == "172.18.100.200:9991" && m["state"] == "Alive")
            })
            .await?;
        world.nothing_moves("sheffield", &before, secs(6)).await?;
        ensure!(leads(&sheffield.state(), "sheffield"), "it still leads");
        // And the other way round: a seed that leads nowhere harms nobody.
        world.patch(sheffield, json!({"spec": {"fleet": ["172.18.100.100:9990", "172.18.100.250"]}})).await?;
        world.nothing_moves("sheffield", &before, secs(6)).await
    });
}

#[test]
fn an_edited_callsign_moves_the_member_to_another_fleet() {
    e2e("an_edited_callsign_moves_the_member_to_another_fleet", World::two(), async |world| {
        let (newyork, sheffield) = world.settle().await?;
        let edited = Instant::now();
        world.patch(sheffield, json!({"spec": {"callsign": "rebels"}})).await?;
        // It leaves the old fleet in order; in the new one it has no certificate, and says which command makes it.
        newyork.wait_leading(MINUTE).await?;
        world.no_overlap(edited)?;
        world.condition("sheffield", "Stalled", "True", "flagship pki").await?;
        world.patch(sheffield, json!({"spec": {"callsign": "federation"}})).await?;
        sheffield.wait_leading(MINUTE).await?;
        newyork.wait_gone(MINUTE).await?;
        world.no_overlap(edited).context("on the way back")
    });
}

#[test]
fn a_forgotten_peer_is_not_waited_for() {
    e2e("a_forgotten_peer_is_not_waited_for", World::two(), async |world| {
        let (newyork, sheffield) = world.settle().await?;
        newyork.kill().await?;
        let kubeconfig = sheffield.cluster.admin_kubeconfig().display().to_string();
        let forget = [
            "fleet",
            "forget",
            "newyork",
            "--reason",
            "the data centre burnt down",
            "--kubeconfig",
            &kubeconfig,
        ];
        world.fleet.flagship.run(&forget)?;
        sheffield
            .watch
            .wait("newyork is forgotten", MINUTE, |state| {
                let members = state.status("sheffield", "members").as_array().cloned().unwrap_or_default();
                !members.iter().any(|m| m["name"] == "newyork" && m["state"] != "Left")
            })
            .await?;
        world.event(sheffield, "burnt down").await
    });
}
