//! `flagship database rewind` and `rebuild`: halt a copy that cannot follow, check again, discard its data, and wait for it.

mod rebuild;
mod rewind;
mod safety;

use flagship_database::{Names, Probe};
use flagship_k8s_api::Durability;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::args::{DatabaseCommand, RepairArgs};
use super::scene::{Found, Scene};
use crate::database::Database;
use crate::exit::{Exit, Stop};
use crate::hints::quoted;
use crate::install::objects::items;
use crate::out::regardless;
use crate::writer::{Polled, poll_for, request};

/// Not the daemon's, which would lift the halt.
const FIELD_MANAGER: &str = "flagship-repair";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Method {
    Rewind,
    Rebuild,
}

struct Repair<'a> {
    method: Method,
    args: &'a RepairArgs,
    scene: &'a Scene,
    leader: &'a Found,
    primary: Database<'a>,
    /// The one to repair.
    copy: Database<'a>,
}

pub(crate) async fn run(command: &DatabaseCommand) -> Result<Exit, Stop> {
    let (method, args) = match command {
        DatabaseCommand::Rewind(args) => (Method::Rewind, args),
        DatabaseCommand::Rebuild(args) => (Method::Rebuild, args),
    };
    let scene = &Scene::look(&args.fleet.clusters, args.fleet.fleet.as_ref()).await?;
    let (leader, member) = safety::members(scene, args.member.as_str())?;
    let (primary, copy) = (open(scene, leader, member).await?, open(scene, member, leader).await?);
    let repair = Repair { method, args, scene, leader, primary, copy };
    let (object, _) = repair.check(scene).await?;
    repair.confirm()?;
    match method {
        Method::Rewind => regardless(repair.rewind(&object)).await?,
        Method::Rebuild => regardless(repair.rebuild(&object)).await?,
    }
    repair.await_replication().await.map(|()| Exit::Success)
}

async fn open<'a>(scene: &Scene, member: &'a Found, peer: &Found) -> Result<Database<'a>, Stop> {
    let spec = member.spec.database.as_ref().ok_or_else(|| {
        Stop::failure(format!("{} has no spec.database. See which members do: flagship status", member.name))
    })?;
    let names = Names {
        fleet: scene.view.callsign.clone(),
        name: spec.name.clone(),
        member: member.name.clone(),
        peer: Some(peer.name.clone()),
    };
    Database::open(&member.cluster, &member.namespace, spec, names).await
}

