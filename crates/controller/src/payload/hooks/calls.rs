//! When the hooks are called: before and after a promotion, before and after a demotion.

use std::convert::Infallible;

use flagship_k8s_api::{Hook, HookPoint};
use flagship_node::{Command, ElectionInput, ResignReason, Snapshot, State};
use flagship_types::{MemberName, Role, Term};
use tokio::time::Instant;
use tracing::debug;

use crate::payload::hooks::attempts::{deliver, delivered, failed};
use crate::payload::hooks::background::Due;
use crate::payload::hooks::delivery::{Delivery, Occasion};
use crate::payload::progress::Target;
use crate::payload::step::{Steps, Told};

impl Steps {
    fn occasion(&self, point: HookPoint, term: Term, reason: &'static str, target: &Target) -> Occasion {
        Occasion {
            callsign: target.settings.callsign.as_str().to_owned(),
            member: self.member().to_string(),
            event: point.as_str(),
            term: term.0,
            reason,
            predecessor: None,
            may_run_at: None,
            successor: None,
            namespace: self.owner.namespace.clone(),
            name: self.owner.name.clone(),
        }
    }

    fn promotion(&self, point: HookPoint, term: Term, target: &Target) -> Delivery {
        let snapshot = self.node.snapshot();
        let ascent = snapshot.ascent.as_ref();
        let reason = ascent.map_or("Resumed", |ascent| ascent.reason.as_str());
        let predecessor = ascent.and_then(|ascent| ascent.predecessor.as_ref()).map(ToString::to_string);
        let may_run_at = (point == HookPoint::BeforePromote)
            .then(|| snapshot.may_run_at.iter().map(ToString::to_string).collect());
        let occasion = Occasion { predecessor, may_run_at, ..self.occasion(point, term, reason, target) };
        Delivery::new(point, &occasion)
    }

    fn demotion(&self, point: HookPoint, term: Term, reason: ResignReason, target: &Target) -> Delivery {
        let successor: Option<MemberName> = self.node.snapshot().successor.clone();
        let successor = successor.map(|name| name.to_string());
        Delivery::new(point, &Occasion { successor, ..self.occasion(point, term, reason.as_str(), target) })
    }

    /// Delivers and tells how that went.
    async fn call_hook(&self, hook: &Hook, delivery: &Delivery, term: Term) -> Result<(), String> {
        let began = Instant::now();
        let result = deliver(&self.context, &self.caller, &self.owner.namespace, hook, delivery).await;
        match &result {
            Ok(()) => self.happenings.tell(delivered(delivery.point, term, began.elapsed())),
            Err(error) => self.happenings.tell(failed(delivery.point, term, error)),
        }
        result
    }

    /// Before the first write of a lead: calls beforePromote. Not if the payload runs here already, promoted by an
    /// earlier process.
    pub(crate) async fn before_promote(
        &self,
        term: Term,
        resumed: bool,
        target: &Target,
    ) -> Result<(), String> {
        let told = self.told();
        if told.promoting {
            self.forget_unpromoted().await;
            return Ok(());
        }
        let runs_already = resumed && !told.blocked && !self.tracker.borrow().inventory.is_empty();
        if runs_already {
            self.note_told(|told| *told = Told { promoting: true, promoted: Some(term), ..Told::default() });
            return Ok(());
        }
        let point = HookPoint::BeforePromote;
        let mut is_fenced = false;
        if let Some(hook) = target.settings.hooks.at(point) {
            if hook.must_succeed && !self.tracker.borrow().inventory.is_empty() {
                // A process that restarts would take what an earlier lead left here for a payload that was promoted.
                self.note_unpromoted(true).await?;
            }
            let result = self.call_hook(hook, &self.promotion(point, term, target), term).await;
            match result {
                Err(error) if hook.must_succeed => {
                    self.report(|progress| {
                        progress.hooks.insert(point, error.clone());
                    });
                    self.note_told(|told| told.blocked = true);
                    return Err(error);
                }
                Ok(()) => is_fenced = hook.must_succeed,
                Err(_) => {}
            }
        }
        self.report(|progress| {
            progress.hooks.remove(&point);
        });
        self.note_told(|told| {
            *told = Told { promoting: true, through: told.through, noted: told.noted, ..Told::default() };
        });
        self.forget_unpromoted().await;
        if is_fenced {
            self.promotion_is_through(term).await;
        }
        Ok(())
    }

    /// Has the status say whether what is here has yet to be promoted.
    async fn note_unpromoted(&self, unpromoted: bool) -> Result<(), String> {
        if self.told().noted != unpromoted {
            let noted = self.status.change(move |status| status.unpromoted = unpromoted).await;
            noted.map_err(|error| {
                format!("cannot record in the status whether the beforePromote hook is pending: {error}")
            })?;
            self.note_told(|told| told.noted = unpromoted);
        }
        Ok(())
    }

    /// It is promoted. If that cannot be noted now it is with the next look; until then a process that restarts asks the
    /// hook once more.
    async fn forget_unpromoted(&self) {
        if let Err(error) = self.note_unpromoted(false).await {
            debug!(error);
        }
    }

