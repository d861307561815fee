//! Draws plans from seeds. A seed and a name always give the same plan.

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;

use crate::api::Objector;
use crate::plan::{Fault, Payload, Plan, Timed, Ways, Which, Whose};
use crate::timings::{self, millis};

mod aimed;
mod benign;
mod guarded;

use aimed::AIMED;
use benign::BENIGN;
use guarded::GUARDED;

/// A fleet needs so long until its payload runs and nothing moves any more, in milliseconds.
const SETTLED: u64 = millis(timings::SETTLED);
/// Within so long all faults of a plan begin.
const SEASON: u64 = 40_000;

/// Without a process Lease, with one, and with so many members that their own Leases are never rewritten.
const NEIGHBOURS: [usize; 4] = [0, MANY, 1, MANY];
pub(crate) const MANY: usize = 8;

/// Names a kind of plan, and draws the faults of one.
type Kind = (&'static str, fn(&mut Draft));

/// All kinds of faults by chance. A new one changes what seeds mean that are drawn without a name.
const KINDS: &[Kind] = &[
    ("quiet", |_| {}),
    ("kill", |draft| draft.some(|draft| Fault::Killed(draft.which()))),
    ("freeze", |draft| draft.some(|draft| Fault::Stopped(draft.which()))),
    ("cut", |draft| {
        draft.some(|draft| Fault::Cut(draft.pick(&[Ways::Both, Ways::Both, Ways::Out, Ways::In])));
    }),
    ("rolling", |draft| draft.some(|draft| Fault::Ended(draft.which()))),
    ("api", |draft| {
        draft.some(|draft| {
            draft.pick(&[Fault::Down, Fault::Mute, Fault::CutOff(Which::Acting), Fault::CutOff(Which::All)])
        });
    }),
    ("full", |draft| draft.some(|_| Fault::Full)),
    ("lost", |draft| draft.some(|_| Fault::AnswersLost)),
    ("late", late),
    ("status", |draft| draft.some(|draft| Fault::OldStatus { from_ms_ago: draft.ms(500, 20_000) })),
    ("definition", definition),
    ("lease", lease),
    ("pods", pods),
    ("watch", watch),
    ("refused", refused),
    ("switchover", |draft| draft.some(|_| Fault::Switchover)),
    ("slow", |draft| draft.during_a_move(|draft| Fault::Slow { up_to_ms: draft.ms(300, 4_000) })),
    ("stall", |draft| draft.during_a_move(|draft| Fault::Stalled(draft.which()))),
];

/// Status fields that older CRDs lack. No CRD has had only part of a group.
const NEWER_FIELDS: [&[&str]; 4] =
    [&["vote.leaseDuration", "vote.stopGrace"], &["promise"], &["chosen"], &["replacedConfiguration"]];

/// The names of all kinds of plans.
fn names() -> Vec<&'static str> {
    KINDS.iter().chain(AIMED).chain(BENIGN).map(|(name, _)| *name).chain(["mixed"]).collect()
}

/// Draws a guarded world of any kind. `guarded-KIND` draws one kind.
pub(crate) const ANY_GUARDED: &str = "guarded";

/// The error for a name that [`draw`] does not know.
pub(crate) fn unknown() -> String {
    let guarded: Vec<_> = GUARDED.iter().map(|(name, _)| format!("guarded-{name}")).collect();
    format!(
        "there is no such plan; there are {}, each also as guarded-NAME, and guarded, {}",
        names().join(", "),
        guarded.join(", ")
    )
}

/// A plan in the making.
struct Draft {
    plan: Plan,
    rng: Pcg64Mcg,
}

