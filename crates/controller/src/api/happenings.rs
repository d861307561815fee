//! What happens to a member, in words: for the history in its status and for Kubernetes Events.

use std::time::Duration;

use flagship_k8s_api::LeadPhases;
use flagship_node::{
    Ascent, AscentReason, CalledOff, ElectionEvent, Evidence, LinkRefusal, NodeEvent, Phases, Refusal,
    RefusalReason, ResignReason, State,
};
use flagship_types::{FleetConfig, MemberName, Mode, Role, Term, format_duration};
use tokio::sync::mpsc;
use tracing::debug;

use crate::api::events::Notice;
use crate::api::reasons;

/// One thing that happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Happening {
    pub notice: Notice,
    pub term: Term,
    /// Whether it belongs into the history of 20, which must not be flushed out by trifles.
    pub history: bool,
    /// If set, equal keys are throttled: peers can make it happen as often as they like.
    pub throttle: Option<String>,
    /// Of a lead that began: how.
    pub lead: Option<Ascent>,
}

impl Happening {
    pub(crate) fn new(notice: Notice) -> Self {
        Self { notice, term: Term::NONE, history: true, throttle: None, lead: None }
    }

    pub(crate) fn normal(reason: &'static str, note: impl Into<String>) -> Self {
        Self::new(Notice::normal(reason, note))
    }

    pub(crate) fn warning(reason: &'static str, note: impl Into<String>) -> Self {
        Self::new(Notice::warning(reason, note))
    }

    pub(crate) fn under(self, term: Term) -> Self {
        Self { term, ..self }
    }

    pub(crate) fn throttled(self, key: String) -> Self {
        Self { throttle: Some(key), ..self }
    }

    pub(crate) fn event_only(self) -> Self {
        Self { history: false, ..self }
    }
}

/// Happenings that may wait for the member's task, which never waits long.
const QUEUE: usize = 32;

/// Tells the member's task what happened. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Teller(mpsc::Sender<Happening>);

impl Teller {
    pub(crate) fn new() -> (Self, mpsc::Receiver<Happening>) {
        let (told, heard) = mpsc::channel(QUEUE);
        (Self(told), heard)
    }

    /// Tells it; dropped if nobody listens fast enough.
    pub(crate) fn tell(&self, happening: Happening) {
        if self.0.try_send(happening).is_err() {
            debug!("dropped an event before it reached the history: the queue is full or closed");
        }
    }
}

/// What to say about something the node told; `None` if nothing.
pub(crate) fn of_node(event: &NodeEvent, own: &MemberName) -> Option<Happening> {
    match event {
        NodeEvent::Member { member, from, to, evidence } => of_member(member, *from, *to, *evidence),
        NodeEvent::Election(event) => of_election(event, own),
        NodeEvent::LinkUp(_) | NodeEvent::DialFailed(_) => None,
        // Anybody may connect without a certificate, as `flagship check` does.
        NodeEvent::LinkRefused(refusal) if refusal.reason == RefusalReason::Anonymous => None,
        NodeEvent::LinkRefused(refusal) => Some(of_refusal(refusal)),
        NodeEvent::LinkWarning(warning) => {
            let about = warning.peer.as_ref().map_or_else(|| own.to_string(), ToString::to_string);
            let notice = Notice::warning("Certificate", warning.sentence.clone());
            Some(
                Happening::new(notice)
                    .event_only()
                    .throttled(format!("warning/{about}/{}", warning.sentence)),
            )
        }
        NodeEvent::NameInUse => {
            let note = format!("{}. If it lasts, check whether two clusters use this name", name_in_use(own));
            Some(Happening::warning("NameInUse", note).throttled("name-in-use".into()))
        }
        NodeEvent::Froze(missed) => {
            let note = format!(
                "the daemon process was suspended for {} (for example by CPU starvation or a paused VM); \
                 checking which member is the leader before making any changes",
                format_duration(*missed)
            );
            Some(Happening::warning("Paused", note).throttled("paused".into()))
        }
        NodeEvent::StoreFailed(error) => {
            let note = format!(
                "cannot save the election state in the MultiCluster status: {error}. Retrying; votes and \
                 leadership changes that depend on it wait until it is saved"
            );
            Some(Happening::warning("StoreFailed", note).event_only().throttled("store".into()))
        }
    }
}

