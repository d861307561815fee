//! The daemon's IO around the real coordinator and election, as in the controller's `payload/database`.

use std::time::Duration;

use flagship_database::{Action, Coordinator, Observation, Policy, Probe};
use flagship_election::{Claim, Message};
use flagship_node::{Directive, ElectionInput, Purpose};
use flagship_types::{DatabaseDuty, DatabaseReport, DatabaseView, Durability, Term};
use flagship_wire::PeerMessage;

use super::engine::Management;
use super::site::{Edit, Patch};
use super::{DatabaseFault, Setup};
use crate::clock::{Nanos, ms};
use crate::fleet::fault::Host;
use crate::fleet::world::World;

const INTERVAL: Nanos = ms(1_000);
const SHORT_INTERVAL: Nanos = ms(250);
const DRY_RUN_INTERVAL: Nanos = ms(10_000);
/// The default of `spec.database.failoverTimeout`.
const DOWN_TIMEOUT: Duration = Duration::from_secs(45);

/// A role change in one term.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Promotion(Term),
    Demotion(Term),
}

/// What one process remembers about its database.
pub(crate) struct Task {
    coordinator: Coordinator,
    /// What the payload is ready for.
    allowed: Option<Change>,
    /// What the database has completed.
    done: Option<Change>,
    due: Nanos,
    last: Observation,
    /// When a dry run last passed, and whether the object said primary then.
    tried: Option<(Nanos, bool)>,
}

impl Task {
    pub(crate) fn directive_changed(&mut self) {
        (self.done, self.due) = (None, 0);
    }
}

impl World {
    pub(crate) fn start_database_task(&mut self, id: Host) {
        if self.plan.database.is_some() && id < 2 {
            self.enable_preflights(id);
        }
        let is_managed = self.database.management.get(id).is_some_and(|state| *state != Management::Released);
        if self.plan.database.is_none() || !is_managed {
            return;
        }
        let coordinator = Coordinator::new(self.hosts[id].spec.member());
        #[cfg(feature = "planted-bugs")]
        let coordinator = coordinator.with_bug(self.record.planted_in_database);
        let task = Task {
            coordinator,
            allowed: None,
            done: None,
            due: 0,
            last: Observation::default(),
            tried: None,
        };
        self.set_task(id, Some(task));
    }

    /// Lets the role change begin. Returns whether the payload has to wait for it.
    pub(crate) fn awaits_database(&mut self, id: Host, change: Change) -> bool {
        let Some(task) = self.task(id) else { return false };
        if task.allowed.replace(change) != Some(change) {
            task.due = 0;
        }
        let waits = task.done != Some(change);
        if let Change::Demotion(term) = change {
            self.with_machine(id, |machine, now| machine.tell(ElectionInput::DeletionBegan(term), now));
        }
        waits
    }

    pub(super) fn coordinate(&mut self, id: Host, setup: Setup) {
        let now = self.now;
        if self.hosts[id].runs() && self.task(id).is_some_and(|task| task.due <= now) {
            self.wake(id);
            self.database_turn(id, setup);
        }
    }

    fn task(&mut self, id: Host) -> Option<&mut Task> {
        self.hosts[id].process.as_mut()?.database.as_mut()
    }

    fn set_task(&mut self, id: Host, task: Option<Task>) {
        let report = task.as_ref().map(|_| DatabaseReport::default());
        if let Some(process) = &mut self.hosts[id].process {
            process.database = task;
        }
        self.with_machine(id, |machine, now| machine.report_database(report, now));
    }

    fn database_turn(&mut self, id: Host, setup: Setup) -> Option<()> {
        let (now, local) = (self.now, self.hosts[id].clock.read(self.now));
        let view = self.machine(id)?.election().database_view();
        let seen = self.observe(id, &view)?;
        let change = match *self.machine(id)?.directive() {
            Directive::Run { term, .. } => Some(Change::Promotion(term)),
            Directive::Stop { term, .. } => Some(Change::Demotion(term)),
            Directive::Hold | Directive::Absent => None,
        };
        let mut policy = Policy::default();
        policy.release = self.database.management[id] != Management::Managed;
        policy.durability = if policy.release { Durability::Asynchronous } else { setup.durability };
        policy.down_timeout = Some(DOWN_TIMEOUT);
        (policy.auto_rewind, policy.wall) = (setup.auto_rewind, now / ms(1_000) + 1);
        let Task { coordinator, allowed, done, due, .. } = self.task(id)?;
        policy.may_promote = *allowed == change && matches!(change, Some(Change::Promotion(_)));
        policy.may_demote = *allowed == change && matches!(change, Some(Change::Demotion(_)));
        let action = coordinator.step(&view, &seen, policy, local);
        *done = change.filter(|change| match change {
            Change::Promotion(_) => coordinator.is_serving(&view, &seen),
            Change::Demotion(_) => coordinator.has_stepped_down(&view, &seen),
        });
        let hurries = *done != change
            || matches!(action, Some(Action::Propose(_)))
            || view.duty == DatabaseDuty::Lead { is_committed: false };
        *due = now + if hurries { SHORT_INTERVAL } else { INTERVAL };
        let (report, is_released) = (coordinator.report(&view, &seen), coordinator.is_released(&view, &seen));
        self.with_machine(id, |machine, now| machine.report_database(Some(report), now));
        if let Some(action) = action {
            let succeeded = self.carry_out(id, &action, &view, &seen);
            self.task(id)?.coordinator.finished(&action, succeeded);
        } else if is_released {
            self.database.management[id] = Management::Released;
            self.set_task(id, None);
        }
        Some(())
    }

