use flagship_k8s_api::HookSpec;
use flagship_node::VotersRefused;
use flagship_types::FleetConfig;
use jiff::Timestamp;

use super::*;
use crate::conditions::status::tests::{Scene, running};
use crate::fixtures::{peer, snapshot};

#[test]
fn only_a_majority_with_a_second_replica_protects() {
    let mut scene = Scene::new(snapshot(), running());
    let says = |scene: &Scene| {
        let (status, reason, message) = scene.says(ConditionType::SplitBrainProtected);
        (status.unwrap(), reason, message)
    };
    scene.standby_replica = StandbyReplica::On { node: "n2".into() };
    let (protected, reason, message) = says(&scene);
    assert_eq!((protected, reason.as_str()), (false, "Availability"));
    assert!(message.contains("spec.election.mode"), "it says what is missing: {message}");
    scene.snapshot.as_mut().unwrap().config.mode = Mode::Quorum;
    let (protected, reason, message) = says(&scene);
    assert_eq!((protected, reason.as_str()), (true, "SecondReplica"));
    assert!(message.contains("node n2"), "{message}");
    scene.standby_replica = StandbyReplica::Missing { here: Some("n1".into()) };
    let (protected, reason, message) = says(&scene);
    assert_eq!((protected, reason.as_str()), (false, "OneReplica"));
    assert!(message.contains("node n1") && message.contains("--replicas=2"), "{message}");
    scene.standby_replica = StandbyReplica::Beside { here: Some("n1".into()) };
    let (protected, reason, message) = says(&scene);
    assert_eq!((protected, reason.as_str()), (false, "OneNode"), "it would be lost with the node");
    assert!(
        message.contains("both replicas appear to be on node n1") && message.contains("another node"),
        "{message}"
    );
    assert!(
        !message.contains("only one replica") && !message.contains("--replicas"),
        "there are two: {message}"
    );
    scene.standby_replica = StandbyReplica::Unable { why: "the webhook is down".into() };
    is_not(&scene, "StandbyCannotStop", "the webhook is down");
    scene.standby_replica = StandbyReplica::Beside { here: None };
    let (protected, reason, message) = says(&scene);
    assert_eq!((protected, reason.as_str()), (false, "NodeUnknown"));
    assert!(
        message.contains("second daemon replica is ready, but") && message.contains("NODE_NAME"),
        "{message}"
    );
    scene.standby_replica = StandbyReplica::Missing { here: None };
    let (protected, reason, message) = says(&scene);
    assert_eq!((protected, reason.as_str()), (false, "NodeUnknown"));
    assert!(message.contains("NODE_NAME"), "{message}");
    scene.standby_replica = StandbyReplica::On { node: "n2".into() };
    scene.snapshot.as_mut().unwrap().other_leaders = vec!["sheffield".parse().unwrap()];
    assert_eq!(says(&scene).1, "SplitBrain", "whatever was promised");
    scene.snapshot = None;
    assert_eq!(says(&scene).1, "NotStarted");
}

#[test]
fn a_leader_that_was_lost_may_have_left_its_payload_running() {
    let beside = |role, state, fences| {
        let mut scene = protected();
        let fleet = scene.snapshot.as_mut().unwrap();
        fleet.members.retain(|member| member.name == fleet.member);
        fleet.members[0].fences = fences;
        fleet.members.push(MemberSnapshot { role: Some(role), ..peer("sheffield", state) });
        scene
    };
    is_not(&beside(Role::Leader, State::Down, false), "LeaderLost", "flagship fleet forget sheffield");
    is_not(&beside(Role::Stopping, State::Down, false), "LeaderLost", "sheffield is Down and was the leader");
    let is = |scene: &Scene| scene.says(ConditionType::SplitBrainProtected).0 == Some(true);
    assert!(is(&beside(Role::Standby, State::Down, false)), "it gave the lead up in order");
    assert!(is(&beside(Role::Standby, State::Alive, false)), "it is back");
    assert!(is(&beside(Role::Leader, State::Down, true)), "this member leads, so its hook has fenced it off");
}

