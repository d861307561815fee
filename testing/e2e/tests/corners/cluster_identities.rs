//! Two clusters and a witness with one identity each: applications are added without a certificate or a restart.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clusters::fleet::{Layout, Member};
use flagship_e2e::{World, e2e};
use serde_json::{Value, json};

use crate::tenants::{add_blog_namespace, has_reason, leads, multiclusters};
use crate::user::User;

const PATIENCE: Duration = Duration::from_secs(90);
/// Namespace and name: two in one namespace, and one callsign in two namespaces.
type App = (&'static str, &'static str);
const APPS: [App; 3] = [("default", "web"), ("default", "db"), ("blog", "web")];
/// One more than the witness takes.
const MORE: App = ("blog", "more");

fn layout() -> Result<Layout> {
    let mut layout = World::two_in_quorum()?.with_cluster_identities()?;
    layout.witness.as_mut().context("a witness")?.args.push(format!("--max-fleets={}", APPS.len()));
    Ok(layout)
}

async fn apply(member: &Member, (namespace, name): App, callsign: &str) -> Result<()> {
    let (plan, labels) = (&member.plan.object["spec"], json!({"app": name}));
    let template =
        json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": name, "image": "app:1"}]}});
    let payload = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name},
        "spec": {"selector": {"matchLabels": labels}, "template": template}});
    let spec = json!({"callsign": callsign, "rank": plan["rank"], "ready": member.name() == "sheffield",
        "election": plan["election"], "payload": payload.to_string()});
    let metadata = json!({"name": name, "namespace": namespace});
    let object = json!({"apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster", "metadata": metadata, "spec": spec});
    member.cluster.apply(object).await.map(drop)
}

/// Waits until the status is as wanted, and returns it.
async fn status(member: &Member, (namespace, name): App, wanted: impl Fn(&Value) -> bool) -> Result<Value> {
    let (api, deadline) = (multiclusters(member, namespace).await?, Instant::now() + PATIENCE);
    loop {
        let status = api.get(name).await?.data["status"].take();
        if wanted(&status) {
            return Ok(status);
        }
        ensure!(
            Instant::now() < deadline,
            "{namespace}/{name} in {} is not as wanted: {status:#}",
            member.name()
        );
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// A standby that hears both other voters.
fn stands_by(status: &Value) -> bool {
    status["role"] == "Standby" && status["ready"] == true && status["memberCounts"]["alive"] == 3
}

fn witness_epoch(status: &Value) -> Option<i64> {
    status["members"].as_array()?.iter().find(|member| member["name"] == "witness")?["epoch"].as_i64()
}

/// The payloads of `federation` carry the names of its two members.
fn fleet_of(label: &str) -> &str {
    if label.contains("newyork") || label.contains("sheffield") { "federation" } else { label }
}

#[test]
fn applications_are_added_without_a_certificate_or_a_restart() {
    e2e("applications_are_added_without_a_certificate_or_a_restart", layout(), async |world| {
        world.tell_fleets_apart(fleet_of);
        let (newyork, sheffield) = world.settle_in_quorum().await?;
        let (pids, federation) = (world.fleet.pids().await?, world.facts("sheffield")?);
        for member in [newyork, sheffield] {
            add_blog_namespace(member).await?;
            for app in APPS {
                apply(member, app, &format!("./{}", app.1)).await?;
            }
        }
        for app @ (namespace, name) in APPS {
            let led = status(sheffield, app, leads).await?;
            ensure!(
                led["member"] == "sheffield" && led["callsign"] == format!("{namespace}/{name}"),
                "{led:#}"
            );
            status(newyork, app, stands_by).await?;
        }
        ensure!(world.fleet.pids().await? == pids && world.facts("sheffield")? == federation);
        commands(world, newyork).await?;

        apply(newyork, ("default", "twin"), "./web").await?;
        status(newyork, ("default", "twin"), |status| has_reason(status, "CallsignTaken")).await?;
        let user = User::new(world).await?;
        let said = user.types("flagship status -A; flagship check -A; true").await?;
        ensure!(said.contains("default/web: twin: CallsignTaken"), "{said}");
        ensure!(
            !["TWICE", "DUPLICATE", "unmanaged", "but belongs to", "never heard"]
                .iter()
                .any(|alarm| said.contains(alarm)),
            "{said}"
        );
        apply(newyork, MORE, "./more").await?;
        status(newyork, MORE, |status| status.to_string().contains("limit of 3 fleets")).await?;

        // A deleted application frees its place at the witness.
        for member in [newyork, sheffield] {
            multiclusters(member, APPS[1].0).await?.delete(APPS[1].1, &Default::default()).await?;
        }
        apply(sheffield, MORE, "./more").await?;
        let apps = [APPS[0], APPS[2], MORE];
        status(sheffield, MORE, leads).await?;
        status(newyork, MORE, stands_by).await?;

        // Its votes are needed next, and it could not get them back from a cluster that is cut off.
        let witness = world.fleet.witness.as_ref().context("a witness")?;
        let mut before = BTreeMap::new();
        for app in apps {
            before.insert(app, status(newyork, app, stands_by).await?);
        }
        witness.terminate().await?;
        witness.start_again().await?;
        for app in apps {
            let epoch = witness_epoch(&before[&app]);
            status(newyork, app, |status| stands_by(status) && witness_epoch(status) > epoch).await?;
        }
        world.fleet.cut_off("sheffield").await?;
        for app in apps {
            status(newyork, app, leads).await?;
        }
        Ok(())
    });
}

/// The command line tells members from their objects. sheffield leads every fleet before and after.
async fn commands(world: &World, newyork: &Member) -> Result<()> {
    let user = User::new(world).await?;
    for cluster in ["newyork", "sheffield"] {
        let dir = world.fleet.tls_dir.join(cluster);
        let secrets = format!("-f {0}/secret.yaml -f {0}/cluster/secret.yaml", dir.display());
        user.types(&format!("kubectl --context {cluster} apply {secrets}")).await?;
    }
    let shown = user.types("flagship status -A").await?;
    ensure!(
        shown.contains("4 fleets") && !shown.contains("TWICE") && !shown.contains("DUPLICATE"),
        "{shown}"
    );
    user.insists("flagship check -A").await?;
    let checked = user.types("flagship check -n blog").await?;
    eprintln!("{checked}\n{}", user.types("flagship status -n blog && flagship explain -n blog").await?);
    ensure!(
        checked.contains("cluster newyork") && checked.contains("blog/web: sheffield is the leader"),
        "{checked}"
    );

    user.types("flagship switchover -A --fleet blog/web --to newyork").await?;
    status(newyork, APPS[2], leads).await?;
    status(newyork, APPS[0], stands_by).await?;
    user.types("flagship drain newyork && flagship undrain newyork").await?;
    status(world.member("sheffield"), APPS[2], leads).await.map(drop)
}
