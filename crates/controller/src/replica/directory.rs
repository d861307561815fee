//! What one watch shows of all Leases in the daemon's namespace, and what follows from it (E134).
//!
//! A watch cannot tell that it is stale. But this process renews its own Lease in the same namespace, and events arrive
//! in order: once a renewal comes back, everything that was written before it has been seen.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use flagship_k8s_api::short_hash;
use flagship_types::Instant as BootInstant;
use k8s_openapi::api::coordination::v1::Lease;
use kube::ResourceExt;
use kube::runtime::watcher::Event;

use crate::daemon::planted::{self, PlantedBug};
use crate::replica::record::{Claims, holder, node_of, revision, unable};

/// A replica counts as alive for this long after a renewal; one that waits renews every 2 s.
pub(super) const ALIVE: Duration = Duration::from_secs(6);
/// The watch is restarted when it is this far behind.
pub(super) const MAX_LAG: Duration = Duration::from_secs(5);
/// How far behind the watch may be while members' Leases are not renewed. An older replica takes one 60 s after it has
/// shown itself, and has to be noticed well before.
const TRUSTED: Duration = Duration::from_secs(20);
/// An older replica counts as present for this long: after its death, another needs up to 8 s to show itself.
const OLDER_LINGERS: Duration = Duration::from_secs(15);
/// A process Lease that nobody renews is deleted after this time.
const ABANDONED: Duration = Duration::from_secs(60);
/// Renewals that wait for their event. More than fit into [`TRUSTED`].
const MAX_UNSEEN: usize = 64;

/// This process's current process Lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Own {
    pub name: String,
    /// When the last successful write was sent.
    pub renewed: BootInstant,
    /// When the last read was sent that showed it as unrevoked, while renewals were late.
    pub confirmed: Option<BootInstant>,
}

/// Another replica that waits for a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Waiter {
    pub node: Option<String>,
    /// Why it could not stop the payload.
    pub unable: Option<String>,
}

#[derive(Debug, Clone)]
struct Entry {
    revision: u64,
    holder: String,
    node: Option<String>,
    unable: Option<String>,
    /// Only of a process Lease.
    claims: Option<Claims>,
    /// When this version was first seen.
    seen_at: BootInstant,
    /// Whether it was seen to change. The writer of what the first list shows may be long gone.
    has_changed: bool,
}

#[derive(Debug, Default)]
pub(super) struct Directory {
    /// The name of this process.
    holder: String,
    leases: BTreeMap<String, Entry>,
    /// The process Leases among them.
    processes: Vec<String>,
    listing: Vec<Lease>,
    pub is_listed: bool,
    /// The newest resource version seen.
    pub revision: u64,
    /// The same in an event: a list proves nothing about the watch.
    watched: u64,
    /// Own renewals that the watch has yet to show: their versions, and when they were sent.
    unseen: VecDeque<(u64, BootInstant)>,
    /// Everything that was written before this time has been seen.
    complete_at: Option<BootInstant>,
    pub own: Option<Own>,
    /// The watch or the process Lease has failed, so members do not wait for them.
    pub has_failed: bool,
}

impl Directory {
    pub(super) fn new(holder: String) -> Self {
        Self { holder, ..Self::default() }
    }

    pub(super) fn take(&mut self, event: Event<Lease>, now: BootInstant) {
        match event {
            Event::Init => return self.listing.clear(),
            Event::InitApply(lease) => return self.listing.push(lease),
            Event::InitDone => {
                let before = std::mem::take(&mut self.leases);
                for lease in std::mem::take(&mut self.listing) {
                    let name = lease.name_any();
                    let new = Entry::of(&lease, now, self.is_listed);
                    let same = before.get(&name).filter(|old| old.revision == new.revision).cloned();
                    self.leases.insert(name, same.unwrap_or(new));
                }
                self.revision = self.leases.values().map(|entry| entry.revision).max().unwrap_or_default();
                self.is_listed = true;
            }
            Event::Apply(lease) => {
                self.leases.insert(lease.name_any(), Entry::of(&lease, now, true));
                self.watch_reached(revision(&lease));
            }
            Event::Delete(lease) => {
                self.leases.remove(&lease.name_any());
                self.watch_reached(revision(&lease));
            }
        }
        let processes = self.leases.iter().filter(|(_, entry)| entry.claims.is_some());
        self.processes = processes.map(|(name, _)| name.clone()).collect();
    }

    /// Records a successful write of the process Lease.
    pub(super) fn renewed(&mut self, lease: &Lease, sent: BootInstant) {
        self.own = Some(Own { name: lease.name_any(), renewed: sent, confirmed: None });
        if let Some(revision) = revision(lease).filter(|_| self.unseen.len() < MAX_UNSEEN) {
            self.unseen.push_back((revision, sent));
        }
        self.watch_reached(None);
    }

    /// After an etcd restore, nothing that was seen holds.
    pub(super) fn forget(&mut self) {
        *self = Self { has_failed: true, ..Self::new(std::mem::take(&mut self.holder)) };
    }

