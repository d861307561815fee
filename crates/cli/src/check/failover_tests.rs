//! The verdict on fleets that would and would not survive their leader.

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{ConfigurationStatus, MemberStatus, PauseStatus};
use serde_json::json;

use super::*;
use crate::args::ClusterArgs;
use crate::check::report::Level;
use crate::check::tests::{fleet, worst};

type Change = fn(&mut Vec<Located>);

fn after(change: impl FnOnce(&mut Vec<Located>)) -> Vec<Finding> {
    let mut fleet = fleet();
    change(&mut fleet);
    check(&fleet, &Hints::new(&ClusterArgs { contexts: vec!["a,b".into()], ..ClusterArgs::default() }))
}

fn status(one: &mut Located) -> &mut MultiClusterStatus {
    one.object.status.as_mut().unwrap()
}

fn with_witness(leader: &mut Located, state: &str) {
    let voters = ["newyork", "sheffield", "w"].map(String::from).into();
    status(leader).configuration =
        Some(ConfigurationStatus { mode: "Quorum".into(), voters, ..Default::default() });
    let (role, unfit) = (Some("Witness".into()), Some("w is a witness".into()));
    status(leader).members.push(MemberStatus {
        name: "w".into(),
        state: state.into(),
        role,
        unfit,
        ..Default::default()
    });
}

fn says(one: &mut Located, kind: &str, reason: &str) {
    let condition = json!({"type": kind, "status": "False", "reason": reason, "message": "why", "lastTransitionTime": "2000-01-01T00:00:00Z"});
    status(one).conditions.push(serde_json::from_value(condition).unwrap());
}

fn holds_payload(one: &mut Located) {
    let entry = json!({"version": "v1", "kind": "Pod", "name": "db", "state": "Applied"});
    status(one).inventory.push(serde_json::from_value(entry).unwrap());
}

/// A leader whose payload is not ready now, and was or was not before.
fn not_ready(leader: &mut Located, ready_ms: Option<i64>) {
    holds_payload(leader);
    says(leader, "Ready", "Progressing");
    let entry = json!({"time": "2000-01-01T00:00:00Z", "type": "Elected", "term": 3, "message": "", "phases": {"payloadReadyMs": ready_ms}});
    status(leader).history.push(serde_json::from_value(entry).unwrap());
    status(leader).held_term = Some(3);
}

#[test]
fn a_sound_fleet_has_its_mode_its_heir_and_no_warning() {
    let table: [(Change, &str); 4] = [
        (
            |f| {
                with_witness(&mut f[1], "Alive");
                says(&mut f[1], "SplitBrainProtected", "CannotStop");
                let hooks =
                    json!({"beforePromote": {"url": "https://fence.invalid", "failurePolicy": "Fail"}});
                f[0].object.spec.hooks = serde_json::from_value(hooks).unwrap();
            },
            "Quorum mode: ",
        ),
        (|_| {}, "Availability mode: "),
        (|f| with_witness(&mut f[1], "Alive"), "Quorum mode: "),
        (|f| not_ready(&mut f[1], Some(5)), "Availability mode: "),
    ];
    for (change, mode) in table {
        let findings = after(change);
        assert_eq!(worst(&findings), []);
        assert!(findings[0].message.contains(mode), "{findings:?}");
        assert_eq!(findings[1].message, "federation: if sheffield failed now, newyork would take over");
    }
}

#[test]
fn it_fails_unless_the_payload_runs_once_and_somebody_would_take_over() {
    let table: [(Change, &str); 12] = [
        (|f| says(&mut f[1], "SplitBrainProtected", "CannotStop"), "would be unable to stop its payload"),
        (Vec::clear, "no MultiCluster found"),
        (|f| status(&mut f[1]).members.clear(), "no other member is eligible"),
        (|f| status(&mut f[1]).members[0].state = "Down".into(), "no member would take over"),
        (|f| with_witness(&mut f[1], "Down"), "the remaining voters would not be a majority"),
        (|f| status(&mut f[0]).leading = true, "newyork and sheffield lead at the same time"),
        (|f| status(&mut f[0]).leading = true, "THE PAYLOAD IS RUNNING TWICE: in newyork and sheffield"),
        (|f| holds_payload(&mut f[0]), "THE PAYLOAD MAY BE RUNNING TWICE"),
        (|f| status(&mut f[1]).leading = false, "THE PAYLOAD IS NOT RUNNING: the fleet has no leader"),
        (
            |f| says(&mut f[1], "PayloadApplied", "NotYet"),
            "THE PAYLOAD IS NOT RUNNING: the leader, sheffield,",
        ),
        (|f| not_ready(&mut f[1], None), "THE PAYLOAD IS NOT READY"),
        (
            |f| status(&mut f[0]).leader = f.pop().map(|leader| leader.name),
            "is unreachable or not in --context",
        ),
    ];
    for (change, said) in table {
        let findings = after(change);
        let bad = worst(&findings);
        assert!(
            bad.iter().any(|(level, text)| *level == Level::Fail && text.contains(said)),
            "{said}: {bad:?}"
        );
    }
}

#[test]
fn the_way_out_of_a_pause_names_the_contexts_and_one_of_several_fleets() {
    let findings = after(|fleet| {
        fleet[0].object.spec.callsign = Some("blue".into());
        let pause = Some(PauseStatus { since_ms: 1, reason: "work".into() });
        status(&mut fleet[1]).configuration = Some(ConfigurationStatus { pause, ..Default::default() });
    });
    let hint = findings.last().unwrap().hint.as_deref();
    assert_eq!(hint, Some("resume it: flagship resume --context a,b --fleet federation"));
}
