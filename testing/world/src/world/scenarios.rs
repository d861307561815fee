//! Scripted tests for races that a plan cannot aim at, because each step waits for what the daemons did last.

mod database;
mod guard;
mod invalid_spec;
mod process_lease;
mod stop_backlog;
mod switchover;
mod takeover;
mod vanished;
mod watches;

use std::time::Duration;

use flagship_types::Role;
use serde_json::{Value, json};

use super::World;
use crate::api::{Key, Server, merge_patch};
use crate::net::ClusterId;
use crate::plan::{Fault, Payload, Plan, Timed, Whose};
use crate::site::{NAMESPACE, Site};
use crate::virt;

/// A settled fleet with two replicas per cluster. In Quorum, every step asserts that at most one payload runs.
struct Scenario {
    world: World,
    /// The cluster that led first.
    leader: ClusterId,
    /// The uid of its Deployment.
    deployment: Option<Value>,
    allows_overlap: bool,
    /// One for each copy of the database.
    operators: Vec<database::Operator>,
}

impl Scenario {
    fn quorum() -> Self {
        Self::new(1, 3, true, json!({}))
    }

    fn availability() -> Self {
        Self::new(1, 2, false, json!({}))
    }

    fn new(seed: u64, clusters: usize, quorum: bool, spec: Value) -> Self {
        Self::among(0, seed, clusters, quorum, spec)
    }

    /// With this many other members in each cluster.
    fn among(neighbours: usize, seed: u64, clusters: usize, quorum: bool, spec: Value) -> Self {
        Self::with_pods(1, neighbours, seed, clusters, quorum, spec)
    }

    fn with_pods(
        pods: usize,
        neighbours: usize,
        seed: u64,
        clusters: usize,
        quorum: bool,
        spec: Value,
    ) -> Self {
        let payload = Payload { pods, grace_seconds: 30, ends_in_ms: 500, ..Payload::default() };
        Self::with_payload(payload, neighbours, seed, clusters, quorum, spec)
    }

    fn with_payload(
        payload: Payload,
        neighbours: usize,
        seed: u64,
        clusters: usize,
        quorum: bool,
        spec: Value,
    ) -> Self {
        virt::enter(seed);
        let (name, spec) = ("scenario".to_owned(), Some(spec));
        let plan =
            Plan { name, clusters, replicas: 2, neighbours, quorum, payload, spec, faults: Vec::new() };
        let world = World::new(&plan, true);
        let mut scenario = Self {
            world,
            leader: clusters - 1,
            deployment: None,
            allows_overlap: !quorum,
            operators: Vec::new(),
        };
        scenario.world.tell(format!("seed {seed}, {plan:?}"));
        scenario.until(60, "the best member leads", |it| it.running() == [it.leader]);
        scenario.run(8);
        scenario.deployment = scenario.deployment_at(scenario.leader);
        scenario
    }

    fn site(&self) -> &Site {
        &self.world.sites[self.leader]
    }

    /// Acts on the first leader's API server, given the key of its MultiCluster.
    fn with_server<T>(&self, act: impl FnOnce(&mut Server, &Key) -> T) -> T {
        self.site().cluster.with(|server, _| act(server, &self.site().member()))
    }

    fn patch(&self, patch: &Value) {
        self.patch_at(self.leader, patch);
    }

    fn patch_at(&self, cluster: ClusterId, patch: &Value) {
        let site = &self.world.sites[cluster];
        site.cluster.with(|server, _| {
            server.change(&site.member(), "kubectl", "", |object| merge_patch(object, patch));
        });
    }

    /// Whether the first leader's node gives up the lead, whether or not that is stored.
    fn is_stopping(&self) -> bool {
        let mut nodes = self.site().replicas.iter().filter_map(|replica| self.world.network.node(replica.id));
        nodes.any(|node| node.snapshot().role == Role::Stopping)
    }

    /// Starts a fault in the first leader's cluster.
    fn inject(&mut self, fault: Fault, seconds: u64) {
        self.inject_at(self.leader, fault, seconds);
    }

    fn inject_at(&mut self, cluster: ClusterId, fault: Fault, seconds: u64) {
        let at_ms = u64::try_from(self.world.now.as_millis()).unwrap();
        self.world.begin(&Timed { at_ms, lasts_ms: seconds * 1000, whose: Whose::Cluster(cluster), fault });
    }

    fn step(&mut self) {
        for operator in &mut self.operators {
            operator.reconcile(&self.world);
        }
        let world = &mut self.world;
        world.now += world.turn();
        virt::stand_at(world.now);
        world.end_faults();
        world.tick();
        world.tell_events();
        self.check(self.allows_overlap || self.running().len() <= 1, "at most one payload runs");
    }

    fn run(&mut self, seconds: u64) {
        let end = self.world.now + Duration::from_secs(seconds);
        while self.world.now < end {
            self.step();
        }
    }

    fn until(&mut self, seconds: u64, what: &str, holds: impl Fn(&Self) -> bool) {
        let end = self.world.now + Duration::from_secs(seconds);
        while !holds(self) {
            self.check(self.world.now < end, what);
            self.step();
        }
    }

    /// Runs, and asserts that the first payload stays the only one.
    fn stays_untouched(&mut self, seconds: u64) {
        let end = self.world.now + Duration::from_secs(seconds);
        while self.world.now < end {
            self.step();
            let is_same = self.deployment_at(self.leader) == self.deployment;
            self.check(is_same && self.running() == [self.leader], "the payload is untouched");
        }
    }

    fn fails_over(&mut self) {
        self.until(40, "only another cluster runs the payload", |it| {
            it.deployment_at(it.leader).is_none() && matches!(it.running()[..], [one] if one != it.leader)
        });
    }

    fn running(&self) -> Vec<ClusterId> {
        let runs = |site: &&Site| site.cluster.with(|_, nodes| nodes.running()) > 0;
        self.world.sites.iter().filter(runs).map(|site| site.number).collect()
    }

    fn deployment_at(&self, cluster: ClusterId) -> Option<Value> {
        let key = Key::new("deployments.apps", NAMESPACE, "web");
        let uid = |server: &mut Server, _: &mut _| Some(server.store.get(&key)?["metadata"]["uid"].clone());
        self.world.sites[cluster].cluster.with(uid)
    }

    fn check(&self, holds: bool, what: &str) {
        let story = self.world.story.as_deref().unwrap_or_default();
        assert!(holds, "{}\nexpected at {:?}: {what}", story.join("\n"), self.world.now);
    }
}
