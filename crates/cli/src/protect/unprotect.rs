//! `flagship unprotect`: removes a fleet and leaves its application running in the leader's cluster.
//!
//! The order keeps it running, and only there: first nobody else may lead; then the leader stops depending on votes; then
//! the standbys go; the leader goes last, and orphans its payload. Before all that, the guard is removed. A database
//! is released once nobody else may lead.

use std::path::Path;

use flagship_k8s_api::{
    APPLIED_ANNOTATION, ConditionType, FIELD_MANAGER, MULTICLUSTER_LABEL, TERM_ANNOTATION, owner_label,
};
use flagship_payload::ObjectId;
use flagship_types::Callsign;
use serde_json::{Value, json};

use super::args::UnprotectArgs;
use super::database::removal::{DatabaseRemoval, keep_reachable, refuse_if_standby_is_needed};
use super::guard::GuardRemoval;
use crate::application::member::{ADOPTING_ANNOTATION, Member, State, unlisted};
use crate::application::objects::{
    FLEET_ANNOTATION, SUPPORTS_LABEL, catalog, ids_in_annotation, ids_to_annotation, listed, locate,
    supporting,
};
use crate::args::ClusterArgs;
use crate::cluster::{Cluster, connect};
use crate::exit::{Exit, Stop};
use crate::install::objects::{Named, RBAC, items, kind, multiclusters};
use crate::operator::scene::Scene;
use crate::operator::survey::Survey;
use crate::writer::{WriterArgs, list, say};

/// Annotation on a ConfigMap that outlives the leader's MultiCluster: the objects whose marks are still to be removed.
const ORPHANS_ANNOTATION: &str = "kube-vip.io/orphans";

pub(crate) async fn run(args: &UnprotectArgs) -> Result<Exit, Stop> {
    let (clusters, writer) = (&args.choice.clusters, &args.writer);
    let Some(wanted) = args.name.as_ref().or(args.choice.fleet.as_ref()) else {
        return Err(Stop::new(Exit::Usage, "name the application"));
    };
    // `protect` takes KIND/NAME, which reads here as a fleet in another namespace.
    if let Some(((scope, name), namespace)) = wanted.scope().zip(clusters.namespace.as_deref())
        && scope != namespace
    {
        return Err(Stop::new(
            Exit::Usage,
            format!(
                "{wanted} is not a fleet in namespace {namespace}. Name the fleet, not a workload: flagship unprotect {name} -n {namespace}"
            ),
        ));
    }
    let scene = match Scene::look(clusters, Some(wanted)).await {
        Ok(scene) => scene,
        Err(stop) if stop.exit == Exit::NotFound && writer.export.is_none() => {
            clean_up(writer, clusters, wanted).await?;
            say(&format!(
                "No MultiCluster of {wanted} is in these clusters and namespaces, so it is not protected there."
            ))?;
            // The name may be mistyped. A repeated run must succeed, so this is no error.
            let others = Survey::of(clusters).await.scenes;
            if !others.is_empty() {
                say(&format!("Still protected: {}.", listed(others.iter().map(|one| &one.view.callsign))))?;
            }
            return Ok(Exit::Success);
        }
        Err(stop) => return Err(stop),
    };
    let removal = Removal::plan(&scene, writer).await?;
    let database = match &removal.leader {
        Some(leader) => DatabaseRemoval::plan(&scene, &removal.members, leader)?,
        None => None,
    };
    if let Some(guard) = GuardRemoval::plan(&removal.members)? {
        if let Some(dir) = &writer.export {
            return guard.export(writer, dir).map(|()| Exit::Success);
        }
        guard.run(writer).await?;
        removal.refuse_if_moved().await?;
        if database.is_some() {
            // The primary may have failed during the rollout.
            let scene = Scene::look(clusters, Some(wanted)).await?;
            let mut members = Vec::new();
            for member in Member::all(&scene) {
                members.extend(member.read().await?.map(|state| (member, state)));
            }
            refuse_if_standby_is_needed(&scene, &members)?;
        }
    }
    if let Some(dir) = &writer.export {
        if let Some(database) = &database {
            return database.export(writer, dir).map(|()| Exit::Success);
        }
        if let Some((leader, state)) = removal.leader() {
            keep_reachable(writer, leader, state).await?;
        }
        return removal.export(dir).map(|()| Exit::Success);
    }
    removal.run(database.as_ref()).await?;
    let fleet = scene.view.callsign.parse().unwrap_or_else(|_| wanted.clone());
    clean_up(writer, clusters, &fleet).await?;
    removal.report().map(|()| Exit::Success)
}

