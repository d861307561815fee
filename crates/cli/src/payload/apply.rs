//! `flagship payload apply`: releases a change to the leader, and to the standbys once it has worked there. A failover in
//! between starts the last good release.

use std::collections::BTreeSet;
use std::path::Path;

use flagship_k8s_api::MULTICLUSTER_LABEL;
use flagship_payload::{Change, ObjectId};
use json_patch::merge;
use serde_json::{Value, json};

use super::args::ApplyArgs;
use super::text::text;
use super::{diff, files};
use crate::application::member::{LEFT_OUT_ANNOTATION, Member, State, UNRELEASED_ANNOTATION, unlisted};
use crate::application::objects::{
    catalog, id_of, ids_in_annotation, ids_to_annotation, itemized, listed, locate,
};
use crate::application::permissions;
use crate::application::release::{Release, remove_unused};
use crate::exit::{Exit, Stop};
use crate::operator::scene::Scene;
use crate::out::print;
use crate::style::{Style, printable};
use crate::writer::{WriterArgs, read, say};

/// A member, with the payload that it has and the one that it is to get.
struct Update {
    member: Member,
    state: State,
    old: Release,
    new: Release,
}

struct Rollout<'a> {
    args: &'a ApplyArgs,
    scene: Scene,
    leader: Update,
    standbys: Vec<Update>,
    /// The objects in which the standbys follow the leader. In all others they may differ.
    released: BTreeSet<ObjectId>,
    /// Members whose cluster is unreachable.
    absent: Option<String>,
}

pub(super) async fn run(args: &ApplyArgs) -> Result<Exit, Stop> {
    let manifests = read_files(args)?;
    let mut clusters = args.fleet.clusters.clone();
    let named = manifests.iter().find_map(|manifest| manifest["metadata"]["namespace"].as_str());
    if clusters.namespace.is_none()
        && !clusters.all_namespaces
        && args.fleet.fleet.as_ref().is_none_or(|fleet| !fleet.is_scoped())
    {
        clusters.namespace = named.map(Into::into);
    }
    let scene = Scene::look(&clusters, args.fleet.fleet.as_ref()).await?;
    let mut rollout = Rollout::read(args, scene).await?;
    match args.rollback {
        true => rollout.plan_rollback()?,
        false => rollout.plan(manifests)?,
    }
    rollout.check().await?;
    match &args.writer.export {
        Some(dir) => rollout.export(dir).await.map(|()| Exit::Success),
        None => rollout.run().await,
    }
}

fn read_files(args: &ApplyArgs) -> Result<Vec<Value>, Stop> {
    let manifests = files::manifests(&args.files, args.recursive)?;
    if let Some(member) = manifests.iter().find(|manifest| manifest.kind == "MultiCluster") {
        return Err(Stop::new(
            Exit::Usage,
            format!("{} is a MultiCluster: give the application's manifests instead", member.place),
        ));
    }
    Ok(manifests.into_iter().map(|manifest| Value::Object(manifest.body)).collect())
}

impl<'a> Rollout<'a> {
    async fn read(args: &'a ApplyArgs, scene: Scene) -> Result<Self, Stop> {
        let (members, leads) = (Member::all(&scene), scene.leader()?.name.clone());
        let mut standbys = Vec::new();
        for member in members.clone() {
            let state = member.state().await?;
            member.refuse_if_managed(&state, &args.writer)?;
            let old = Release::read(&member.cluster, &member.owner, &state.object.spec).await?;
            standbys.push(Update { member, state, new: old.clone(), old });
        }
        let released = standbys
            .iter()
            .flat_map(|one| ids_in_annotation(&one.state.json, UNRELEASED_ANNOTATION))
            .collect();
        let at = standbys.iter().position(|one| one.member.name == leads);
        let leader = standbys.remove(
            at.ok_or_else(|| Stop::failure("the leader changed while this command ran: run it again"))?,
        );
        let absent = unlisted(&members, standbys.iter().chain([&leader]).map(|one| &one.state));
        if let Some(others) = absent.as_ref().filter(|_| scene.unreachable.is_empty()) {
            return Err(Stop::new(
                Exit::Usage,
                format!(
                    "{others} would miss the release, because the selected clusters do not cover the whole \
                     fleet: add every member's cluster with --context"
                ),
            ));
        }
        if leader.state.object.spec.suspend {
            return Err(Stop::failure(format!(
                "the leader {leads} is suspended and applies nothing: remove its spec.suspend first"
            )));
        }
        Ok(Self { args, scene, leader, standbys, released, absent })
    }

