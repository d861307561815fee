//! Plans for two clusters with a database and a witness. All their faults end.

use std::time::Duration;

use flagship_types::Durability::{Asynchronous, Strict, Synchronous};
use rand::{RngExt as _, SeedableRng as _};
use rand_pcg::Pcg64Mcg;

use super::draft::Draft;
use super::{Kind, by_weight, fleet, mixed, network, of_quorum, operator, process, replicas, vote};
use crate::fleet::database::DatabaseFault::{
    CrashLoop, Disconnected, Down, LaggingReplicaPromoted, LatePatches, LocalFailover, OperatorDown, Rebuilt,
    Released, RolledBack, SlowOperator, SlowReplication,
};
use crate::fleet::database::Setup;
use crate::fleet::fault::{Back, Fault, Host, Plan};

pub(crate) const KINDS: [Kind; 16] = [
    of_quorum("primary", 3, 15, primary),
    of_quorum("lost-log", 3, 15, lost_log),
    of_quorum("site", 3, 20, site),
    of_quorum("stale-standby", 3, 20, stale_standby),
    of_quorum("admission", 3, 30, admission),
    of_quorum("versions", 3, 1, versions),
    of_quorum("move", 3, 30, disturbed_move),
    of_quorum("release", 3, 10, release),
    of_quorum("partition", 3, 10, network::partition),
    of_quorum("lost", 3, 10, process::lost),
    of_quorum("freeze", 3, 10, process::freeze),
    of_quorum("api", 3, 10, process::api),
    of_quorum("switchover", 3, 10, operator::switchover),
    of_quorum("handover", 3, 10, operator::handover),
    of_quorum("replicas", 3, 10, replicas::replicas),
    of_quorum("mix", 3, 40, mixed::mix),
];

/// Each plan also gets one to three faults of the database itself.
pub(crate) fn draw(seed: u64, name: Option<&str>) -> Plan {
    let mut rng = Pcg64Mcg::seed_from_u64(seed);
    let any = by_weight(&mut rng, &KINDS);
    let kind = KINDS.into_iter().find(|kind| Some(kind.name) == name).unwrap_or(any);
    let mut hosts = fleet(&mut rng, 3);
    let durability = [Synchronous, Synchronous, Strict, Asynchronous][rng.random_range(0..4)];
    if durability != Asynchronous || rng.random() {
        vote(&mut rng, &mut hosts);
    }
    hosts[2].witness = true;
    let plan = Plan::new(kind.name, hosts, network(&mut rng), Vec::new());
    let mut draft = Draft { plan, members: 3, rng };
    (kind.draw)(&mut draft);
    for _ in 0..draft.rng.random_range(1..=3) {
        let at = draft.ms(0, 30_000);
        disturb_copy(&mut draft, at);
    }
    // An older witness cannot give the set back to a new primary that lost its status. That needs `force-lead`.
    let loses_status = draft.plan.faults.iter().any(|timed| {
        matches!(timed.fault, Fault::Crash { host: 0 | 1, back: Some(Back::Blank | Back::Behind), .. })
    });
    let old_witness = draft.chance(4) && !loses_status;
    draft.plan.database =
        Some(Setup { durability, old_witness, empty: draft.chance(4), auto_rewind: draft.chance(2) });
    draft.plan.faults.sort_by_key(|timed| timed.at);
    draft.plan
}

fn disturb_copy(draft: &mut Draft, at: Duration) {
    let all = [
        Down,
        Disconnected,
        SlowReplication,
        SlowOperator,
        LatePatches,
        Rebuilt,
        OperatorDown,
        LocalFailover,
    ];
    let what = all[draft.rng.random_range(0..all.len())];
    let (lasts, host) = (draft.while_(), draft.rng.random_range(0..2));
    draft.add(at, lasts, Fault::Database { host, what });
}

