//! What must hold in every world. The checks look at what truly runs, at what the API servers have, and at true time. Of
//! what a node says of itself they use only its directive, and whether it is handing over.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Mutex;
use std::time::Duration;

use flagship_k8s_api::{MULTICLUSTER_LABEL, TERM_ANNOTATION};
use flagship_types::FleetConfig;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::api::{Key, Sent, Server, is_payload_pod};
use crate::faults::Striking;
use crate::plan::{Fault, Plan};
use crate::site::Site;
use crate::world::World;

mod harm;
mod lead;
mod replicas;

use harm::{NoHarm, Recovers, stops_serving_pods};
use lead::KeepsLead;
use replicas::OneReplica;

/// What can be violated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
pub(crate) enum Invariant {
    /// Quorum: never two payloads while both clusters had a working daemon and API server for a lease and a stop grace.
    /// A guarded process has no such excuse.
    OnePayload,
    /// The daemon deletes a guarded pod by force only when its process is dead.
    DeadWhenForced,
    /// Quorum: no payload begins beside one whose leader had the time to say that it could not stop it.
    HeldBack,
    /// Quorum: a leader that could renew its lease deletes serving pods only for a failback or a switchover.
    KeepsLead,
    /// Under benign disturbances no serving pod is deleted or stopped by its guard, and the payload does not move.
    NoHarm,
    /// Once faults end, a payload serves within a fixed time.
    Recovers,
    /// Some time after the last fault exactly one payload is ready, and nothing of it is anywhere else unless `Held`.
    ComesBack,
    /// Payload is written only under the term that is stored, by the replica that has the replica lease.
    Permitted,
    /// A member's Lease is not taken from a replica that is undisturbed, and so still acts.
    OneReplica,
    /// A stop is not said to be over while a pod or an object is left, except a ConfigMap whose deletion was refused.
    StoppedIsGone,
    /// The condition SplitBrainProtected does not stay True while two payloads run.
    TrueCondition,
    /// Nothing panics.
    NoPanic,
    /// The same seed gives the same run.
    Repeats,
}

impl std::fmt::Display for Invariant {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{self:?}")
    }
}

/// What was violated, and how.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Violation {
    pub(crate) invariant: Invariant,
    pub(crate) at_ms: u128,
    pub(crate) text: String,
}

/// Replicas find out within so long that another one has the replica lease.
const LEASE_LASTS: Duration = Duration::from_secs(2);
/// How long a condition may lag behind what it is about.
const SHOWN_WITHIN: Duration = Duration::from_secs(10);
/// A leader that cannot stop its payload has found out, and told the fleet, within so long.
const TOLD_WITHIN: Duration = Duration::from_secs(25);

/// What panicked in this process.
static PANICS: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// What is known of a cluster.
#[derive(Debug, Default)]
struct Sight {
    /// Containers of the payload that truly run.
    running: usize,
    /// Since when some do.
    began: Duration,
    /// A backup brought some back then: for a while they are nobody's fault.
    restored: Option<Duration>,
    /// Since when they could not be stopped, while this cluster reached the others; `None`: they could be.
    stuck_since: Option<Duration>,
    /// By then everybody could know that.
    told: Option<Duration>,
    /// Since when the daemon and the API server work.
    able_since: Duration,
    /// The version of the API server that the rest is of.
    version: u64,
    held: Option<i64>,
    released: Option<i64>,
    /// Who holds the replica lease, and since when.
    lease: (String, Duration),
    /// The epoch under which the member was served when another process had that lease last.
    lost_epoch: Option<i64>,
    epoch: Option<i64>,
    /// Whether the condition SplitBrainProtected is True.
    says_protected: bool,
    /// Whether a webhook has blocked the deletion of ConfigMaps since this member last became the leader.
    refused_config_maps: bool,
}

/// The checks of one run.
pub(crate) struct Checks {
    quorum: bool,
    pods: usize,
    /// A lease and a stop grace, as all members of these worlds have them.
    window: Duration,
    keeps_lead: KeepsLead,
    no_harm: NoHarm,
    recovers: Recovers,
    one_replica: OneReplica,
    sights: Vec<Sight>,
    /// Since when two payloads run.
    two_since: Option<Duration>,
    /// The first of each kind.
    found: BTreeMap<Invariant, Violation>,
}

impl Checks {
    pub(crate) fn new(plan: &Plan) -> Self {
        let FleetConfig { lease, stop_grace, .. } = FleetConfig::default();
        std::panic::set_hook(Box::new(|panic| {
            PANICS.lock().unwrap_or_else(std::sync::PoisonError::into_inner).push(panic.to_string());
        }));
        Self {
            quorum: plan.quorum,
            pods: plan.payload.pods * (1 + usize::from(plan.payload.stateful_set)),
            window: lease + stop_grace,
            keeps_lead: KeepsLead::new(plan.clusters),
            no_harm: NoHarm::new(plan),
            recovers: Recovers::new(plan),
            one_replica: OneReplica::new(plan.clusters),
            sights: (0..plan.clusters).map(|_| Sight::default()).collect(),
            two_since: None,
            found: BTreeMap::new(),
        }
    }

