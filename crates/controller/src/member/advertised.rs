//! Tells the node what it advertises about this daemon and its payload, when that changes.

use flagship_k8s_api::GuardStatus;
use flagship_node::Command;

use crate::daemon::context::takeover_seconds;
use crate::member::running::Member;
use crate::member::session::Session;
use crate::payload::guard::state::GuardReport;
use crate::payload::progress::Progress;
use crate::replica::standby_lease::StandbyReplica;

/// The last values.
#[derive(Default)]
pub(crate) struct Advertised {
    standby_replica: bool,
    takeover_seconds: u8,
    payload_unready: bool,
    guarded: bool,
    guard: Option<GuardStatus>,
}

impl Session {
    pub(crate) async fn advertise(&mut self, member: &Member, progress: &Progress, noted: &mut Advertised) {
        let waits = matches!(
            *self.standby_replica.borrow(),
            StandbyReplica::On { .. } | StandbyReplica::Unable { .. }
        );
        if std::mem::replace(&mut noted.standby_replica, waits) != waits {
            member.node.tell(Command::StandbyReplica(waits)).await;
        }
        let (others, _) = self.context.api.member(&self.identity.owner()).others();
        let takeover = takeover_seconds(others + 1);
        if std::mem::replace(&mut noted.takeover_seconds, takeover) != takeover {
            member.node.tell(Command::TakeoverSeconds(takeover)).await;
        }
        let unready = progress.serving.available && !progress.ready;
        if std::mem::replace(&mut noted.payload_unready, unready) != unready {
            member.node.tell(Command::PayloadUnready(unready)).await;
        }
        let guarded = member.settings.guard && progress.guard.as_ref().is_some_and(GuardReport::covers_all);
        if std::mem::replace(&mut noted.guarded, guarded) != guarded {
            member.node.tell(Command::Guarded(guarded)).await;
        }
        if std::mem::replace(&mut noted.guard, progress.guard_status()) != noted.guard {
            self.context.observer.guard(
                &member.settings.callsign,
                &self.identity.member,
                noted.guard.as_ref(),
            );
        }
    }
}