#[test]
fn a_hook_protects_whom_every_possible_successor_fences_off() {
    let of = |members: Vec<MemberSnapshot>| {
        let mut scene = Scene::new(snapshot(), running());
        let names = ["newyork", "sheffield", "witness"].map(|name| name.parse().unwrap());
        let config = FleetConfig { mode: Mode::Quorum, voters: names.to_vec(), ..Default::default() };
        scene.snapshot.as_mut().unwrap().config = config;
        scene.snapshot.as_mut().unwrap().members.extend(members);
        scene.standby_replica = StandbyReplica::Missing { here: Some("n1".into()) };
        // What is called before this member is promoted says nothing about who comes after it.
        let hook = HookSpec { url: "https://fence.example.com/off".into(), ..Default::default() };
        let mut spec = crate::fixtures::spec();
        spec.hooks.before_promote = Some(hook);
        scene.settings = spec.settings().unwrap();
        let (status, reason, message) = scene.says(ConditionType::SplitBrainProtected);
        (status.unwrap(), reason, message)
    };
    let member = |name, fences| MemberSnapshot { fences, ..peer(name, State::Alive) };
    let witness =
        || MemberSnapshot { candidate: false, role: Some(Role::Witness), ..peer("witness", State::Alive) };
    let (protected, reason, message) = of(vec![member("sheffield", true), witness()]);
    assert_eq!((protected, reason.as_str()), (true, "FencingHook"), "{message}");

    let unprotected = |members, lacking: &str| {
        let (protected, reason, message) = of(members);
        assert_eq!((protected, reason.as_str()), (false, "OneReplica"), "{lacking}: {message}");
        assert!(message.contains(lacking), "{lacking}: {message}");
    };
    unprotected(
        vec![member("sheffield", false), witness()],
        "give every other member a spec.hooks.beforePromote hook",
    );
    let paris_would = "; that hook is missing on paris";
    unprotected(vec![member("sheffield", true), witness(), member("paris", false)], paris_would);
    // As of one that ended: what it said last was that it gives the lead away.
    let down = MemberSnapshot { state: State::Down, candidate: false, ..member("paris", false) };
    unprotected(vec![member("sheffield", true), witness(), down], paris_would);
    let unheard = MemberSnapshot { candidate: false, role: None, ..member("paris", false) };
    unprotected(vec![member("sheffield", true), witness(), unheard], paris_would);
    for unheard in [vec![witness()], vec![member("sheffield", true)]] {
        assert_eq!(of(unheard).1, "NotStoredByAll", "a voter that was not heard yet");
    }

    let left = MemberSnapshot { state: State::Left, ..member("paris", false) };
    let observer = MemberSnapshot { candidate: false, ..member("oslo", false) };
    assert!(of(vec![member("sheffield", true), witness(), left, observer]).0, "neither will lead");
}

#[test]
fn nobody_is_protected_from_who_may_lead_without_a_majority() {
    let mut scene = Scene::new(snapshot(), running());
    scene.standby_replica = StandbyReplica::On { node: "n2".into() };
    scene.snapshot.as_mut().unwrap().config.mode = Mode::Quorum;
    let other = |quorum, state| MemberSnapshot { quorum, ..peer("sheffield", state) };
    let mut with = |member: MemberSnapshot| {
        let members = &mut scene.snapshot.as_mut().unwrap().members;
        members.truncate(1);
        members.push(member);
        let (status, reason, message) = scene.says(ConditionType::SplitBrainProtected);
        (status.unwrap(), reason, message)
    };
    assert!(with(other(true, State::Alive)).0 && with(other(true, State::Down)).0);
    for state in [State::Alive, State::Down] {
        let (protected, reason, message) = with(other(false, state));
        assert_eq!((protected, reason.as_str()), (false, "NotStoredByAll"));
        assert!(message.contains("Quorum mode: sheffield."), "{message}");
    }
    let observer = MemberSnapshot { candidate: false, ..other(false, State::Alive) };
    assert!(with(observer).0 && with(other(false, State::Left)).0, "they will not lead");
}

