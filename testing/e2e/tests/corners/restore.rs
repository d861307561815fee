//! A backup that is restored into a cluster that does not lead.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clusters::fleet::Member;
use clusters::readiness::until;
use clusters::watch::State;
use flagship_e2e::{Expect, World, e2e};
use k8s_openapi::api::apps::v1::Deployment;
use kube::api::{Api, DynamicObject, Patch, PatchParams, PostParams};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Value, json};

const MULTICLUSTER_LABEL: &str = "kube-vip.io/multicluster";
const KINDS_ANNOTATION: &str = "applyset.kubernetes.io/contains-group-kinds";
const MINUTE: Duration = Duration::from_secs(60);
/// In two clusters at once for no longer than this.
const NOTICED: Duration = Duration::from_secs(10);

/// As a backup tool makes newyork's payload anew: with all labels and annotations, and under its own name as the manager.
fn restored(leaders: &Deployment, name: &str) -> Deployment {
    let mut object = leaders.clone();
    object
        .metadata
        .labels
        .get_or_insert_default()
        .insert(MULTICLUSTER_LABEL.into(), "default.newyork".into());
    let metadata = &mut object.metadata;
    metadata.name = Some(name.to_owned());
    (metadata.uid, metadata.resource_version, metadata.managed_fields) = (None, None, None);
    object.status = None;
    object
}

async fn objects(member: &Member) -> Result<Api<DynamicObject>> {
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("kube-vip.io", "v1alpha1", "MultiCluster"));
    Ok(Api::namespaced_with(member.cluster.client().await?, "default", &kind))
}

/// As docs/operations.md says.
fn forget_record() -> Result<Value> {
    let manual = include_str!("../../../../docs/operations.md");
    let patch = manual.split("--patch '").nth(1).and_then(|rest| rest.split('\'').next());
    serde_json::from_str(patch.context("the manual has the patch")?).context("it is JSON")
}

#[test]
fn a_member_forgets_its_record_while_its_daemon_runs_and_is_told_the_others() {
    e2e(
        "a_member_forgets_its_record_while_its_daemon_runs_and_is_told_the_others",
        World::two(),
        async |world: &World| -> Result<()> {
            let (newyork, sheffield) = world.settle().await?;
            let before = world.facts("sheffield")?;
            let term = sheffield.state().status("sheffield", "term").as_i64().context("a term")?;
            for member in [newyork, sheffield] {
                let objects = objects(member).await?;
                let patch = Patch::Merge(forget_record()?);
                objects.patch_status(member.name(), &PatchParams::default(), &patch).await?;
                let name = member.name().to_owned();
                let knows = move |state: &State| {
                    let told = state.status(&name, "history").to_string().contains("RecordForgotten");
                    told && state.status(&name, "term").as_i64() >= Some(term)
                };
                member.watch.wait("it forgot, and was told by the others", MINUTE, knows).await?;
            }
            sheffield.wait_leading(MINUTE).await?;
            world.nothing_moves("sheffield", &before, Duration::from_secs(5)).await
        },
    );
}

#[test]
fn payload_that_a_backup_brings_back_is_removed_and_copies_of_people_stay() {
    e2e(
        "payload_that_a_backup_brings_back_is_removed_and_copies_of_people_stay",
        World::two(),
        async |world: &World| -> Result<()> {
            world.expect(Expect::Either("the test puts the payload into the second cluster"));
            let (newyork, sheffield) = world.settle().await?;
            let name = clusters::watch::Payload::default().deployment;
            let there: Api<Deployment> = Api::namespaced(sheffield.cluster.client().await?, "default");
            let here: Api<Deployment> = Api::namespaced(newyork.cluster.client().await?, "default");
            let payload = there.get(&name).await.context("the leader's payload")?;
            // As if newyork had never led: then nothing says which kinds its payload has had.
            let forget = json!({"metadata": {"annotations": {KINDS_ANNOTATION: null}}});
            objects(newyork)
                .await?
                .patch(newyork.name(), &PatchParams::default(), &Patch::Merge(forget))
                .await?;
            let params =
                PostParams { field_manager: Some("velero-server".to_owned()), ..PostParams::default() };
            // Somebody tries something with a copy.
            here.create(&params, &restored(&payload, "copy")).await.context("copy")?;
            let began = Instant::now();
            here.create(&params, &restored(&payload, &name)).await.context("restore")?;
            until("the payload is gone again", MINUTE, async || {
                Ok(here.get_opt(&name).await?.is_none().then_some(()))
            })
            .await?;
            let gone = began.elapsed();
            eprintln!("gone after {gone:?}");
            ensure!(gone <= NOTICED, "it ran beside the leader's for {gone:?}");
            ensure!(here.get_opt("copy").await?.is_some(), "the copy is not the payload");
            ensure!(clusters::fleet::leads(&sheffield.state(), "sheffield"), "the lead did not move");
            Ok(())
        },
    );
}