/// The plan of a seed. Without a name it is of any kind, or a mix of two. `None`: there is no such kind.
pub(crate) fn draw(seed: u64, name: Option<&str>) -> Option<Plan> {
    let (guarded, name) = match name.and_then(|name| name.strip_prefix(ANY_GUARDED)) {
        Some("") => (true, None),
        Some(kind) => (true, Some(kind.strip_prefix('-')?)),
        None => (false, name),
    };
    let mut known = KINDS.iter().chain(AIMED).chain(BENIGN).chain(GUARDED.iter().filter(|_| guarded));
    let mut rng = Pcg64Mcg::seed_from_u64(seed);
    let mut any = || KINDS[rng.random_range(1..KINDS.len())];
    let kinds: Vec<Kind> = match name {
        Some("mixed") => vec![any(), any()],
        Some(name) => vec![*known.find(|(known, _)| *known == name)?],
        None if guarded && seed.is_multiple_of(5) => {
            vec![GUARDED[usize::try_from(seed / 5).ok()? % GUARDED.len()]]
        }
        // Every fifth plan is an aimed one.
        None if seed % 5 == 4 => vec![AIMED[rng.random_range(0..AIMED.len())]],
        // Another fifth is benign. The kinds take turns, so a short hunt draws all that it can.
        None if seed % 5 == 1 => vec![BENIGN[usize::try_from(seed / 5).ok()? % BENIGN.len()]],
        // Every third plan is a mix.
        None if seed.is_multiple_of(3) => vec![any(), any()],
        None => vec![any()],
    };
    let slow_pods = rng.random_range(0..4) == 0;
    let plan = Plan {
        name: kinds.iter().map(|(name, _)| *name).collect::<Vec<_>>().join("+"),
        clusters: if rng.random_range(0..4) == 0 { 2 } else { 3 },
        replicas: rng.random_range(1..3),
        neighbours: NEIGHBOURS[usize::try_from(seed / 2).ok()? % NEIGHBOURS.len()],
        quorum: rng.random_range(0..3) > 0 || guarded,
        payload: Payload {
            pods: rng.random_range(1..3),
            grace_seconds: 30,
            ends_in_ms: if slow_pods { 20_000 } else { rng.random_range(100..2_000) },
            ..Payload::default()
        },
        spec: None,
        faults: Vec::new(),
    };
    let mut draft = Draft { plan, rng };
    kinds.iter().for_each(|(_, add)| add(&mut draft));
    if guarded {
        draft.plan.payload.guarded = true;
        draft.plan.name.insert_str(0, "guarded-");
    }
    draft.plan.faults.sort_by_key(|timed| timed.at_ms);
    Some(draft.plan)
}

impl Draft {
    fn ms(&mut self, from: u64, to: u64) -> u64 {
        self.rng.random_range(from..to)
    }

    fn pick<T: Clone>(&mut self, from: &[T]) -> T {
        from[self.rng.random_range(0..from.len())].clone()
    }

    /// The leader is where most of it happens.
    fn whose(&mut self) -> Whose {
        match self.rng.random_range(0..3) {
            0 => Whose::Cluster(self.rng.random_range(0..self.plan.clusters)),
            _ => Whose::Leader,
        }
    }

    fn which(&mut self) -> Which {
        self.pick(&[Which::Acting, Which::Acting, Which::All, Which::Waiting])
    }

    /// Shorter than any timer, about as long as one, and much longer.
    fn lasts(&mut self) -> u64 {
        let (from, to) =
            self.pick(&[(100, 900), (900, 3_500), (3_000, 9_000), (8_000, 20_000), (15_000, 30_000)]);
        self.ms(from, to)
    }

    fn add(&mut self, at_ms: u64, lasts_ms: u64, whose: Whose, fault: Fault) {
        self.plan.faults.push(Timed { at_ms, lasts_ms, whose, fault });
    }

    /// One to three faults of a kind.
    fn some(&mut self, fault: fn(&mut Self) -> Fault) {
        for _ in 0..self.rng.random_range(1..4) {
            let (at, lasts) = (SETTLED + self.ms(0, SEASON), self.lasts());
            let (whose, fault) = (self.whose(), fault(self));
            self.add(at, lasts, whose, fault);
        }
    }

    /// The lead moves, and something happens meanwhile.
    fn during_a_move(&mut self, fault: fn(&mut Self) -> Fault) {
        let at = SETTLED + self.ms(0, SEASON / 2);
        let (whose, lasts) = (self.whose(), self.ms(3_000, 20_000));
        let mover = match self.rng.random_range(0..3) {
            0 => Fault::Switchover,
            1 => Fault::Cut(Ways::Both),
            _ => Fault::Killed(Which::All),
        };
        self.add(at, lasts, Whose::Leader, mover);
        let (later, long) = (self.ms(0, 4_000), self.lasts());
        let fault = fault(self);
        self.add(at + later, long, whose, fault);
    }
}

