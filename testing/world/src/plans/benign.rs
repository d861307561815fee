//! Benign plans: disturbances that plain Kubernetes survives, and that must not cost a serving pod.

use super::{Draft, Kind, MANY, SETTLED};
use crate::manifests;
use crate::plan::{Edit, Fault, LIGHT_THROTTLING, Plan, Timed, Ways, Which, Whose};
use crate::timings::{RECONNECT, TOLERATED_PARTITION, millis};

/// A rolling update of two replicas is over within this time.
const ROLLOUT_MS: u64 = 30_000;
/// A dead node's replica has been replaced within this time.
const REPLACED_MS: u64 = 60_000;

/// Draws a short disturbance and its length in milliseconds.
type Disturbance = fn(&mut Draft) -> (Fault, u64);

const SHORT: &[Disturbance] = &[blip, stall, restart, slow, throttle, rollout, kill, drain];

pub(super) const BENIGN: &[Kind] = &[
    ("benign", |draft| series(draft, SHORT, 6)),
    ("blip", |draft| series(draft, &[blip], 4)),
    ("api-stall", |draft| series(draft, &[stall], 4)),
    ("bad-release", |draft| lasting(draft, Fault::Edited(Edit::BadImage))),
    ("api-restart", |draft| series(draft, &[restart], 3)),
    ("api-slow", |draft| series(draft, &[slow], 3)),
    ("dead-node", dead_node),
    ("throttled", |draft| series(draft, &[throttle], 2)),
    ("daemon-rollout", |draft| series(draft, &[rollout], 2)),
    ("waiting-claim", waiting_claim),
    ("replica-kill", |draft| series(draft, &[kill], 3)),
    ("drain", |draft| series(draft, &[drain], 3)),
    ("bad-workload", |draft| lasting(draft, Fault::Edited(Edit::BadWorkload))),
    ("rollback", rollback),
    ("stuck-rollback", |draft| stuck_rollout(draft, true)),
    ("stuck-upgrade", |draft| stuck_rollout(draft, false)),
];

impl Plan {
    /// Whether `NoHarm` applies. It is computed from the faults, so it also holds for shrunk and written plans.
    pub(crate) fn is_benign(&self) -> bool {
        let is_redundant = self.replicas > 1 && (self.clusters > 2 || !self.quorum);
        // Two disturbances of the daemons at a time can add up to a real failure.
        let mut calm_from = SETTLED;
        self.faults.iter().all(|Timed { at_ms, lasts_ms, fault, .. }| {
            let disturbs_for = match fault {
                Fault::Edited(_) | Fault::OlderRelease => return true,
                Fault::NodeLost => return self.payload.pods > 1,
                Fault::NodeDead(_) if self.payload.pods > 1 => REPLACED_MS,
                Fault::Rollout => ROLLOUT_MS,
                Fault::Cut(_) | Fault::Apart(_) if *lasts_ms <= millis(TOLERATED_PARTITION) => *lasts_ms,
                Fault::Killed(which) | Fault::Ended(which) if *which != Which::All => *lasts_ms,
                Fault::Stalled(_)
                | Fault::Restarted
                | Fault::Slow { .. }
                | Fault::LateWrites { .. }
                | Fault::Throttled { .. }
                | Fault::Drained(_) => *lasts_ms,
                _ => return false,
            };
            let is_alone = *at_ms >= calm_from;
            calm_from = at_ms + disturbs_for + millis(RECONNECT);
            is_redundant && is_alone
        })
    }
}

/// Two replicas as installed, and the fewest clusters that tolerate the loss of one.
fn fleet(draft: &mut Draft) {
    draft.plan.replicas = 2;
    draft.plan.clusters = if draft.plan.quorum { 3 } else { draft.plan.clusters };
    draft.plan.payload.pods = 3;
}

/// Disturbances one after the other.
fn series(draft: &mut Draft, kinds: &[Disturbance], count: usize) {
    fleet(draft);
    let mut at = SETTLED;
    for _ in 0..count {
        at += draft.ms(100, 3_000);
        let (whose, (fault, lasts)) = (draft.whose(), draft.pick(kinds)(draft));
        draft.add(at, lasts, whose, fault);
        at += lasts + millis(RECONNECT);
    }
}

/// A disturbance of the payload that outlasts `promoteTimeout`, also if Kubernetes is slow to notice it.
fn lasting(draft: &mut Draft, fault: Fault) {
    fleet(draft);
    let at = SETTLED + draft.ms(100, 3_000);
    let timeout = manifests::promote_timeout(&draft.plan).expect("promoteTimeout has a default");
    draft.add(at, millis(timeout) + 80_000, Whose::Leader, fault);
    // The next replica has to reach the same verdict without having seen the disturbance begin.
    if matches!(draft.plan.faults[0].fault, Fault::Edited(_)) && draft.pick(&[false, true]) {
        draft.add(at + 10_000, ROLLOUT_MS, Whose::Leader, Fault::Rollout);
    }
}

