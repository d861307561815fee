//! One run of a plan: every process gets its turn, tick by tick, while faults begin and end and the checks look on.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::api::Cluster;
use crate::checks::{Checks, Violation};
use crate::faults::Striking;
use crate::net::Network;
use crate::plan::{Edit, Payload, Plan};
use crate::process::{LONGEST_TURN, Process};
use crate::site::{Numbers, Site};
use crate::virt;

/// After the last fault a fleet has so long to be as it should.
const QUIET: Duration = Duration::from_secs(60);
/// The shortest run: a fleet has to find together.
const SHORTEST: Duration = Duration::from_secs(60);

/// The length of a turn while something happens, and so the shortest way of anything from one process to another: within
/// a turn no process sees what another one does.
const TURN: Duration = Duration::from_millis(10);
/// So long after the start, and after a fault begins or ends, turns are short. A calm fleet beats and renews, and needs no
/// more than long ones.
pub(crate) const LIVELY: Duration = Duration::from_secs(15);

/// What came of a run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Outcome {
    /// The first of each invariant.
    pub(crate) violations: Vec<Violation>,
    /// Virtual time.
    pub(crate) seconds: f64,
    /// Requests to all API servers.
    pub(crate) requests: u64,
    /// Equal runs have equal ones.
    pub(crate) trail: u64,
    /// What happened, for people; only if it was asked for.
    pub(crate) story: Vec<String>,
}

/// All that there is.
pub(crate) struct World {
    pub(crate) now: Duration,
    pub(crate) network: Network,
    pub(crate) sites: Vec<Site>,
    pub(crate) striking: Vec<Striking>,
    pub(crate) numbers: Numbers,
    pub(crate) payload: Payload,
    /// The edits of the payload that are in force.
    pub(crate) edits: Vec<Edit>,
    /// Until then turns are short.
    pub(crate) lively_until: Duration,
    /// In which the API servers run.
    servers: Process,
    /// `None`: nobody wants to know.
    story: Option<Vec<String>>,
    /// The Events that were told, by cluster.
    told: Vec<u64>,
}

/// Runs a plan in the world of a seed. A thread lives in one world only.
pub(crate) fn run(seed: u64, plan: &Plan, seconds: Option<u64>, with_story: bool) -> Outcome {
    virt::enter(seed);
    let mut world = World::new(plan, with_story);
    let mut checks = Checks::new(plan);
    let quiet = plan.is_quiet_from();
    let end = seconds.map_or((quiet + QUIET).max(SHORTEST), Duration::from_secs);
    let mut coming = plan.faults.iter().peekable();
    // Whoever reads a story wants to know how it goes on.
    while world.now < end && (with_story || !checks.found_something()) {
        let turn = world.turn();
        world.now += turn;
        virt::stand_at(world.now);
        world.end_faults();
        while let Some(timed) = coming.next_if(|timed| timed.begins() <= world.now) {
            world.begin(timed);
        }
        world.tick();
        for violation in checks.look(&world) {
            world.tell(format!("VIOLATION {}: {}", violation.invariant, violation.text));
        }
        world.tell_events();
    }
    checks.end(&world, world.now >= quiet + QUIET);
    world.close(checks.into_violations())
}

impl World {
    fn new(plan: &Plan, with_story: bool) -> Self {
        let (network, servers) = (Network::default(), Process::new(Duration::ZERO, 0));
        let site = |number| {
            let cluster = Cluster::new(crate::site::NAMES[number], servers.handle());
            Site::new(number, plan, cluster, network.clone())
        };
        let mut world = Self {
            now: Duration::ZERO,
            sites: (0..plan.clusters).map(site).collect(),
            network,
            striking: Vec::new(),
            numbers: Numbers::default(),
            payload: plan.payload.clone(),
            edits: Vec::new(),
            lively_until: LIVELY,
            servers,
            story: with_story.then(Vec::new),
            told: vec![0; plan.clusters],
        };
        for site in &mut world.sites {
            for place in 0..site.replicas.len() {
                site.start(place, true, &mut world.numbers, Duration::ZERO);
            }
        }
        world
    }

