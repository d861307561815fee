//! Keeps the lead off a drained member by withdrawing its candidacy, but only while another member can run the payload
//! (E99). The election sees nothing but `candidate`, so peers of any version cooperate.

use std::time::Duration;

use flagship_k8s_api::internal::Settings;
use flagship_k8s_api::{ConditionType, Drain};
use flagship_node::{AscentReason, Command, MemberSnapshot, NodeSpec, Snapshot, State};
use flagship_types::{MemberName, Role};
use tokio::time::Instant;

use crate::api::commands::add_remark;
use crate::api::events::Notice;
use crate::api::happenings::Happening;
use crate::api::status_writer::Picture;
use crate::member::node_config::node_spec;
use crate::member::running::Member;
use crate::member::session::Session;

/// How long another member gets to take a free lead, or a new leader to serve, before this one is a candidate again.
/// Shorter than the 30 s after which a successor that does not serve returns the lead (E132).
const PATIENCE: Duration = Duration::from_secs(15);
/// A payload that has served for this long has recovered. Shorter runs are a crash loop, whose downtime adds up.
const STEADY: Duration = Duration::from_secs(60);

/// The drain of one member.
#[derive(Default)]
pub(crate) struct Draining {
    /// `None`: the member is not drained.
    mark: Option<Drain>,
    withdrawn: bool,
    /// The member that was last seen to lead, which may be this one.
    leader: Option<MemberName>,
    /// That lead began while this process watched, and its payload has not served yet.
    starting: bool,
    downtime: Duration,
    serving_since: Option<Instant>,
    vacant_since: Option<Instant>,
    polled: Option<Instant>,
}

/// Other members that could act now.
fn others(snapshot: &Snapshot) -> impl Iterator<Item = &MemberSnapshot> {
    let is_present = |one: &&MemberSnapshot| matches!(one.state, State::Alive | State::Suspect);
    snapshot.members.iter().filter(is_present).filter(|one| one.name != snapshot.member)
}

fn has_fit_standby(snapshot: &Snapshot) -> bool {
    others(snapshot).any(|one| one.candidate && one.health.is_fit() && one.role == Some(Role::Standby))
}

impl Draining {
    /// What the node is told of these settings.
    pub(crate) fn node_spec(&self, settings: &Settings) -> NodeSpec {
        let mut spec = node_spec(settings);
        spec.election.candidate &= !self.withdrawn;
        spec
    }

    /// Shows `flagship drain` that this daemon enforces the annotation.
    pub(crate) fn confirm(&self, picture: &mut Picture) {
        let leading = picture.conditions.iter_mut().find(|one| one.which == ConditionType::Leading);
        if let Some(leading) = leading.filter(|_| self.mark.is_some()) {
            add_remark(&mut leading.message, Drain::CONFIRMATION);
        }
    }

    /// `returned`: this member leads because the payload did not serve elsewhere.
    fn update(&mut self, snapshot: &Snapshot, promote_timeout: Option<Duration>, returned: bool) {
        let Some(mark) = &self.mark else { return *self = Self::default() };
        let step = self.polled.replace(Instant::now()).map_or(Duration::ZERO, |at| at.elapsed());
        self.withdrawn = match snapshot.role {
            Role::Leader => {
                let awaits_switchover =
                    mark.term.is_some_and(|term| i128::from(snapshot.term.0) <= term.into());
                (self.leader, self.vacant_since) = (Some(snapshot.member.clone()), None);
                // A handover in the middle of a start would prolong the outage.
                let serves = snapshot
                    .members
                    .iter()
                    .any(|one| one.name == snapshot.member && one.health.payload_ready);
                !awaits_switchover && !returned && serves && has_fit_standby(snapshot)
            }
            Role::Joining => snapshot.leader.as_ref() != Some(&snapshot.member),
            Role::Standby => self.as_standby(snapshot, promote_timeout, step),
            Role::Candidate | Role::Stopping | Role::Witness => self.withdrawn,
        };
    }

