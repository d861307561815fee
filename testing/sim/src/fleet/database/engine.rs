//! The two copies together: their writers, the replication between them, and their faults.

use flagship_database::Settings;
use flagship_types::{Durability, Role};

use super::checks::Ledger;
use super::preflight::Preflight;
use super::site::{Pod, Site};
use super::{DatabaseFault, Setup};
use crate::clock::{Nanos, ms};
use crate::fleet::fault::{Fault, Host};
use crate::fleet::world::{Event, World};

/// A primary writes one commit in each.
const TICK: Nanos = ms(100);
/// How long an administrator takes to rewind a diverged copy.
const REWIND: Nanos = ms(3_000);
/// The same if the daemon is expected to do it.
pub(crate) const LATE_REWIND: Nanos = ms(45_000);
/// In a crash loop, the database is down and then runs for these times.
const BACKOFF: Nanos = ms(10_000);
const UPTIME: Nanos = ms(8_000);
/// How many records another instance in the standby's site is behind.
const LOCAL_LAG: usize = 30;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Management {
    Managed,
    /// The status still has the database, but the spec does not.
    Releasing,
    Released,
}

pub(crate) struct Database {
    pub(super) sites: [Site; 2],
    pub(super) management: [Management; 2],
    pub(super) ledger: Ledger,
    pub(super) preflights: [Option<Preflight>; 2],
    automatic_rewinds: usize,
}

impl Database {
    pub(crate) fn new(setup: Option<Setup>) -> Self {
        let mut sites = [Site::empty(1_000), Site::empty(2_000)];
        if let Some(setup) = setup.filter(|setup| !setup.empty) {
            let wait = setup.durability == Durability::Strict;
            let settings = Settings { primary: true, wait, ..Settings::default() };
            (sites[0].object, sites[0].running, sites[0].log) = (settings, settings, vec![u64::MAX]);
        }
        Self {
            sites,
            management: [Management::Managed; 2],
            ledger: Ledger::default(),
            preflights: [None; 2],
            automatic_rewinds: 0,
        }
    }
}

impl World {
    /// Whether that copy runs as a primary.
    pub fn takes_writes(&self, host: Host) -> bool {
        let site = &self.database.sites[host];
        self.database_runs(host) && site.running.primary && site.demoting_until.is_none()
    }

    pub(crate) fn database_tick(&mut self) {
        let Some(setup) = self.plan.database else { return };
        self.push(self.now + TICK, Event::DatabaseTick);
        for host in 0..2 {
            self.operate(host);
            if !self.database_runs(host) {
                self.database.sites[host].stopped_at = self.now;
            }
            self.replicate(host, setup);
            if self.takes_writes(host) {
                self.commit(host, setup);
            }
            self.coordinate(host, setup);
            self.finish_preflight(host);
        }
        self.check_in_sync_sets();
        self.check_commits_resume(setup);
        self.check_failover(setup);
    }

    /// How often a daemon has rewound its copy.
    pub fn automatic_rewinds(&self) -> usize {
        self.database.automatic_rewinds
    }

    /// Whether a fault keeps that copy from running now.
    pub(super) fn is_down(&self, host: Host) -> bool {
        use DatabaseFault::{CrashLoop, Down, LaggingReplicaPromoted, RolledBack};
        [Down, RolledBack, LaggingReplicaPromoted].into_iter().any(|what| self.suffers(host, what))
            || (self.suffers(host, CrashLoop) && self.now % (BACKOFF + UPTIME) < BACKOFF)
    }

    pub(super) fn rewind_automatically(&mut self, host: Host) -> bool {
        if !self.can_stream_from(1 - host) {
            return false;
        }
        self.database.automatic_rewinds += 1;
        self.check_rewind(host);
        self.rewind(host);
        true
    }

    fn rewind(&mut self, host: Host) {
        let [copy, source] = self.database.sites.get_disjoint_mut([host, 1 - host]).expect("two sites");
        let common = source.log.iter().zip(&copy.log).take_while(|(a, b)| a == b).count();
        copy.log.truncate(common);
    }

    pub(super) fn suffers(&self, host: Host, what: DatabaseFault) -> bool {
        self.active.iter().any(|i| self.plan.faults[*i].fault == Fault::Database { host, what })
    }

    pub(super) fn either_suffers(&self, what: DatabaseFault) -> bool {
        self.suffers(0, what) || self.suffers(1, what)
    }