/// A rolling update to the older release, and another one from there.
fn rollback(draft: &mut Draft) {
    fleet(draft);
    draft.plan.neighbours = MANY;
    let (at, whose) = (SETTLED + draft.ms(100, 3_000), draft.whose());
    let back = at + ROLLOUT_MS + millis(RECONNECT) + draft.ms(100, 3_000);
    draft.add(at - 50, ROLLOUT_MS, whose, Fault::OlderRelease);
    draft.add(at, ROLLOUT_MS, whose, Fault::Rollout);
    draft.add(back, ROLLOUT_MS, whose, Fault::Rollout);
}

/// Replicas of both releases run side by side, for longer than the older one waits for a Lease that is not renewed.
fn stuck_rollout(draft: &mut Draft, newer_acts: bool) {
    fleet(draft);
    draft.plan.neighbours = MANY;
    let mut at = SETTLED + draft.ms(100, 3_000);
    draft.add(at - 50, 5_000, Whose::Leader, Fault::OlderRelease);
    draft.add(at, 2_000, Whose::Leader, Fault::Ended(Which::Waiting));
    if !newer_acts {
        at += 10_000 + millis(RECONNECT);
        let fault = draft.pick(&[Fault::Killed(Which::Acting), Fault::Ended(Which::Acting)]);
        draft.add(at, 5_000, Whose::Leader, fault);
    }
    let (later, (fault, lasts)) = (draft.ms(65_000, 75_000), draft.pick(SHORT)(draft));
    draft.add(at + later, lasts, Whose::Leader, fault);
}

/// A StatefulSet never replaces the pod of a dead node, so its rollout status stays incomplete.
fn dead_node(draft: &mut Draft) {
    draft.plan.payload.stateful_set = true;
    let which = draft.pick(&[Which::Acting, Which::Waiting]);
    lasting(draft, Fault::NodeDead(which));
}

fn waiting_claim(draft: &mut Draft) {
    lasting(draft, Fault::Edited(Edit::WaitingClaim));
    if draft.pick(&[false, true]) {
        draft.plan.faults[0].at_ms = 0;
    }
}

fn blip(draft: &mut Draft) -> (Fault, u64) {
    let longest = millis(TOLERATED_PARTITION);
    let (ways, lasts) = (draft.pick(&[Ways::Both, Ways::Both, Ways::Out, Ways::In]), draft.ms(500, longest));
    (Fault::Cut(ways), draft.pick(&[lasts, longest]))
}

fn stall(draft: &mut Draft) -> (Fault, u64) {
    (Fault::Stalled(draft.which()), draft.ms(1_000, 20_000))
}

fn restart(draft: &mut Draft) -> (Fault, u64) {
    (Fault::Restarted, draft.ms(1_000, 30_000))
}

fn slow(draft: &mut Draft) -> (Fault, u64) {
    let up_to_ms = draft.ms(300, 4_000);
    let fault =
        draft.pick(&[Fault::Slow { up_to_ms }, Fault::Slow { up_to_ms }, Fault::LateWrites { up_to_ms }]);
    (fault, draft.ms(5_000, 25_000))
}

fn throttle(draft: &mut Draft) -> (Fault, u64) {
    (Fault::Throttled { percent: draft.pick(&[LIGHT_THROTTLING, 20, 50]) }, draft.ms(10_000, 40_000))
}

fn rollout(_: &mut Draft) -> (Fault, u64) {
    (Fault::Rollout, ROLLOUT_MS)
}

fn kill(draft: &mut Draft) -> (Fault, u64) {
    let which = draft.pick(&[Which::Acting, Which::Acting, Which::Waiting]);
    (draft.pick(&[Fault::Killed(which), Fault::Killed(which), Fault::Ended(which)]), draft.lasts())
}

fn drain(draft: &mut Draft) -> (Fault, u64) {
    (Fault::Drained(draft.pick(&[Which::Acting, Which::Acting, Which::Waiting])), draft.ms(5_000, 20_000))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plans::draw;

    #[test]
    fn no_harm_applies_to_every_benign_plan() {
        for (name, _) in BENIGN {
            assert!((0..200).all(|seed| draw(seed, Some(name)).unwrap().is_benign()), "{name}");
        }
    }

    #[test]
    fn long_or_overlapping_partitions_are_not_benign() {
        let (mut long, mut overlapping) = (draw(0, Some("blip")).unwrap(), draw(0, Some("blip")).unwrap());
        long.faults[3].lasts_ms = 5_001;
        overlapping.faults[1].at_ms = overlapping.faults[0].at_ms + 400;
        assert!(!long.is_benign() && !overlapping.is_benign());
    }
}
