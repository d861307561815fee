//! Whether the objects of a fleet fit together: names, addresses, settings, payload.

use std::collections::{BTreeMap, BTreeSet};

use flagship_k8s_api::internal::{MultiCluster, MultiClusterStatus, Settings};
use flagship_k8s_api::{ConditionType, Mode, conditions};
use flagship_payload::Manifest;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::report::{Finding, Level, Topic};
use crate::advice;
use crate::hints::{anchor, quoted};
use crate::liveness::{Cause, Renewal, Silence, Witness, explain, forgot, next, silence, start};
use crate::manifests;
use crate::style::counted;
use crate::workloads::Workloads;

/// An object, where it was found, and its payload as far as it could be read.
pub(crate) struct Located {
    pub(crate) context: String,
    /// Its name in the fleet.
    pub(crate) name: String,
    pub(crate) fleet: String,
    pub(crate) namespace: String,
    pub(crate) object: MultiCluster,
    pub(crate) payload: Result<Vec<Manifest>, String>,
    /// The ServiceAccount of its namespace that applies the payload; `None`: the daemon's own.
    pub(crate) account: Option<String>,
    pub(crate) renewal: Renewal,
    pub(crate) workloads: Workloads,
    /// Where its daemon keeps its Lease, if that is known.
    pub(crate) lease_namespace: Option<String>,
    /// How a command for its cluster begins.
    pub(crate) cluster: String,
}

impl Located {
    /// How a command for its namespace begins.
    pub(crate) fn kubectl(&self) -> String {
        format!("{} -n {}", self.cluster, self.namespace)
    }

    pub(crate) fn callsign(&self) -> &str {
        &self.fleet
    }

    /// A kubectl command for its MultiCluster.
    pub(crate) fn command(&self, verb: &str) -> String {
        format!("{} {verb} mc {}", self.kubectl(), self.object.metadata.name.as_deref().unwrap_or_default())
    }

    fn witness(&self) -> Witness<'_> {
        Witness { name: &self.name, status: self.object.status.as_ref(), renewal: self.renewal }
    }

    /// Set if its status is no news, as far as all objects of its fleet tell.
    pub(crate) fn silence(&self, objects: &[Self]) -> Option<Silence> {
        let fleet = objects.iter().filter(|other| other.callsign() == self.callsign());
        let fleet: Vec<Witness<'_>> = fleet.map(Self::witness).collect();
        silence(&self.witness(), &fleet)
    }

    /// Whether its daemon is known to run, whatever others believe.
    pub(crate) fn runs(&self) -> bool {
        self.renewal == Renewal::Recent
    }

    /// Whether its conditions say more about a missing link than that nobody answers.
    pub(crate) fn knows_why_it_is_apart(&self) -> bool {
        let joined = self
            .object
            .status
            .as_ref()
            .and_then(|status| conditions::get(&status.conditions, ConditionType::Joined));
        joined.is_some_and(|one| {
            one.status == "False" && !["NoLink", "NoSeedAnswers", "Away"].contains(&one.reason.as_str())
        })
    }

    /// Whether it was told that another one is gone for good.
    pub(crate) fn forgot(&self, other: &Self) -> bool {
        self.object.status.as_ref().is_some_and(|status| forgot(status, &other.name))
    }

    /// Whether a member whose word counts was told that this one is gone for good.
    pub(crate) fn is_forgotten(&self, objects: &[Self]) -> bool {
        let fleet =
            objects.iter().filter(|other| other.callsign() == self.callsign() && other.name != self.name);
        let mut fresh = fleet.filter(|other| other.silence(objects).is_none());
        fresh.any(|other| other.forgot(self))
    }
}

/// Every finding about the objects, fleet by fleet.
pub(crate) fn check(objects: &[Located]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut fleets: BTreeMap<&str, Vec<(&Located, Settings)>> = BTreeMap::new();
    for object in objects {
        match object.object.located_settings() {
            Ok(settings) => fleets.entry(object.callsign()).or_default().push((object, settings)),
            Err(errors) => findings.extend(errors.iter().map(|error| {
                Finding::fail(Topic::Objects, format!("{}: {error}", object.name), correct(object))
            })),
        }
        let fleet = objects.iter().filter(|other| other.fleet == object.fleet);
        let has_copy_ahead =
            fleet.filter_map(|one| one.object.status.as_ref()).any(advice::reports_copy_ahead);
        findings.extend(state(object, object.silence(objects), has_copy_ahead));
    }
    for (callsign, members) in &fleets {
        findings.extend(names(callsign, members));
        findings.extend(seeds(members));
        findings.extend(meeting(callsign, members));
        findings.extend(founder(callsign, members));
        findings.extend(settings(callsign, members));
        findings.extend(voters(callsign, members));
        findings.extend(failback(callsign, members));
        findings.extend(payloads(callsign, members));
        findings.extend(staying(callsign, members));
        findings.extend(leader(callsign, members, objects));
    }
    findings
}

