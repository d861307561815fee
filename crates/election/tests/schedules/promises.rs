//! A voter in Quorum keeps what it promised, towards itself and across a restart, too.

use std::time::Duration;

use flagship_election::{
    Directive, Election, Input, Message, Output, PeerView, Presence, Promise, Record, Refusal, ResignReason,
    Restored, Vote, Waiting,
};
use flagship_types::{Health, Instant, MemberName, Metadata, Rank, Role, Term};

use crate::fleet::quorum::{self, config, run_alone};
use crate::fleet::{self, Fleet, ms, name, secs};

const VOTERS: [&str; 3] = ["a", "b", "c"];
const PROMISE: Promise = Promise { lease: Duration::from_secs(3), stop_grace: Duration::from_secs(10) };

fn fit() -> Health {
    Health { api: true, payload_valid: true, payload_ready: false, gates: true, failed: false }
}

fn view(who: &str, presence: Presence, linked: bool, role: Role) -> PeerView {
    let metadata = Metadata {
        address: None,
        rank: Rank(if who == "a" { 3 } else { 1 }),
        candidate: who == "a",
        health: fit(),
        role,
        term: Term(5),
        leader: Some(name("a")),
        config: config(&VOTERS).version,
        interrupted: false,
        fences: false,
        quorum: true,
        promoted: Term(5),
        standby_replica: false,
        payload_unready: false,
        guarded: false,
        database: None,
        takeover_seconds: 0,
    };
    PeerView { name: name(who), presence, metadata: Some(metadata), exited: false, linked }
}

/// The voter b alone. a led and is Down to it; c grants as soon as its own promise to a is over.
struct Voter {
    core: Election,
    now: Instant,
    /// To whom b promised another lease, and when.
    renewed: Vec<(Instant, MemberName)>,
    /// Until then c has promised the lead to a.
    leased_until: Instant,
    /// c is gone as well.
    alone: bool,
    /// What the payload worker was told last.
    directive: Directive,
    /// The leads that b said to have released.
    released: Vec<Term>,
    /// Its API server is down.
    cannot_store: bool,
}

impl Voter {
    fn new(found: Option<Term>, promise: Option<Promise>) -> Self {
        let now = Instant::ZERO + secs(100);
        let record = Record {
            vote: Some(Vote { term: Term(5), candidate: name("a") }),
            promise,
            term: Term(5),
            leader: Some(name("a")),
            ..Record::new(config(&VOTERS))
        };
        let known_peers = vec![name("a"), name("c")];
        let restored =
            Restored { record: Some(record), known_peers, found_running: found, ..Restored::default() };
        let spec = flagship_election::Spec { proposal: config(&VOTERS), ..Fleet::spec(2, true) };
        let core = fleet::start(name("b"), spec, restored, 1, now);
        let (renewed, released, directive) = (Vec::new(), Vec::new(), Directive::Hold);
        let mut b = Self {
            core,
            now,
            renewed,
            leased_until: now,
            alone: false,
            directive,
            released,
            cannot_store: false,
        };
        b.answer();
        b.input(Input::Health(fit()));
        b.input(Input::Peer(view("c", Presence::Present, true, Role::Witness)));
        b.input(Input::Peer(view("a", Presence::Down, false, Role::Leader)));
        b
    }

    fn input(&mut self, input: Input) {
        self.core.handle(input, self.now);
        self.answer();
    }

    /// Stores what is to be stored, and answers in c's place.
    fn answer(&mut self) {
        while let Some(output) = self.core.poll_output() {
            match output {
                Output::Persist(_) if self.cannot_store => {}
                Output::Persist(record) => self.core.handle(Input::Persisted(record.version), self.now),
                Output::Direct(directive) => self.directive = directive,
                Output::Send { to, message: Message::Renewed { .. } } => self.renewed.push((self.now, to)),
                Output::Send { message: Message::Release { term, .. }, .. } => self.released.push(term),
                Output::Send { to, message } if to == name("c") && !self.alone => {
                    if let Some(message) = self.answer_of_c(message) {
                        self.core.handle(Input::Message { from: to, message }, self.now);
                    }
                }
                _ => {}
            }
        }
    }

    fn answer_of_c(&self, asked: Message) -> Option<Message> {
        let (claim, pre) = match asked {
            Message::PreClaim(claim) => (claim, true),
            Message::Claim(claim) => (claim, false),
            // It restarted as well, and has seen nobody lead.
            Message::ConfirmRequest { term } => return Some(Message::ConfirmReply { term, highest: None }),
            _ => return None,
        };
        if self.now >= self.leased_until {
            return Some(Message::Grant {
                term: claim.term,
                pre,
                owed: ms(10_500),
                config: claim.config.version,
            });
        }
        let retry_after = self.leased_until.since(self.now);
        Some(Message::Refuse {
            term: claim.term,
            pre,
            refusal: Refusal::Leased,
            highest: Term(5),
            retry_after,
        })
    }

