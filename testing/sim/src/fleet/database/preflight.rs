//! The preflight that the daemon runs before every automatic move. It passes if both clusters answer.

use flagship_election::{PreflightEvent, PreflightInput};
use flagship_node::ElectionInput;

use crate::clock::{Nanos, ms};
use crate::fleet::fault::Host;
use crate::fleet::world::World;

#[derive(Clone, Copy)]
pub(super) struct Preflight {
    process: u64,
    id: u64,
    ends: Nanos,
}

impl World {
    pub(super) fn enable_preflights(&mut self, host: Host) {
        self.with_machine(host, |machine, now| {
            machine.tell(ElectionInput::Preflight(PreflightInput::Enable), now);
        });
    }

    pub(crate) fn begin_preflight(&mut self, host: Host, event: &PreflightEvent) {
        if let PreflightEvent::Needed { id, .. } = *event {
            let (process, ends) = (self.hosts[host].number, self.now + self.draw(ms(1_500)));
            self.database.preflights[host] = Some(Preflight { process, id, ends });
        }
    }

    pub(super) fn finish_preflight(&mut self, host: Host) {
        let (now, runs) = (self.now, self.hosts[host].runs());
        let Some(Preflight { process, id, .. }) =
            self.database.preflights[host].take_if(|one| runs && one.ends <= now)
        else {
            return;
        };
        let passes = self.hosts[..2].iter().all(|host| host.runs() && host.reaches_api())
            && self.paths.open(0, 1)
            && self.paths.open(1, 0);
        let done = PreflightInput::Done { id, refusal: (!passes).then(|| "no answer".into()) };
        if process == self.hosts[host].number {
            self.with_machine(host, |machine, now| machine.tell(ElectionInput::Preflight(done), now));
        }
    }
}
