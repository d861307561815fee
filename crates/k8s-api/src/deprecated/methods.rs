//! The released methods, which call those of the current types.

use super::{DatabaseSpec, DatabaseStatus, MultiCluster, MultiClusterSpec, MultiClusterStatus, Settings};
use crate::{ClusterSettings, Drain, FieldError, HistoryEntry, internal};

impl MultiCluster {
    /// [`MultiClusterSpec::settings`], with a callsign `./NAME` resolved in this object's namespace.
    pub fn settings(&self) -> Result<Settings, Vec<FieldError>> {
        self.current().settings().map(Into::into)
    }

    /// [`Self::settings`], with the address that the daemon has found, according to the status.
    pub fn located_settings(&self) -> Result<Settings, Vec<FieldError>> {
        self.current().located_settings().map(Into::into)
    }

    /// Whether `spec.callsign` has the form `./NAME`.
    pub fn uses_cluster_identity(&self) -> bool {
        self.current().uses_cluster_identity()
    }

    /// The fleet that the spec names, valid or not; empty without a callsign.
    pub fn fleet(&self) -> String {
        self.current().fleet()
    }

    /// Its name in the fleet. `None`: that is its cluster's name, which no daemon has written yet.
    pub fn member_name(&self) -> Option<&str> {
        let stored = self.status.as_ref().and_then(|status| status.member.as_deref());
        stored.or(self.metadata.name.as_deref().filter(|_| !self.uses_cluster_identity()))
    }

    fn current(&self) -> internal::MultiCluster {
        self.clone().into()
    }
}

impl MultiClusterSpec {
    /// The validated values, or every error.
    pub fn settings(&self) -> Result<Settings, Vec<FieldError>> {
        internal::MultiClusterSpec::from(self.clone()).settings().map(Into::into)
    }
}

impl MultiClusterStatus {
    /// The most members listed.
    pub const MAX_MEMBERS: usize = internal::MultiClusterStatus::MAX_MEMBERS;
    /// The most warnings listed.
    pub const MAX_WARNINGS: usize = internal::MultiClusterStatus::MAX_WARNINGS;
    /// The most history kept.
    pub const MAX_HISTORY: usize = internal::MultiClusterStatus::MAX_HISTORY;
    /// The most objects that a payload may have.
    pub const MAX_INVENTORY: usize = internal::MultiClusterStatus::MAX_INVENTORY;

    /// What the API server shows until a daemon has written a status.
    pub fn unobserved() -> Self {
        internal::MultiClusterStatus::unobserved().into()
    }

    /// Whether every member that is counted is also listed.
    pub fn lists_all_members(&self) -> bool {
        self.current().lists_all_members()
    }

    /// Whether both are equal, apart from their timestamps.
    pub fn same_but_times(&self, other: &Self) -> bool {
        self.current().same_but_times(&other.current())
    }

    /// Appends to the history, and drops the oldest entries beyond [`Self::MAX_HISTORY`].
    pub fn record(&mut self, entry: HistoryEntry) {
        let mut current = self.current();
        current.record(entry);
        *self = current.into();
    }

    fn current(&self) -> internal::MultiClusterStatus {
        self.clone().into()
    }
}

impl DatabaseSpec {
    /// The key of the preset in its ConfigMap.
    pub const PRESET_KEY: &str = internal::DatabaseSpec::PRESET_KEY;
}

impl DatabaseStatus {
    /// The spec that it was written for.
    pub fn spec(&self) -> DatabaseSpec {
        internal::DatabaseStatus::from(self.clone()).spec().into()
    }
}

impl Settings {
    /// A warning if the spec asks for an even number of voters.
    pub fn warns_of_even_voters(&self) -> Option<String> {
        internal::Settings::from(self.clone()).warns_of_even_voters()
    }
}

impl ClusterSettings {
    /// Fills in the addresses that the spec of a scoped fleet leaves out.
    pub fn complete(&self, settings: Settings) -> Settings {
        internal::Settings::from(settings).in_cluster(self).into()
    }
}

impl Drain {
    /// Any value drains the member: one that is not the expected JSON counts as an empty one.
    pub fn of(object: &MultiCluster) -> Option<Self> {
        object.current().drain()
    }

    /// Whether the daemon that wrote this status enforces a drain.
    pub fn is_confirmed(status: &MultiClusterStatus) -> bool {
        status.current().confirms_drain()
    }
}