    /// How long the next turn is.
    fn turn(&self) -> Duration {
        if self.now < self.lively_until { TURN } else { LONGEST_TURN }
    }

    /// What was sent arrives, then everybody has a turn.
    fn tick(&mut self) {
        self.network.deliver(self.now);
        self.servers.run_until(self.now);
        for site in &mut self.sites {
            site.cluster.go_on(self.now);
            site.manage_pods(&mut self.numbers, self.now);
            site.run_until(self.now);
        }
    }

    /// Something happened.
    pub(crate) fn tell(&mut self, what: impl AsRef<str>) {
        if let Some(story) = &mut self.story {
            story.push(format!("{:>9.3} s  {}", self.now.as_secs_f64(), what.as_ref()));
        }
    }

    /// The Events that daemons published, and what became of the payload.
    fn tell_events(&mut self) {
        if self.story.is_none() {
            return;
        }
        let mut lines = Vec::new();
        for (site, seen) in self.sites.iter().zip(&mut self.told) {
            site.cluster.with(|server, _| {
                let store = &server.store;
                let news = store.history().iter().rev().take_while(|change| change.version > *seen);
                let mut news: Vec<_> = news.collect();
                news.reverse();
                for change in news {
                    lines.extend(
                        line(&change.key.resource, change.before.as_deref(), change.after.as_deref())
                            .map(|line| format!("{}: {line}", site.name)),
                    );
                }
                *seen = store.version();
            });
        }
        lines.into_iter().for_each(|line| self.tell(line));
    }

    /// Ends all processes.
    fn close(mut self, violations: Vec<Violation>) -> Outcome {
        let mut outcome = Outcome { violations, seconds: self.now.as_secs_f64(), ..Outcome::default() };
        for site in &mut self.sites {
            let (requests, trail) = site.cluster.trail();
            outcome.requests += requests;
            outcome.trail = outcome.trail.rotate_left(7) ^ trail;
            (0..site.replicas.len()).for_each(|place| site.kill(place, self.now));
        }
        outcome.story = self.story.take().unwrap_or_default();
        outcome
    }
}

/// What a change of an object is for people, if it is worth a line.
fn line(resource: &str, before: Option<&Value>, after: Option<&Value>) -> Option<String> {
    let object = after.or(before)?;
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    match resource {
        "events.events.k8s.io" if before.is_none() => {
            let (reason, note) = (object["reason"].as_str()?, object["note"].as_str().unwrap_or_default());
            Some(format!("{reason}: {note}"))
        }
        "pods" | "deployments.apps" | "statefulsets.apps" | "configmaps" => {
            let going = |object: &Value| object["metadata"]["deletionTimestamp"].is_string();
            let phase = |object: &Value| object["status"]["phase"].as_str().unwrap_or_default().to_owned();
            match (before, after) {
                (None, Some(_)) => Some(format!("{resource} {name} is made")),
                (Some(_), None) => Some(format!("{resource} {name} is gone")),
                (Some(before), Some(after)) if !going(before) && going(after) => {
                    Some(format!("{resource} {name} is to go"))
                }
                (Some(before), Some(after)) if phase(before) != phase(after) => {
                    Some(format!("{resource} {name} is {}", phase(after)))
                }
                (Some(before), Some(after)) if exit_code(before) != exit_code(after) => {
                    Some(match exit_code(after) {
                        Some(code) => format!("{resource} {name} exits with {code}"),
                        None => format!("{resource} {name} restarts"),
                    })
                }
                _ => None,
            }
        }
        "leases.coordination.k8s.io" => {
            let holder =
                |lease: &Value| lease["spec"]["holderIdentity"].as_str().unwrap_or_default().to_owned();
            let (had, has) = (before.map(holder).unwrap_or_default(), after.map(holder).unwrap_or_default());
            (had != has).then(|| format!("Lease {name}: {has:?} holds it instead of {had:?}"))
        }
        _ => None,
    }
}

fn exit_code(pod: &Value) -> Option<u64> {
    pod["status"]["containerStatuses"][0]["state"]["terminated"]["exitCode"].as_u64()
}

#[cfg(test)]
mod scenarios;