fn edit(object: &Located) -> String {
    object.command("edit")
}

fn correct(object: &Located) -> String {
    format!("correct it: {}", edit(object))
}

fn patch(object: &Located, spec: &Value) -> String {
    let patch = quoted(&json!({ "spec": spec }).to_string());
    format!("{} --type merge -p {patch}", object.command("patch"))
}

/// `has_copy_ahead` withholds the advice to discard a copy of the database.
pub(super) fn state(object: &Located, silence: Option<Silence>, has_copy_ahead: bool) -> Vec<Finding> {
    let mut findings = match (&object.object.status, silence) {
        (None, _) => {
            let message = format!("{}: no daemon has written a status to its MultiCluster", object.name);
            vec![Finding::fail(Topic::Objects, message, start(&object.cluster))]
        }
        (Some(status), Some(silence)) => {
            let message = explain(&object.name, status, silence, Timestamp::now());
            let hint = next(silence, &object.cluster);
            vec![match silence.cause {
                Cause::TakenOver => Finding::warn(Topic::Objects, message, hint),
                Cause::Lost { .. } | Cause::Stopped => Finding::fail(Topic::Objects, message, hint),
            }]
        }
        (Some(status), None) => said(object, status, has_copy_ahead),
    };
    if let Err(error) = &object.payload {
        findings.push(Finding::fail(
            Topic::Objects,
            format!("{}: payload: {error}", object.name),
            correct(object),
        ));
    }
    findings
}

/// What its daemon says is wrong, the cause first, each with its place in the manual.
fn said(object: &Located, status: &MultiClusterStatus, has_copy_ahead: bool) -> Vec<Finding> {
    let is =
        |which, value: &str| conditions::get(&status.conditions, which).filter(|one| one.status == value);
    let apart = is(ConditionType::Joined, "False")
        .filter(|one| !["NotStarted", "Away"].contains(&one.reason.as_str()));
    let troubles = [
        (Level::Fail, is(ConditionType::Stalled, "True")),
        (Level::Fail, apart),
        (Level::Warn, is(ConditionType::Ready, "False")),
        (Level::Fail, is(ConditionType::Followed, "False")),
        (Level::Warn, is(ConditionType::Fenced, "False")),
        (Level::Warn, is(ConditionType::ConfigInForce, "False")),
    ];
    let mut reasons = BTreeSet::new();
    let findings = troubles.into_iter().filter_map(|(level, condition)| {
        let condition = condition.filter(|condition| reasons.insert(&condition.reason))?;
        let cause = advice::without_check(status, condition);
        let message = format!("{}: {}: {cause}", object.name, condition.reason);
        Some(Finding { level, ..Finding::warn(Topic::Objects, message, anchor(&condition.reason)) })
    });
    let warnings = is(ConditionType::Ready, "True").into_iter().flat_map(|ready| {
        let mut warnings = advice::warnings(status);
        warnings.retain(|warning| !(has_copy_ahead && warning.reason == advice::DIVERGED));
        warnings.into_iter().map(|warning| {
            let message = format!("{}: {}: {}", object.name, warning.reason, warning.message);
            Finding::warn(Topic::Objects, message, anchor(&ready.reason))
        })
    });
    findings.chain(warnings).collect()
}

type Members<'a> = [(&'a Located, Settings)];

fn names(callsign: &str, members: &Members<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (at, (one, settings)) in members.iter().enumerate() {
        for (other, others) in &members[..at] {
            if other.name == one.name {
                let places = match other.context == one.context {
                    true => format!("two MultiClusters in cluster {} join this same fleet", one.context),
                    false => format!("in {} and {}", other.context, one.context),
                };
                let message = format!("{callsign}: two members are named {} ({places})", one.name);
                // To delete the leader would stop the payload.
                let leads = one.object.status.as_ref().is_some_and(|status| status.leading);
                let spare = if leads { other } else { one };
                let hint = match one.object.uses_cluster_identity() {
                    true if other.context == one.context => {
                        format!(
                            "give one of them a different spec.callsign (the name of the fleet to join): {}",
                            edit(spare)
                        )
                    }
                    true => "give each cluster its own --cluster-name and certificate".into(),
                    false => format!(
                        "delete the one that is not leading, and recreate it under another name: {}",
                        spare.command("delete")
                    ),
                };
                findings.push(Finding::fail(Topic::Objects, message, hint));
            } else if others.rank == settings.rank {
                let first = other.name.as_str().min(&one.name);
                let message = format!(
                    "{callsign}: {} and {} both have rank {}; {first} wins the tie in an election",
                    other.name, one.name, settings.rank
                );
                findings.push(Finding::ok(Topic::Objects, message));
            }
        }
    }
    findings
}

