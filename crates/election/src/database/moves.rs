//! Planned moves with a database: who can take over, and the successor that a restart must not forget (E160).

use std::time::Duration;

use flagship_types::{DatabaseCopy, DatabaseReport, DatabaseRole, MemberName};

use crate::election::Election;
use crate::io::{ResignReason, Unfit};
use crate::state::peer::Peer;
use crate::state::stage::Stage;

/// Taking the lead back costs a promotion too, so a successor whose daemon restarts is worth waiting for.
const SUCCESSOR_PATIENCE: Duration = Duration::from_secs(15);

impl Election {
    /// Why the database cannot move to that peer.
    pub(crate) fn database_refuses(&self, peer: &Peer, reason: ResignReason) -> Option<Unfit> {
        if self.are_both_ready(peer) {
            return None;
        }
        if !self.is_peer_in_sync(peer) {
            return Some(Unfit::NotInSync);
        }
        // A working primary is not given up for a move that would not be clean.
        let works = self.database.is_some_and(|own| own.role == DatabaseRole::Primary);
        let is_refused = match self.in_sync()? {
            set if set.primary.member != self.me => false,
            _ => !report_of(peer)?.ready || (works && reason != ResignReason::Unhealthy),
        };
        is_refused.then_some(Unfit::DatabaseNotReady)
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
        let can_succeed = |p: &&Peer| p.can_succeed(reason) && self.database_refuses(p, reason).is_none();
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
