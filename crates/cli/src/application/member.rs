//! The MultiCluster of an application in one cluster: editing it, and waiting for what its daemon makes of that.

use std::time::Duration;

use flagship_k8s_api::internal::{MultiCluster, MultiClusterStatus};
use flagship_k8s_api::{ConditionType, MemberStatus, conditions};
use flagship_payload::{GroupKind, Owner, PodReason, Readiness, assess, deployer};
use json_patch::merge;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::objects::{listed, metadata};
use crate::cluster::Cluster;
use crate::connect::settings::WITNESS;
use crate::exit::{Exit, Stop};
use crate::install::objects::{Named, kind, multiclusters, selector};
use crate::operator::scene::Scene;
use crate::style::printable;
use crate::writer::{Polled, WriterArgs, list, read};

/// Annotation: `protect` has not finished. Until then only the founder may lead.
pub(crate) const ADOPTING_ANNOTATION: &str = "kube-vip.io/adopting";
/// Annotation: the objects that the application needs and `protect` has kept out of its payload.
pub(crate) const LEFT_OUT_ANNOTATION: &str = "kube-vip.io/left-out";
/// Annotation: the objects that `payload apply` has changed here, and not yet in all other members.
pub(crate) const UNRELEASED_ANNOTATION: &str = "kube-vip.io/unreleased";

/// A failure that lasts this long is final. A new permission or Secret takes the daemon a few seconds to notice.
const FINAL_AFTER: Duration = Duration::from_secs(15);

#[derive(Clone)]
pub(crate) struct Member {
    pub(crate) cluster: Cluster,
    /// Its name in the fleet.
    pub(crate) name: String,
    pub(crate) owner: Owner,
}

/// A member's MultiCluster at one moment.
pub(crate) struct State {
    pub(crate) json: Value,
    pub(crate) object: MultiCluster,
    pub(crate) status: MultiClusterStatus,
}

impl State {
    /// Whether the status is about the present spec.
    pub(crate) fn is_current(&self) -> bool {
        self.status.observed_generation >= self.object.metadata.generation
    }

    pub(crate) fn is_terminating(&self) -> bool {
        self.object.metadata.deletion_timestamp.is_some()
    }

    /// Whether the guard is on, or not completely removed yet.
    pub(crate) fn uses_guard(&self) -> bool {
        self.object.spec.election.guard || self.status.guard.is_some()
    }

    pub(crate) fn has(&self, annotation: &str) -> bool {
        self.json["metadata"]["annotations"][annotation].is_string()
    }

    /// The reason, if the condition is true of the present spec.
    pub(crate) fn holds(&self, which: ConditionType) -> Option<&str> {
        let condition = conditions::get(&self.status.conditions, which)?;
        let is_current =
            self.is_current() && condition.observed_generation >= self.object.metadata.generation;
        (condition.status == "True" && is_current).then_some(&condition.reason)
    }

    /// What it says of a condition that is waited for.
    pub(crate) fn why_not(&self, which: ConditionType) -> String {
        let condition = conditions::get(&self.status.conditions, which).filter(|_| self.is_current());
        condition
            .map_or("its daemon has not processed the MultiCluster yet".into(), |one| one.message.clone())
    }

    /// The MultiCluster as a manifest, with this merge patch of its spec.
    pub(crate) fn manifest(&self, spec: &Value) -> Value {
        let id = super::objects::id_of(&self.json, "");
        let mut manifest = flagship_payload::export(&id, &self.json);
        manifest["metadata"]["namespace"] = id.namespace.into();
        manifest["metadata"].as_object_mut().map(|metadata| metadata.remove("finalizers"));
        if let Some(annotations) = manifest["metadata"].get_mut("annotations").and_then(Value::as_object_mut)
        {
            // The daemon's own notes, and commands that it would carry out again.
            let kept = [
                ADOPTING_ANNOTATION,
                LEFT_OUT_ANNOTATION,
                UNRELEASED_ANNOTATION,
                flagship_k8s_api::PRIORITY_ANNOTATION,
                flagship_k8s_api::FAILBACK_JOB_WAIT_ANNOTATION,
            ];
            annotations.retain(|key, _| !key.starts_with("kube-vip.io/") || kept.contains(&key.as_str()));
        }
        merge(&mut manifest["spec"], spec);
        manifest
    }
}

impl Member {
    /// The members of a fleet that are in the clusters given.
    pub(crate) fn all(scene: &Scene) -> Vec<Self> {
        // A second object that was refused the callsign is no member.
        let members = scene
            .found
            .iter()
            .filter(|one| scene.find(&one.name).is_some_and(|first| std::ptr::eq(first, *one)));
        let member = |one: &crate::operator::scene::Found| Self {
            cluster: one.cluster.clone(),
            name: one.name.clone(),
            owner: Owner { namespace: one.namespace.clone(), name: one.object.clone() },
        };
        members.map(member).collect()
    }