impl Repair<'_> {
    fn confirm(&self) -> Result<(), Stop> {
        let (copy, leader) = (&self.copy, &self.leader.name);
        self.scene.say(&match self.method {
            Method::Rewind => format!("!! A rewind permanently discards the changes in {copy} that {leader} lacks"),
            Method::Rebuild => format!(
                "!! A rebuild permanently deletes {copy} with the volumes and Secrets that it owns, and copies \
                 the data from {leader}"
            ),
        })?;
        match self.args.yes {
            true => Ok(()),
            false => Err(Stop::new(
                Exit::Usage,
                "nothing was changed. Save any data that you need from this copy, then add --yes",
            )),
        }
    }

    /// Halts the copy and repeats every check, because the leader may have admitted it meanwhile. Returns the current object.
    async fn halt(&self, object: &Value) -> Result<Value, Stop> {
        let halted = async {
            self.scene.say(&format!(
                "Halting {}. If you interrupt this command, it stays halted until you run it again",
                self.copy
            ))?;
            self.apply("halt", object, self.copy.site.halt_fields().clone()).await?;
            self.wait("the database to stop", "Check the log of its operator.", async || {
                let (_, seen) = self.copy.observe().await?;
                Ok(self
                    .is_stopped(seen.probe)
                    .then_some(())
                    .ok_or("its pod has not confirmed the halt".into()))
            })
            .await?;
            let scene = Scene::look(&self.args.fleet.clusters, self.args.fleet.fleet.as_ref()).await?;
            let (now, seen) = self.check(&scene).await?;
            match now["metadata"]["uid"] == object["metadata"]["uid"]
                && is_halted(&now)
                && self.is_stopped(seen.probe)
            {
                true => Ok(now),
                false => Err(Stop::failure(format!(
                    "{} was replaced or restarted meanwhile: run this command again",
                    self.copy
                ))),
            }
        };
        match Box::pin(halted).await {
            Ok(now) => Ok(now),
            Err(stop) => Err(self.cancel(object, stop).await),
        }
    }

    fn is_stopped(&self, probe: Probe) -> bool {
        match self.method {
            // The daemon keeps deleting a pod that would start as a primary.
            Method::Rewind => probe == Probe::Stopped { primary: false },
            Method::Rebuild => {
                matches!(probe, Probe::Stopped { .. } | Probe::Down | Probe::Unknown | Probe::Empty)
            }
        }
    }

    /// Lifts this run's halt. That of an earlier run stays: its rewind may have damaged the data.
    async fn cancel(&self, before: &Value, stop: Stop) -> Stop {
        let outcome = match is_halted(before) {
            true => format!("It stays halted by an earlier repair. {}", self.how_to_lift()),
            false => {
                self.lift(before).await.map_or_else(|stop| stop.message, |()| "The halt was lifted".into())
            }
        };
        Stop::new(stop.exit, format!("{stop}\n{outcome}"))
    }

    async fn lift(&self, object: &Value) -> Result<(), Stop> {
        let lifted = self.apply("lift the halt of", object, json!({})).await;
        lifted.map_err(|stop| Stop::new(stop.exit, format!("{stop}. {}", self.how_to_lift())))
    }

    fn how_to_lift(&self) -> String {
        let Database { cluster, site, name } = &self.copy;
        format!(
            "To lift the halt: {} -n {} patch {}.{} {} --type=merge --patch {}",
            cluster.kubectl,
            name.namespace,
            name.kind.plural,
            name.kind.group,
            name.name,
            quoted(&nulled(site.halt_fields()).to_string())
        )
    }

    /// The uid keeps the apply from creating an object, or from changing a new one.
    async fn apply(&self, verb: &str, object: &Value, mut fields: Value) -> Result<(), Stop> {
        let Database { cluster, name, .. } = &self.copy;
        (fields["apiVersion"], fields["kind"]) = (json!(name.kind.api_version), json!(name.kind.kind));
        fields["metadata"]["name"] = json!(name.name);
        fields["metadata"]["uid"] = object["metadata"]["uid"].clone();
        let (api, params, patch) =
            (name.api(cluster), PatchParams::apply(FIELD_MANAGER), Patch::Apply(fields));
        request(cluster, &format!("{verb} {name}"), &[], || api.patch(&name.name, &params, &patch))
            .await
            .map(drop)
    }

    async fn wait(
        &self,
        what: &str,
        remedy: &str,
        poll: impl AsyncFnMut() -> Polled<()>,
    ) -> Result<(), Stop> {
        poll_for(self.args.timeout, &self.copy.cluster.context, what, remedy, poll).await
    }

    async fn await_replication(&self) -> Result<(), Stop> {
        let (member, leader) = (self.args.member.as_str(), self.leader);
        let is_asynchronous =
            leader.spec.database.as_ref().and_then(|spec| spec.durability) == Some(Durability::Asynchronous);
        let goal = if is_asynchronous { "streaming" } else { "in sync" };
        let remedy = &match self.method {
            Method::Rewind => format!(
                "It may still catch up: flagship status -w. If it does not start, the primary has removed the log that it \
                 needs: flagship database rebuild {member}"
            ),
            Method::Rebuild => "It may still catch up. Watch it: flagship status -w".into(),
        };
        self.wait(&format!("{member} to be {goal}"), remedy, async || {
            let status =
                leader.read().await.map_err(|error| Stop::new(Exit::Unreachable, error.to_string()))?;
            let row =
                status.database.iter().flat_map(|database| &database.members).find(|row| row.name == member);
            let is_done = match is_asynchronous {
                // The lag in the status may be from before the repair.
                true => {
                    row.is_some_and(|row| row.lag_bytes.is_some())
                        && self.primary.observe().await?.1.replication().is_some()
                }
                false => row.is_some_and(|row| row.in_sync),
            };
            let role = row.map_or("Unknown", |row| &row.role);
            Ok(is_done.then_some(()).ok_or_else(|| format!("{} reports its role as {role}", leader.name)))
        })
        .await?;
        self.scene.say(&format!("{member} is {goal}"))
    }
}

/// Whether a repair has halted the object.
fn is_halted(object: &Value) -> bool {
    items(&object["metadata"]["managedFields"]).any(|entry| entry["manager"] == FIELD_MANAGER)
}

/// The merge patch that removes these fields.
fn nulled(fields: &Value) -> Value {
    match fields {
        Value::Object(fields) => fields.iter().map(|(key, value)| (key.clone(), nulled(value))).collect(),
        _ => Value::Null,
    }
}