    /// The hook that fences has succeeded, or the payload runs. Tells the node, once, that the leaders before need no
    /// fence any more (E121).
    pub(crate) async fn promotion_is_through(&self, term: Term) {
        if !self.told().through {
            self.node.tell(Command::Election(ElectionInput::Promoted(term))).await;
            self.note_told(|told| told.through = true);
        }
    }

    /// The payload is ready: sends afterPromote, once for each promotion and term, beside everything else.
    pub(crate) fn after_promote(&self, term: Term, target: &Target) {
        let told = self.told();
        if !told.promoting || told.promoted == Some(term) {
            return;
        }
        self.note_told(|told| (told.promoted, told.outdated) = (Some(term), false));
        let point = HookPoint::AfterPromote;
        if let Some(hook) = target.settings.hooks.at(point) {
            self.background.send(Due {
                hook: hook.clone(),
                delivery: self.promotion(point, term, target),
                term,
            });
        }
    }

    /// Sends afterPromote again after each split that this leader wins. A winner that already has the higher term keeps it,
    /// so a new term alone is not enough of a trigger.
    pub(crate) async fn repeat_after_splits(&self, term: Term, target: &Target) -> Infallible {
        let mut changed = self.node.changed();
        loop {
            self.observe_split(&self.node.snapshot(), term, target);
            if changed.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    fn observe_split(&self, snapshot: &Snapshot, term: Term, target: &Target) {
        let me = self.member();
        let another_is = |role| {
            let mut others = snapshot.members.iter().filter(|member| member.name != me);
            others.any(|member| member.state == State::Alive && member.role == Some(role))
        };
        let split = !snapshot.quorum && (another_is(Role::Leader) || another_is(Role::Stopping));
        self.note_told(|told| {
            told.outdated |= split && !told.split && told.promoted.is_some();
            told.split = split;
        });
        let has_won = snapshot.role == Role::Leader && snapshot.term == term && !another_is(Role::Leader);
        if has_won && self.told().outdated {
            self.note_told(|told| (told.promoted, told.outdated) = (None, false));
            let is_ready = self.progress.borrow().ready;
            if is_ready {
                self.after_promote(term, target);
            }
        }
    }

    /// Before the first delete of a stop: calls beforeDemote, once. `false`: it refused the stop, and the node
    /// decides.
    ///
    /// The stop waits for the answer only if it can. If another member leads already, or an earlier process had begun
    /// the stop, the hook is called while the payload is being deleted.
    pub(crate) async fn before_demote(&self, term: Term, reason: ResignReason, target: &Target) -> bool {
        if matches!(reason, ResignReason::Superseded | ResignReason::LeaseLost) {
            self.background.lead_ended(term);
        }
        let told = self.told();
        if told.demoting == Some(term) || !self.has_promoted(reason) {
            return true;
        }
        let point = HookPoint::BeforeDemote;
        let Some(hook) = target.settings.hooks.at(point) else { return true };
        let delivery = self.demotion(point, term, reason, target);
        // If this stop is called off, the hooks are called as for a new promotion, and so hear that the lead stays.
        self.note_told(|told| *told = Told { demoting: Some(term), noted: told.noted, ..Told::default() });
        let waits = reason.is_handover() || matches!(reason, ResignReason::Removal | ResignReason::Operator);
        if !waits {
            let hook = Hook { must_succeed: false, ..hook.clone() };
            self.background.send(Due { hook, delivery, term });
            return true;
        }
        let result = self.call_hook(hook, &delivery, term).await;
        match result {
            Err(because) if hook.must_succeed && reason.is_handover() => {
                self.node.tell(Command::Election(ElectionInput::StopRefused { term, because })).await;
                false
            }
            Ok(()) | Err(_) => true,
        }
    }

    /// The payload is gone: sends afterDemote beside everything else.
    pub(crate) fn after_demote(&self, term: Term, reason: ResignReason, target: &Target, had_payload: bool) {
        self.background.lead_ended(term);
        let tells = had_payload || self.has_promoted(reason) || self.told().demoting == Some(term);
        self.note_told(|told| *told = Told { noted: told.noted, ..Told::default() });
        let point = HookPoint::AfterDemote;
        if let Some(hook) = target.settings.hooks.at(point).filter(|_| tells) {
            let delivery = self.demotion(point, term, reason, target);
            self.background.send(Due { hook: hook.clone(), delivery, term });
        }
    }

    /// Whether there is something to demote. If beforePromote blocked the promotion, there is not.
    fn has_promoted(&self, reason: ResignReason) -> bool {
        self.told().promoting
            || reason == ResignReason::Unfinished
            || !self.tracker.borrow().inventory.is_empty()
    }

    fn told(&self) -> Told {
        *self.told.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    fn note_told(&self, change: impl FnOnce(&mut Told)) {
        change(&mut self.told.lock().unwrap_or_else(std::sync::PoisonError::into_inner));
    }
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
