//! The soak test's disturbances, and their seeded schedule.

use std::time::Duration;

use anyhow::{Context, Result};
use clusters::kind;
use clusters::readiness::until;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use tokio::time::sleep;

use crate::control_plane::{self, API_SERVER};
use crate::lab::{Lab, SETTLE, unblock};
use crate::placement::Where;
use crate::site::{NAMESPACE, Release, Site};

/// Bad releases come this early, so the last one stays stuck through the rest of the schedule.
const RELEASES_WITHIN: usize = 35;

#[derive(Debug, Clone, Copy)]
pub(super) enum Member {
    Leader,
    Standby,
}

/// Which of the leader's packets are dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Both,
    Inbound,
    Outbound,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Disturbance {
    /// Goes to both clusters, and stays until the next one.
    BadRelease(Release),
    /// Drains one of the leader's nodes.
    Drain(Where),
    Partition(Direction, Duration),
    ApiRestart(Member),
    /// Freezes the API server or etcd.
    ApiStall(Member, &'static str, Duration),
    DaemonRollout(Member),
    ActiveReplicaKill(Member),
    /// Kills the witness, and starts it after this long.
    WitnessRestart(Duration),
}

/// 100 disturbances. The mix is fixed; the seed decides their order and lengths.
pub(super) fn schedule(seed: u64) -> Vec<Disturbance> {
    use Direction::{Both, Inbound, Outbound};
    let mut rng = Pcg64::seed_from_u64(seed);
    let mut up_to = |seconds: u64| Duration::from_millis(rng.random_range(1000..=seconds * 1000));
    let member = |n: usize| if n % 3 == 2 { Member::Standby } else { Member::Leader };
    let mut all = vec![Disturbance::Partition(Both, Duration::from_secs(5)); 10];
    all.extend((0..21).map(|n| Disturbance::Partition([Both, Inbound, Outbound][n % 3], up_to(5))));
    all.extend((0..8).map(|n| Disturbance::Drain([Where::Worker, Where::ControlPlane][n % 2])));
    all.extend((0..8).map(|n| Disturbance::ApiRestart(member(n))));
    all.extend((0..16).map(|n| Disturbance::ApiStall(member(n), [API_SERVER, "etcd"][n % 2], up_to(10))));
    all.extend((0..6).map(|n| Disturbance::DaemonRollout(member(n))));
    all.extend((0..12).map(|n| Disturbance::ActiveReplicaKill(member(n))));
    all.extend((0..10).map(|_| Disturbance::WitnessRestart(up_to(5))));
    all.shuffle(&mut rng);
    for release in [Release::MissingImage, Release::NeverReady, Release::Unschedulable].repeat(3) {
        all.insert(rng.random_range(0..RELEASES_WITHIN), Disturbance::BadRelease(release));
    }
    all
}

impl Member {
    fn site(self, lab: &Lab) -> &Site {
        match self {
            Self::Leader => &lab.sheffield,
            Self::Standby => &lab.newyork,
        }
    }
}

impl Disturbance {
    pub(super) async fn inject(self, lab: &Lab) -> Result<()> {
        match self {
            Self::BadRelease(bad) => {
                release(lab, Release::Good).await?;
                release(lab, bad).await
            }
            Self::Drain(node) => {
                let node = node.node(&lab.sheffield);
                let context = format!("--context=kind-{}", lab.sheffield.name);
                let drain = [&context, "drain", node, "--ignore-daemonsets", "--delete-emptydir-data"];
                // After an API restart, the kubelet may need a minute to see the evictions.
                kind::output("kubectl", &drain, SETTLE).await?;
                lab.sheffield.schedule_anywhere().await
            }
            Self::Partition(direction, time) => {
                if direction != Direction::Inbound {
                    lab.mute_sheffield().await?;
                }
                if direction != Direction::Outbound {
                    lab.deafen_sheffield().await?;
                }
                sleep(time).await;
                unblock().await
            }
            Self::ApiRestart(member) => control_plane::restart_api_server(member.site(lab)).await,
            Self::ApiStall(member, process, time) => {
                control_plane::stall(member.site(lab), process, time).await
            }
            Self::DaemonRollout(member) => member.site(lab).roll().await,
            Self::ActiveReplicaKill(member) => member.site(lab).kill_active_replica().await,
            Self::WitnessRestart(time) => {
                let witness = lab.witness.as_ref().context("a fleet without a witness")?;
                witness.stop().await?;
                sleep(time).await;
                witness.wake().await
            }
        }
    }
}

/// Edits the payload in both clusters, and waits until the rollout has finished or is stuck on its surge pod.
pub(super) async fn release(lab: &Lab, release: Release) -> Result<()> {
    for site in [&lab.newyork, &lab.sheffield] {
        site.release(release).await?;
    }
    let (all, updated) = if release == Release::Good { (2, 2) } else { (3, 1) };
    let path = format!("/apis/apps/v1/namespaces/{NAMESPACE}/deployments/web");
    until(&format!("the rollout of {release:?}"), SETTLE, async || {
        let status = &lab.sheffield.get(&path).await?["status"];
        Ok((status["replicas"] == all && status["updatedReplicas"] == updated).then_some(()))
    })
    .await
}