/// Addresses in `spec.fleet` at which no member is known to be.
fn seeds(members: &Members<'_>) -> Vec<Finding> {
    let advertised =
        || members.iter().filter_map(|(object, settings)| Some((*object, settings.advertised.as_ref()?)));
    let rows =
        members.iter().flat_map(|(object, _)| &object.object.status).flat_map(|status| &status.members);
    let heard = rows.filter_map(|row| row.address.clone());
    let known: BTreeSet<String> = advertised().map(|(_, address)| address.to_string()).chain(heard).collect();
    let mut findings = Vec::new();
    for (object, settings) in members {
        for (at, seed) in
            settings.seeds.iter().enumerate().filter(|(_, seed)| !known.contains(&seed.to_string()))
        {
            let message = format!(
                "{}: spec.fleet[{at}] {seed} does not match any known member's spec.serviceAddress",
                object.name
            );
            let meant = advertised()
                .find(|(other, address)| other.name != object.name && address.host() == seed.host());
            let hint = meant.map_or_else(
                || format!("if it is mistyped or obsolete, correct it: {}", edit(object)),
                |(other, address)| {
                    let mut fleet: Vec<String> = settings.seeds.iter().map(ToString::to_string).collect();
                    fleet[at] = address.to_string();
                    format!(
                        "{} uses port {}, so correct the address: {}",
                        other.name,
                        address.port(),
                        patch(object, &json!({ "fleet": fleet }))
                    )
                },
            );
            findings.push(Finding::warn(Topic::Objects, message, hint));
        }
    }
    findings
}

/// Whether the members can find each other at all.
fn meeting(callsign: &str, members: &Members<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    // Their daemons supply the addresses, and report it if there are none.
    if members.iter().any(|(_, settings)| settings.callsign.is_scoped()) {
        return findings;
    }
    if members.len() > 1 && members.iter().all(|(_, settings)| settings.seeds.is_empty()) {
        let message =
            format!("{callsign}: spec.fleet is empty on every member, so they cannot find each other");
        let hint = members.iter().find_map(|(to, settings)| {
            let spec = json!({ "fleet": [settings.advertised.as_ref()?.to_string()] });
            let others = members.iter().filter(|(from, _)| from.name != to.name);
            others.map(|(from, _)| patch(from, &spec)).reduce(|all, one| format!("{all} && {one}"))
        });
        let by_hand =
            "set spec.serviceAddress on one member, and list that address in the others' spec.fleet";
        findings.push(Finding::fail(
            Topic::Objects,
            message,
            hint.map_or_else(
                || by_hand.into(),
                |patch| format!("add one member's address to the others' spec.fleet: {patch}"),
            ),
        ));
    }
    let silent =
        members.iter().filter(|(_, settings)| settings.advertised.is_none() && settings.service.is_none());
    if let [(first, _), (second, _), ..] = silent.collect::<Vec<_>>().as_slice() {
        let message = format!(
            "{callsign}: {} and {} have no spec.serviceAddress, so neither can connect to the other",
            first.name, second.name
        );
        let hint = format!("set spec.serviceAddress or spec.serviceRef: {}", edit(second));
        findings.push(Finding::fail(Topic::Objects, message, hint));
    }
    findings
}

/// Said only of members that all hear each other: one that is kept from its fleet and told `ready: true` founds a second one.
fn founder(callsign: &str, members: &Members<'_>) -> Option<Finding> {
    let (first, _) = members.first()?;
    let rows = &first.object.status.as_ref()?.members;
    let heard: BTreeSet<&str> = (rows.iter())
        .filter(|row| row.state == "Alive" && row.role.as_deref() != Some("Witness"))
        .map(|row| row.name.as_str())
        .chain([first.name.as_str()])
        .collect();
    let together = members.len() > 1
        && seeds(members).is_empty()
        && heard == members.iter().map(|(object, _)| object.name.as_str()).collect()
        && rows.iter().all(|row| ["Alive", "Left"].contains(&row.state.as_str()));
    (together && !members.iter().any(|(_, settings)| settings.ready)).then(|| {
        let message = format!(
            "{callsign}: no member sets spec.ready, so none can bootstrap the fleet after all of them restart"
        );
        Finding::warn(
            Topic::Objects,
            message,
            format!("set it on one member: {}", patch(first, &json!({ "ready": true }))),
        )
    })
}

