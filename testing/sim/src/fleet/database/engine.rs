//! The two copies together: their writers, the replication between them, and their faults.

use flagship_database::Settings;
use flagship_types::{Durability, Role};

use super::checks::Ledger;
use super::site::{Pod, Site};
use super::{DatabaseFault, Setup};
use crate::clock::{Nanos, ms};
use crate::fleet::fault::{Fault, Host};
use crate::fleet::world::{Event, World};

/// A primary writes one commit in each.
const TICK: Nanos = ms(100);
/// How long an administrator takes to rewind a diverged copy.
const REWIND: Nanos = ms(3_000);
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
}

impl Database {
    pub(crate) fn new(setup: Option<Setup>) -> Self {
        let mut sites = [Site::empty(1_000), Site::empty(2_000)];
        if let Some(setup) = setup.filter(|setup| !setup.empty) {
            let wait = setup.durability == Durability::Strict;
            let settings = Settings { primary: true, wait, ..Settings::default() };
            (sites[0].object, sites[0].running, sites[0].log) = (settings, settings, vec![u64::MAX]);
        }
        Self { sites, management: [Management::Managed; 2], ledger: Ledger::default() }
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
            self.replicate(host);
            if self.takes_writes(host) {
                self.commit(host, setup);
            }
            self.coordinate(host, setup);
        }
        self.check_in_sync_sets();
        self.check_commits_resume(setup);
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
            && !self.database.sites[host].running.primary;
        match what {
            DatabaseFault::Rebuilt if self.is_healthy_primary(1 - host) => {
                self.database.sites[host] = Site::empty(self.now);
            }
            DatabaseFault::LocalFailover if is_standby => {
                let site = &mut self.database.sites[host];
                site.log.truncate(site.log.len().saturating_sub(LOCAL_LAG).max(1));
                (site.instance, site.pod) = (site.instance + 1, Pod::Gone);
                self.database.sites[1 - host].confirmed = None;
            }
            DatabaseFault::Released => self.database.management[host] = Management::Releasing,
            _ => {}
        }
    }

    pub(super) fn new_record(&self, host: Host) -> u64 {
        self.now + host as u64
    }

    /// A demoted copy also serves its log.
    pub(super) fn can_stream_from(&self, host: Host) -> bool {
        self.database_runs(host)
            && self.paths.open(0, 1)
            && self.paths.open(1, 0)
            && !self.either_suffers(DatabaseFault::Disconnected)
    }

    fn database_runs(&self, host: Host) -> bool {
        let site = &self.database.sites[host];
        site.has_pod() && !site.running.halt && !self.suffers(host, DatabaseFault::Down)
    }

    fn replicate(&mut self, from: Host) {
        let (now, to) = (self.now, 1 - from);
        if self.database.sites[to].running.primary || !self.can_stream_from(from) || !self.database_runs(to) {
            return;
        }
        let is_slow = self.either_suffers(DatabaseFault::SlowReplication);
        let batch = if is_slow { usize::from(now.is_multiple_of(4 * TICK)) } else { 50 };
        let [source, standby] = self.database.sites.get_disjoint_mut([from, to]).expect("two sites");
        if source.log.get(standby.log.len() - 1) == standby.log.last() {
            standby.log.extend(source.log[standby.log.len()..].iter().take(batch));
            (source.confirmed, standby.diverged_since) = (Some((standby.log.len(), now)), None);
        } else if source.running.primary && now >= *standby.diverged_since.get_or_insert(now) + REWIND {
            let common = source.log.iter().zip(&standby.log).take_while(|(a, b)| a == b).count();
            if self.is_healthy_primary(from) {
                self.database.sites[to].log.truncate(common);
            }
        }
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
