//! Returns the lead promptly if a payload that served before a voluntary move does not come to serve here (E132).

use std::time::Duration;

use flagship_node::{
    AscentReason, Command, Directive, ElectionInput, MemberSnapshot, ResignReason, Snapshot,
};
use flagship_types::{MemberName, Role};
use tokio::time::Instant;

use crate::member::departure::can_hand_over;
use crate::member::running::Member;
use crate::payload::progress::{Progress, Validity};

/// A payload that shows no error gets this fraction of `promoteTimeout`, 2 min by default, to pull images and start.
const STARTING_SHARE: u32 = 5;
/// One with an error gets 30 s by default: enough for a retried image pull, or a restart while a dependency comes up.
const FAILING_SHARE: u32 = 20;
/// The floor for both. A shorter `promoteTimeout` moves the lead by itself.
const MIN_LIMIT: Duration = Duration::from_secs(30);
/// Polls pause while the API server is unreachable, and such a gap does not count.
const MAX_GAP: Duration = Duration::from_secs(2);
/// The wait before the next attempt if the election refused.
const RETRY: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Probation {
    /// The last other leader, if its payload served when it last led.
    served_at: Option<MemberName>,
    polled: Option<Instant>,
    /// How long the payload has not served under this lead, in total: a crash loop adds up, a single restart does not.
    down: Duration,
    /// The part of that with an error.
    failing: Duration,
    attempted: Option<Instant>,
}

impl Probation {
    pub(crate) async fn enforce(&mut self, member: &Member, snapshot: &Snapshot, progress: &Progress) {
        let timeout = member.settings.health.promote_timeout.filter(|_| !member.settings.suspend);
        if !self.is_over(snapshot, progress, timeout) || !can_hand_over(snapshot) {
            return;
        }
        self.attempted = Some(Instant::now());
        let is_fit = |one: &&MemberSnapshot| one.unfit.is_none() && !one.health.failed;
        let to = self
            .served_at
            .clone()
            .filter(|name| snapshot.members.iter().filter(is_fit).any(|one| one.name == *name));
        member
            .node
            .tell(Command::Election(ElectionInput::Switchover { to, reason: ResignReason::Unhealthy }))
            .await;
    }

    fn is_over(
        &mut self,
        snapshot: &Snapshot,
        progress: &Progress,
        promote_timeout: Option<Duration>,
    ) -> bool {
        if !matches!(snapshot.directive, Directive::Run { .. }) {
            let leads = |one: &&MemberSnapshot| {
                one.role == Some(Role::Leader)
                    && one.name != snapshot.member
                    && snapshot.leader.as_ref() == Some(&one.name)
            };
            if let Some(leader) = snapshot.members.iter().find(leads) {
                self.served_at = leader.health.payload_ready.then(|| leader.name.clone());
            }
            *self = Self { served_at: self.served_at.take(), ..Self::default() };
            return false;
        }
        let serving = &progress.serving;
        let was_handed_over = snapshot.ascent.as_ref().is_some_and(|ascent| {
            matches!(ascent.reason, AscentReason::Rank | AscentReason::Switchover | AscentReason::Handover)
                && ascent.predecessor == self.served_at
        });
        if serving.settled {
            self.served_at = None;
        }
        let Some(timeout) = promote_timeout.filter(|_| was_handed_over && self.served_at.is_some()) else {
            return false;
        };
        let step = self.polled.replace(Instant::now()).map_or(Duration::ZERO, |at| at.elapsed().min(MAX_GAP));
        if serving.serves() || !serving.diagnosis.allows_health_move() {
            return false;
        }
        self.down += step;
        if is_failing(progress) {
            self.failing += step;
        }
        // Each failure in a row doubles the time, so a payload that is merely slow gets through.
        let factor = 2_u32.saturating_pow(snapshot.lapse.map_or(0, |lapse| lapse.times));
        let limit = |share: u32| {
            (timeout / share).max(MIN_LIMIT).saturating_mul(factor).saturating_add(progress.declared_startup)
        };
        (self.down >= limit(STARTING_SHARE) || self.failing >= limit(FAILING_SHARE))
            && snapshot.config.pause.is_none()
            && self.attempted.is_none_or(|at| at.elapsed() >= RETRY)
    }
}