    fn watch_reached(&mut self, revision: Option<u64>) {
        self.watched = self.watched.max(revision.unwrap_or_default());
        self.revision = self.revision.max(self.watched);
        while let Some((_, sent)) = self.unseen.front().copied().filter(|(at, _)| *at <= self.watched) {
            self.unseen.pop_front();
            // Nobody could renew during an outage, so it must not age the other replicas.
            if let Some(before) = self.complete_at.replace(sent).filter(|at| sent.since(*at) >= ALIVE / 2) {
                for entry in self.leases.values_mut().filter(|entry| before.since(entry.seen_at) < ALIVE) {
                    entry.seen_at = entry.seen_at.max(sent);
                }
            }
        }
    }

    /// How long own renewals have succeeded without the watch showing them.
    pub(super) fn lag(&self) -> Duration {
        let span = self.unseen.front().zip(self.own.as_ref());
        span.map(|((_, oldest), own)| own.renewed.since(*oldest)).unwrap_or_default()
    }

    /// The process Lease, if the watch was complete shortly before its last renewal.
    pub(super) fn trusted(&self) -> Option<&Own> {
        let complete_at = self.complete_at?;
        self.own.as_ref().filter(|own| own.renewed.since(complete_at) < TRUSTED)
    }

    /// The process Lease, if it may stand for the member with this standby Lease. It may not while a replica without a
    /// process Lease waits for the member: that one would take a Lease that is not renewed.
    pub(super) fn stands_for(&self, standby_lease: &str) -> Option<&Own> {
        let is_older = |entry: &Entry| {
            self.is_recent(entry, OLDER_LINGERS)
                && self.others().all(|(_, other, _)| other.holder != entry.holder)
                && !planted::has(PlantedBug::OlderReplicaOverlooked)
        };
        self.trusted().filter(|_| !self.held_by_another(standby_lease).is_some_and(is_older))
    }

    /// Whether a Lease is known to have changed since it had this version.
    pub(super) fn is_outdated(&self, name: &str, since: Option<u64>) -> bool {
        since.is_none_or(|since| {
            self.revision >= since && self.leases.get(name).is_none_or(|entry| entry.revision != since)
        })
    }

    /// The live replicas that wait for a member, by their process Leases or by its standby Lease.
    pub(super) fn waiters(&self, standby_lease: &str) -> Vec<Waiter> {
        let member = &short_hash(standby_lease);
        let is_alive = |entry: &Entry| entry.has_changed && self.is_recent(entry, ALIVE);
        let waiter = |entry: &Entry, unable: &Option<String>| {
            is_alive(entry).then(|| Waiter { node: entry.node.clone(), unable: unable.clone() })
        };
        let claimed = self.others().filter_map(|(_, entry, claims)| waiter(entry, claims.waits.get(member)?));
        let standby = self.held_by_another(standby_lease).and_then(|entry| waiter(entry, &entry.unable));
        claimed.chain(standby).collect()
    }

    /// Whether another replica should take a free member, so that one process Lease stands for all. `was_held`: this one
    /// has waited for it. Then the newer replica is preferred, as a rolling update ends the older one next.
    /// `acts`: this one has members.
    pub(super) fn prefers_another(&self, standby_lease: &str, was_held: bool, acts: bool) -> bool {
        let member = &short_hash(standby_lease);
        let Some(own) = self.trusted() else { return false };
        self.others().filter(|(_, entry, _)| self.is_recent(entry, ALIVE)).any(|(name, _, claims)| {
            match was_held {
                true => !acts && claims.waits.contains_key(member) && (claims.acts || *name > own.name),
                false => !claims.is_ending && (claims.acts, &own.name) > (acts, name),
            }
        })
    }

    /// A process Lease that a dead or replaced process left, and its version.
    pub(super) fn abandoned(&self) -> Option<(String, u64)> {
        let mut entries = self.processes.iter().filter_map(|name| Some((name, self.leases.get(name)?)));
        let (name, entry) = entries.find(|(_, entry)| !self.is_recent(entry, ABANDONED))?;
        Some((name.clone(), entry.revision))
    }

    fn is_recent(&self, entry: &Entry, within: Duration) -> bool {
        self.complete_at.is_none_or(|at| at.since(entry.seen_at) < within)
    }

    fn held_by_another(&self, name: &str) -> Option<&Entry> {
        self.leases.get(name).filter(|entry| !entry.holder.is_empty() && entry.holder != self.holder)
    }

    /// The process Leases of other replicas.
    fn others(&self) -> impl Iterator<Item = (&String, &Entry, &Claims)> {
        self.processes.iter().filter_map(|name| {
            let entry = self.held_by_another(name).filter(|entry| self.is_recent(entry, OLDER_LINGERS))?;
            Some((name, entry, entry.claims.as_ref()?))
        })
    }
}

impl Entry {
    fn of(lease: &Lease, seen_at: BootInstant, has_changed: bool) -> Self {
        Self {
            revision: revision(lease).unwrap_or_default(),
            holder: holder(lease).to_owned(),
            node: node_of(lease),
            unable: unable(lease),
            claims: Claims::of(lease),
            seen_at,
            has_changed,
        }
    }
}

#[cfg(test)]
#[path = "directory_tests.rs"]
mod tests;