    /// What of the last tick violates something for the first time.
    pub(crate) fn look(&mut self, world: &World) -> Vec<Violation> {
        let mut found = Vec::new();
        if self.quorum {
            self.keeps_lead.observe(world);
        }
        found.extend(self.no_harm.observe(world).map(|text| (Invariant::NoHarm, text)));
        found.extend(self.recovers.observe(world).map(|text| (Invariant::Recovers, text)));
        found.extend(self.one_replica.observe(world).map(|text| (Invariant::OneReplica, text)));
        for site in &world.sites {
            self.look_at(world, site, &mut found);
        }
        if self.quorum {
            self.one_payload(world, &mut found);
            self.held_back(world, &mut found);
        }
        self.true_condition(world, &mut found);
        let panics = std::mem::take(&mut *PANICS.lock().unwrap_or_else(std::sync::PoisonError::into_inner));
        found.extend(panics.into_iter().map(|panic| (Invariant::NoPanic, panic)));
        self.note(world.now, found)
    }

    /// Keeps the first of each kind. Returns those that are new.
    fn note(&mut self, now: Duration, found: Vec<(Invariant, String)>) -> Vec<Violation> {
        let mut new = Vec::new();
        for (invariant, text) in found {
            if let Entry::Vacant(first) = self.found.entry(invariant) {
                let violation = Violation { invariant, at_ms: now.as_millis(), text };
                new.push(first.insert(violation).clone());
            }
        }
        new
    }

    /// At the end of a run. If it was long enough after the last fault, everything has to be as it should.
    pub(crate) fn end(&mut self, world: &World, is_quiet: bool) {
        if !is_quiet {
            return;
        }
        if let Some(site) = world.sites.iter().find(|site| site.is_rolling_out()) {
            let text = format!("the daemon's rollout at {} is stuck: its new pod is not ready", site.name);
            self.note(world.now, vec![(Invariant::ComesBack, text)]);
        }
        let state = |site: &Site| {
            let (ready, running) = site.cluster.with(|_, nodes| (nodes.ready(world.now), nodes.running()));
            let status = &site.object()["status"];
            let objects = site.cluster.with(|server, _| left(server, |key| is_held(status, key)));
            // A payload that stays unguarded would keep all the excuses of `OnePayload`.
            let guarded = site.cluster.with(|_, nodes| nodes.guarded().count());
            (if world.payload.guarded { ready.min(guarded) } else { ready }, running, objects)
        };
        let states: Vec<_> = world.sites.iter().map(state).collect();
        let whole =
            states.iter().filter(|(ready, running, _)| *ready == self.pods && running == ready).count();
        let traces =
            states.iter().filter(|(_, running, objects)| *running > 0 || !objects.is_empty()).count();
        if (whole, traces) == (1, 1) {
            return;
        }
        let told = world.sites.iter().zip(&states).map(|(site, (ready, running, objects))| {
            format!(
                "{}: {ready} pods ready of {running} that run, {} objects; {}",
                site.name,
                objects.len(),
                conditions(&site.object())
            )
        });
        let text = format!(
            "at the end {whole} whole payloads, and something at {traces}. {}",
            told.collect::<Vec<_>>().join(". ")
        );
        self.note(world.now, vec![(Invariant::ComesBack, text)]);
    }

    /// Whether anything was violated by now.
    pub(crate) fn found_something(&self) -> bool {
        !self.found.is_empty()
    }

    pub(crate) fn into_violations(self) -> Vec<Violation> {
        let mut all: Vec<_> = self.found.into_values().collect();
        all.sort_by_key(|violation| violation.at_ms);
        all
    }