    fn observe(&mut self, id: Host, view: &DatabaseView) -> Option<Observation> {
        if !self.hosts[id].reaches_api() {
            let mut last = self.task(id)?.last.clone();
            (last.probe, last.restart_pending, last.log, last.disconnected) =
                (Probe::Unknown, false, None, false);
            return Some(last);
        }
        let (now, has_operator) = (self.now, self.has_operator(id));
        let mut seen = self.database.sites[id].observe(self.is_down(id), now);
        let leads = matches!(view.duty, DatabaseDuty::Lead { .. });
        let takes_over =
            leads && view.in_sync.as_ref().is_some_and(|set| !self.hosts[id].spec.is(&set.primary.member));
        let (task, primary) = (self.task(id)?, seen.settings.primary);
        task.last = seen.clone();
        // Neither a halt nor a token waits for the probe.
        if (view.duty == DatabaseDuty::Halt && primary && !seen.settings.halt)
            || (view.duty == DatabaseDuty::Demote && seen.token.is_some())
        {
            (seen.probe, seen.log) = (Probe::Unknown, None);
            return Some(seen);
        }
        task.tried.take_if(|(at, role)| now >= *at + DRY_RUN_INTERVAL || *role != primary || takes_over);
        if (leads || view.duty == DatabaseDuty::Follow) && has_operator && !seen.changing && !seen.founding {
            task.tried.get_or_insert((now, primary));
        }
        seen.writable = task.tried.is_some();
        Some(seen)
    }

    /// Returns whether the action was begun.
    fn carry_out(&mut self, id: Host, action: &Action, view: &DatabaseView, seen: &Observation) -> bool {
        let name = self.hosts[id].spec.name;
        self.log(format_args!("{name} database {action:?}"));
        let purpose =
            if matches!(view.duty, DatabaseDuty::Lead { .. }) { Purpose::Apply } else { Purpose::Delete };
        let record = match action {
            Action::Patch(settings) | Action::Halt(settings) => {
                self.task(id).map(|task| task.coordinator.record(view, seen, *settings)).unwrap_or_default()
            }
            _ => seen.record,
        };
        let change = match *action {
            Action::Propose(ref set) => {
                self.with_machine(id, |machine, now| machine.propose_in_sync(view.version, set.clone(), now));
                return true;
            }
            _ if !self.hosts[id].reaches_api() || self.permitted(id, purpose).is_none() => return false,
            Action::CheckRewind => return self.can_stream_from(1 - id),
            Action::Rewind => return self.rewind_automatically(id),
            Action::Patch(settings) => Edit::Role(
                settings,
                view.in_sync.as_ref().and_then(|set| set.token.as_ref()?.parse().ok()),
                record,
            ),
            Action::Halt(settings) => {
                self.delete_database_pod(id);
                if settings == seen.settings {
                    return true;
                }
                Edit::Role(settings, None, record)
            }
            Action::Found => Edit::Founding(true),
            Action::FinishFounding => Edit::Founding(false),
            _ => unreachable!("{action:?} is not modelled"),
        };
        let most = ms(if self.suffers(id, DatabaseFault::LatePatches) { 12_000 } else { 200 });
        let patch =
            Patch { arrives: self.now + self.draw(most), expects: (seen.instance, seen.writes), change };
        self.database.sites[id].patches.push(patch);
        true
    }

    pub(super) fn is_named_primary(&self, host: Host) -> bool {
        self.stored_set(host).is_some_and(|set| self.hosts[host].spec.is(&set.primary.member))
    }

    /// Whether this host leads, and its copy is the working primary.
    pub(super) fn is_healthy_primary(&self, host: Host) -> bool {
        self.is_named_primary(host)
            && self.takes_writes(host)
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