fn of_member(
    member: &MemberName,
    from: Option<State>,
    to: State,
    evidence: Option<Evidence>,
) -> Option<Happening> {
    let (notice, history) = match (from, to) {
        (_, State::Down) => {
            let how = match evidence {
                Some(Evidence::Exit) => "its daemon exited, but its host is still reachable",
                Some(Evidence::Silence) | None => "its heartbeats timed out",
            };
            (Notice::warning("MemberDown", format!("{member} is down: {how}")), true)
        }
        (_, State::Left) => (Notice::normal("MemberLeft", format!("{member} left the fleet")), true),
        (_, State::Away) => (
            Notice::normal(
                "MemberAway",
                format!("{member} announced that it will be offline briefly, for example to restart"),
            ),
            false,
        ),
        (Some(State::Down), State::Alive) => {
            (Notice::normal("MemberBack", format!("{member} is reachable again")), true)
        }
        (Some(State::Left), State::Alive) => {
            let note = format!("{member} rejoined the fleet after it had left or been removed (forgotten)");
            (Notice::normal("MemberBack", note), true)
        }
        (None, State::Alive) => (Notice::normal("MemberJoined", format!("{member} joined the fleet")), false),
        (_, State::Alive | State::Suspect) => return None,
    };
    let key = format!("{}/{member}", notice.reason);
    let happening = Happening::new(notice).throttled(key);
    Some(if history { happening } else { happening.event_only() })
}

fn of_election(event: &ElectionEvent, own: &MemberName) -> Option<Happening> {
    let (notice, term) = match event {
        ElectionEvent::Elected { term, ascent, .. } => {
            let notice = Notice::normal("Elected", elected(own, ascent));
            return Some(Happening { lead: Some(ascent.clone()), ..Happening::new(notice).under(*term) });
        }
        ElectionEvent::LeaderChanged { leader: Some(leader), term } if leader != own => {
            (Notice::normal("LeaderChanged", format!("{leader} is the leader in term {term}")), *term)
        }
        ElectionEvent::RoleChanged { from: Role::Stopping, to: Role::Standby, term } => (
            Notice::normal(
                "SteppedDown",
                format!("{own} stepped down as leader of term {term}; its payload has been deleted"),
            ),
            *term,
        ),
        // The node may send this event before anybody listens. So `Session::directed` reports a resumed lead, when
        // the directive to run arrives.
        ElectionEvent::LeaderChanged { .. }
        | ElectionEvent::RoleChanged { .. }
        | ElectionEvent::Resumed { .. } => {
            return None;
        }
        ElectionEvent::ClaimFailed { term, by, refusal } => {
            let why = refusal.map_or_else(
                || "did not respond".into(),
                |refusal| format!("refused its vote because {}", because(refusal)),
            );
            let note = format!("{own} was not elected leader for term {term}: {by} {why}");
            let notice = Notice::normal("ClaimFailed", note);
            return Some(Happening::new(notice).under(*term).throttled(format!("claim/{by}")));
        }
        ElectionEvent::SwitchoverAccepted { term, to, reason } => {
            let why = reasons::resign(*reason);
            let note = format!("{own} is handing over leadership of term {term} to {to} because {why}");
            (Notice::normal("HandingOver", note), *term)
        }
        ElectionEvent::SwitchoverRefused { to, reason, because } => {
            let to = to.as_ref().map_or("another member".to_owned(), ToString::to_string);
            let because = reasons::switchover(because);
            let why = reasons::resign(*reason);
            let note = format!("{why}, but this member cannot hand over leadership to {to}: {because}");
            return Some(Happening::warning("HandOverRefused", note).event_only());
        }
        ElectionEvent::Preflight(_) => return None,
        ElectionEvent::HandoverFailed { term, because: because @ CalledOff::NotTaken(_) } => {
            let because = reasons::called_off(because);
            let note = format!(
                "{own} stopped its payload and stepped down from term {term}, but {because}; any \
                 eligible member can now be elected"
            );
            (Notice::warning("HandoverFailed", note), *term)
        }
        ElectionEvent::HandoverFailed { term, because } => {
            let because = reasons::called_off(because);
            let note = format!("handover failed, so {own} remains the leader in term {term}: {because}");
            (Notice::warning("HandoverFailed", note), *term)
        }
        ElectionEvent::PauseChanged { pause: Some(pause) } => {
            let note = format!(
                "an administrator paused the fleet ({}), so automatic failover and failback are off. To \
                 turn them back on: flagship resume",
                pause.reason
            );
            (Notice::warning("FleetPaused", note), Term::NONE)
        }
        ElectionEvent::PauseChanged { pause: None } => (
            Notice::normal("FleetResumed", "the fleet was resumed; automatic failover is on again"),
            Term::NONE,
        ),
        ElectionEvent::Forcing { term, stopped } => {
            let names = reasons::join(stopped, ", ");
            let note = format!(
                "an administrator is forcing {own} to become the leader in term {term} without an \
                 election; members declared stopped: {}",
                if names.is_empty() { "none" } else { &names }
            );
            (Notice::warning("ForcingLead", note), *term)
        }
        ElectionEvent::PauseRefused { because, .. } => (not_done(&reasons::pause(because)), Term::NONE),
        ElectionEvent::ForceRefused { because } => (not_done(&reasons::force(because)), Term::NONE),
        ElectionEvent::SplitSeen { other, term } => {
            let note = format!(
                "split brain after a network partition: {other} is also a leader, in term {term}; one of \
                 the two now steps down and stops its payload"
            );
            (Notice::warning("SplitBrain", note), *term)
        }
        ElectionEvent::ConfigAdopted(config) => {
            let mode = election_mode(config);
            let note = format!("this member now uses fleet configuration version {}: {mode}", config.version);
            return Some(Happening::normal("ConfigAdopted", note).event_only());
        }
    };
    Some(Happening::new(notice).under(term))
}