#[test]
fn a_leader_says_which_of_its_settings_are_not_in_force_and_who_does_not_know_them() {
    let which = ConditionType::ConfigInForce;
    let of = |snapshot: Snapshot| Scene::new(snapshot, running()).says(which);
    let (status, reason, message) = of(snapshot());
    assert_eq!((status, reason.as_str()), (Some(true), "Equal"), "{message}");
    let refused = Some(VotersRefused::Adding("ghost".parse().unwrap()));
    let (status, reason, message) = of(Snapshot { voters_refused: refused, ..snapshot() });
    assert_eq!((status, reason.as_str()), (Some(false), "VotersRefused"));
    assert!(
        message.contains("adding ghost to the voters") && message.contains("Availability mode"),
        "{message}"
    );
    let missing = vec!["paris".parse().unwrap(), "witness".parse().unwrap()];
    let (status, reason, message) = of(Snapshot { config_missing: missing, ..snapshot() });
    assert_eq!((status, reason.as_str()), (Some(true), "NotStoredByAll"));
    assert!(message.ends_with("not yet saved by paris, witness"), "{message}");
}

#[test]
fn an_even_number_of_voters_is_warned_of_by_what_is_asked_for() {
    let with = |asked: &[&str], in_force: &[&str]| {
        let mut scene = Scene::new(snapshot(), running());
        let names = |names: &[&str]| names.iter().map(|name| name.parse().unwrap()).collect();
        let config = FleetConfig { mode: Mode::Quorum, ..Default::default() };
        scene.settings.proposal = FleetConfig { voters: names(asked), ..config.clone() };
        let config = FleetConfig { voters: names(in_force), ..config };
        let snapshot = scene.snapshot.as_mut().unwrap();
        snapshot.config = config;
        snapshot.members.push(peer("sheffield", State::Alive));
        scene
    };
    let which = ConditionType::ConfigInForce;
    let two = with(&["newyork", "sheffield"], &["newyork", "sheffield"]);
    let (status, reason, message) = two.says(which);
    assert_eq!((status, reason.as_str()), (Some(true), "EvenVoters"), "it is in force all the same");
    for part in [
        "spec.election.voters has 2 names",
        "can lose 0 of them, the same as with 1.",
        "a witness (docs/witness.md)",
    ] {
        assert!(message.contains(part), "{message}");
    }
    assert_eq!(two.says(ConditionType::SplitBrainProtected).1, "OneReplica", "that is another matter");
    let on_the_way = with(&["newyork", "sheffield", "witness"], &["newyork", "sheffield"]);
    assert_eq!(on_the_way.says(which).1, "Equal", "one voter at a time");
    let mut shrinks = with(&["newyork", "sheffield"], &["newyork", "sheffield", "witness"]);
    shrinks.snapshot.as_mut().unwrap().config_missing = vec!["sheffield".parse().unwrap()];
    let (_, reason, message) = shrinks.says(which);
    assert_eq!(reason, "NotStoredByAll");
    assert!(
        message.contains("not yet saved by sheffield. However, spec.election.voters has 2 names"),
        "{message}"
    );
    assert_eq!(with(&["newyork"], &["newyork"]).says(which).1, "Equal");
}

/// A leader in mode Quorum with a second replica: all that is asked for, but for what a test takes away.
fn protected() -> Scene {
    let mut scene = Scene::new(snapshot(), running());
    scene.snapshot.as_mut().unwrap().config.mode = Mode::Quorum;
    scene.standby_replica = StandbyReplica::On { node: "n2".into() };
    scene.progress.stops = Stops::Accepted;
    scene
}

