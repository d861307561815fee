//! A release and this build in one fleet. An upgrade, and a rollback, is a restart like any other: nothing moves.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clusters::daemon::Flagship;
use clusters::fleet::Member;
use clusters::watch::State;
use flagship_e2e::{Expect, Facts, World, e2e_from_release, http_get};
use kube::ResourceExt;
use serde_json::{Value, json};

const MINUTE: Duration = Duration::from_secs(60);
/// Longer than the restart grace: whoever had been given up for the restart would have been replaced by then.
const STEADY: Duration = Duration::from_secs(8);
/// How long daemons may take to find each other again: a link that was lost is tried again within seconds.
const LINK_LIMIT: Duration = Duration::from_secs(20);

/// Runs every scenario against one release, as `MODULE::SCENARIO`.
macro_rules! release {
    ($module:ident, $commit:literal) => {
        release!($module, $commit:
            a_rolling_update_in_either_order_moves_nothing_and_neither_does_the_way_back
            each_build_replaces_a_killed_leader_of_the_other_and_gives_the_lead_back
            a_quorum_fleet_on_defaults_changes_over_with_its_payload_untouched
            data_that_the_release_applied_survives_moves_after_the_upgrade
        );
    };
    ($module:ident, $commit:literal: $($scenario:ident)+) => {
        mod $module {$(
            #[test]
            fn $scenario() {
                super::$scenario(concat!(stringify!($module), "::", stringify!($scenario)), $commit);
            }
        )+}
    };
}

release!(from_b94a776, "b94a776");
release!(from_ed2d73d, "ed2d73d");
release!(from_4e222293, "4e222293");

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// What an update must leave as it is.
#[derive(Debug, PartialEq, Eq)]
struct Reign {
    /// The payload at sheffield, which leads.
    payload: Facts,
    /// Leader and terms as each member has them in its status.
    said: Vec<[Value; 3]>,
}

impl Reign {
    fn of(world: &World) -> Result<Self> {
        let said = |member: &Member| {
            let state = member.state();
            ["leader", "term", "heldTerm"].map(|field| state.status(member.name(), field).clone())
        };
        Ok(Self { payload: world.facts("sheffield")?, said: world.fleet.members.iter().map(said).collect() })
    }

    /// Nobody led but sheffield, in one term, and nothing of the payload came or went anywhere since that time.
    fn unbroken(&self, world: &World, since: Instant, when: &str) -> Result<()> {
        let now = Self::of(world)?;
        ensure!(now == *self, "{when}: was {self:#?}, is {now:#?}");
        world.untouched_since(since).context(when.to_owned())
    }
}

/// sheffield leads, both run this build, and their statuses say all that there is to say.
async fn settle<'a>(world: &'a World, flagship: &Flagship) -> Result<(&'a Member, &'a Member)> {
    let members = world.settle().await?;
    linked(world).await?;
    for member in &world.fleet.members {
        ensure_runs(member, flagship).await?;
        world.condition(member.name(), "Ready", "True", "").await?;
        let follows = |state: &State| state.status(member.name(), "leader") == "sheffield";
        member.watch.wait("its status names the leader", MINUTE, follows).await?;
    }
    Ok(members)
}

/// Which build a member runs, of the two.
async fn ensure_runs(member: &Member, flagship: &Flagship) -> Result<()> {
    let pid = member.daemon.pid(&member.cluster).await?;
    let runs = std::fs::read_link(format!("/proc/{pid}/exe")).context("which program runs")?;
    ensure!(runs == flagship.path(), "{} runs {}", member.name(), runs.display());
    Ok(())
}