    fn plan(&mut self, manifests: Vec<Value>) -> Result<(), Stop> {
        let Update { member, state, old, new } = &mut self.leader;
        let (namespace, left_out) =
            (&member.owner.namespace, ids_in_annotation(&state.json, LEFT_OUT_ANNOTATION));
        let mut given = BTreeSet::new();
        for manifest in manifests {
            let id = id_of(&manifest, namespace);
            let is_own_namespace = id.kind == "Namespace" && id.name == *namespace && old.get(&id).is_none();
            if let Some(source) = old.source_of(&id) {
                return Err(Stop::failure(printable(&format!(
                    "{id} is stored in {source}, which this command does not modify: edit it there"
                ))));
            } else if left_out.contains(&id) || is_own_namespace {
                say(&format!(
                    "warning: {} {} is not part of the payload and is skipped: apply it with kubectl in each cluster",
                    id.kind, id.name
                ))?;
            } else if given.insert(id.clone()) {
                new.set(&id, Some(manifest));
            } else {
                return Err(Stop::failure(printable(&format!("{id} is in the files twice: remove one"))));
            }
        }
        if !given.is_empty()
            && old.ids().next().is_some()
            && old.ids().all(|id| !given.contains(id))
            && self.args.fleet.fleet.is_none()
        {
            let fleet = &self.scene.view.callsign;
            return Err(Stop::new(
                Exit::Usage,
                format!(
                    "none of the objects in these files is in the payload of fleet {fleet}, so it may be \
                     the wrong fleet: to add them anyway, name it with --fleet"
                ),
            ));
        }
        if self.args.prune {
            old.ids().filter(|id| !given.contains(id)).for_each(|id| new.set(id, None));
        }
        let needed = new.dependencies(namespace);
        let removed = listed(needed.iter().filter(|id| old.get(id).is_some() && new.get(id).is_none()));
        if !removed.is_empty() {
            return Err(Stop::failure(printable(&format!(
                "--prune would remove {removed}, which the application still uses: add the missing \
                 manifests to the files, or omit --prune"
            ))));
        }
        let unfinished = self.standbys.iter().find(|one| one.state.has(UNRELEASED_ANNOTATION));
        if let Some(other) = unfinished.filter(|_| old != new && !state.has(UNRELEASED_ANNOTATION)) {
            return Err(Stop::failure(self.scene.hints.complete(&format!(
                "standby {} still stores a payload update that was interrupted while it was the leader. \
                 First replace that update with the current leader's payload, which keeps running \
                 unchanged: flagship payload apply --rollback",
                other.member.name
            ))));
        }
        self.released.extend(given.into_iter().chain(old.changed(new)));
        self.follow_the_leader();
        Ok(())
    }

    fn plan_rollback(&mut self) -> Result<(), Stop> {
        let (leader, released) = (&mut self.leader, &self.released);
        // After a failover it is the leader that has the last good release.
        if leader.state.has(UNRELEASED_ANNOTATION) {
            let differs = |one: &&Update| released.iter().any(|id| one.old.get(id) != leader.old.get(id));
            let finished = || self.standbys.iter().filter(|one| !one.state.has(UNRELEASED_ANNOTATION));
            // None differs once an interrupted rollback has reached the leader.
            let good = finished().find(differs).or(finished().next());
            let good = good.ok_or_else(|| {
                Stop::failure(
                    "cannot roll back, because no reachable standby has an earlier release: apply the \
                     earlier manifests instead",
                )
            })?;
            released.iter().for_each(|id| leader.new.set(id, good.old.get(id).cloned()));
        } else if released.is_empty() {
            say(
                "No release has failed or is unfinished, so there is nothing to roll back. To return to an \
                 earlier version, apply its manifests.",
            )?;
        }
        self.follow_the_leader();
        Ok(())
    }

    fn follow_the_leader(&mut self) {
        for standby in &mut self.standbys {
            self.released.iter().for_each(|id| standby.new.set(id, self.leader.new.get(id).cloned()));
        }
    }

    /// Prints the leader's diff, and fails if any cluster would refuse its new payload.
    async fn check(&self) -> Result<(), Stop> {
        for update in self.standbys.iter().chain([&self.leader]).filter(|_| !self.args.take_over) {
            update.refuse_takeovers().await?;
        }
        // A rollback must stay possible.
        for update in self.standbys.iter().chain([&self.leader]).filter(|_| !self.args.rollback) {
            update.refuse_unguardable().await?;
        }
        let changes = self.leader.dry_run().await?;
        print(&text(&changes, Style::detect())?)?;
        if changes.changes.is_empty() {
            say(&format!("{}: this release changes no running objects", self.leader.member.context()))?;
        }
        let is_configuration = |change: &Change| ["ConfigMap", "Secret"].contains(&change.id.kind.as_str());
        if !changes.changes.is_empty() && changes.changes.iter().all(is_configuration) {
            say("This release changes only ConfigMaps or Secrets, so no pod restarts. Pods that read them \
                 at startup keep the old values until their next rollout.")?;
        }
        for standby in self.standbys.iter().filter(|one| one.old != one.new) {
            standby.dry_run().await?;
        }
        Ok(())
    }