    fn run(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(at) = self.core.next_timeout().filter(|at| *at <= end) {
            self.now = self.now.max(at);
            self.core.handle_timeout(self.now);
            self.answer();
        }
        self.now = end;
    }

    /// How long it takes until b has a lease itself, and no longer than that.
    fn until_leased(&mut self, most: Duration) -> Duration {
        let start = self.now;
        while self.core.lease_until().is_none() && self.now.since(start) < most {
            self.run(ms(10));
        }
        self.now.since(start)
    }
}

/// c has promised a the lead for a while yet. Now a renews at b, over a link that lasts too short for b to learn more of it.
#[test]
fn a_candidate_that_promises_the_lead_to_another_does_not_vote_for_itself() {
    let mut b = Voter::new(None, Some(PROMISE));
    b.leased_until = b.now + ms(5_300);
    b.run(ms(4_600));
    assert_eq!(b.core.role(), Role::Candidate, "its own promise is over, that of c is not");
    b.input(Input::Peer(view("a", Presence::Down, true, Role::Leader)));
    let (version, lease, stop_grace) = (config(&VOTERS).version, secs(3), secs(10));
    let message = Message::Renew { term: Term(5), seq: 9, config: version, lease, stop_grace };
    b.input(Input::Message { from: name("a"), message });
    assert_eq!(b.renewed, [(b.now, name("a"))]);
    b.input(Input::Peer(view("a", Presence::Down, false, Role::Leader)));
    let took = b.until_leased(secs(30));
    assert!(
        took >= ms(2_700),
        "of the 3 s that it was promised a takes 2.7 s for its own, and b leads after {took:?}"
    );
    assert!(took < secs(30), "b leads in the end");
}

/// E136: the leader's pods have scaled while the other voter is down. The payload must not stop for that.
#[test]
fn a_voter_that_cannot_store_goes_on_renewing_when_only_the_stop_backlog_changes() {
    let mut b = Voter::new(None, Some(PROMISE));
    b.input(Input::Peer(view("a", Presence::Present, true, Role::Leader)));
    b.cannot_store = true;
    let version = config(&VOTERS).version;
    let mut renews = |config, lease, stop_grace| {
        let message = Message::Renew {
            term: Term(5),
            seq: 1,
            config,
            lease: secs(lease),
            stop_grace: secs(stop_grace),
        };
        b.input(Input::Message { from: name("a"), message });
        let is_renewed = !std::mem::take(&mut b.renewed).is_empty();
        b.run(secs(1));
        (is_renewed, b.core.record().promise.unwrap().stop_grace.as_secs())
    };
    assert_eq!([renews(version, 3, 10), renews(version, 3, 18)], [(true, 10), (true, 18)]);
    let lowered: Vec<_> = (0..12).map(|_| renews(version, 3, 10)).collect();
    assert!(lowered.iter().all(|(is_renewed, _)| *is_renewed) && lowered[11].1 == 10, "{lowered:?}");
    let edited = flagship_types::ConfigVersion(version.0 + 1);
    assert_eq!(
        renews(edited, 3, 30),
        (false, 30),
        "the leader gives its pods a longer stop grace once that is promised"
    );
}

/// Its own payload was found running, without a lead on record: such a one campaigns at once.
#[test]
fn a_payload_that_was_found_does_not_end_a_promise_either() {
    let mut b = Voter::new(Some(Term(4)), Some(PROMISE));
    let took = b.until_leased(secs(3));
    assert!(took >= secs(3), "b had promised a the lead for 3 s when it ended, and leads after {took:?}");
}

/// It won the lead for a payload that it had found, waits for that of a, and loses its lease: what c knows of a counts on.
#[test]
fn a_lead_that_never_began_is_not_released() {
    let mut b = Voter::new(Some(Term(4)), None);
    b.until_leased(secs(3));
    assert_eq!(b.core.waiting_for(b.now), Some(Waiting::Predecessors));
    b.alone = true;
    b.run(secs(9));
    let Directive::Stop { term, reason: ResignReason::LeaseLost } = b.directive else {
        panic!("its payload has to go: {:?}", b.directive)
    };
    b.input(Input::PayloadStopped(term));
    b.run(secs(1));
    assert!(!matches!(b.core.role(), Role::Leader | Role::Stopping), "{:?}", b.core.role());
    assert_eq!(b.released, []);
    assert_eq!(b.core.record().released, None);
}

