//! Invariants 18 to 22 of docs/dev/election.md, checked against the logs and what is stored.

use std::time::Duration;

use flagship_node::Purpose;
use flagship_types::quorum::has_majority;
use flagship_types::{DatabaseCopy, Durability, FleetConfig, InSyncSet, MemberName, Mode};

use super::engine::Management;
use super::{DatabaseFault, Setup};
use crate::clock::{Nanos, ms, nanos};
use crate::fleet::fault::Host;
use crate::fleet::world::World;

const RESUME_WITHIN: Nanos = ms(15_000);
/// How long a primary that has restarted waits for its standby.
const RECONNECT: Nanos = ms(20_000);
/// Without the time that the payload takes to stop.
const FAILOVER_WITHIN: Nanos = ms(75_000);
/// An earlier fault may still cost the standby its place in the set for this long.
const AFTERMATH: Nanos = ms(20_000);

#[derive(Clone, Copy)]
struct Acknowledged {
    host: Host,
    position: usize,
    commit: u64,
    /// When its primary was promoted.
    promoted: Nanos,
    at: Nanos,
}

#[derive(Default)]
pub(super) struct Ledger {
    /// A log with this commit has all earlier ones, or a violation was found.
    last: Option<Acknowledged>,
    /// When commits last worked, or had a reason not to.
    excused: Nanos,
    /// When there last was a fault other than that of one copy.
    disturbed: Nanos,
    /// The primary that is faulty beside a standby in sync, and since when.
    failing: Option<(Host, Nanos)>,
}

impl World {
    /// Who acknowledged the last commit, and how long ago.
    pub fn last_commit(&self) -> Option<(Host, Duration)> {
        self.database.ledger.last.map(|last| (last.host, Duration::from_nanos(self.now - last.at)))
    }

    /// The in-sync set in that host's status.
    pub fn stored_set(&self, host: Host) -> Option<&InSyncSet> {
        self.stored_config(host)?.in_sync.as_deref()
    }

    /// Commits work, and the standby is in the stored sets, or streams if commits never wait. A release must be complete
    /// instead. True without a database.
    pub fn is_database_in_sync(&self) -> bool {
        let Some(setup) = self.plan.database else { return true };
        let Some((primary, _)) = self.last_commit().filter(|(_, age)| age.as_secs() == 0) else {
            return false;
        };
        let site = &self.database.sites[primary];
        if !self.is_managed() {
            // The standby's release waits for that of the primary.
            return self.database.management[primary] == Management::Managed
                || !(self.database.management.contains(&Management::Releasing) || site.running.wait);
        }
        let has_both = |host| {
            self.stored_config(host)
                .is_some_and(|config| self.is_listed(config, 0) && self.is_listed(config, 1))
        };
        self.is_healthy_primary(primary)
            && match setup.durability {
                Durability::Asynchronous => {
                    site.confirmed.is_some_and(|(flushed, _)| flushed + 1 >= site.log.len())
                }
                _ => (0..2).all(has_both),
            }
    }

    /// Whether that host is the primary of its stored set, and the other copy its standby.
    pub(super) fn is_protected(&self, host: Host) -> bool {
        self.is_named_primary(host)
            && self.stored_config(host).is_some_and(|config| self.is_listed(config, 1 - host))
    }

    pub(super) fn is_managed(&self) -> bool {
        self.database.management == [Management::Managed; 2]
    }

    pub(super) fn acknowledge(&mut self, host: Host, position: usize, setup: Setup) {
        let (name, site) = (self.hosts[host].spec.name, &self.database.sites[host]);
        let new = Acknowledged {
            host,
            position,
            commit: site.log[position],
            promoted: site.promoted,
            at: self.now,
        };
        if self.database.ledger.last.is_some_and(|last| last.promoted > new.promoted) {
            self.violate(19, format!("{name} acknowledged a commit after its successor did"));
        } else if !self.has_every_commit(host) {
            self.violate(18, format!("{name} serves without an acknowledged commit"));
        }
        (self.database.ledger.last, self.database.ledger.excused) = (Some(new), self.now);
        if setup.durability == Durability::Strict && self.is_managed() && !self.has_every_commit(1 - host) {
            self.violate(21, format!("{name} acknowledged a commit that only it has"));
        }
    }

    /// Checks every stored set under which a majority would still grant the lead.
    pub(super) fn check_in_sync_sets(&mut self) {
        let stored = || (0..self.hosts.len()).filter_map(|host| Some((host, self.stored_config(host)?)));
        let can_elect = |config: &FleetConfig| {
            let grants = |voter: &MemberName| {
                stored().any(|(host, own)| self.hosts[host].spec.is(voter) && own.version <= config.version)
            };
            config.mode == Mode::Quorum && has_majority(&config.voters, grants)
        };
        let is_incomplete =
            |host: Host| !self.has_every_commit(host) && !self.database.sites[host].is_damaged;
        let is_eligible =
            |host| stored().any(|(_, config)| self.is_listed(config, host) && can_elect(config));
        if let Some(host) = (0..2).find(|host| is_incomplete(*host) && is_eligible(*host)) {
            self.violate(
                18,
                format!("{} is in the set and lacks an acknowledged commit", self.hosts[host].spec.name),
            );
        }
    }