struct Removal<'a> {
    writer: &'a WriterArgs,
    fleet: &'a str,
    members: Vec<(Member, State)>,
    /// `None`: `protect` stopped before anything was adopted.
    leader: Option<String>,
}

impl<'a> Removal<'a> {
    async fn plan(scene: &'a Scene, writer: &'a WriterArgs) -> Result<Self, Stop> {
        let (all, mut members) = (Member::all(scene), Vec::new());
        for member in &all {
            let state = member.state().await?;
            member.refuse_if_managed(&state, writer)?;
            members.push((member.clone(), state));
        }
        if let Some(others) = unlisted(&all, members.iter().map(|(_, state)| state)) {
            let exit = if scene.unreachable.is_empty() { Exit::Failure } else { Exit::Unreachable };
            return Err(Stop::new(
                exit,
                format!(
                    "{others} is a member too and could start the application, but its cluster was not given or is unreachable: add \
                 it with --context. If it is gone for good, first run flagship fleet forget for it"
                ),
            ));
        }
        let leader = match members.as_slice() {
            _ if members.iter().all(|(_, state)| has_adopted_nothing(state)) => None,
            [(last, state)] if state.is_terminating() && !state.status.inventory.is_empty() => {
                Some(last.name.clone())
            }
            _ => Some(scene.leader()?.name.clone()),
        };
        let removal = Self { writer, fleet: &scene.view.callsign, members, leader };
        if let Some((leader, state)) = removal.leader().filter(|(_, state)| !state.is_terminating()) {
            let is_applied = state
                .status
                .conditions
                .iter()
                .any(|one| one.type_ == "PayloadApplied" && one.status == "True");
            if !is_applied && !state.has(ADOPTING_ANNOTATION) {
                return Err(Stop::failure(format!(
                    "unprotecting now would leave the application incomplete, because the leader, {}, reports: \
                     {}. Run this command again when its PayloadApplied condition is True",
                    leader.name,
                    state.why_not(ConditionType::PayloadApplied)
                )));
            }
        }
        Ok(removal)
    }

    fn leader(&self) -> Option<&(Member, State)> {
        self.members.iter().find(|(member, _)| Some(&member.name) == self.leader.as_ref())
    }

    fn standbys(&self) -> impl Iterator<Item = &(Member, State)> {
        self.members.iter().filter(|(member, _)| Some(&member.name) != self.leader.as_ref())
    }

    /// After a failover during the guard's rollout, this plan would withdraw the new leader.
    async fn refuse_if_moved(&self) -> Result<(), Stop> {
        for (standby, _) in self.standbys() {
            if standby.read().await?.is_some_and(|state| state.status.leading) {
                return Err(moved(standby));
            }
        }
        Ok(())
    }