/// a is cut off, and its payload takes long to end. b has won and waits for it when both voters that know of it restart.
#[test]
fn a_voter_that_restarts_remembers_how_long_earlier_payloads_may_run() {
    for seed in 0..20 {
        let mut f = quorum::three(seed, &config(&VOTERS));
        f.isolate("a");
        let cut = f.now;
        let waits = |f: &Fleet| {
            let core = f.nodes[&name("b")].core.as_ref();
            core.is_some_and(|core| core.waiting_for(f.now) == Some(Waiting::Predecessors))
        };
        while !waits(&f) {
            assert!(f.now.since(cut) < secs(12), "b wins and waits");
            run_alone(&mut f, ms(10));
        }
        for voter in ["b", "c"] {
            f.crash(voter);
            f.start(voter);
        }
        while !f.running().iter().any(|name| *name == "b" || *name == "c") {
            assert!(f.now.since(cut) < secs(60), "one of them leads");
            run_alone(&mut f, ms(10));
        }
        let (began, config) = (f.now.since(cut), config(&VOTERS));
        assert!(
            began >= config.lease.mul_f64(0.8) + config.stop_grace,
            "seed {seed}: a has 0.8 D and S for its payload, and another began after {began:?}"
        );
    }
}

/// b had voted for itself in the term that a won, and restarts. Its record names a, so nobody announces a to it again.
#[test]
fn a_voter_that_restarts_hears_who_won_the_term_that_it_gave_to_another() {
    let mut f = quorum::three(0, &config(&VOTERS));
    f.crash("b");
    let term = f.nodes[&name("a")].core.as_ref().unwrap().record().term;
    let record = f.nodes.get_mut(&name("b")).unwrap().durable.as_mut().unwrap();
    record.vote = Some(Vote { term, candidate: name("b") });
    f.start("b");
    f.run(secs(10));
    f.crash("c");
    f.run(secs(20));
    assert_eq!(f.running(), ["a"], "the vote of b is enough");
    assert_eq!(
        f.nodes[&name("a")].core.as_ref().unwrap().record().term,
        term,
        "and it was no other lead meanwhile"
    );
}

#[cfg(feature = "planted-bugs")]
#[test]
fn each_schedule_fails_over_what_it_is_there_for() {
    use flagship_election::PlantedBug::{NeverReminds, OwedForgotten, PromisesAndClaims};

    use crate::fleet::planted::fails_over;

    assert!(fails_over(NeverReminds, a_voter_that_restarts_hears_who_won_the_term_that_it_gave_to_another));
    assert!(fails_over(
        PromisesAndClaims,
        a_candidate_that_promises_the_lead_to_another_does_not_vote_for_itself
    ));
    assert!(fails_over(OwedForgotten, a_voter_that_restarts_remembers_how_long_earlier_payloads_may_run));
}

/// b held term 5 and had asked c for the fresh term 7 when its process ended.
#[test]
fn a_restart_while_taking_a_fresh_term_keeps_the_payload_unless_another_member_won() {
    for (granted, is_to_b) in [(Term(7), true), (Term(7), false), (Term(6), false)] {
        let record = Record {
            vote: Some(Vote { term: Term(7), candidate: name("b") }),
            promise: Some(PROMISE),
            held: Some(Term(5)),
            term: Term(7),
            leader: Some(name("b")),
            ..Record::new(config(&VOTERS))
        };
        let restored = Restored {
            record: Some(record),
            known_peers: vec![name("c")],
            found_running: Some(Term(5)),
            ..Restored::default()
        };
        let spec = flagship_election::Spec { proposal: config(&VOTERS), ..Fleet::spec(2, true) };
        let mut b = fleet::start(name("b"), spec, restored, 1, Instant::ZERO);
        b.handle(Input::Health(fit()), Instant::ZERO);
        b.handle(
            Input::Peer(PeerView { metadata: None, ..view("c", Presence::Present, true, Role::Witness) }),
            Instant::ZERO,
        );
        let mut directive = Directive::Hold;
        for now in (0..300).map(|step| Instant::ZERO + ms(50 * step)) {
            b.handle_timeout(now);
            while let Some(output) = b.poll_output() {
                match output {
                    Output::Persist(record) => b.handle(Input::Persisted(record.version), now),
                    Output::Direct(next) => directive = next,
                    Output::Send { to, message: Message::Renew { term, seq, config, .. } } => {
                        let refusal = Refusal::Granted { term: granted };
                        let message = match term > granted || (term == granted && is_to_b) {
                            true => Message::Renewed { term, seq, config },
                            false => Message::Refuse {
                                term,
                                pre: false,
                                refusal,
                                highest: granted,
                                retry_after: ms(150),
                            },
                        };
                        b.handle(Input::Message { from: to, message }, now);
                    }
                    _ => {}
                }
            }
        }
        let expected = match is_to_b {
            true => Directive::Run { term: Term(7), resumed: true },
            false => Directive::Stop { term: Term(5), reason: ResignReason::LeaseLost },
        };
        assert_eq!(directive, expected, "c granted {granted:?}");
    }
}
