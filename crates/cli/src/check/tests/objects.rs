//! Findings about MultiClusters that are wrong or disagree.

use flagship_k8s_api::ElectionSpec;
use flagship_payload::{SourceText, parse};

use super::{PAYLOAD, fleet, worst};
use crate::check::objects::{self, Located};
use crate::check::report::{Finding, Level};
use crate::liveness::Renewal;

fn after(change: impl FnOnce(&mut Vec<Located>)) -> Vec<Finding> {
    let mut fleet = fleet();
    change(&mut fleet);
    objects::check(&fleet)
}

#[test]
fn what_objects_disagree_about_is_found() {
    type Change = fn(&mut Vec<Located>);
    let table: [(Change, Level, &str); 12] = [
        (|f| f[1].name = "newyork".into(), Level::Fail, "two members are named newyork"),
        (|f| f[1].object.spec.fleet.clear(), Level::Fail, "they cannot find each other"),
        (
            |f| f[1].object.spec.fleet = vec!["10.0.0.1:1".into()],
            Level::Warn,
            "spec.fleet[0] 10.0.0.1:1 does not match any known member's",
        ),
        (
            |f| f.iter_mut().for_each(|m| m.object.spec.service_address = None),
            Level::Fail,
            "newyork and sheffield have no spec.serviceAddress",
        ),
        (|f| f[0].object.spec.ready = false, Level::Warn, "no member sets spec.ready"),
        (
            |f| {
                f[0].object.spec.election =
                    ElectionSpec { restart_grace: Some("9s".into()), ..ElectionSpec::default() }
            },
            Level::Warn,
            "differ in spec.election",
        ),
        (
            |f| {
                f.iter_mut().for_each(|m| {
                    m.object.spec.election = ElectionSpec {
                        mode: Some(flagship_k8s_api::Mode::Quorum),
                        voters: vec!["newyork".into(), "sheffield".into()],
                        ..ElectionSpec::default()
                    }
                });
            },
            Level::Warn,
            "federation: newyork: spec.election.voters has 2 names",
        ),
        (
            |f| {
                f.iter_mut().for_each(|m| {
                    m.object.spec.election = ElectionSpec {
                        mode: Some(flagship_k8s_api::Mode::Quorum),
                        voters: vec!["newyork".into(), "sheffield".into(), "witness".into()],
                        ..ElectionSpec::default()
                    }
                });
            },
            Level::Warn,
            "spec.election.failback is not set",
        ),
        (
            |f| {
                let text = PAYLOAD.replace('x', "other");
                f[1].payload = parse(&[SourceText { origin: "p".into(), text }]).map_err(|e| e.to_string());
            },
            Level::Warn,
            "the payload of sheffield differs from that of newyork",
        ),
        (|f| f[1].payload = Err("line 3: what".into()), Level::Fail, "sheffield: payload: line 3: what"),
        (
            |f| f[1].object.status = None,
            Level::Fail,
            "sheffield: no daemon has written a status to its MultiCluster",
        ),
        (|f| f[1].object.spec.service_address = Some("a b".into()), Level::Fail, "spec.serviceAddress"),
    ];
    for (change, level, said) in table {
        let findings = after(change);
        let bad = worst(&findings);
        assert!(bad.iter().any(|(l, message)| *l == level && message.contains(said)), "{said}: {bad:?}");
    }
}

#[test]
fn nobody_who_is_apart_from_its_fleet_is_told_to_found_one() {
    let alone = after(|fleet| drop(fleet.remove(0)));
    let apart = after(|fleet| {
        fleet[0].object.spec.ready = false;
        fleet[0].object.status.as_mut().unwrap().members.clear();
    });
    assert!(!format!("{alone:?} {apart:?}").contains("ready"), "{alone:?} {apart:?}");
}

#[test]
fn a_wrong_port_and_a_forgotten_fleet_come_with_their_patch() {
    let patch = r#"kubectl --context sheffield -n default patch mc sheffield --type merge -p '{"spec":{"fleet":["172.18.100.105:9990"]}}'"#;
    for seeds in [vec!["172.18.100.105:8080".to_owned()], Vec::new()] {
        let findings = after(|fleet| fleet[1].object.spec.fleet = seeds);
        assert!(
            findings.iter().filter_map(|one| one.hint.as_ref()).any(|hint| hint.ends_with(patch)),
            "{findings:?}"
        );
    }
}

#[test]
fn a_closed_gate_is_found_by_its_name() {
    let findings = after(|fleet| {
        let status = fleet[0].object.status.as_mut().unwrap();
        let report = flagship_k8s_api::conditions::Report {
            status: Some(false),
            reason: "GateClosed",
            message: "not eligible to lead because of a failing health gate: \
                spec.health.gates[0]: Service default/db does not exist",
            generation: Some(1),
            now: jiff::Timestamp::now(),
        };
        flagship_k8s_api::conditions::set(
            &mut status.conditions,
            flagship_k8s_api::ConditionType::Ready,
            report,
        );
    });
    let bad = worst(&findings);
    assert!(
        bad.iter().any(|(level, said)| *level == Level::Warn && said.contains("Service default/db")),
        "{bad:?}"
    );
}

#[test]
fn a_member_that_is_taken_over_is_no_failure() {
    let findings = after(|fleet| fleet[1].renewal = Renewal::TakenOver);
    let bad = worst(&findings);
    assert!(
        bad.iter()
            .any(|(level, said)| *level == Level::Warn
                && said.contains("another daemon replica is taking over")),
        "{bad:?}"
    );
}

#[test]
fn equal_ranks_are_noted_and_no_fault() {
    let findings = after(|fleet| fleet[1].object.spec.rank = 5);
    assert!(findings.iter().any(|f| f.level == Level::Ok && f.message.contains("newyork wins the tie")));
}