/// Waits until both say that the link between them is up. What a daemon says of it dies with the daemon.
async fn linked(world: &World) -> Result<()> {
    let deadline = Instant::now() + LINK_LIMIT;
    for member in &world.fleet.members {
        while !says_linked(member).await.unwrap_or(false) {
            ensure!(Instant::now() < deadline, "{} has no link", member.name());
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
    Ok(())
}

async fn says_linked(member: &Member) -> Result<bool> {
    let (_, page) = http_get(member.daemon.metrics_address(&member.cluster), "/metrics").await?;
    let up = |line: &str| line.starts_with("flagship_link_up{") && line.ends_with(" 1");
    Ok(page.lines().any(up))
}

/// Ends a member's daemon as a rolling update does, and starts the other build's in its place.
async fn replace(world: &World, member: &Member, with: &Flagship) -> Result<()> {
    let ended = member.daemon.terminate(&member.cluster, secs(15)).await?;
    ensure!(ended.ends_with("status 0"), "{} ended with {ended}", member.name());
    member.daemon.start_again_as(&member.cluster, with).await?;
    ensure_runs(member, with).await?;
    linked(world).await?;
    // That nothing happens can only be seen by waiting.
    tokio::time::sleep(STEADY).await;
    Ok(())
}

/// Replaces one after the other, and finds after each that nothing has moved.
async fn roll(world: &World, order: [&Member; 2], to: &Flagship, what: &str) -> Result<()> {
    let (since, before) = (Instant::now(), Reign::of(world)?);
    for member in order {
        replace(world, member, to).await?;
        before.unbroken(world, since, &format!("{what}, {}", member.name()))?;
    }
    Ok(())
}

/// What of a member's object must outlive an update of its CRD.
async fn remembered(world: &World, member: &Member) -> Result<[Value; 5]> {
    let found = world.get(member, "kube-vip.io/v1alpha1", "MultiCluster", member.name()).await?;
    let object = found.with_context(|| format!("{} has lost its object", member.name()))?;
    let status = |field: &str| object.data["status"][field].clone();
    let spec = object.data["spec"].clone();
    let payload = status("inventory")[0]["uid"].clone();
    Ok([object.uid().into(), spec, status("heldTerm"), status("leader"), payload])
}

fn a_rolling_update_in_either_order_moves_nothing_and_neither_does_the_way_back(name: &str, release: &str) {
    e2e_from_release(name, release, World::two(), async |world| {
        let (previous, new) = (&world.fleet.flagship, &Flagship::find()?);
        let (newyork, sheffield) = settle(world, previous).await?;
        let (since, before) = (Instant::now(), Reign::of(world)?);
        for member in [newyork, sheffield] {
            let had = remembered(world, member).await?;
            member.cluster.update(new.deploy()).await?;
            let has = remembered(world, member).await?;
            ensure!(has == had, "{}: the new manifests changed {had:#?} to {has:#?}", member.name());
        }
        tokio::time::sleep(STEADY).await;
        before.unbroken(world, since, "the new manifests under the old daemons")?;

        roll(world, [newyork, sheffield], new, "update, the standby first").await?;
        roll(world, [sheffield, newyork], previous, "the way back, the leader first").await?;
        roll(world, [sheffield, newyork], new, "update, the leader first").await?;
        before.unbroken(world, since, "after all of it")?;
        ensure!(world.one_active(secs(10)).await? == "sheffield");
        world.condition("sheffield", "Ready", "True", "").await?;
        world.condition("newyork", "Ready", "True", "").await
    });
}

/// sheffield leads and is killed; newyork replaces it, and gives the lead back when sheffield has returned.
async fn fails_over_and_back(world: &World, leader: &Flagship, standby: &Flagship) -> Result<()> {
    world.expect(Expect::Overlap("the payload of a killed daemon runs on"));
    let (newyork, sheffield) = (world.member("newyork"), world.member("sheffield"));
    ensure_runs(sheffield, leader).await?;
    ensure_runs(newyork, standby).await?;
    let killed = Instant::now();
    sheffield.kill().await?;
    newyork.wait_created(killed, secs(20)).await?;
    newyork.wait_leading(MINUTE).await?;
    sheffield.daemon.start_again_as(&sheffield.cluster, leader).await?;
    sheffield.wait_gone(secs(30)).await?;
    let healed = world.alone(secs(5)).await?;
    sheffield.wait_leading(MINUTE).await?;
    newyork.wait_gone(MINUTE).await?;
    world.no_overlap(healed).context("the way back")?;
    ensure!(world.one_active(secs(10)).await? == "sheffield");
    linked(world).await
}

fn each_build_replaces_a_killed_leader_of_the_other_and_gives_the_lead_back(name: &str, release: &str) {
    e2e_from_release(name, release, World::two(), async |world| {
        let (previous, new) = (&world.fleet.flagship, &Flagship::find()?);
        let (newyork, sheffield) = settle(world, previous).await?;
        // The manifests come first in an update: the new daemon may need what they allow.
        newyork.cluster.update(new.deploy()).await?;
        sheffield.cluster.update(new.deploy()).await?;
        replace(world, newyork, new).await?;
        fails_over_and_back(world, previous, new).await?;
        replace(world, sheffield, new).await?;
        replace(world, newyork, previous).await?;
        fails_over_and_back(world, new, previous).await
    });
}

/// Replaces a member's replicas one at a time, as its Deployment does.
async fn roll_replicas(world: &World, member: &Member, to: &Flagship) -> Result<()> {
    for daemon in member.daemons() {
        daemon.terminate(&member.cluster, MINUTE).await?;
        daemon.start_again_as(&member.cluster, to).await?;
        // Stands in for minReadySeconds, and is long enough for a lease to be lost.
        tokio::time::sleep(STEADY + secs(2)).await;
        world.condition(member.name(), "Ready", "True", "").await?;
    }
    Ok(())
}

async fn lease_becomes(world: &World, lease: &Value) -> Result<()> {
    for member in &world.fleet.members {
        let has = |state: &State| state.status(member.name(), "configuration")["leaseDuration"] == *lease;
        member.watch.wait(&format!("the lease is {lease}"), MINUTE, has).await?;
    }
    Ok(())
}

fn a_quorum_fleet_on_defaults_changes_over_with_its_payload_untouched(name: &str, release: &str) {
    let layout = World::two_in_quorum().map(|mut layout| {
        layout.plans[1].replicas = 2;
        layout
    });
    e2e_from_release(name, release, layout, async |world| {
        let (previous, new) = (&world.fleet.flagship, &Flagship::find()?);
        let (newyork, sheffield) = world.settle_in_quorum().await?;
        world.condition("sheffield", "SplitBrainProtected", "True", "SecondReplica").await?;
        let follows = |state: &State| state.status("newyork", "leader") == "sheffield";
        newyork.watch.wait("its status names the leader", MINUTE, follows).await?;
        let old_lease = sheffield.state().status("sheffield", "configuration")["leaseDuration"].clone();
        let (since, before) = (Instant::now(), Reign::of(world)?);

        sheffield.cluster.update(new.deploy()).await?;
        roll_replicas(world, sheffield, new).await?;
        lease_becomes(world, &"10s".into()).await?;
        world.fleet.cut_off("sheffield").await?;
        tokio::time::sleep(secs(5)).await;
        world.fleet.heal().await?;
        tokio::time::sleep(STEADY).await;
        before.unbroken(world, since, "a new leader with old voters, after 5 s of packet loss")?;

        newyork.cluster.update(new.deploy()).await?;
        roll_replicas(world, newyork, new).await?;
        let witness = world.fleet.witness.as_ref().context("a witness")?;
        witness.terminate().await?;
        witness.start_again_as(new).await?;
        world.condition("newyork", "ConfigInForce", "True", "").await?;
        before.unbroken(world, since, "all updated")?;

        roll_replicas(world, sheffield, previous).await?;
        lease_becomes(world, &old_lease).await?;
        before.unbroken(world, since, "the leader rolled back")
    });
}

/// Added to the payload: a PVC.
const DATA: &str = "
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec:
  storageClassName: manual
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
";

/// The UID of the PVC, which must exist and not be terminating.
async fn data_uid(world: &World, member: &Member) -> Result<String> {
    let pvc = world.get(member, "v1", "PersistentVolumeClaim", "data").await?;
    let uid = pvc.filter(|pvc| pvc.metadata.deletion_timestamp.is_none()).and_then(|pvc| pvc.uid());
    uid.with_context(|| format!("the PVC was deleted in {}", member.name()))
}

fn data_that_the_release_applied_survives_moves_after_the_upgrade(name: &str, release: &str) {
    let plans = World::two().map(|mut plans| {
        for plan in &mut plans {
            let payload = format!("{}{DATA}", plan.object["spec"]["payload"].as_str().unwrap_or_default());
            plan.set("payload", payload.into());
        }
        plans
    });
    e2e_from_release(name, release, plans, async |world| {
        let (previous, new) = (&world.fleet.flagship, &Flagship::find()?);
        // These clusters have no provisioner. b94a776 deletes newyork's first PVC, which leaves its volume Released.
        for (member, volume) in world.fleet.members.iter().flat_map(|member| [(member, "a"), (member, "b")]) {
            let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": volume},
                "spec": {"storageClassName": "manual", "capacity": {"storage": "1Gi"},
                    "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/data"}}});
            member.cluster.apply(volume).await?;
        }
        let (newyork, sheffield) = settle(world, previous).await?;
        let applied = data_uid(world, sheffield).await?;
        let kept = if release == "b94a776" { None } else { Some(data_uid(world, newyork).await?) };
        for member in [newyork, sheffield] {
            member.cluster.update(new.deploy()).await?;
        }
        roll(world, [newyork, sheffield], new, "update").await?;

        for (rank, from, to) in [(20, sheffield, newyork), (5, newyork, sheffield)] {
            world.patch(newyork, json!({"spec": {"rank": rank}})).await?;
            to.wait_leading(MINUTE).await?;
            from.wait_gone(MINUTE).await?;
            ensure!(data_uid(world, sheffield).await? == applied, "sheffield's data was recreated");
            let in_newyork = data_uid(world, newyork).await?;
            ensure!(kept.as_ref().is_none_or(|kept| *kept == in_newyork), "newyork's data was recreated");
        }
        Ok(())
    });
}
