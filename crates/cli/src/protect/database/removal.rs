//! The database's part of `unprotect`: both copies keep running in their roles, and commits stop waiting for the standby.

use std::path::Path;

use flagship_k8s_api::ConditionType;
use flagship_payload::deployer;
use serde_json::json;

use super::export::service_file;
use super::{changes, patched, services};
use crate::application::member::{Member, State};
use crate::application::objects::{id_of, metadata};
use crate::exit::Stop;
use crate::install::objects::{Named, kind};
use crate::operator::scene::Scene;
use crate::protect::selection::unmarked;
use crate::status::view::DatabaseView;
use crate::writer::{WriterArgs, read, say};

/// The members that manage a database, the leader first.
pub(in crate::protect) struct DatabaseRemoval<'a> {
    members: Vec<&'a (Member, State)>,
    leader: &'a str,
}

fn has_database(state: &State) -> bool {
    !state.is_terminating() && (state.object.spec.database.is_some() || state.status.database.is_some())
}

/// Fails while the fleet depends on the standby: the removal withdraws it, and presents its copy as one to delete.
pub(in crate::protect) fn refuse_if_standby_is_needed(
    scene: &Scene,
    members: &[(Member, State)],
) -> Result<(), Stop> {
    let mut leaders = members.iter().map(|(_, state)| state).filter(|state| state.status.leading);
    let is_needed = |state: &State| {
        let database = &state.json["status"]["database"];
        let stopped = &database["commitsStopped"];
        // A pause or a timeout of 0s leaves the failover to a person.
        let is_down = stopped["reason"] == "PrimaryDown" || stopped["reason"] == "PrimaryBehind";
        stopped["failoverAt"].is_string() || (is_down && database["members"][1]["inSync"] == true)
    };
    if leaders.any(is_needed) {
        return Err(Stop::failure(
            "unprotecting now would cancel the database's failover: run this command again when commits have resumed",
        ));
    }
    match scene.view.database.as_ref().and_then(DatabaseView::ahead) {
        Some(alarm) => Err(Stop::failure(format!(
            "{alarm}. Unprotecting now could abandon the only complete copy. See what to do: flagship explain"
        ))),
        None => Ok(()),
    }
}

impl<'a> DatabaseRemoval<'a> {
    /// `None`: there is nothing to remove.
    pub(in crate::protect) fn plan(
        scene: &Scene,
        members: &'a [(Member, State)],
        leader: &'a str,
    ) -> Result<Option<Self>, Stop> {
        refuse_if_standby_is_needed(scene, members)?;
        let mut members: Vec<_> = members.iter().filter(|(_, state)| has_database(state)).collect();
        members.sort_by_key(|(member, _)| member.name != leader);
        for (member, state) in &members {
            if state.object.spec.suspend {
                return Err(Stop::failure(format!(
                    "{} is suspended, so it cannot stop commits from waiting for the other cluster: remove its \
                     spec.suspend first",
                    member.name
                )));
            }
            let set = state.status.configuration.as_ref().and_then(|config| config.in_sync.as_deref());
            if member.name == leader
                && set.is_some_and(|set| set.primary.member != leader || set.successor.is_some())
            {
                return Err(Stop::failure(
                    "the database's primary is moving: run this command again when it has arrived",
                ));
            }
        }
        Ok((!members.is_empty()).then_some(Self { members, leader }))
    }

    /// The standbys must be no candidates by now: one could start the application beside a read-only copy.
    pub(in crate::protect) async fn run(&self, writer: &WriterArgs) -> Result<(), Stop> {
        for (member, _) in &self.members {
            member
                .update(writer, &json!({"spec": {"database": null}}), "no longer manages the database")
                .await?;
        }
        for (member, _) in &self.members {
            let is_released = async || {
                let remains =
                    |state: &State| has_database(state) || !(state.is_current() || state.is_terminating());
                let state = member.read().await?.filter(remains);
                Ok(state.map_or(Ok(()), |state| Err(state.why_not(ConditionType::DatabaseInSync))))
            };
            writer
                .wait(member.context(), "commits to stop waiting for the other cluster", is_released)
                .await?;
        }
        say(&format!(
            "The database's primary stays in {}, and commits do not wait for the other copy. That remains a read-only \
             replica until you delete its Cluster.",
            self.leader
        ))
    }

    /// A commit of its own, because a synchronous database is invalid outside Quorum mode.
    pub(in crate::protect) fn export(&self, writer: &WriterArgs, dir: &Path) -> Result<(), Stop> {
        for (member, state) in &self.members {
            let mut spec = json!({"database": null});
            if member.name != self.leader {
                spec["candidate"] = false.into();
            }
            let file = format!("{}.{}", member.owner.namespace, member.owner.name);
            writer.export(dir, &member.name, &file, &[state.manifest(&spec)])?;
        }
        say(
            "Do not delete the MultiClusters yet: these files only stop commits from waiting for the other cluster. \
             Apply them, and run this command again. Keep the manifests of the Clusters.",
        )
    }
}

/// Gives the Service for clients a selector, because its endpoints are deleted with the leader's MultiCluster.
pub(in crate::protect) async fn keep_reachable(
    writer: &WriterArgs,
    leader: &Member,
    state: &State,
) -> Result<(), Stop> {
    let (cluster, namespace) = (&leader.cluster, &leader.owner.namespace);
    let named = |name: &str| Named::new(kind("v1", "Service"), namespace, name);
    for follow in &state.object.spec.follow {
        let name = named(&follow.service);
        let Some(service) = read(cluster, &name).await?.filter(services::is_generated) else { continue };
        let Some(local) = &follow.local else { continue };
        let Some(local) = read(cluster, &named(local)).await? else { continue };
        let patch = json!({"spec": {"selector": local["spec"]["selector"], "ports": services::ports(services::PORT)}});
        if let Some(dir) = &writer.export {
            let mut manifest = patched(&unmarked(&id_of(&service, namespace), &service), &patch);
            manifest["metadata"]["namespace"] = namespace.clone().into();
            writer.export(dir, &leader.name, &service_file(namespace, &follow.service), &[manifest])?;
        } else if let Some(tool) = deployer(&metadata(&service)) {
            say(&format!(
                "warning: {} manages {name}, which now needs the selector of the primary",
                tool.name
            ))?;
        } else if changes(&service, &patch) {
            let change = "selects the primary itself. In the other cluster it will have no endpoints";
            writer.patch(cluster, &name, &kube::api::Patch::Merge(&patch), change).await?;
        }
    }
    Ok(())
}