    async fn run(&self, database: Option<&DatabaseRemoval<'_>>) -> Result<(), Stop> {
        let writer = self.writer;
        for (standby, _) in self.standbys() {
            standby.update(writer, &json!({"spec": {"candidate": false}}), "may no longer take over").await?;
        }
        for (standby, _) in self.standbys() {
            self.wait_until_out_of_the_running(standby).await?;
        }
        if let Some(database) = database {
            database.run(writer).await?;
        }
        if let Some((leader, _)) = self.leader() {
            self.free_from_votes(leader).await?;
        }
        for (standby, _) in self.standbys() {
            // So that it also deletes the LoadBalancer Services that it has kept. Data is kept in any case.
            let deletes = json!({"spec": {"apply": {"deletionPolicy": "Delete"}}});
            writer
                .edit(&standby.cluster, &standby.named(), |live| {
                    match items(&live["status"]["inventory"]).next() {
                        None => Ok(Some(deletes.clone())),
                        Some(_) => Err(moved(standby)),
                    }
                })
                .await?;
            self.delete(standby).await?;
        }
        let Some((leader, _)) = self.leader() else { return Ok(()) };
        let Some(state) = leader.read().await? else { return Ok(()) };
        keep_reachable(writer, leader, &state).await?;
        let inventory = state.status.inventory.iter().map(|entry| ObjectId {
            group: entry.group.clone(),
            kind: entry.kind.clone(),
            namespace: entry.namespace.clone(),
            name: entry.name.clone(),
        });
        let mut metadata = supporting(&leader.owner, self.fleet, &format!("{}-unprotect", leader.owner.name));
        let is_local = state.object.spec.apply.kube_config.is_none();
        metadata["annotations"][ORPHANS_ANNOTATION] =
            ids_to_annotation(&Vec::from_iter(inventory.filter(|_| is_local)));
        writer
            .apply(&leader.cluster, &json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}))
            .await?;
        self.delete(leader).await
    }

    async fn wait_until_out_of_the_running(&self, standby: &Member) -> Result<(), Stop> {
        let is_out = async || match standby.read().await? {
            None => Ok(Ok(())),
            Some(state) if state.status.leading => Err(moved(standby)),
            Some(state) if !state.is_current() && !state.is_terminating() => {
                Ok(Err(state.why_not(ConditionType::Ready)))
            }
            Some(state) if !state.status.inventory.is_empty() => {
                Ok(Err("its daemon has not finished deleting the payload objects in this cluster".into()))
            }
            Some(state) if state.status.role.as_deref() == Some("Candidate") => {
                Ok(Err("its daemon has not withdrawn from the current leader election yet".into()))
            }
            Some(_) => Ok(Ok(())),
        };
        self.writer.wait(standby.context(), "this standby to become safe to remove", is_out).await
    }

    /// In Quorum mode the leader would stop the application as soon as too many voters have left.
    async fn free_from_votes(&self, leader: &Member) -> Result<(), Stop> {
        leader
            .update(
                self.writer,
                &json!({"spec": alone()}),
                "set to Availability mode and deletionPolicy Orphan, so that the application keeps running \
                 while the MultiClusters are deleted",
            )
            .await?;
        let is_free = async || {
            let Some(state) = leader.read().await?.filter(|state| !state.is_terminating()) else {
                return Ok(Ok(()));
            };
            let mode = state.status.configuration.as_ref().map(|configuration| configuration.mode.as_str());
            let is_free = state.is_current()
                && mode == Some("Availability")
                && state.status.replaced_configuration.is_none();
            Ok(match state.status.leading {
                true => is_free.then_some(()).ok_or_else(|| state.why_not(ConditionType::ConfigInForce)),
                false => Err(state.why_not(ConditionType::Leading)),
            })
        };
        let what = "the leader to switch to Availability mode, which keeps the application running when the \
             standbys are removed";
        self.writer.wait(leader.context(), what, is_free).await
    }

    async fn delete(&self, member: &Member) -> Result<(), Stop> {
        self.writer.delete(&member.cluster, &member.named()).await?;
        let is_gone = async || {
            Ok(member.read().await?.map_or(Ok(()), |state| Err(state.why_not(ConditionType::Ready))))
        };
        self.writer.wait(member.context(), "the MultiCluster to be deleted", is_gone).await?;
        self.writer.changed(member.context(), &format!("{} deleted", member.named()))
    }

    fn report(&self) -> Result<(), Stop> {
        if self.writer.dry_run {
            return say("Dry run: nothing was changed.");
        }
        for (standby, state) in self.standbys() {
            let kept = state
                .status
                .kept
                .iter()
                .filter(|kept| kept.kind != "Service")
                .map(|kept| format!("{} {}", kept.kind, kept.name));
            let kept = listed(kept);
            if !kept.is_empty() {
                say(&format!(
                    "{}: keeps {kept}, with the data from when the application ran there",
                    standby.context()
                ))?;
            }
        }
        say(&match &self.leader {
            Some(leader) => format!(
                "{} is no longer protected. It keeps running in {leader}, and nowhere else.",
                self.fleet
            ),
            None => format!(
                "{} is no longer protected. Nothing had been adopted, so the application was not touched.",
                self.fleet
            ),
        })
    }

    /// The first of two commits. The second deletes the files, and the daemons then keep the order themselves.
    fn export(&self, dir: &Path) -> Result<(), Stop> {
        let mut is_applied = true;
        for (member, state) in &self.members {
            let mut spec = alone();
            if Some(&member.name) != self.leader.as_ref() {
                spec["candidate"] = false.into();
            }
            let manifest = state.manifest(&spec);
            let mode = state.status.configuration.as_ref().map(|configuration| configuration.mode.as_str());
            is_applied &=
                manifest["spec"] == state.json["spec"] && state.is_current() && mode == Some("Availability");
            self.writer.export(
                dir,
                &member.name,
                &format!("{}.{}", member.owner.namespace, member.owner.name),
                &[manifest],
            )?;
        }
        say(match is_applied {
            true => {
                "The clusters already use the exported settings. Now delete the MultiCluster manifests \
                 from your Git repository. Once the MultiClusters are gone from the clusters, delete their \
                 payload and RBAC manifests too. The application keeps running where it is."
            }
            false => {
                "Do not delete the MultiClusters yet. Apply the exported files first, then run this command \
                 again to confirm that the clusters use them."
            }
        })
    }
}