/// Whether the payload shows an error that is not a normal part of starting.
fn is_failing(progress: &Progress) -> bool {
    let serving = &progress.serving;
    let is_error = |reason: &String| match reason.contains("Unschedulable") {
        // Volumes or nodes may be being provisioned. By default the preflight cannot see that other namespaces fill the nodes.
        true => {
            !["unbound immediate", "Insufficient", "Too many pods"].iter().any(|cause| reason.contains(cause))
                && !progress.awaits_nodes
        }
        // A workload may crash until another one is up.
        false => {
            reason.contains("Image")
                || serving.status.as_ref().is_none_or(|status| status.workloads.len() <= 1)
        }
    };
    serving.pod_failure.as_ref().is_some_and(is_error)
        || matches!(progress.validity, Validity::Invalid { .. })
}

#[cfg(test)]
mod tests {
    use flagship_node::{Ascent, Diagnosis, Lapse, Phases, State};
    use flagship_types::Term;

    use super::*;
    use crate::fixtures::{peer, snapshot};

    /// The second at which the lead returns. `at` changes what is observed at each second.
    async fn returns_at(
        reason: AscentReason,
        served: bool,
        at: fn(u32, &mut Snapshot, &mut Progress),
    ) -> Option<u32> {
        let timeout = Some(Duration::from_secs(600));
        let mut leader = MemberSnapshot { role: Some(Role::Leader), ..peer("paris", State::Alive) };
        leader.health.payload_ready = served;
        let predecessor = Some(leader.name.clone());
        let standby = Snapshot {
            directive: Directive::Absent,
            leader: predecessor.clone(),
            members: vec![leader],
            ..snapshot()
        };
        let (mut probation, mut progress) = (Probation::default(), Progress::default());
        assert!(!probation.is_over(&standby, &progress, timeout));
        let ascent = Some(Ascent { term: Term(2), predecessor, reason, phases: Phases::default() });
        let mut leading =
            Snapshot { directive: Directive::Run { term: Term(2), resumed: false }, ascent, ..snapshot() };
        progress.serving.observed = true;
        for second in 0..600 {
            at(second, &mut leading, &mut progress);
            if probation.is_over(&leading, &progress, timeout) {
                return Some(second);
            }
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        None
    }

    #[tokio::test(start_paused = true)]
    async fn the_lead_returns_sooner_after_an_error_and_later_after_an_earlier_return() {
        let rank = |at| returns_at(AscentReason::Rank, true, at);
        assert_eq!(rank(|_, _, _| ()).await, Some(120));
        assert_eq!(rank(|_, _, p| p.declared_startup = Duration::from_secs(180)).await, Some(300));
        assert_eq!(
            rank(|_, _, p| p.serving.pod_failure = Some("Unschedulable: unbound immediate".into())).await,
            Some(120)
        );
        let full = |_, _: &mut _, p: &mut Progress| {
            p.serving.pod_failure = Some("Unschedulable: 0/3 nodes are available: 3 Insufficient cpu".into());
        };
        assert_eq!(rank(full).await, Some(120), "an autoscaler may be adding a node");
        let warned = |_, _: &mut _, p: &mut Progress| {
            p.serving.pod_failure = Some("Unschedulable: untolerated taint".into());
            p.doubts = vec!["a pull Secret does not exist".into()];
        };
        assert_eq!(rank(warned).await, Some(30), "only a warning about nodes excuses it");
        assert_eq!(rank(|s, _, p| p.serving.pod_failure = (s > 5).then(String::new)).await, Some(35));
        assert_eq!(rank(|s, _, p| p.serving.pod_failure = (s < 20).then(String::new)).await, Some(120));
        assert_eq!(rank(|s, _, p| p.serving.available = s % 10 == 0).await, Some(133), "a crash loop");
        assert_eq!(rank(|_, n, _| n.lapse = Some(Lapse { times: 1, left: Duration::ZERO })).await, Some(240));
    }

    #[tokio::test(start_paused = true)]
    async fn it_stays_where_a_return_would_not_help() {
        let moved = |at| returns_at(AscentReason::Switchover, true, at);
        assert_eq!(moved(|s, _, p| p.serving.available = s > 100 && s != 130).await, None);
        assert_eq!(moved(|s, _, p| p.serving.settled = s == 60).await, None, "a later outage");
        assert_eq!(moved(|_, _, p| p.serving.diagnosis = Diagnosis::BadRelease).await, None);
        assert_eq!(returns_at(AscentReason::Switchover, false, |_, _, _| ()).await, None);
        assert_eq!(returns_at(AscentReason::Silence, true, |_, _, _| ()).await, None);
    }
}
