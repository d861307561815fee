//! The frame: an input is taken in, the whole state is looked at anew, outputs are handed out (E1). What a member does in
//! each role is in `roles`.

use std::collections::BTreeMap;
use std::time::Duration;

use flagship_types::{DatabaseReport, Health, Instant, MemberName, Term};
use rand::{Rng, SeedableRng};
use rand_pcg::Pcg32;

#[cfg(feature = "planted-bugs")]
use crate::io::Record;
use crate::io::{
    Directive, Event, Input, Message, NoSwitchover, Output, ResignReason, Restored, Spec, Stats,
};
use crate::planted::PlantedBug;
use crate::state::followed::Followed;
use crate::state::free_lead::FreeLead;
use crate::state::handovers::Handovers;
use crate::state::lease::Lease;
use crate::state::orders::Orders;
use crate::state::outbox::Outbox;
use crate::state::own_record::{OnceStored, OwnRecord};
use crate::state::peer::{MAX_PEERS, Paced, Peer};
use crate::state::preflights::Preflights;
use crate::state::promised::Promised;
use crate::state::readiness::Readiness;
use crate::state::splits::Splits;
use crate::state::stage::{Joining, Stage};

/// Steps of one evaluation. A member passes at most through all its roles.
const MAX_STEPS: usize = 8;

/// The election of one member.
#[derive(Debug, Clone)]
pub struct Election {
    pub(crate) me: MemberName,
    pub(crate) spec: Spec,
    pub(crate) health: Health,
    pub(crate) database: Option<DatabaseReport>,
    /// Why the lead stays although the database has failed, as last reported.
    pub(crate) database_stays: Option<NoSwitchover>,
    rng: Pcg32,
    pub(crate) now: Instant,
    pub(crate) started: Instant,
    pub(crate) peers: BTreeMap<MemberName, Peer>,
    /// The role, with what it has to remember.
    pub(crate) stage: Stage,
    /// Changes of it so far: an evaluation goes on as long as this grows.
    pub(crate) moves: u64,
    pub(crate) record: OwnRecord,
    pub(crate) followed: Followed,
    pub(crate) free: FreeLead,
    pub(crate) promised: Promised,
    pub(crate) lease: Lease,
    /// Added to the stop grace that voters are asked for (E136).
    pub(crate) stop_backlog: Duration,
    pub(crate) handovers: Handovers,
    pub(crate) preflights: Preflights,
    pub(crate) readiness: Readiness,
    pub(crate) orders: Orders,
    pub(crate) splits: Splits,
    pub(crate) out: Outbox,
    pub(crate) stats: Stats,
    #[cfg(feature = "planted-bugs")]
    pub(crate) planted: Option<PlantedBug>,
}

impl Election {
    /// Starts a member. `seed` decides only jitter.
    pub fn new(me: MemberName, spec: Spec, restored: Restored, seed: u64, now: Instant) -> Self {
        let mut election = Self::before_start(me, spec, restored, seed, now);
        election.start();
        election
    }

    /// Starts a member with a bug. For the simulator's tests of its own checkers.
    #[cfg(feature = "planted-bugs")]
    pub fn with_bug(
        me: MemberName,
        spec: Spec,
        restored: Restored,
        seed: u64,
        now: Instant,
        bug: Option<PlantedBug>,
    ) -> Self {
        let forgets = |record| Record { vote: None, promise: None, term: Term::NONE, ..record };
        let restored = match bug {
            Some(PlantedBug::GrantsForgotten) => {
                Restored { record: restored.record.map(forgets), ..restored }
            }
            _ => restored,
        };
        let mut election = Self::before_start(me, spec, restored, seed, now);
        election.planted = bug;
        election.start();
        election
    }

