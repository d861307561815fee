//! A caller written for release b94a776 still compiles, and the deprecated items do what their replacements do.

#![allow(deprecated)]

use std::sync::Arc;
use std::time::Duration;

use flagship_election::{Config, Election, Input, Output, Promise, Standing};
use flagship_node::{
    Command, Directive, ElectionSpec, Machine, MachineConfig, MachineOutput, NodeEvent, NodeSpec,
    ResignReason, Restored, Statement,
};
use flagship_types::{Epoch, FleetConfig, Health, Instant, Rank, Term};

use crate::multicluster::name;

const FIT: Health =
    Health { api: true, payload_valid: true, payload_ready: true, gates: true, failed: false };

const _: fn(Standing) -> Output = Output::Publish;

fn spec() -> ElectionSpec {
    ElectionSpec {
        rank: Rank(5),
        ready: true,
        candidate: true,
        witness: false,
        fences: false,
        suspended: false,
        proposal: FleetConfig::default(),
        promote_timeout: None,
    }
}

#[test]
fn the_election_answers_under_its_former_names() {
    let config = Config { name: name("newyork") };
    let restored = Restored { known_peers: vec![name("sheffield")], ..Restored::default() };
    let mut election = Election::new(config.name, spec(), restored, 7, Instant::ZERO);
    assert_eq!(election.blocking(), [name("sheffield")]);
    let refusal = election.hand_over_target(None, ResignReason::Switchover).unwrap_err();
    assert!(refusal.contains("NotLeader"), "{refusal}");

    election.handle(Input::Forget(name("sheffield")), Instant::ZERO);
    assert_eq!(election.blocking(), []);
    assert!(election.candidate());
    election.handle(Input::Retire(ResignReason::Removal), Instant::ZERO);
    assert!(!election.candidate());
    assert!(matches!([Input::Paused], [Input::Froze]));
    assert_eq!(Promise::LONGEST, Duration::from_secs(7 * 24 * 3600));
}

#[test]
fn removed_variants_can_still_be_constructed() {
    let (term, member) = (Term(3), || name("sheffield"));
    for (command, input) in [
        (Command::Health(FIT), Input::Health(FIT)),
        (Command::Promoted(term), Input::Promoted(term)),
        (Command::DeletionBegan(term), Input::DeletionBegan(term)),
        (Command::PayloadStopped(term), Input::PayloadStopped(term)),
        (Command::Admit(member()), Input::Admit(member())),
        (Command::Forget(member()), Input::Forget(member())),
        (Command::Retire(ResignReason::Removal), Input::Retire(ResignReason::Removal)),
    ] {
        assert_eq!(format!("{command:?}"), format!("{:?}", Command::Election(input)));
    }
    assert!(matches!(NodeEvent::Paused(Duration::MAX), NodeEvent::Froze(Duration::MAX)));
}

/// A member that founds a fleet alone.
struct Founder {
    machine: Machine,
    now: Instant,
    outputs: Vec<String>,
}

impl Founder {
    fn leading() -> Self {
        let config = MachineConfig {
            callsign: "federation".parse().unwrap(),
            member: name("newyork"),
            epoch: Epoch(1),
            wall_ms: 1,
            spec: NodeSpec { election: spec(), address: None, seeds: Vec::new() },
            restored: Restored::default(),
            known: Vec::new(),
            beat_interval: Duration::from_secs(1),
            silence_floor: Duration::from_secs(3),
            seed: 7,
            votes_until: None,
        };
        let machine = Machine::new(config, Arc::new(|_: &Statement| None), Instant::ZERO);
        let mut founder = Self { machine, now: Instant::ZERO, outputs: Vec::new() };
        founder.step(|machine, now| machine.health(FIT, now));
        assert!(matches!(founder.machine.directive(), Directive::Run { .. }));
        founder
    }

    /// Makes the call, then runs for ten virtual seconds.
    fn step(&mut self, call: impl FnOnce(&mut Machine, Instant)) {
        call(&mut self.machine, self.now);
        for _ in 0..100 {
            while let Some(output) = self.machine.poll_output() {
                self.outputs.push(format!("{output:?}"));
                if let MachineOutput::Persist(record) = output {
                    self.machine.persisted(record.election.version, self.now);
                }
            }
            self.now = self.now + Duration::from_millis(100);
            self.machine.handle_timeout(self.now);
        }
    }

    fn state(&self) -> String {
        format!("{:?} {:?}", self.machine.election(), self.outputs)
    }
}

#[test]
fn the_former_methods_of_a_machine_act_like_tell() {
    type Call = fn(&mut Machine, Instant);
    const TERM: Term = Term(1);
    let (other, reason) = (|| name("sheffield"), ResignReason::Switchover);
    let calls: [(Call, Input); 10] = [
        (
            |it, now| it.health(Health { gates: false, ..FIT }, now),
            Input::Health(Health { gates: false, ..FIT }),
        ),
        (|it, now| it.promoted(TERM, now), Input::Promoted(TERM)),
        (|it, now| it.admit(name("sheffield"), now), Input::Admit(other())),
        (|it, now| it.forget(name("sheffield"), now), Input::Forget(other())),
        (|it, now| it.hand_over(None, ResignReason::Switchover, now), Input::Switchover { to: None, reason }),
        (|it, now| it.retire(ResignReason::Removal, now), Input::Retire(ResignReason::Removal)),
        (
            |it, now| it.stop_refused(TERM, "no".into(), now),
            Input::StopRefused { term: TERM, because: "no".into() },
        ),
        (|it, now| it.deletion_began(TERM, now), Input::DeletionBegan(TERM)),
        (
            |it, now| it.stop_stuck(TERM, "pod".into(), now),
            Input::StopStuck { term: TERM, object: "pod".into() },
        ),
        (|it, now| it.payload_stopped(TERM, now), Input::PayloadStopped(TERM)),
    ];
    let (mut old, mut new) = (Founder::leading(), Founder::leading());
    for (call, input) in calls {
        old.step(call);
        new.step(|machine, now| machine.tell(input.clone(), now));
        assert!(old.state() == new.state(), "they differ after {input:?}");
    }
    assert_eq!(*old.machine.directive(), Directive::Absent, "the stop was completed");
}
