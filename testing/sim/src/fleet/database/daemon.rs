//! The daemon's IO around the real coordinator and election.

use flagship_database::{Action, Coordinator};
use flagship_election::{Claim, Message};
use flagship_node::Purpose;
use flagship_types::DatabaseDuty;
use flagship_wire::PeerMessage;

use super::engine::{Patch, TICK};
use super::{DatabaseFault, Setup};
use crate::clock::ms;
use crate::fleet::fault::Host;
use crate::fleet::world::World;

impl World {
    /// Runs once a second, and when a process has started.
    pub(super) fn coordinate(&mut self, id: Host, setup: Setup) {
        let host = &self.hosts[id];
        let number = host.number;
        let slot = &mut self.database.sites[id].coordinator;
        slot.take_if(|(process, _)| *process != number);
        if !host.runs() || !host.reaches_api() || (slot.is_some() && !self.now.is_multiple_of(10 * TICK)) {
            return;
        }
        let new = Coordinator::new(host.spec.member(), setup.durability);
        #[cfg(feature = "planted-bugs")]
        let new = new.with_bug(self.record.planted_in_database);
        let mut coordinator = slot.take().map_or(new, |(_, known)| known);
        let (name, seen, mut step) = (host.spec.name, self.observe(id), None);
        self.wake(id);
        self.with_machine(id, |machine, now| {
            machine.report_database(Some(coordinator.report(&seen)), now);
            let view = machine.election().database_view();
            step = coordinator.step(&view, &seen, now).map(|action| (view, action));
        });
        self.database.sites[id].coordinator = Some((number, coordinator));
        let Some((view, action)) = step else { return };
        self.log(format_args!("{name} database {action:?}"));
        let purpose = if view.duty == DatabaseDuty::Follow { Purpose::Delete } else { Purpose::Apply };
        match action {
            Action::Propose(set) => {
                self.with_machine(id, |machine, now| machine.propose_in_sync(view.version, set, now))
            }
            Action::Patch(settings) if self.permitted(id, purpose).is_some() => {
                let most = ms(if self.suffers(id, DatabaseFault::LatePatches) { 12_000 } else { 200 });
                let patch =
                    Patch { arrives: self.now + self.draw(most), expects: (seen.id, seen.writes), settings };
                self.database.sites[id].patches.push(patch);
            }
            _ => {}
        }
    }

    /// Whether this host leads, and its copy is the working primary.
    pub(super) fn is_healthy_primary(&self, host: Host) -> bool {
        let set = self.durable(host).and_then(|record| record.election.config.in_sync.as_ref());
        set.is_some_and(|set| self.hosts[host].spec.is(&set.primary.member))
            && self.database.sites[host].running.primary
            && !self.suffers(host, DatabaseFault::Down)
            && self.permitted(host, Purpose::Apply).is_some()
    }

    /// An older release drops the field that it does not know.
    pub(crate) fn as_decoded_by(&self, host: Host, mut message: PeerMessage) -> PeerMessage {
        if self.hosts[host].spec.witness
            && self.plan.database.is_some_and(|setup| setup.old_witness)
            && let PeerMessage::Election(
                Message::PreClaim(Claim { config, .. })
                | Message::Claim(Claim { config, .. })
                | Message::Announce { config, .. }
                | Message::RecordReply { config, .. },
            ) = &mut message
        {
            config.in_sync = None;
        }
        message
    }
}