    async fn run(&self) -> Result<Exit, Stop> {
        let (writer, fleet, leader) = (&self.args.writer, &self.scene.view.callsign, &self.leader);
        let is_behind = |one: &Update| one.old != one.new || one.state.has(UNRELEASED_ANNOTATION);
        let is_pending = is_behind(leader) || self.standbys.iter().any(is_behind) || self.absent.is_some();
        if is_pending {
            leader.store(writer, fleet, &ids_to_annotation(&self.released)).await?;
            let rolled_out =
                leader.member.wait_until_serving(writer, "the rollout", self.args.min_ready).await;
            rolled_out.map_err(|stop| self.failed(&stop))?;
            if !writer.dry_run {
                say(&format!("{}: the rollout succeeded", leader.member.context()))?;
            }
        }
        for standby in self.standbys.iter().filter(|one| is_behind(one)) {
            standby.store(writer, fleet, &Value::Null).await?;
        }
        if let Some(absent) = &self.absent {
            return Err(Stop::new(
                Exit::Unreachable,
                format!(
                    "{absent} is unreachable and keeps the previous release: run this again when it is back"
                ),
            ));
        }
        if writer.dry_run {
            return say("Dry run: nothing was changed.").map(|()| Exit::Success);
        }
        let finished = json!({"metadata": {"annotations": {UNRELEASED_ANNOTATION: null}}});
        writer
            .edit(
                &leader.member.cluster,
                &leader.member.named(),
                |_| Ok(is_pending.then(|| finished.clone())),
            )
            .await?;
        for Update { member, .. } in self.standbys.iter().chain([leader]) {
            remove_unused(writer, &member.cluster, &member.owner, &member.state().await?.object.spec).await?;
        }
        for standby in &self.standbys {
            let has_it = |stop: Stop| {
                Stop::new(
                    stop.exit,
                    format!(
                        "all members have the release, but a standby cannot take over.\n{}",
                        stop.message
                    ),
                )
            };
            standby.member.wait_until_standing_by(writer).await.map_err(has_it)?;
        }
        say(&format!("All members of {fleet} have this release.")).map(|()| Exit::Success)
    }

    fn failed(&self, stop: &Stop) -> Stop {
        let finished = self.standbys.iter().filter(|one| !one.state.has(UNRELEASED_ANNOTATION));
        let standbys = listed(finished.map(|one| &one.member.name));
        let kept = if standbys.is_empty() {
            String::new()
        } else {
            format!(" The last good release is kept in {standbys}.")
        };
        let hints = self.scene.hints.of_fleet(Some(&self.scene.view.callsign));
        let remedy = hints.complete("Apply a fix, or undo the release: flagship payload apply --rollback");
        Stop::new(
            stop.exit,
            format!(
                "{}\nThe release has not succeeded in {}.{kept}\n{remedy}",
                stop.message, self.leader.member.name
            ),
        )
    }

    /// Two commits: the standbys' files are written once the leader has the release and it has succeeded.
    async fn export(&self, dir: &Path) -> Result<(), Stop> {
        let (writer, fleet, leader) = (&self.args.writer, &self.scene.view.callsign, &self.leader);
        if leader.old != leader.new {
            leader.export(writer, dir, fleet, &ids_to_annotation(&self.released)).await?;
            return say("Apply the leader's files, then run this command again. It writes the standbys' \
                        files once the leader's rollout has succeeded.");
        }
        leader.member.wait_until_serving(writer, "the rollout", self.args.min_ready).await?;
        for update in self.standbys.iter().chain([leader]) {
            update.export(writer, dir, fleet, &Value::Null).await?;
        }
        say("The rollout has succeeded. Apply these files, which bring the release to the standbys.")
    }
}

impl Update {
    /// With `spec.apply.force` the daemon would adopt an object of the same name, and delete it in the next move.
    async fn refuse_takeovers(&self) -> Result<(), Stop> {
        let Member { cluster, owner, .. } = &self.member;
        let apply = &self.state.object.spec.apply;
        let added: Vec<_> = self.new.ids().filter(|id| self.old.get(id).is_none()).collect();
        if !apply.force || apply.kube_config.is_some() || added.is_empty() {
            return Ok(());
        }
        let catalog = catalog(cluster).await?;
        for name in added.into_iter().filter_map(|id| locate(&catalog, id)) {
            let live = read(cluster, &name).await?;
            if live.is_some_and(|live| live["metadata"]["labels"][MULTICLUSTER_LABEL] != *owner.label()) {
                return Err(Stop::failure(format!(
                    "{}: {name} already exists outside the payload. This release would adopt it, and the \
                     next failover or switchover could then delete it. If nothing else uses it, add \
                     --take-over",
                    cluster.context
                )));
            }
        }
        Ok(())
    }

