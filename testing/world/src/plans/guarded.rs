//! Plans for guarded worlds only: faults in which nothing but the guard stops the payload, and faults of its permits.

use super::{Draft, Kind, SETTLED};
use crate::plan::{Fault, Ways, Which, Whose};

pub(super) const GUARDED: &[Kind] = &[
    ("no-daemon", |draft| {
        let fault = draft.pick(&[Fault::Killed(Which::All), Fault::Stopped(Which::All)]);
        overlapping(draft, 0, [fault]);
    }),
    ("down-then-cut", |draft| {
        let (fault, gap) = (draft.pick(&[Fault::Down, Fault::Mute, Fault::Full]), draft.ms(0, 30_000));
        overlapping(draft, gap, [fault, Fault::Cut(Ways::Both)]);
    }),
    // The delay is just below the longest that a guard accepts. The daemon dies with its latest answers in flight.
    ("late-permits", |draft| {
        overlapping(draft, 4_500, [Fault::PermitsLate { ms: 4_900 }, Fault::Killed(Which::All)]);
    }),
    ("isolated-node", |draft| {
        draft.plan.payload.stateful_set = true;
        let next = draft.pick(&[Fault::Switchover, Fault::Killed(Which::Acting), Fault::WatchesCut]);
        let gap = draft.ms(0, 25_000);
        overlapping(draft, gap, [Fault::NodeIsolated, next]);
    }),
    ("unreported", |draft| {
        let first = draft.pick(&[Fault::KubeletDown, Fault::ForceDeleted]);
        let (next, gap) = (draft.pick(&[Fault::Switchover, Fault::Cut(Ways::Both)]), draft.ms(0, 5_000));
        overlapping(draft, gap, [first, next]);
    }),
    ("lost-permits", |draft| draft.some(|draft| Fault::PermitsLost { percent: draft.pick(&[50, 90, 100]) })),
];

/// Faults that begin `gap_ms` apart and outlast a takeover, under an application that ignores SIGTERM.
fn overlapping<const N: usize>(draft: &mut Draft, gap_ms: u64, faults: [Fault; N]) {
    (draft.plan.clusters, draft.plan.payload.ends_in_ms) = (3, 45_000);
    // A failback at the start takes a whole grace period.
    let mut at = SETTLED + draft.ms(20_000, 25_000);
    let end = at + gap_ms + draft.ms(30_000, 60_000);
    for fault in faults {
        draft.add(at, end - at, Whose::Leader, fault);
        at += gap_ms;
    }
}
