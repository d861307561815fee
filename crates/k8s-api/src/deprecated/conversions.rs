//! Between the released types and the current ones. Later fields are dropped in one direction, and get their defaults in the other.

use super::{
    DatabaseMemberStatus, DatabaseSpec, DatabaseStatus, MultiCluster, MultiClusterSpec, MultiClusterStatus,
    Settings,
};
use crate::internal;

/// Takes the fields that have the same type, then those that need a function, then the fields that were added.
macro_rules! convert {
    ($name:ident { $($same:ident),*; $($nested:ident: $with:expr),* } $(+ $added:ident)*) => {
        impl From<internal::$name> for $name {
            fn from(value: internal::$name) -> Self {
                Self { $($same: value.$same,)* $($nested: $with(value.$nested),)* }
            }
        }

        impl From<$name> for internal::$name {
            fn from(value: $name) -> Self {
                Self { $($same: value.$same,)* $($nested: $with(value.$nested),)* $($added: Default::default(),)* }
            }
        }
    };
}

convert!(MultiCluster { metadata; spec: Into::into, status: optional });
convert!(MultiClusterSpec {
    address, port, service_address, service_ref, fleet, callsign, rank, ready, candidate, suspend, payload,
    payload_from, election, membership, apply, health, hooks, follow;
    database: optional
});
convert!(MultiClusterStatus {
    observed_generation, leader_address, ready, leading, port, role, leader, term, lead_since, members,
    member_counts, worst_case_failover_seconds, inventory, kept, job_runs, history, epoch, callsign, member,
    vote, promise, held_term, stopping, released_term, chosen, object_uid, unpromoted, holder, forgotten,
    unfenced, failed_lead, serving, guard, configuration, replaced_configuration, configuration_missing,
    last_order, warnings, remedies, conditions;
    database: boxed
});
convert!(Settings {
    callsign, rank, ready, candidate, suspend, listen, port, advertised, service, seeds, proposal, fenced,
    guard, beat_interval, silence_floor, apply, destination, sources, health, hooks, follow;
    database: optional
});
convert!(DatabaseSpec {
    preset, preset_config_map, name, durability;
} + failover_timeout + auto_rewind);
convert!(DatabaseStatus {
    name, preset, preset_config_map, durability, alone_since, problems;
    members: each
} + commits_stopped + restart_pending + warnings);
convert!(DatabaseMemberStatus {
    name, role, in_sync, lag_bytes;
} + move_blocked + may_be_ahead);

fn optional<A: Into<B>, B>(value: Option<A>) -> Option<B> {
    value.map(Into::into)
}

fn boxed<A: Into<B>, B>(value: Option<Box<A>>) -> Option<Box<B>> {
    value.map(|value| Box::new((*value).into()))
}

fn each<A: Into<B>, B>(values: Vec<A>) -> Vec<B> {
    values.into_iter().map(Into::into).collect()
}