/// Something happens to one site in the first 10 s.
fn disturb_site(draft: &mut Draft) {
    let (at, lasts, host) = (draft.ms(0, 10_000), draft.while_(), draft.rng.random_range(0..2));
    match draft.rng.random_range(0..4) {
        0 => draft.restart(at, lasts, host),
        1 => power_off(draft, at, lasts, host),
        2 => draft.add(at, lasts, Fault::Split { side: vec![host] }),
        _ => draft.add(at, lasts, Fault::ApiDown { host }),
    }
}

fn disturbed_move(draft: &mut Draft) {
    draft.now(Duration::from_secs(1), Fault::Switchover { to: None });
    let at = draft.ms(0, 8_000);
    disturb_copy(draft, at);
    disturb_site(draft);
}

/// The database is removed from one spec after the other.
fn release(draft: &mut Draft) {
    for host in 0..2 {
        let at = draft.ms(0, 10_000);
        draft.now(at, Fault::Database { host, what: Released });
    }
    disturb_site(draft);
}

/// The cluster loses power. Its database is back before its daemon.
fn power_off(draft: &mut Draft, at: Duration, lasts: Duration, host: Host) {
    let later = draft.ms(0, 5_000);
    draft.add(at, lasts, Fault::Database { host, what: Down });
    draft.add(at, lasts + later, Fault::Crash { host, reset: false, back: Some(Back::Whole) });
}

fn site(draft: &mut Draft) {
    let (lasts, host) = (draft.ms(3_000, 60_000), draft.rng.random_range(0..2));
    power_off(draft, Duration::ZERO, lasts, host);
}

/// Only the primary is faulty, and for longer than the other faults.
fn primary(draft: &mut Draft) {
    let (host, at, lasts) = (draft.leader(), draft.ms(0, 60_000), draft.ms(30_000, 200_000));
    let what = if draft.chance(2) { Down } else { CrashLoop };
    draft.add(at, lasts, Fault::Database { host, what });
}

/// The primary returns without its last commits.
fn lost_log(draft: &mut Draft) {
    let (host, at, lasts) = (draft.leader(), draft.ms(0, 10_000), draft.ms(500, 20_000));
    let what = if draft.chance(2) { RolledBack } else { LaggingReplicaPromoted };
    draft.add(at, lasts, Fault::Database { host, what });
}

/// The standby is lost, then the primary, and the standby returns first. Or the primary returns without its status.
fn stale_standby(draft: &mut Draft) {
    let (host, at, overlap) = (draft.leader(), draft.ms(4_000, 15_000), draft.ms(0, 5_000));
    power_off(draft, Duration::ZERO, at + overlap, 1 - host);
    match draft.chance(4) {
        true => draft.add(at, overlap + at, Fault::Crash { host, reset: true, back: Some(Back::Blank) }),
        false => power_off(draft, at, Duration::from_secs(60), host),
    }
}

/// Admissions are interrupted, while settings take effect late.
fn admission(draft: &mut Draft) {
    let (host, mut at) = (draft.leader(), Duration::ZERO);
    for _ in 0..4 {
        let (lasts, after, slow) = (draft.ms(5_000, 14_000), draft.ms(1_000, 9_000), draft.ms(1_000, 12_000));
        draft.add(at, lasts, Fault::Database { host, what: Disconnected });
        at += lasts + after;
        match draft.chance(2) {
            true => draft.restart(at, Duration::from_millis(500), host),
            false => draft.add(at, slow, Fault::Database { host, what: SlowReplication }),
        }
        at += slow;
    }
    for what in [SlowOperator, LatePatches] {
        if draft.chance(2) {
            draft.add(Duration::ZERO, at, Fault::Database { host, what });
        }
    }
}

/// The set changes more often than one term has versions.
fn versions(draft: &mut Draft) {
    for round in 0..140 {
        let fault = Fault::Database { host: 0, what: Disconnected };
        draft.add(Duration::from_secs(round * 30), Duration::from_secs(10), fault);
    }
}
