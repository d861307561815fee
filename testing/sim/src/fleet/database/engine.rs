//! The two copies: their logs, the replication between them, and the operators that load their settings.

use flagship_database::{Coordinator, Durability, Observation, Probe, Replication, Settings};

use super::checks::Ledger;
use super::{DatabaseFault, Setup};
use crate::clock::{Nanos, ms};
use crate::fleet::fault::{Fault, Host};
use crate::fleet::world::{Event, World};

/// A primary writes one commit in each.
pub(super) const TICK: Nanos = ms(100);
/// How long a primary still lists a standby that is gone.
const SENDER_TIMEOUT: Nanos = ms(7_000);
/// How long an administrator takes to rewind a diverged copy.
const REWIND: Nanos = ms(3_000);

pub(crate) struct Database {
    pub(super) sites: [Site; 2],
    pub(super) ledger: Ledger,
}

/// A patch on its way to the API server. It arrives whatever becomes of its sender.
pub(super) struct Patch {
    pub arrives: Nanos,
    pub expects: (u64, u64),
    pub settings: Settings,
}

pub(super) struct Site {
    pub id: u64,
    writes: u64,
    object: Settings,
    pub running: Settings,
    /// What the operator has read, and when the role and the wait take effect.
    loading: Option<(Settings, Nanos, Nanos)>,
    pub patches: Vec<Patch>,
    /// Commit ids are unique, so logs that agree at one position agree before it.
    pub log: Vec<u64>,
    /// The writer waits for no commit before this position.
    answered: usize,
    pub promoted: Nanos,
    /// What the standby last confirmed, and when.
    confirmed: Option<(usize, Nanos)>,
    diverged_since: Option<Nanos>,
    /// With the number of its process.
    pub coordinator: Option<(u64, Coordinator)>,
}

impl Database {
    pub(crate) fn new(setup: Option<Setup>) -> Self {
        let is_strict = setup.is_some_and(|setup| setup.durability == Durability::Strict);
        let sites = [Site::new(1, Settings { primary: true, wait: is_strict }), Site::empty(2)];
        Self { sites, ledger: Ledger::default() }
    }
}

impl Site {
    fn new(id: u64, settings: Settings) -> Self {
        Self {
            id,
            writes: 0,
            object: settings,
            running: settings,
            loading: None,
            patches: Vec::new(),
            log: Vec::new(),
            answered: 0,
            promoted: 0,
            confirmed: None,
            diverged_since: None,
            coordinator: None,
        }
    }

    fn empty(id: u64) -> Self {
        Self::new(id, Settings { primary: false, wait: false })
    }
}

impl World {
    pub(crate) fn database_tick(&mut self) {
        let Some(setup) = self.plan.database else { return };
        self.push(self.now + TICK, Event::DatabaseTick);
        for host in 0..2 {
            self.land_patches(host);
            self.load_settings(host);
            if self.database.sites[host].running.primary && !self.suffers(host, DatabaseFault::Down) {
                self.replicate(host);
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
        if what == DatabaseFault::Rebuilt && self.is_healthy_primary(1 - host) {
            self.database.sites[host] = Site::empty(self.now);
        }
    }

    pub(super) fn observe(&self, host: Host) -> Observation {
        let site = &self.database.sites[host];
        let stream =
            site.confirmed.filter(|(_, at)| self.now < at + SENDER_TIMEOUT).map(|(flushed, _)| Replication {
                written: site.log.len() as u64,
                flushed: flushed as u64,
                synchronous: site.running.wait,
            });
        let probe = match site.running.primary {
            _ if self.suffers(host, DatabaseFault::Down) => Probe::Unknown,
            true => Probe::Primary(stream),
            false => Probe::Standby,
        };
        Observation { id: site.id, writes: site.writes, settings: site.object, probe }
    }

    fn land_patches(&mut self, host: Host) {
        let (now, site) = (self.now, &mut self.database.sites[host]);
        for patch in site.patches.extract_if(.., |patch| patch.arrives <= now) {
            if self.hosts[host].api_up && patch.expects == (site.id, site.writes) {
                (site.object, site.writes) = (patch.settings, site.writes + 1);
            }
        }
    }

    fn load_settings(&mut self, host: Host) {
        let (now, Site { object, running: before, loading, .. }) = (self.now, &self.database.sites[host]);
        let (object, before) = (*object, *before);
        let Some((settings, role_at, wait_at)) = *loading else {
            if object != before && self.hosts[host].api_up {
                let most = ms(if self.suffers(host, DatabaseFault::SlowOperator) { 8_000 } else { 1_500 });
                self.database.sites[host].loading =
                    Some((object, now + self.draw(most), now + self.draw(most)));
            }
            return;
        };
        let site = &mut self.database.sites[host];
        if now >= role_at && before.primary != settings.primary {
            site.running.primary = settings.primary;
            (site.answered, site.promoted, site.confirmed) = (site.log.len(), now, None);
        }
        if now >= wait_at {
            site.running.wait = settings.wait;
        }
        let (name, running) = (self.hosts[host].spec.name, site.running);
        site.loading.take_if(|_| running == settings);
        if running != before {
            self.log(format_args!("{name} database runs with {running:?}"));
        }
    }

    fn replicate(&mut self, from: Host) {
        let (now, to) = (self.now, 1 - from);
        let is_connected = self.paths.open(0, 1)
            && self.paths.open(1, 0)
            && !self.either_suffers(DatabaseFault::Disconnected);
        if !is_connected || self.suffers(to, DatabaseFault::Down) || self.database.sites[to].running.primary {
            return;
        }
        let is_slow = self.either_suffers(DatabaseFault::SlowReplication);
        let batch = if is_slow { usize::from(now.is_multiple_of(4 * TICK)) } else { 50 };
        let may_rewind = self.is_healthy_primary(from);
        let [primary, standby] = self.database.sites.get_disjoint_mut([from, to]).expect("two sites");
        if primary.log.get(..standby.log.len()).is_some_and(|common| common.last() == standby.log.last()) {
            standby.log.extend(primary.log[standby.log.len()..].iter().take(batch));
            (primary.confirmed, standby.diverged_since) = (Some((standby.log.len(), now)), None);
        } else if now >= *standby.diverged_since.get_or_insert(now) + REWIND && may_rewind {
            let common = primary.log.iter().zip(&standby.log).take_while(|(a, b)| a == b).count();
            standby.log.truncate(common);
        }
    }

    fn commit(&mut self, host: Host, setup: Setup) {
        let site = &mut self.database.sites[host];
        site.log.push(self.now + host as u64);
        let safe =
            if site.running.wait { site.confirmed.map_or(0, |(flushed, _)| flushed) } else { site.log.len() };
        if safe > site.answered {
            site.answered = safe;
            self.acknowledge(host, safe - 1, setup);
        }
    }
}
