//! Planned moves with a database: who can take over, and the successor that a restart must not forget (E160).

use std::time::Duration;

use flagship_types::{DatabaseCopy, DatabaseReport, DatabaseRole, MemberName, Metadata, MoveObstacle};

use crate::election::Election;
use crate::io::{ResignReason, Unfit};
use crate::planted::PlantedBug;
use crate::state::peer::Peer;
use crate::state::stage::Stage;

/// Taking the lead back costs a promotion too, so a successor whose daemon restarts is worth waiting for.
const SUCCESSOR_PATIENCE: Duration = Duration::from_secs(15);

impl Election {
    /// As a leader: hands over while its copy asks for that (E162).
    pub(crate) fn step_database_failure(&mut self) {
        let told = self.database_stays.take();
        let Stage::Leader(lead) = &self.stage else { return };
        let is_dropped = self.health.payload_ready && self.has(PlantedBug::ReadyPayloadKeepsFailedDatabase);
        if self.has_database_failed() && self.is_unhindered(lead) && !is_dropped {
            self.database_stays = self.switch_over_to_best(ResignReason::Unhealthy, told.as_ref());
        }
    }

    pub(crate) fn has_database_failed(&self) -> bool {
        self.database.is_some_and(|own| own.hands_over)
    }

    /// Whether that peer is fit to take the lead. Like an election, a failed database cannot wait for a better member.
    pub(crate) fn is_fit_successor(&self, peer: &Peer, reason: ResignReason) -> bool {
        let can_run =
            |metadata: &Metadata| metadata.candidate && metadata.health.api && metadata.health.payload_valid;
        peer.can_succeed(reason)
            || (self.has_database_failed() && peer.is_linked() && peer.metadata().is_some_and(can_run))
    }

    /// Why the database cannot move to that peer.
    pub(crate) fn database_refuses(&self, peer: &Peer, reason: ResignReason) -> Option<Unfit> {
        // A working primary is not given up for a move that would not be clean.
        let works = self
            .database
            .is_some_and(|own| own.role == DatabaseRole::Primary && !own.hands_over && !own.behind);
        if works && self.is_obstructed(peer, reason) {
            return Some(Unfit::DatabaseNotReady);
        }
        if self.are_both_ready(peer) {
            return None;
        }
        if !self.is_peer_in_sync(peer) {
            return Some(Unfit::NotInSync);
        }
        let is_refused = match self.in_sync()? {
            set if set.primary.member != self.me => false,
            _ if works => reason != ResignReason::Unhealthy || !report_of(peer)?.ready,
            _ => report_of(peer).is_some_and(|other| !other.ready && !other.promotable),
        };
        is_refused.then_some(Unfit::DatabaseNotReady)
    }

    /// E165. A failed payload waits only for an obstacle at which the move would fail.
    fn is_obstructed(&self, peer: &Peer, reason: ResignReason) -> bool {
        let Some(set) = self.in_sync() else { return false };
        [self.database, report_of(peer)].into_iter().filter_map(|report| report?.obstacle).any(|obstacle| {
            reason != ResignReason::Unhealthy
                || obstacle == MoveObstacle::ReplayPaused
                || (obstacle == MoveObstacle::ArchiveFailing && set.standby.is_none())
        })
    }

    /// Whether a planned move between this member and that peer would be clean, also without synchronous replication.
    pub(crate) fn are_both_ready(&self, peer: &Peer) -> bool {
        let (Some(set), Some(own), Some(other)) = (self.in_sync(), self.database, report_of(peer)) else {
            return false;
        };
        let is_current = |standby: &DatabaseCopy| standby.is(peer.name(), other) || standby.is(&self.me, own);
        own.ready && other.ready && own.role != other.role && set.standby.as_ref().is_none_or(is_current)
    }

    /// Stores to whom the database moves in the stop that begins now, and returns the stop's successor.
    pub(crate) fn store_successor(
        &mut self,
        reason: ResignReason,
        named: Option<MemberName>,
    ) -> Option<MemberName> {
        let leads = matches!(&self.stage, Stage::Leader(lead) if self.is_unhindered(lead));
        let is_planned = leads && !matches!(reason, ResignReason::LeaseLost | ResignReason::Superseded);
        let Some(mut set) = self.in_sync().filter(|set| is_planned && set.primary.member == self.me).cloned()
        else {
            return named;
        };
        let can_succeed =
            |p: &&Peer| self.is_fit_successor(p, reason) && self.database_refuses(p, reason).is_none();
        let peer = self
            .peers
            .values()
            .filter(can_succeed)
            .find(|p| named.as_ref().is_none_or(|name| name == p.name()));
        let Some((member, report)) = peer.and_then(|p| Some((p.name().clone(), report_of(p)?))) else {
            return named;
        };
        // The token protects any instance, so a local failover there does not end the move.
        (set.successor, set.token) = (Some(DatabaseCopy { member: member.clone(), id: report.id }), None);
        self.write_set(Some(set));
        Some(member)
    }

    /// To whom this member's primary is moving.
    pub(crate) fn stored_successor(&self) -> Option<&MemberName> {
        let set = self.in_sync().filter(|set| set.primary.member == self.me)?;
        set.successor.as_ref().map(|copy| &copy.member).filter(|member| **member != self.me)
    }

    /// How much longer a demoted member waits before it takes the lead back.
    pub(crate) fn successor_patience(&self) -> Duration {
        let is_demoted =
            self.stored_successor().is_some() && self.in_sync().is_some_and(|set| set.token.is_some());
        if is_demoted { SUCCESSOR_PATIENCE } else { Duration::ZERO }
    }

    /// Sends the token ahead of the release, because a leader that stops announces nothing.
    pub(crate) fn send_token(&mut self) {
        if self.stored_successor().is_some() {
            for peer in self.names(Peer::is_linked) {
                self.tell_record(&peer);
            }
        }
    }

    /// A campaign would step back for a second while the new set is being stored.
    pub(crate) fn is_storing_set(&self) -> bool {
        self.in_sync().is_some() && self.record.stored_config.version != self.config().version
    }
}

fn report_of(peer: &Peer) -> Option<DatabaseReport> {
    peer.metadata()?.database
}