    fn look_at(&mut self, world: &World, site: &Site, found: &mut Vec<(Invariant, String)>) {
        let now = world.now;
        let strikes = |fault: fn(&Fault) -> bool| {
            let is_here = |one: &Striking| {
                one.site == site.number || matches!(one.fault, Fault::Apart(other) if other == site.number)
            };
            world.striking.iter().any(|one| is_here(one) && fault(&one.fault))
        };
        let sight = &mut self.sights[site.number];
        let running = site.cluster.with(|_, nodes| nodes.running());
        if sight.running == 0 {
            sight.began = now;
        }
        sight.running = running;
        if strikes(|fault| matches!(fault, Fault::Restored)) {
            sight.restored = Some(now);
        }
        sight.refused_config_maps |=
            strikes(|fault| matches!(fault, Fault::Refused(by) if by.objects_to("DELETE", "configmaps")));
        let is_heard = !strikes(|fault| {
            matches!(fault, Fault::Cut(_) | Fault::Killed(_) | Fault::Stopped(_) | Fault::Ended(_))
        });
        sight.is_stuck(running > 0 && !site.cluster.takes_deletes(), is_heard, now);
        if !(site.cluster.is_well() && site.has_daemon()) {
            sight.able_since = now;
        }
        let version = site.cluster.version();
        if version != sight.version {
            sight.version = version;
            let put_back = strikes(|fault| matches!(fault, Fault::OldStatus { .. }));
            found.extend(
                sight.read(site, now).filter(|_| !put_back).map(|text| (Invariant::StoppedIsGone, text)),
            );
        }
        for sent in site.cluster.take_sent() {
            // Removing a scheduling gate takes no write permit: the pod needs its own permit to run.
            if site.is_daemons_own(&sent.key) || sent.body["spec"]["schedulingGates"].is_array() {
                continue;
            }
            let sight = &self.sights[site.number];
            found.extend(unpermitted(site, sight, &sent).map(|text| (Invariant::Permitted, text)));
            if world.payload.guarded && sent.key.resource == "pods" && sent.body["gracePeriodSeconds"] == 0 {
                found.extend(forced_alive(site, &sent).map(|text| (Invariant::DeadWhenForced, text)));
            } else if stops_serving_pods(site, &sent, now) {
                found.extend(self.no_harm.judge(site, &sent).map(|text| (Invariant::NoHarm, text)));
                found.extend(
                    self.keeps_lead.judge(world, site, &sent).map(|text| (Invariant::KeepsLead, text)),
                );
            }
        }
    }

    fn one_payload(&mut self, world: &World, found: &mut Vec<(Invariant, String)>) {
        let is_guilty = |site: &&Site| {
            let sight = &self.sights[site.number];
            site.cluster.with(|_, nodes| nodes.guarded().next().is_some())
                || (self.counts(sight, world.now) && world.now >= sight.able_since + self.window)
        };
        let guilty: Vec<_> = world.sites.iter().filter(is_guilty).map(|site| site.name).collect();
        if guilty.len() > 1 {
            found.push((
                Invariant::OnePayload,
                format!("pods of the payload run at {}", guilty.join(" and ")),
            ));
        }
    }

    /// Whether a payload runs there, other than one that was just restored.
    fn counts(&self, sight: &Sight, now: Duration) -> bool {
        sight.running > 0 && sight.restored.is_none_or(|restored| now >= restored + self.window)
    }

    fn held_back(&self, world: &World, found: &mut Vec<(Invariant, String)>) {
        let beside = |stuck: &Site, told: Duration| {
            let others = world.sites.iter().filter(|site| site.number != stuck.number);
            others
                .map(|site| (site.name, &self.sights[site.number]))
                .find(|(_, sight)| self.counts(sight, world.now) && sight.began > told)
        };
        for stuck in &world.sites {
            let Some(told) = self.sights[stuck.number].told else { continue };
            if let Some((name, _)) = beside(stuck, told) {
                let text = format!("{name} starts its payload while {} cannot stop its own", stuck.name);
                found.push((Invariant::HeldBack, text));
            }
        }
    }

    fn true_condition(&mut self, world: &World, found: &mut Vec<(Invariant, String)>) {
        // Of a payload that could not be stopped only since shortly before its cluster was cut off, nobody else can know.
        let is_known = |sight: &&Sight| sight.stuck_since.is_none() || sight.told.is_some();
        let counted = self.sights.iter().filter(|sight| self.counts(sight, world.now));
        let running = counted.filter(is_known).count();
        self.two_since = (running > 1).then(|| self.two_since.unwrap_or(world.now));
        let Some(since) = self.two_since.filter(|since| world.now >= *since + SHOWN_WITHIN) else { return };
        for site in &world.sites {
            let sight = &self.sights[site.number];
            let could_tell = world.now >= sight.able_since + SHOWN_WITHIN;
            if sight.running > 0 && sight.says_protected && could_tell {
                let two = (world.now - since).as_secs_f64();
                let text =
                    format!("two payloads run for {two:.1} s, and {} says SplitBrainProtected", site.name);
                found.push((Invariant::TrueCondition, text));
            }
        }
    }
}

impl Sight {
    /// Notes whether the payload can be stopped, and since when others know that it cannot.
    fn is_stuck(&mut self, is_stuck: bool, is_heard: bool, now: Duration) {
        if !is_stuck {
            (self.stuck_since, self.told) = (None, None);
            return;
        }
        let since = *self.stuck_since.get_or_insert(now);
        if self.told.is_some() {
            return;
        }
        match is_heard {
            true if now >= since + TOLD_WITHIN => self.told = Some(now),
            true => {}
            false => self.stuck_since = Some(now),
        }
    }