fn settings(callsign: &str, members: &Members<'_>) -> Vec<Finding> {
    let Some(((first, reference), others)) = members.split_first() else { return Vec::new() };
    let different: Vec<&str> = others
        .iter()
        .filter(|(_, settings)| !settings.proposal.same_settings(&reference.proposal))
        .map(|(object, _)| object.name.as_str())
        .collect();
    if different.is_empty() {
        return vec![Finding::ok(
            Topic::Objects,
            format!("{callsign}: spec.election is the same in {}", counted(members.len(), "MultiCluster")),
        )];
    }
    let message = format!(
        "{callsign}: {} and {} differ in spec.election; the leader's settings apply",
        first.name,
        different.join(", ")
    );
    vec![Finding::warn(
        Topic::Objects,
        message,
        format!("use the same settings on every member: {}", edit(first)),
    )]
}

/// An even number of voters, once for a fleet.
fn voters(callsign: &str, members: &Members<'_>) -> Option<Finding> {
    let mut warned = members
        .iter()
        .filter_map(|(object, settings)| settings.warns_of_even_voters().map(|warning| (object, warning)));
    let (object, warning) = warned.next()?;
    let hint = format!("change spec.election.voters on every member, starting with: {}", edit(object));
    Some(Finding::warn(Topic::Objects, format!("{callsign}: {}: {warning}", object.name), hint))
}

/// Quorum is asked for where data matters, and there a lead that comes back by itself costs as much as one that goes.
fn failback(callsign: &str, members: &Members<'_>) -> Option<Finding> {
    let is_unsaid = |object: &Located| {
        let election = &object.object.spec.election;
        election.mode == Some(Mode::Quorum) && election.failback.is_none()
    };
    let (object, _) = members.iter().find(|(object, _)| is_unsaid(object))?;
    let message = format!(
        "{callsign}: {}: spec.election.failback is not set and defaults to Automatic. A network partition \
         of a few seconds then stops the payload twice: once to fail over, and again to move back to the \
         higher-ranked member",
        object.name
    );
    let hint = format!("set it to Manual on every member, or to Automatic to accept this: {}", edit(object));
    Some(Finding::warn(Topic::Objects, message, hint))
}

fn payloads(callsign: &str, members: &Members<'_>) -> Vec<Finding> {
    let bodies = |object: &Located| {
        let manifests = object.payload.as_ref().ok()?;
        Some(manifests.iter().map(|manifest| manifest.body.clone()).collect::<Vec<_>>())
    };
    let Some(((first, _), others @ [_, ..])) = members.split_first() else { return Vec::new() };
    let Some(reference) = bodies(first) else { return Vec::new() };
    let readable = others.iter().filter_map(|(object, _)| Some((*object, bodies(object)?)));
    let different: Vec<&str> =
        readable.filter(|(_, body)| *body != reference).map(|(object, _)| object.name.as_str()).collect();
    if different.is_empty() {
        return vec![Finding::ok(
            Topic::Objects,
            format!("{callsign}: all members have the same payload ({})", counted(reference.len(), "object")),
        )];
    }
    let message =
        format!("{callsign}: the payload of {} differs from that of {}", different.join(", "), first.name);
    vec![Finding::warn(
        Topic::Objects,
        message,
        "a failover would change the workload; unless that is intended, apply the same payload to every member",
    )]
}

/// What a move of the lead leaves behind: data of each cluster's own, and what does not go.
fn staying(callsign: &str, members: &Members<'_>) -> Vec<Finding> {
    let payload = members.iter().find_map(|(object, _)| object.payload.as_ref().ok());
    let stays = payload.and_then(|payload| manifests::staying(payload)).map(|names| {
        let message = format!(
            "{callsign}: when the payload moves to another cluster, these are kept in the old one, and \
             their data is not copied: {names}"
        );
        Finding::ok(Topic::Objects, message)
    });
    let held = members.iter().flat_map(|(object, _)| {
        let kept = object.object.status.iter().flat_map(|status| &status.kept);
        kept.filter(|kept| kept.reason == "Held").map(|kept| {
            let message = format!("{}: {} {} is stuck terminating", object.name, kept.kind, kept.name);
            let namespace =
                if kept.namespace.is_empty() { String::new() } else { format!(" -n {}", kept.namespace) };
            let hint = format!(
                "check its finalizers: {}{namespace} get {} {} -o yaml",
                object.cluster, kept.kind, kept.name
            );
            Finding::warn(Topic::Objects, message, hint)
        })
    });
    stays.into_iter().chain(held).collect()
}

/// None or several are for the verdict to tell.
fn leader(callsign: &str, members: &Members<'_>, objects: &[Located]) -> Option<Finding> {
    let mut leading = members.iter().filter(|(object, _)| {
        object.object.status.as_ref().is_some_and(|status| status.leading)
            && object.silence(objects).is_none()
    });
    let (only, _) = leading.next().filter(|_| leading.next().is_none())?;
    Some(Finding::ok(Topic::Objects, format!("{callsign}: {} is the leader", only.name)))
}