fn not_done(because: &str) -> Notice {
    Notice::warning("OrderRefused", format!("an administrator's command was rejected: {because}"))
}

/// The mode, and who votes.
pub(crate) fn election_mode(config: &FleetConfig) -> String {
    match config.mode {
        Mode::Availability => "Availability mode".to_owned(),
        Mode::Quorum => {
            let voters = reasons::join(&config.voters, ", ");
            format!("Quorum mode with voters {voters}")
        }
    }
}

/// How a lead began.
fn elected(own: &MemberName, ascent: &Ascent) -> String {
    let former =
        ascent.predecessor.as_ref().map_or_else(|| "the previous leader".to_owned(), ToString::to_string);
    let why = match ascent.reason {
        AscentReason::Founding => "the fleet had no leader before".to_owned(),
        AscentReason::Regained => "no other member took over after it had lost leadership".to_owned(),
        AscentReason::Crash => format!("the daemon of {former} exited"),
        AscentReason::Silence => format!("{former} became unreachable"),
        AscentReason::Rank => format!("{former} handed over to this higher-ranked member"),
        AscentReason::Switchover => format!("an administrator requested a switchover from {former}"),
        AscentReason::Unhealthy => format!("the application in {former} did not become or stay available"),
        AscentReason::Removal => format!("{former} was removed from the fleet"),
        AscentReason::Handover => format!("{former} handed over leadership"),
        AscentReason::Found => "the payload was already running in this cluster".to_owned(),
        AscentReason::Forced => "an administrator forced it to lead".to_owned(),
    };
    let Phases { detected, predecessor_stopped, elected } = ascent.phases;
    let reached =
        [("detected", detected), ("predecessor stopped", predecessor_stopped), ("elected", Some(elected))];
    let reached = reached
        .into_iter()
        .filter_map(|(what, after)| Some(format!("{what} after {}", format_duration(after?))));
    let term = ascent.term;
    format!(
        "{own} became the leader in term {term} because {why}; {}",
        reached.collect::<Vec<_>>().join(", ")
    )
}