    pub(super) fn check_commits_resume(&mut self, setup: Setup) {
        use DatabaseFault::{LatePatches, OperatorDown, SlowOperator, SlowReplication};
        let works = |host: Host| self.hosts[host].runs() && self.hosts[host].reaches_api();
        let could_commit = |host: Host| {
            let stores = |voter| {
                voter != host && works(voter) && self.paths.open(host, voter) && self.paths.open(voter, host)
            };
            // Its copy was replaced during its election, so it must not promote.
            let site = &self.database.sites[host];
            let standby = self.stored_set(host).and_then(|set| set.standby.as_ref());
            let is_replaced = standby
                .is_some_and(|copy| self.hosts[host].spec.is(&copy.member) && copy.id != site.instance);
            works(host)
                && !is_replaced
                && !self.is_down(host)
                && !site.is_damaged
                && (standby.is_none() || self.now >= site.ready_at.max(site.stopped_at) + RECONNECT)
                && !self.suffers(host, OperatorDown)
                && (!site.awaits_log() || self.can_stream_from(1 - host))
                && self.permitted(host, Purpose::Apply).is_some()
                && (0..self.hosts.len()).any(stores)
        };
        let is_slow =
            [LatePatches, SlowOperator, SlowReplication].into_iter().any(|what| self.either_suffers(what));
        if setup.durability == Durability::Strict
            || is_slow
            || !self.is_managed()
            || self.paths.loss_percent() > 0
            || !(0..2).any(could_commit)
        {
            self.database.ledger.excused = self.now;
        } else if self.now > self.database.ledger.excused + RESUME_WITHIN {
            self.violate(20, "no commit for 15 s, although a member leads and its database runs".into());
        }
    }

    /// Once only the primary is faulty, a standby that is in sync takes over.
    pub(super) fn check_failover(&mut self, setup: Setup) {
        use DatabaseFault::{CrashLoop, Down, LaggingReplicaPromoted, RolledBack};
        let has_fault = |host| {
            [Down, CrashLoop, RolledBack, LaggingReplicaPromoted]
                .into_iter()
                .any(|what| self.suffers(host, what))
        };
        let is_faulty = |host: Host| has_fault(host) || self.database.sites[host].is_damaged;
        let is_disturbed = self.active.len() > usize::from(has_fault(0) || has_fault(1))
            || (is_faulty(0) && is_faulty(1))
            || !self.is_managed()
            || self.hosts.iter().any(|host| !host.runs())
            || setup.durability == Durability::Asynchronous;
        let ledger = &self.database.ledger;
        let is_quiet = !is_disturbed && self.now >= ledger.disturbed + AFTERMATH;
        let begins =
            (0..2).find(|host| is_faulty(*host) && self.is_protected(*host)).map(|host| (host, self.now));
        let has_moved = |host: Host| match setup.durability {
            Durability::Strict => self.takes_writes(1 - host),
            _ => ledger.last.is_some_and(|last| last.host != host),
        };
        let failing =
            ledger.failing.or(begins).filter(|(host, _)| is_quiet && is_faulty(*host) && !has_moved(*host));
        self.database.ledger.failing = failing;
        if is_disturbed {
            self.database.ledger.disturbed = self.now;
        }
        let Some((host, since)) = failing else { return };
        let [_, stop, end] = self.hosts[host].spec.payload;
        if self.now > since + FAILOVER_WITHIN + nanos(stop + end) {
            self.violate(22, format!("the standby has not taken over from {}", self.hosts[host].spec.name));
        }
    }

    pub(super) fn check_rewind(&mut self, host: Host) {
        if !self.has_every_commit(1 - host) {
            self.violate(
                18,
                format!("{} is rewound, and has the only complete copy", self.hosts[host].spec.name),
            );
        }
    }

    fn stored_config(&self, host: Host) -> Option<&FleetConfig> {
        self.durable(host).map(|record| &record.election.config)
    }

    fn is_listed(&self, config: &FleetConfig, host: Host) -> bool {
        let site = &self.database.sites[host];
        let is_it = |copy: &DatabaseCopy| {
            self.hosts[host].spec.is(&copy.member) && [site.id, site.instance].contains(&copy.id)
        };
        // The token holds such a primary back until it has every commit.
        let awaits_log =
            |set: &InSyncSet| set.token.is_some() && set.successor.as_ref() == Some(&set.primary);
        config.in_sync.as_ref().is_some_and(|set| set.copies().any(is_it) && !awaits_log(set))
    }

    fn has_every_commit(&self, host: Host) -> bool {
        self.database
            .ledger
            .last
            .is_none_or(|last| self.database.sites[host].log.get(last.position) == Some(&last.commit))
    }

    /// Once for each invariant, because a violation lasts for many ticks.
    fn violate(&mut self, invariant: u8, text: String) {
        if self.violations().iter().all(|found| found.invariant != invariant) {
            self.checks.add(invariant, self.now, text);
        }
    }
}