    pub(crate) fn context(&self) -> &str {
        &self.cluster.context
    }

    pub(crate) fn named(&self) -> Named {
        Named::new(multiclusters(), &self.owner.namespace, &self.owner.name)
    }

    /// `None` if there is no such MultiCluster.
    pub(crate) async fn read(&self) -> Result<Option<State>, Stop> {
        let Some(json) = read(&self.cluster, &self.named()).await? else { return Ok(None) };
        let object: MultiCluster = serde_json::from_value(json.clone()).map_err(|error| {
            Stop::failure(printable(&format!("{}: cannot read {}: {error}", self.context(), self.named())))
        })?;
        Ok(Some(State { json, status: object.status.clone().unwrap_or_default(), object }))
    }

    pub(crate) async fn state(&self) -> Result<State, Stop> {
        let gone = || {
            Stop::new(
                Exit::NotFound,
                format!("{}: {} was deleted while this command was running", self.context(), self.named()),
            )
        };
        self.read().await?.ok_or_else(gone)
    }

    /// Applies a merge patch, and reports it unless it changes nothing. `change` continues a sentence about the object.
    pub(crate) async fn update(&self, writer: &WriterArgs, patch: &Value, change: &str) -> Result<(), Stop> {
        let if_needed = |live: &Value| {
            let mut patched = live.clone();
            merge(&mut patched, patch);
            Ok((without_empty(&patched) != without_empty(live)).then(|| patch.clone()))
        };
        match writer.edit(&self.cluster, &self.named(), if_needed).await? {
            Some(_) => writer.changed(self.context(), &format!("{} {change}", self.named())),
            None => Ok(()),
        }
    }

    /// An edit of a MultiCluster that comes from Git would be reverted.
    pub(crate) fn refuse_if_managed(&self, state: &State, writer: &WriterArgs) -> Result<(), Stop> {
        match deployer(&metadata(&state.json)).filter(|_| writer.export.is_none()) {
            None => Ok(()),
            Some(tool) => Err(Stop::failure(printable(&format!(
                "{}: {} manages {} and would undo the change: add --export DIR and commit the files",
                self.context(),
                tool.name,
                self.named()
            )))),
        }
    }

    /// Waits until this leader's payload has been ready for `stable`.
    pub(crate) async fn wait_until_serving(
        &self,
        writer: &WriterArgs,
        what: &str,
        stable: Duration,
    ) -> Result<(), Stop> {
        let (mut ready_since, mut failing_since, mut has_led) = (None, None, false);
        let poll = async || {
            let state = self.state().await?;
            if let Some(leader) =
                state.status.leader.as_ref().filter(|leader| **leader != self.name && has_led)
            {
                return Err(Stop::failure(format!(
                    "{}: stopped waiting for the payload here, because {leader} became the leader meanwhile",
                    self.context()
                )));
            }
            has_led |= state.status.leading;
            let readiness = self.readiness(&state).await?;
            if !matches!(readiness, Readiness::Ready) {
                ready_since = None;
            }
            if !matches!(readiness, Readiness::Failed(_)) {
                failing_since = None;
            }
            match readiness {
                Readiness::Ready if ready_since.get_or_insert_with(Instant::now).elapsed() >= stable => {
                    Ok(Ok(()))
                }
                Readiness::Ready => Ok(Err(format!(
                    "the payload is ready; checking that it stays ready for {}",
                    flagship_types::format_duration(stable)
                ))),
                Readiness::Failed(why) => self.unless_final(&mut failing_since, why),
                Readiness::InProgress(why) => Ok(Err(why)),
            }
        };
        writer.wait(self.context(), what, poll).await
    }

    async fn readiness(&self, state: &State) -> Result<Readiness, Stop> {
        if state.holds(ConditionType::Stalled).is_some() {
            return Ok(Readiness::Failed(state.why_not(ConditionType::Stalled)));
        }
        let silent = state.object.spec.election.voters.iter().filter(|voter| {
            !state.status.members.iter().any(|row| row.name == **voter && row.state == "Alive")
        });
        let silent = listed(silent);
        if state.has(ADOPTING_ANNOTATION)
            && state.is_current()
            && state.status.leader.is_none()
            && !silent.is_empty()
        {
            // The daemon's own advice is for voters that are lost, and not for those that are starting.
            return Ok(Readiness::InProgress(format!(
                "a new fleet needs all its voters to elect its first leader, and this member is not \
                 connected to {silent} yet"
            )));
        }
        if state.holds(ConditionType::PayloadApplied).is_none() {
            return Ok(Readiness::InProgress(state.why_not(ConditionType::Ready)));
        }
        let is_ready = state.holds(ConditionType::Ready) == Some("Leading");
        // The status may lag, and does not tell a slow rollout from one that has given up.
        let workloads = state.status.inventory.iter().filter(|entry| entry.group == "apps");
        for entry in workloads.filter(|_| state.object.spec.apply.kube_config.is_none()) {
            let name = Named::new(
                kind(&format!("apps/{}", entry.version), &entry.kind),
                &entry.namespace,
                &entry.name,
            );
            let Some(live) = read(&self.cluster, &name).await? else { continue };
            let idle = live["spec"]["paused"] == true;
            match assess(&GroupKind { group: entry.group.clone(), kind: entry.kind.clone() }, &live) {
                Readiness::Failed(why) => {
                    let cause = self.pod_failure(&name, &live).await.unwrap_or_default();
                    return Ok(Readiness::Failed(format!("{name}: {why}{cause}")));
                }
                Readiness::InProgress(why) if let Some(cause) = self.pod_failure(&name, &live).await => {
                    return Ok(Readiness::InProgress(format!("{name}: {why}{cause}")));
                }
                Readiness::InProgress(why) if is_ready && !idle => {
                    return Ok(Readiness::InProgress(format!("{name}: {why}")));
                }
                Readiness::InProgress(_) | Readiness::Ready => {}
            }
        }
        Ok(if is_ready {
            Readiness::Ready
        } else {
            Readiness::InProgress(state.why_not(ConditionType::Ready))
        })
    }