    /// Takes in what the API server has now. Returns what is wrong about a stop that is over by now.
    fn read(&mut self, site: &Site, now: Duration) -> Option<String> {
        site.cluster.with(|server, nodes| {
            let member = server.store.get(&site.member())?;
            let status = &member["status"];
            let (held, released) = (status["heldTerm"].as_i64(), status["releasedTerm"].as_i64());
            let says_stopped =
                (self.held.is_some() && held.is_none()) || (released.is_some() && released != self.released);
            let term = self.held;
            if term.is_none() && held.is_some() {
                self.refused_config_maps = false;
            }
            self.epoch = status["epoch"].as_i64();
            (self.held, self.released) = (held, released);
            let conditions = status["conditions"].as_array().into_iter().flatten();
            self.says_protected = conditions
                .into_iter()
                .any(|one| one["type"] == "SplitBrainProtected" && one["status"] == "True");
            if let Some(lease) = server.store.get(&site.lease()) {
                let holder = lease["spec"]["holderIdentity"].as_str().unwrap_or_default();
                if holder != self.lease.0 {
                    let is_theirs = site.replicas.iter().any(|replica| replica.holder == holder);
                    if !holder.is_empty() && !is_theirs {
                        self.lost_epoch = self.epoch;
                    }
                    self.lease = (holder.to_owned(), now);
                }
            }
            // `status.kept` follows in a later write, so it is `ComesBack` that checks it.
            let may_stay = |key: &Key| self.refused_config_maps && key.resource == "configmaps";
            let (left, running) = (left(server, may_stay), nodes.running());
            (says_stopped && (!left.is_empty() || running > 0)).then(|| {
                format!(
                    "{} says that its payload of term {} is stopped; {running} pods run, and there is {}",
                    site.name,
                    term.unwrap_or(0),
                    if left.is_empty() { "no object".to_owned() } else { left.join(", ") }
                )
            })
        })
    }
}

/// What of a payload is in a cluster: its pods, and its objects except PVCs, which are retained.
fn left(server: &Server, is_excused: impl Fn(&Key) -> bool) -> Vec<String> {
    let is_payload = |object: &Value| object["metadata"]["labels"][MULTICLUSTER_LABEL].is_string();
    let all = server.store.all().filter(|(key, object)| is_payload_pod(key) || is_payload(object));
    all.filter(|(key, _)| key.resource != "persistentvolumeclaims" && !is_excused(key))
        .map(|(key, _)| key.to_string())
        .collect()
}

/// A stop may leave an object that runs no pods to the next search for leftovers, if the status reports it.
fn is_held(status: &Value, key: &Key) -> bool {
    let mut kept = status["kept"].as_array().into_iter().flatten();
    key.resource == "configmaps"
        && kept.any(|one| one["kind"] == "ConfigMap" && one["name"] == key.name && one["reason"] == "Held")
}

/// Judges a forced deletion when it is sent.
fn forced_alive(site: &Site, sent: &Sent) -> Option<String> {
    let runs = site.cluster.with(|_, nodes| nodes.guarded().any(|pod| *pod == sent.key));
    runs.then(|| format!("{} deletes {} by force while its process runs", site.name, sent.key))
}

/// Why a write to the payload should not have been sent.
fn unpermitted(site: &Site, sight: &Sight, sent: &Sent) -> Option<String> {
    let writer = site.replicas.iter().find(|replica| replica.id == sent.by)?;
    let (holder, since) = &sight.lease;
    if !holder.is_empty() && *holder != writer.holder && sent.at > *since + LEASE_LASTS {
        return Some(format!(
            "{} writes {} at {} while {holder} has the replica lease",
            writer.holder, sent.key, site.name
        ));
    }
    // What the other process did for the member, this one does not know.
    if sight.lost_epoch.is_some() && sight.lost_epoch == sight.epoch && sent.at > *since + LEASE_LASTS {
        return Some(format!(
            "{} writes {} at {}, and has not begun anew since another process had the replica lease",
            writer.holder, sent.key, site.name
        ));
    }
    let term: i64 = sent.body["metadata"]["annotations"][TERM_ANNOTATION].as_str()?.parse().ok()?;
    (sight.held != Some(term)).then(|| {
        format!("{} writes {} under term {term}, and its status holds {:?}", site.name, sent.key, sight.held)
    })
}

fn conditions(object: &Value) -> String {
    let all = object["status"]["conditions"].as_array().into_iter().flatten();
    let bad = all.filter(|one| {
        let good = if matches!(one["type"].as_str(), Some("Stalled" | "Reconciling" | "Paused")) {
            "False"
        } else {
            "True"
        };
        one["status"] != good
    });
    let one = |one: &Value| format!("{} {}: {}", one["type"], one["status"], one["message"]).replace('"', "");
    bad.map(one).collect::<Vec<_>>().join("; ")
}