fn is_not(scene: &Scene, reason: &str, names: &str) {
    let (protected, found, message) = scene.says(ConditionType::SplitBrainProtected);
    assert_eq!((protected, found.as_str()), (Some(false), reason), "{message}");
    assert!(message.contains(names), "{message}");
}

#[test]
fn who_could_not_stop_its_payload_is_not_protected() {
    assert_eq!(protected().says(ConditionType::SplitBrainProtected).0, Some(true));
    let stops = |stops| {
        let mut scene = protected();
        scene.progress.stops = stops;
        scene
    };
    is_not(&stops(Stops::Refused("the webhook is down".into())), "CannotStop", "the webhook is down");
    is_not(&stops(Stops::Untried(None)), "StopUntried", "checking with a dry run");
    is_not(&stops(Stops::Untried(Some("side effects".into()))), "StopUntried", "side effects");
    let mut full = protected();
    let (since, error) = (Timestamp::UNIX_EPOCH, "database space exceeded".to_owned());
    full.reach = Reachability::ReadOnly { since, error: error.clone() };
    is_not(&full, "ApiReadOnly", "database space exceeded");
    full.reach = Reachability::Down { since, error };
    is_not(&full, "ApiUnreachable", "database space exceeded");
}

#[test]
fn the_others_say_so_of_a_leader_that_could_not_stop() {
    let mut scene = protected();
    let mut leader =
        MemberSnapshot { role: Some(Role::Leader), quorum: true, ..peer("sheffield", State::Alive) };
    leader.health.api = true;
    scene.snapshot.as_mut().unwrap().members.push(leader);
    assert_eq!(scene.says(ConditionType::SplitBrainProtected).0, Some(true));
    scene.snapshot.as_mut().unwrap().members.last_mut().unwrap().health.api = false;
    is_not(&scene, "LeaderCannotStop", "sheffield");
}

#[test]
fn a_former_leader_that_is_still_stopping_ends_the_protection() {
    let member = |name, role, term| {
        let term = flagship_types::Term(term);
        let mut member = MemberSnapshot { role: Some(role), term, quorum: true, ..peer(name, State::Alive) };
        member.health.api = true;
        member
    };
    let mut scene = protected();
    scene.snapshot.as_mut().unwrap().members.push(member("sheffield", Role::Stopping, 100));
    assert_eq!(scene.says(ConditionType::SplitBrainProtected).0, Some(true), "an ordinary handover");
    scene.snapshot.as_mut().unwrap().members.push(member("paris", Role::Leader, 100));
    is_not(&scene, "StopOverdue", "sheffield is still stopping");
}

#[test]
fn a_replica_that_dies_with_the_only_api_server_is_said() {
    let mut scene = protected();
    scene.beside_only_api = Some("n1".into());
    is_not(&scene, "ApiServerOnThisNode", "shares node n1");
}

#[test]
fn the_guard_protects_only_while_every_pod_has_it() {
    let mut snapshot = snapshot();
    (snapshot.config.mode, snapshot.members[0].guarded) = (Mode::Quorum, true);
    let mut scene = Scene::new(snapshot, running());
    scene.settings.guard = true;
    let report = scene.progress.guard.insert(Default::default());
    (report.status.pods, report.status.guarded_pods, report.census) = (2, 2, Some(Default::default()));
    scene.progress.stops = Stops::Refused("the webhook is down".into());
    let (protected, reason, message) = scene.says(ConditionType::SplitBrainProtected);
    assert_eq!((protected, reason.as_str()), (Some(true), "Guarded"));
    assert!(message.starts_with("2 of 2 pods are guarded"), "{message}");

    let report = scene.progress.guard.as_mut().unwrap();
    report.status.pods = 3;
    report.census.as_mut().unwrap().unguarded_pods.push("Pod default/old".into());
    is_not(&scene, "CannotStop", "the webhook is down");
    let expected = (Some(false), "UnguardedPods".into(), "2 of 3 pods are guarded: Pod default/old".into());
    assert_eq!(scene.says(ConditionType::Guarded), expected);
}