    fn before_start(me: MemberName, spec: Spec, restored: Restored, seed: u64, now: Instant) -> Self {
        let Restored { record, found_running, known_peers, lapse } = restored;
        let listens = known_peers.is_empty();
        let (record, held) = OwnRecord::restored(record, found_running, &me, &spec);
        // Who is waited for is reckoned with, also if the list of members was lost.
        let unfenced = record.unfenced.as_ref().map(|lead| lead.candidate.clone());
        let peers =
            unfenced.into_iter().chain(known_peers).filter(|n| *n != me && !record.forgotten.contains(n));
        let peers = peers.take(MAX_PEERS).map(|n| (n.clone(), Peer::unresolved(n))).collect();
        let mut election = Self {
            spec,
            health: Health::default(),
            database: None,
            database_stays: None,
            rng: Pcg32::seed_from_u64(seed),
            now,
            started: now,
            peers,
            stage: Stage::Joining(Joining { held }),
            moves: 0,
            followed: Followed::restored(&me, held, &record),
            free: FreeLead::restored(listens, record.released),
            promised: Promised::restored(&record, now),
            lease: Lease::default(),
            stop_backlog: Duration::ZERO,
            handovers: Handovers::default(),
            preflights: Preflights::default(),
            readiness: Readiness::restored(lapse, now),
            orders: Orders::restored(&record.config),
            splits: Splits::default(),
            out: Outbox::default(),
            stats: Stats::default(),
            #[cfg(feature = "planted-bugs")]
            planted: None,
            me,
            record,
        };
        if held.is_some() {
            election.mark_unconfirmed();
        }
        election
    }

    fn start(&mut self) {
        self.out.push(Output::Direct(Directive::Hold));
        self.evaluate();
    }

    /// Takes an input in. Outputs are to be polled afterwards.
    pub fn handle(&mut self, input: Input, now: Instant) {
        self.now = self.now.max(now);
        match input {
            // Told at every beat: it changes evidence only, never a decision.
            Input::Heard { member, at } => {
                if let Some(peer) = self.peers.get_mut(&member) {
                    peer.heard = peer.heard.max(Some(at));
                }
                return;
            }
            Input::Vouched { member, at } => return self.note_vouched(&member, at),
            Input::Peer(view) => self.on_peer(view),
            Input::Message { from, message } => self.on_message(&from, message),
            Input::Persisted(version) => self.record.stored(version),
            Input::Spec(spec) => self.on_spec(spec),
            Input::Health(health) => self.health = health,
            Input::Diagnosis(diagnosis) => self.readiness.diagnosis = diagnosis,
            Input::ResumeCountdown(left) => self.resume_countdown(left),
            Input::JoinTook(time) => self.lease.joining = time,
            Input::StopBacklog(time) => self.stop_backlog = time,
            Input::Froze => self.on_froze(),
            Input::Promoted(term) => self.on_promoted(term),
            Input::DeletionBegan(term) => self.on_deletion_began(term),
            Input::PayloadStopped(term) => self.on_payload_stopped(term),
            Input::StopStuck { term, object } => self.on_stop_stuck(term, object),
            Input::StopRefused { term, because } => self.on_stop_refused(term, because),
            Input::ByRank => self.forget_choice(),
            Input::Admit(member) => self.on_admit(&member),
            Input::Forget(member) => self.on_forget(&member),
            Input::Retire(reason) => self.on_retire(reason),
            Input::Switchover { to: Some(to), reason: ResignReason::Unfinished } => {
                self.resume_switchover(to);
            }
            Input::Switchover { to, reason } => self.on_switchover(to, reason),
            Input::Preflight(input) => self.on_preflight(input),
            Input::Pause(pause) => self.on_pause(pause),
            Input::ForceLead { above, stopped } => self.on_force_lead(above, &stopped),
        }
        self.evaluate();
    }