/// Writes that land long after they were sent, while who sent them dies or loses the lead.
fn late(draft: &mut Draft) {
    let (at, up_to_ms) = (SETTLED + draft.ms(0, SEASON / 2), draft.ms(500, 9_000));
    let lasts = draft.ms(4_000, 15_000);
    draft.add(at, lasts, Whose::Leader, Fault::LateWrites { up_to_ms });
    let (later, long) = (draft.ms(0, 3_000), draft.lasts());
    let fault = match draft.rng.random_range(0..4) {
        0 => Fault::Switchover,
        1 => Fault::Cut(Ways::Both),
        2 => Fault::Stopped(Which::Acting),
        _ => Fault::Killed(draft.which()),
    };
    draft.add(at + later, long, Whose::Leader, fault);
}

fn definition(draft: &mut Draft) {
    let whose = draft.whose();
    let group = draft.pick(&NEWER_FIELDS);
    let fields = match draft.rng.random_range(0..2) {
        0 => group.to_vec(),
        _ => NEWER_FIELDS.concat(),
    };
    let without = fields.into_iter().map(str::to_owned).collect();
    // There from the start, as when the image is upgraded and the definition is not.
    draft.add(0, SETTLED + SEASON, whose, Fault::OldDefinition { without });
    draft.some(|draft| Fault::Killed(draft.which()));
}

/// Another replica takes the replica lease and gives it back, also while the payload is being stopped.
fn lease(draft: &mut Draft) {
    draft.during_a_move(|_| Fault::LeaseTaken);
    if draft.rng.random_range(0..2) == 0 {
        draft.some(|_| Fault::LeaseTaken);
    }
}

/// Pods that take their time, or whose node is gone, while the payload has to end.
fn pods(draft: &mut Draft) {
    draft.plan.payload.grace_seconds = draft.pick(&[30, 60, 600]);
    draft.plan.payload.ends_in_ms = draft.pick(&[500, 12_000, 45_000]);
    draft.during_a_move(|draft| draft.pick(&[Fault::NodeLost, Fault::Stopped(Which::Acting)]));
}

fn watch(draft: &mut Draft) {
    draft.during_a_move(|_| Fault::WatchesCut);
    draft.some(|_| Fault::WatchesCut);
}

/// Somebody in the way of each write refuses some, or does not answer.
fn refused(draft: &mut Draft) {
    let plurals: &[&str] =
        draft.pick(&[&["deployments"][..], &["configmaps"], &["deployments", "configmaps"], &["pods"]]);
    let methods: &[&str] = draft.pick(&[&["PATCH"][..], &["DELETE"], &[]]);
    let text = |list: &[&str]| list.iter().map(ToString::to_string).collect();
    let is_gone = draft.rng.random_range(0..2) == 0;
    let objector = Objector { methods: text(methods), plurals: text(plurals), is_gone };
    let (at, lasts) = (SETTLED + draft.ms(0, SEASON / 2), draft.lasts());
    let whose = draft.whose();
    draft.add(at, lasts, whose, Fault::Refused(objector));
    let later = draft.ms(0, 3_000);
    let mover = draft.pick(&[Fault::Switchover, Fault::Cut(Ways::Both), Fault::Killed(Which::All)]);
    let long = draft.lasts();
    draft.add(at + later, long, Whose::Leader, mover);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_can_be_drawn_and_says_so() {
        for name in names().into_iter().filter(|name| *name != "mixed") {
            let plan = draw(7, Some(name)).unwrap();
            assert_eq!(plan.name, name);
            assert!(name == "quiet" || !plan.faults.is_empty(), "{name}");
            assert_eq!(draw(7, Some(name)), Some(plan));
        }
        assert_eq!(draw(7, Some("nothing")), None);
    }

    #[test]
    fn without_a_name_all_kinds_come_up() {
        let drawn: Vec<String> =
            (0..2_000).filter_map(|seed| draw(seed, None)).map(|plan| plan.name).collect();
        for name in names().into_iter().filter(|name| !["mixed", "quiet"].contains(name)) {
            assert!(drawn.iter().any(|drawn| drawn == name), "{name}");
        }
        assert!(drawn.iter().any(|drawn| drawn.contains('+')));
    }
}