/// For the status.
pub(crate) fn phases_of(phases: &Phases) -> LeadPhases {
    LeadPhases {
        detected_ms: phases.detected.map(whole_ms),
        predecessor_stopped_ms: phases.predecessor_stopped.map(whole_ms),
        elected_ms: Some(whole_ms(phases.elected)),
        payload_created_ms: None,
        payload_ready_ms: None,
    }
}

pub(crate) fn whole_ms(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// Why a voter refused, as a clause about it.
fn because(refusal: Refusal) -> String {
    match refusal {
        Refusal::LeaderAlive { beat_age } => {
            format!("it received a heartbeat from the leader {} ago", format_duration(beat_age))
        }
        Refusal::Granted { term } => format!("it has already voted in term {term}"),
        Refusal::RestartGrace => "the leader's daemon may be restarting or changing replicas".into(),
        Refusal::BetterCandidate => "it is a better candidate and is running for leader itself".into(),
        Refusal::ReservedForSuccessor => "leadership is being handed over to another member".into(),
        Refusal::Leading => "it is the leader itself".into(),
        Refusal::NoRecord => {
            "it is new or has lost the record of its earlier votes, and cannot vote yet".into()
        }
        Refusal::TermJump => "the requested term is implausibly far ahead of its own".into(),
        Refusal::Leased => "it granted another member a leader lease that has not expired".into(),
        Refusal::OldConfig => "its fleet configuration differs from the candidate's".into(),
        Refusal::NoVoter => "it is not a voter in the candidate's fleet configuration".into(),
    }
}

/// The usual cause is the daemon's own previous replica, so the message must not lead with a destructive remedy.
pub(crate) fn name_in_use(own: &MemberName) -> String {
    format!(
        "another daemon is already connected to this fleet as {own}, so this one makes no changes and keeps \
         retrying. After a takeover between two replicas of the daemon, this clears by itself"
    )
}

fn of_refusal(refusal: &LinkRefusal) -> Happening {
    let who = match (&refusal.peer, &refusal.remote) {
        (Some(peer), _) => peer.to_string(),
        // Without the port: it differs with every attempt.
        (None, Some(remote)) => remote.ip().to_string(),
        (None, None) => "unknown".into(),
    };
    let key = format!("link/{}/{who}/{}", refusal.reason.as_str(), refusal.dialled);
    Happening::warning("LinkRefused", refusal.sentence.clone()).event_only().throttled(key)
}

/// A restarted leader goes on.
pub(crate) fn resumed(term: Term) -> Happening {
    let note = format!("this member resumed as the leader in term {term}; its payload was not touched");
    Happening::normal("Resumed", note).under(term)
}

/// A stop begins.
pub(crate) fn stopping(term: Term, reason: ResignReason) -> Happening {
    let why = reasons::resign(reason);
    let note = format!("deleting the payload from this cluster and stepping down from term {term}: {why}");
    Happening::normal("Stopping", note).under(term)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(name: &str) -> MemberName {
        name.parse().unwrap()
    }

    #[test]
    fn an_election_reads_well() {
        let ms = Duration::from_millis;
        let phases = Phases { detected: Some(ms(900)), predecessor_stopped: None, elected: ms(1200) };
        let event = ascended(AscentReason::Crash, Some("sheffield"), phases);
        let happening = of_node(&NodeEvent::Election(event), &name("newyork")).unwrap();
        assert_eq!(
            happening.notice.note,
            "newyork became the leader in term 7 because the daemon of sheffield exited; detected after \
             900ms, elected after 1.2s"
        );
        assert!(happening.history && happening.throttle.is_none());
        let phases = phases_of(&happening.lead.unwrap().phases);
        assert_eq!(
            (phases.detected_ms, phases.elected_ms, phases.payload_ready_ms),
            (Some(900), Some(1200), None)
        );
    }

    fn ascended(reason: AscentReason, from: Option<&str>, phases: Phases) -> ElectionEvent {
        let (term, took) = (Term(7), Duration::from_millis(1200));
        let ascent = Ascent { term, predecessor: from.map(name), reason, phases };
        ElectionEvent::Elected { term, took, failover: false, handed_over_by: None, ascent }
    }

    fn note(event: ElectionEvent) -> String {
        of_node(&NodeEvent::Election(event), &name("newyork")).unwrap().notice.note
    }

    #[test]
    fn a_handover_is_not_a_free_lead() {
        let ms = Duration::from_millis;
        let phases = Phases { detected: None, predecessor_stopped: Some(ms(700)), elected: ms(750) };
        let told = note(ascended(AscentReason::Switchover, Some("sheffield"), phases));
        assert_eq!(
            told,
            "newyork became the leader in term 7 because an administrator requested a switchover from \
             sheffield; predecessor stopped after 700ms, elected after 750ms"
        );
        assert!(
            note(ascended(AscentReason::Founding, None, phases))
                .contains("because the fleet had no leader before")
        );
    }

    #[test]
    fn a_refused_claim_is_told_in_words() {
        let all = [
            Refusal::LeaderAlive { beat_age: Duration::from_millis(300) },
            Refusal::Granted { term: Term(8) },
            Refusal::RestartGrace,
            Refusal::BetterCandidate,
            Refusal::ReservedForSuccessor,
            Refusal::Leading,
            Refusal::NoRecord,
            Refusal::TermJump,
            Refusal::Leased,
            Refusal::OldConfig,
            Refusal::NoVoter,
        ];
        for refusal in all {
            let (term, by) = (Term(7), name("sheffield"));
            let told = note(ElectionEvent::ClaimFailed { term, by, refusal: Some(refusal) });
            let word = format!("{refusal:?}");
            let word = word.split(' ').next().unwrap();
            assert!(told.contains("sheffield refused its vote because ") && !told.contains(word), "{told}");
            assert!(!told.contains(['{', '(']), "{told}");
        }
    }

    #[test]
    fn who_shows_no_certificate_is_no_event() {
        let refusal = |reason| LinkRefusal {
            remote: Some(([172, 18, 0, 9], 4711).into()),
            peer: None,
            dialled: false,
            reason,
            sentence: "it closed the connection".into(),
        };
        let own = name("newyork");
        assert_eq!(of_node(&NodeEvent::LinkRefused(refusal(RefusalReason::Anonymous)), &own), None);
        for reason in [RefusalReason::Tls, RefusalReason::Expired, RefusalReason::Handshake] {
            assert!(of_node(&NodeEvent::LinkRefused(refusal(reason)), &own).is_some());
        }
    }

    #[test]
    fn trifles_are_not_told() {
        let own = name("newyork");
        let event = ElectionEvent::LeaderChanged { leader: Some(own.clone()), term: Term(7) };
        assert_eq!(of_node(&NodeEvent::Election(event), &own), None);
        let (member, to) = (name("sheffield"), State::Suspect);
        let suspect = NodeEvent::Member { member, from: Some(State::Alive), to, evidence: None };
        assert_eq!(of_node(&suspect, &own), None);
    }

    #[test]
    fn who_comes_back_is_told_also_after_it_was_forgotten() {
        let own = name("newyork");
        for (from, told) in [
            (State::Down, "sheffield is reachable again"),
            (State::Left, "sheffield rejoined the fleet after it had left or been removed (forgotten)"),
        ] {
            let (member, to) = (name("sheffield"), State::Alive);
            let event = NodeEvent::Member { member, from: Some(from), to, evidence: None };
            let happening = of_node(&event, &own).unwrap();
            assert_eq!((happening.notice.reason, happening.notice.note.as_str()), ("MemberBack", told));
            assert!(happening.history);
        }
    }

    #[test]
    fn refusals_are_told_apart_by_who_and_why_not_by_port() {
        let refusal = |port| LinkRefusal {
            remote: Some(([172, 18, 0, 9], port).into()),
            peer: None,
            dialled: false,
            reason: RefusalReason::Tls,
            sentence: "plain text on a TLS port".into(),
        };
        let keys: Vec<_> = [4711, 4712].map(|port| of_refusal(&refusal(port)).throttle).into();
        assert_eq!(keys[0], keys[1]);
        assert!(!of_refusal(&refusal(1)).history, "strangers do not fill the history");
    }
}