    /// To be called when the deadline of [`Self::next_timeout`] has come.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.now = self.now.max(now);
        self.evaluate();
    }

    /// When [`Self::handle_timeout`] has to be called, if nothing happens before.
    pub fn next_timeout(&self) -> Option<Instant> {
        self.out.deadline
    }

    /// The next thing to do; to be called until `None` after every input.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.out.pop()
    }

    fn evaluate(&mut self) {
        self.expire_preflights();
        for _ in 0..MAX_STEPS {
            self.out.deadline = None;
            let moves = self.moves;
            while let Some(what) = self.record.next_to_say() {
                self.say(what);
            }
            match &self.stage {
                Stage::Joining(joining) => self.step_joining(*joining),
                Stage::Standby => self.step_standby(),
                Stage::Candidate(campaign) => self.step_campaign(*campaign),
                Stage::Leader(lead) => self.step_leader(*lead),
                Stage::Stopping(_) => self.step_stopping(),
            }
            self.step_config();
            self.keep_spare_versions();
            self.step_orders();
            self.wake_for_caution();
            self.step_lapse();
            if self.moves == moves {
                break;
            }
        }
        self.schedule_preflights();
        self.note_unfenced();
        if let Some(mut record) = self.record.take_changed() {
            if self.has(PlantedBug::TermForgotten) {
                record.term = record.held.unwrap_or_default();
            }
            self.out.push(Output::Persist(record));
        }
        let directive = self.wanted_directive();
        self.out.direct(directive);
        let summary = self.summary();
        self.out.publish(summary);
    }

    fn on_spec(&mut self, spec: Spec) {
        self.record.propose(&spec);
        if spec.rank != self.spec.rank {
            // Another rank is a newer wish than where an operator put the lead (E91).
            self.forget_choice();
        }
        self.spec = spec;
    }

    /// Whether somebody can be believed that names this term.
    pub(crate) fn is_believable(&self, term: Term) -> bool {
        self.record.term.may_jump_to(term)
    }

    /// Notes a term that somebody named. False: it cannot be true, and what came with it is not believed (E4).
    pub(crate) fn see(&mut self, term: Term) -> bool {
        let is_believable = self.is_believable(term);
        if is_believable {
            self.record.see_term(term);
        }
        is_believable
    }

    /// Has the record stored, and says this once it is (E3).
    pub(crate) fn persist_then_say(&mut self, what: OnceStored) {
        self.record.persist();
        if matches!(what, OnceStored::Grant { .. }) && self.has(PlantedBug::GrantsUnrecorded) {
            return self.say(what);
        }
        self.record.say_once_stored(what);
    }

    fn say(&mut self, what: OnceStored) {
        match what {
            OnceStored::Grant { to, term } => self.tell_grant(&to, term, false),
            OnceStored::Renewed { to, term, seq } => self.tell_renewed(&to, term, seq),
            OnceStored::ConfigStored { version } => self.on_config_stored_here(version),
        }
    }

    pub(crate) fn is_durable(&self, version: u64) -> bool {
        self.record.is_durable(version) || self.has(PlantedBug::RunsUnrecorded)
    }

    /// Asks to be evaluated again at `at`.
    pub(crate) fn wake(&mut self, at: impl Into<Option<Instant>>) {
        let at: Option<Instant> = at.into();
        if let Some(at) = at.filter(|at| *at > self.now) {
            self.out.deadline = Some(self.out.deadline.map_or(at, |deadline| deadline.min(at)));
        }
    }

    pub(crate) fn send(&mut self, to: &MemberName, message: Message) {
        self.out.push(Output::Send { to: to.clone(), message });
    }

    /// Sends a message that the caller repeats until the receiver shows that it knows. On one link it goes out at most
    /// once per `every`; a new link gets it at once. Returns whether it was sent now.
    pub(crate) fn send_paced(
        &mut self,
        to: &MemberName,
        kind: Paced,
        every: Duration,
        message: Message,
    ) -> bool {
        let now = self.now;
        let Some(peer) = self.peers.get_mut(to).filter(|p| p.view.linked) else {
            return false;
        };
        let due = peer.due(kind, every, now);
        self.wake(due.err().unwrap_or(now + every));
        if due.is_ok() {
            self.send(to, message);
        }
        due.is_ok()
    }

    pub(crate) fn event(&mut self, event: Event) {
        self.out.push(Output::Event(event));
    }

    /// Up to `most` of random delay.
    pub(crate) fn jitter(&mut self, most: Duration) -> Duration {
        most.mul_f64(f64::from(self.rng.next_u32()) / f64::from(u32::MAX))
    }

    /// Names of the peers that `wanted` picks; a list, so that the caller may send while it walks.
    pub(crate) fn names(&self, wanted: impl Fn(&Peer) -> bool) -> Vec<MemberName> {
        let names: Vec<_> = self.peers.values().filter(|p| wanted(p)).map(|p| p.name().clone()).collect();
        if self.has(PlantedBug::HashOrder) {
            #[allow(clippy::disallowed_types, reason = "the disorder is the bug")]
            let random: std::collections::HashSet<MemberName> = names.into_iter().collect();
            return random.into_iter().collect();
        }
        names
    }
}