    /// Once the member is a candidate again, it stays one until the payload serves or has a new leader. Otherwise two
    /// drained members would withdraw for each other.
    fn as_standby(&mut self, snapshot: &Snapshot, promote_timeout: Option<Duration>, step: Duration) -> bool {
        // A leader that announced a restart still holds the lead.
        let holders = snapshot.members.iter().filter(|one| {
            one.name != snapshot.member
                && !matches!(one.state, State::Down | State::Left)
                && matches!(one.role, Some(Role::Leader | Role::Stopping))
        });
        match holders.max_by_key(|one| (one.role == Some(Role::Leader), one.term)) {
            Some(leader) if leader.role == Some(Role::Leader) => {
                self.under(leader, snapshot, promote_timeout, step)
            }
            Some(_stopping) => self.withdrawn,
            None => {
                let vacant = self.vacant_since.get_or_insert_with(Instant::now).elapsed();
                let promises = if snapshot.quorum { snapshot.config.lease } else { Duration::ZERO };
                let may_lead =
                    |one: &MemberSnapshot| one.role.is_none() || (one.candidate && one.health.is_able());
                // In a pause only the last leader may lead again (E92), which may be this member.
                self.withdrawn
                    && snapshot.config.pause.is_none()
                    && others(snapshot).any(may_lead)
                    && vacant < PATIENCE.saturating_add(promises)
            }
        }
    }

    /// Whether the member stays withdrawn under this leader. Not if that would have nobody to hand a failed payload to.
    fn under(
        &mut self,
        leader: &MemberSnapshot,
        snapshot: &Snapshot,
        promote_timeout: Option<Duration>,
        step: Duration,
    ) -> bool {
        let mut withdrawn = self.withdrawn || self.vacant_since.is_some();
        self.vacant_since = None;
        if self.leader.as_ref() != Some(&leader.name) {
            self.starting = self.leader.replace(leader.name.clone()).is_some();
            (self.downtime, self.serving_since, withdrawn) = (Duration::ZERO, None, true);
        }
        if leader.health.payload_ready {
            self.starting = false;
            if self.serving_since.get_or_insert_with(Instant::now).elapsed() >= STEADY {
                self.downtime = Duration::ZERO;
            }
            return true;
        }
        self.serving_since = None;
        self.downtime += step;
        // A candidate may also ask by rank, so an ordinary gap in a payload that has served must not make it one.
        let limit = if self.starting { Some(PATIENCE) } else { promote_timeout };
        withdrawn && (has_fit_standby(snapshot) || limit.is_none_or(|limit| self.downtime < limit))
    }
}

impl Session {
    /// Must precede the first health that the node is told: a fit candidate may ask for the lead.
    pub(crate) async fn enforce_drain(&mut self, member: &mut Member, snapshot: &Snapshot) {
        let mark = self.object.borrow().drain();
        let notice = match (&member.drain.mark, &mark) {
            (None, Some(_)) => Some(Notice::normal(
                "Drained",
                "this member is drained: it leads only if no other member can",
            )),
            (Some(_), None) => Some(Notice::normal("Undrained", "this member is no longer drained")),
            _ => None,
        };
        if let Some(notice) = notice {
            self.history.tell(Happening::new(notice).event_only());
        }
        member.drain.mark = mark;
        // The history outlives a restart; the ascent outlives a full history.
        let returned =
            snapshot.ascent.as_ref().is_some_and(|ascent| ascent.reason == AscentReason::Unhealthy)
                || self
                    .history
                    .kept
                    .history
                    .iter()
                    .rfind(|entry| entry.phases.is_some())
                    .is_some_and(|lead| lead.reason.as_deref() == Some(AscentReason::Unhealthy.as_str()));
        let before = member.drain.withdrawn;
        member.drain.update(snapshot, member.settings.health.promote_timeout, returned);
        if member.drain.withdrawn != before {
            member.node.tell(Command::Spec(member.drain.node_spec(&member.settings))).await;
        }
    }
}

#[cfg(test)]
#[path = "drain_tests.rs"]
mod tests;