    pub(crate) fn begin_database_fault(&mut self, host: Host, what: DatabaseFault) {
        // Once a copy is chosen as the primary, only `force-lead` could make up for its loss.
        let is_standby = !self.is_named_primary(host)
            && self.role(host) != Some(Role::Leader)
            && !self.database.sites[host].running.primary
            && !self.database.sites[1 - host].awaits_log();
        // With two damaged copies, commits are lost whatever the daemons do.
        let is_intact = self.database.sites.iter().all(|site| !site.is_damaged);
        let commits = self.last_commit().is_some_and(|(by, age)| by == host && age.as_millis() <= 200);
        let is_protected = commits && self.is_protected(host) && self.is_managed();
        match what {
            DatabaseFault::Released => self.database.management[host] = Management::Releasing,
            _ if !is_intact => {}
            DatabaseFault::RolledBack | DatabaseFault::LaggingReplicaPromoted if is_protected => {
                let site = &mut self.database.sites[host];
                let lost = if what == DatabaseFault::RolledBack { 2 * LOCAL_LAG } else { 5 };
                site.log.truncate(site.log.len().saturating_sub(lost).max(1));
                site.is_damaged = true;
                if what == DatabaseFault::LaggingReplicaPromoted {
                    (site.timeline, site.local_failovers) = (site.timeline + 1, site.local_failovers + 1);
                }
                site.close_connections();
            }
            DatabaseFault::Rebuilt if self.is_healthy_primary(1 - host) => {
                self.database.sites[host] = Site::empty(self.now);
            }
            DatabaseFault::LocalFailover if is_standby => {
                let site = &mut self.database.sites[host];
                site.log.truncate(site.log.len().saturating_sub(LOCAL_LAG).max(1));
                (site.instance, site.pod) = (site.instance + 1, Pod::Gone);
                self.database.sites[1 - host].confirmed = None;
            }
            _ => {}
        }
    }

    pub(super) fn new_record(&self, host: Host) -> u64 {
        self.now + host as u64
    }

    /// A demoted copy also serves its log.
    pub(super) fn can_stream_from(&self, host: Host) -> bool {
        self.database_runs(host)
            && self.now >= self.database.sites[host].ready_at
            && self.paths.open(0, 1)
            && self.paths.open(1, 0)
            && !self.either_suffers(DatabaseFault::Disconnected)
    }

    fn database_runs(&self, host: Host) -> bool {
        let site = &self.database.sites[host];
        site.has_pod() && !site.running.halt && !self.is_down(host)
    }

    fn replicate(&mut self, from: Host, setup: Setup) {
        let (now, to) = (self.now, 1 - from);
        if self.database.sites[to].running.primary || !self.can_stream_from(from) || !self.database_runs(to) {
            return;
        }
        if self.database.sites[to].record.behind && self.may_repair(to) {
            self.database.sites[to] = Site::empty(now);
            return;
        }
        let is_slow = self.either_suffers(DatabaseFault::SlowReplication);
        let batch = if is_slow { usize::from(now.is_multiple_of(4 * TICK)) } else { 50 };
        let [source, standby] = self.database.sites.get_disjoint_mut([from, to]).expect("two sites");
        if source.log.get(standby.log.len() - 1) == standby.log.last() {
            standby.log.extend(source.log[standby.log.len()..].iter().take(batch));
            (source.confirmed, standby.diverged_since) = (Some((standby.log.len(), now)), None);
            (standby.timeline, standby.received_at) = (source.timeline, now);
            standby.is_damaged &= standby.log.len() < source.log.len();
            return;
        }
        let patience = if setup.auto_rewind && standby.record.rewindable { LATE_REWIND } else { REWIND };
        if source.running.primary
            && now >= *standby.diverged_since.get_or_insert(now) + patience
            && self.may_repair(to)
        {
            self.rewind(to);
        }
    }

    /// The commands refuse a copy that is in the set.
    fn may_repair(&self, host: Host) -> bool {
        self.is_healthy_primary(1 - host)
            && self.stored_set(1 - host).is_some_and(|set| set.standby.is_none())
    }

    fn commit(&mut self, host: Host, setup: Setup) {
        let (record, site) = (self.new_record(host), &mut self.database.sites[host]);
        site.log.push(record);
        let safe =
            if site.running.wait { site.confirmed.map_or(0, |(flushed, _)| flushed) } else { site.log.len() };
        if safe > site.answered {
            site.answered = safe;
            self.acknowledge(host, safe - 1, setup);
        }
    }
}