/// The spec of a member that is about to be the last one.
fn alone() -> Value {
    let election = json!({"mode": "Availability", "voters": null, "leaseDuration": null, "stopGrace": null});
    json!({"election": election, "apply": {"deletionPolicy": "Orphan"}})
}

fn has_adopted_nothing(state: &State) -> bool {
    state.has(ADOPTING_ANNOTATION)
        && !state.status.leading
        && state.status.inventory.is_empty()
        && state.status.leader.is_none()
}

fn moved(member: &Member) -> Stop {
    Stop::failure(format!("{} has become the leader meanwhile: run the same command again", member.name))
}

/// Removes what supported those MultiClusters of the fleet that are gone.
async fn clean_up(writer: &WriterArgs, clusters: &ClusterArgs, fleet: &Callsign) -> Result<(), Stop> {
    let short = fleet.as_str().trim_start_matches(Callsign::RELATIVE);
    let kinds =
        [kind("v1", "Secret"), kind(RBAC, "RoleBinding"), kind(RBAC, "Role"), kind("v1", "ConfigMap")];
    for cluster in connect(clusters).await.into_iter().filter_map(|(_, cluster)| cluster.ok()) {
        let namespace = fleet
            .scope()
            .map(|(namespace, _)| namespace)
            .or(cluster.namespace.as_deref())
            .unwrap_or_default();
        let members = list(&cluster, &multiclusters(), namespace, "").await?;
        let members = members.iter().map(Named::of_manifest);
        let in_use: Vec<String> = members.map(|one| owner_label(&one.namespace, &one.name)).collect();
        for kind in &kinds {
            for object in list(&cluster, kind, namespace, SUPPORTS_LABEL).await? {
                let (name, of) =
                    (Named::of_manifest(&object), &object["metadata"]["annotations"][FLEET_ANNOTATION]);
                let is_in_use =
                    in_use.iter().any(|label| object["metadata"]["labels"][SUPPORTS_LABEL] == *label);
                let is_meant = *of == fleet.as_str() || *of == format!("{}/{short}", name.namespace);
                if is_meant && !is_in_use {
                    remove_marks(writer, &cluster, &object).await?;
                    writer.delete(&cluster, &name).await?;
                    if name.kind.kind != "ConfigMap" {
                        writer.changed(&cluster.context, &format!("{name} deleted"))?;
                    }
                }
            }
        }
    }
    Ok(())
}

/// A later MultiCluster of the same name would take marked objects for its own, and delete them if it were a standby.
async fn remove_marks(writer: &WriterArgs, cluster: &Cluster, record: &Value) -> Result<(), Stop> {
    let orphans = ids_in_annotation(record, ORPHANS_ANNOTATION);
    if orphans.is_empty() {
        return Ok(());
    }
    let (catalog, owner) = (catalog(cluster).await?, &record["metadata"]["labels"][SUPPORTS_LABEL]);
    for name in orphans.iter().filter_map(|id| locate(&catalog, id)) {
        let patch = |live: &Value| {
            Ok((live["metadata"]["labels"][MULTICLUSTER_LABEL] == *owner).then(|| unmarked(live)))
        };
        writer.edit(cluster, &name, patch).await?;
    }
    writer.changed(&cluster.context, "Flagship's labels and annotations removed from the application")
}

/// The daemon's fields go to kubectl, so that its server-side apply meets no conflict.
fn unmarked(live: &Value) -> Value {
    let mut managers: Vec<Value> = items(&live["metadata"]["managedFields"]).cloned().collect();
    if !managers.iter().any(|entry| entry["manager"] == "kubectl" && entry["operation"] == "Apply") {
        let own = managers
            .iter_mut()
            .filter(|entry| entry["manager"] == FIELD_MANAGER && entry["operation"] == "Apply");
        own.for_each(|entry| entry["manager"] = "kubectl".into());
    }
    let annotations = json!({TERM_ANNOTATION: null, APPLIED_ANNOTATION: null});
    json!({"metadata": {"labels": {MULTICLUSTER_LABEL: null}, "annotations": annotations, "managedFields": managers}})
}