    /// Why a pod of the workload fails, in parentheses, if that can be read.
    async fn pod_failure(&self, workload: &Named, live: &Value) -> Option<String> {
        let selector = selector(&live["spec"]["selector"])?.to_string();
        let pods = list(&self.cluster, &kind("v1", "Pod"), &workload.namespace, &selector).await.ok()?;
        let reason = pods
            .iter()
            .filter(|pod| !flagship_payload::GuardTrial::is_pod(pod))
            .filter_map(PodReason::of)
            .find(|reason| reason.is_failure)?;
        Some(format!(" ({})", reason.text))
    }

    /// Waits until this standby has checked its payload and found that it could run it.
    pub(crate) async fn wait_until_standing_by(&self, writer: &WriterArgs) -> Result<(), Stop> {
        let mut failing_since = None;
        let poll = async || {
            let state = self.state().await?;
            if state.holds(ConditionType::Stalled).is_some() {
                return self.unless_final(&mut failing_since, state.why_not(ConditionType::Stalled));
            }
            failing_since = None;
            Ok(state.holds(ConditionType::Ready).map(drop).ok_or_else(|| state.why_not(ConditionType::Ready)))
        };
        writer.wait(self.context(), "the standby to be ready", poll).await
    }

    fn unless_final(&self, since: &mut Option<Instant>, why: String) -> Polled<()> {
        match since.get_or_insert_with(Instant::now).elapsed() >= FINAL_AFTER {
            true => Err(Stop::failure(printable(&format!("{}: {why}", self.context())))),
            false => Ok(Err(why)),
        }
    }
}

/// A patch that removes a field from a map that is not there leaves an empty map, which means the same.
fn without_empty(value: &Value) -> Value {
    let Some(fields) = value.as_object() else { return value.clone() };
    let fields = fields.iter().map(|(key, field)| (key.clone(), without_empty(field)));
    fields.filter(|(_, field)| *field != json!({})).collect()
}

/// The members that these know of, that could run the payload, and that are in none of the clusters given.
pub(crate) fn unlisted<'a>(
    members: &[Member],
    states: impl IntoIterator<Item = &'a State>,
) -> Option<String> {
    let rows: Vec<&MemberStatus> = states.into_iter().flat_map(|state| &state.status.members).collect();
    // A daemon that has just taken over lists no roles yet.
    let is_witness =
        |name: &str| match rows.iter().filter(|row| row.name == name).find_map(|row| row.role.as_deref()) {
            Some(role) => role == "Witness",
            None => name == WITNESS,
        };
    let present = rows.iter().filter(|row| row.state != "Left").map(|row| row.name.as_str());
    let mut names: Vec<&str> = present
        .filter(|name| !is_witness(name) && members.iter().all(|member| member.name != *name))
        .collect();
    names.sort_unstable();
    names.dedup();
    (!names.is_empty()).then(|| listed(names))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(members: &Value) -> State {
        let json = json!({"metadata": {}, "spec": {}, "status": {"members": members}});
        let object: MultiCluster = serde_json::from_value(json.clone()).unwrap();
        State { json, status: object.status.clone().unwrap(), object }
    }

    #[test]
    fn a_witness_is_not_missed_even_where_its_role_is_unknown() {
        let row = |name: &str, role: Option<&str>| json!({"name": name, "state": "Alive", "role": role});
        let restarted = state(&json!([row("judge", None), row("witness", None), row("west", None)]));
        let informed = state(&json!([row("judge", Some("Witness")), {"name": "north", "state": "Left"}]));
        assert_eq!(unlisted(&[], [&restarted, &informed]).as_deref(), Some("west"));
        assert_eq!(
            unlisted(&[], [&state(&json!([row("witness", Some("Standby"))]))]).as_deref(),
            Some("witness")
        );
    }
}