    /// The daemon would run such a workload unguarded. One that could not be guarded before may still be updated.
    async fn refuse_unguardable(&self) -> Result<(), Stop> {
        let (Member { cluster, owner, .. }, spec) = (&self.member, &self.state.object.spec);
        if !spec.election.guard || spec.apply.kube_config.is_some() || self.old == self.new {
            return Ok(());
        }
        let before = self.old.guard_obstacles(cluster, owner).await.unwrap_or_default();
        let mut added = self.new.guard_obstacles(cluster, owner).await?;
        added.retain(|id, _| !before.contains_key(id));
        if added.is_empty() {
            return Ok(());
        }
        Err(Stop::failure(format!(
            "{}: spec.election.guard is true, but this release would run unguarded pods; nothing was changed:{}",
            cluster.context,
            itemized(added.values().flatten())
        )))
    }

    async fn dry_run(&self) -> Result<flagship_payload::Changes, Stop> {
        let Member { cluster, owner, .. } = &self.member;
        let changes = diff::of_member(cluster, owner, &self.state.object, self.new.texts()?).await;
        changes.map_err(|stop| {
            Stop::new(
                stop.exit,
                format!(
                    "{} would refuse the release; nothing was changed:\n{}",
                    cluster.context, stop.message
                ),
            )
        })
    }

    /// A Role for kinds that are new to an application that `protect` has set up. Others have their own arrangements.
    async fn role(&self, fleet: &str) -> Result<Vec<Value>, Stop> {
        let managers = crate::install::objects::items(&self.state.json["metadata"]["managedFields"]);
        let wrote_callsign = |entry: &Value| {
            entry["manager"] == crate::writer::FIELD_MANAGER
                && entry["fieldsV1"]["f:spec"]["f:callsign"].is_object()
        };
        let has_new_kind =
            self.new.ids().any(|id| self.old.ids().all(|old| old.group_kind() != id.group_kind()));
        if !has_new_kind || !managers.into_iter().any(wrote_callsign) {
            return Ok(Vec::new());
        }
        permissions::role(&*catalog(&self.member.cluster).await?, &self.member.owner, fleet, self.new.ids())
    }

    /// One write switches the payload and records what is unreleased.
    async fn store(&self, writer: &WriterArgs, fleet: &str, unreleased: &Value) -> Result<(), Stop> {
        let Member { cluster, owner, .. } = &self.member;
        let mut patch = json!({"metadata": {"annotations": {UNRELEASED_ANNOTATION: unreleased}}});
        let changed = self.old.changed(&self.new);
        if !changed.is_empty() {
            permissions::grant(writer, cluster, &self.role(fleet).await?).await?;
            patch["spec"] = self.new.store(writer, cluster, owner, fleet).await?;
        }
        let unless_edited = |live: &Value| {
            let is_same = ["payload", "payloadFrom"].iter().all(|field| {
                [&self.state.json["spec"], &patch["spec"]]
                    .iter()
                    .any(|spec| live["spec"][field] == spec[field])
            });
            let edited = || {
                Stop::failure(format!(
                    "{}: somebody else changed the payload meanwhile: run this again",
                    cluster.context
                ))
            };
            is_same.then(|| Some(patch.clone())).ok_or_else(edited)
        };
        writer.edit(cluster, &self.member.named(), unless_edited).await?;
        if changed.is_empty() {
            return Ok(());
        }
        writer.changed(
            &cluster.context,
            &format!(
                "payload updated: {}",
                listed(changed.iter().map(|id| format!(
                    "{} {}{}",
                    id.kind,
                    id.name,
                    if self.new.get(id).is_none() { " (removed)" } else { "" }
                )))
            ),
        )
    }

    async fn export(
        &self,
        writer: &WriterArgs,
        dir: &Path,
        fleet: &str,
        unreleased: &Value,
    ) -> Result<(), Stop> {
        let Member { name, owner, cluster } = &self.member;
        let (payload, secret) = self.new.exported(owner, fleet)?;
        let file = format!("{}.{}", owner.namespace, owner.name);
        let ids = self.old.ids().chain(self.new.ids());
        let role = permissions::role(&*catalog(cluster).await?, owner, fleet, ids)?;
        writer.export(dir, name, &format!("{file}.rbac"), &role)?;
        let mut member = self.state.manifest(&payload);
        merge(&mut member["metadata"], &json!({"annotations": {UNRELEASED_ANNOTATION: unreleased}}));
        writer.export(dir, name, &file, &Vec::from_iter([member].into_iter().chain(secret)))
    }
}
