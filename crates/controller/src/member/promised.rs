//! The Quorum timings that a stored status promises to the fleet.

use std::time::Duration;

use flagship_k8s_api::ConfigurationStatus;
use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_types::quorum::confirm_within;
use flagship_types::{FleetConfig, Mode, parse_duration};

/// What an object's status says of the lease that a payload needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Promised {
    /// D: for so long the voters promised to elect nobody else.
    pub(super) lease: Duration,
    /// S: within this time after the lease is lost the payload has to be gone.
    pub(crate) stop_grace: Duration,
}

impl Promised {
    /// `None`: neither the configuration in force nor the one it replaces is of mode Quorum. If a mode cannot be read,
    /// the durations beside it decide, as only Quorum writes them.
    pub(crate) fn of(status: &MultiClusterStatus) -> Option<Self> {
        let mut stored = [&status.configuration, &status.replaced_configuration].into_iter().flatten();
        let needs_none = |stored: &ConfigurationStatus| stored.mode == Mode::Availability.as_str();
        let is_quorum = |stored: &ConfigurationStatus| {
            let has_lease = stored.lease_duration.is_some() || stored.stop_grace.is_some();
            stored.mode == Mode::Quorum.as_str() || (!needs_none(stored) && has_lease)
        };
        let quorum = stored.find(|stored| is_quorum(stored));
        let is_known = status.configuration.as_ref().is_some_and(needs_none);
        // Only in mode Quorum a vote also promises a lease.
        let vote = status.vote.as_ref().filter(|vote| quorum.is_some() || vote.lease_duration.is_some());
        if quorum.is_none() && (is_known || vote.is_none()) {
            return None;
        }
        let lasting = |text: &Option<String>| {
            let time = text.as_deref().and_then(|text| parse_duration(text).ok());
            time.map(|time| time.min(FleetConfig::LONGEST))
        };
        let default = FleetConfig::default();
        let stop_grace = quorum.and_then(|stored| lasting(&stored.stop_grace)).unwrap_or(default.stop_grace);
        // A voter may still use the stop grace that came with its vote. So the shorter of the two counts.
        let told = vote.and_then(|vote| lasting(&vote.stop_grace));
        Some(Self {
            lease: quorum.and_then(|stored| lasting(&stored.lease_duration)).unwrap_or(default.lease),
            stop_grace: told.map_or(stop_grace, |told| stop_grace.min(told)),
        })
    }

    /// How long the payload may run without a node: the time in which a leader that restarts has to be
    /// confirmed (E13).
    pub(super) fn patience(self) -> Duration {
        confirm_within(self.lease, self.stop_grace)
    }
}
