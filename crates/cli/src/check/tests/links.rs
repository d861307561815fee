//! Findings about links, from what the members report.

use flagship_k8s_api::MemberStatus;
use flagship_k8s_api::internal::MultiClusterStatus;

use super::{fleet, worst};
use crate::check::objects::{self, Located};
use crate::check::report::Level;
use crate::check::{certificates, failover, links};
use crate::liveness::Renewal;

#[test]
fn a_witness_needs_no_object_but_has_to_be_heard() {
    let with = |state: &str| {
        let mut fleet = fleet();
        for object in &mut fleet {
            let witness = MemberStatus {
                name: "witness".into(),
                state: state.into(),
                role: Some("Witness".into()),
                ..MemberStatus::default()
            };
            object.object.status.as_mut().unwrap().members.push(witness);
        }
        let mut findings = objects::check(&fleet);
        findings.extend(certificates::check(&[], &fleet, |_| false, "DIR".as_ref()));
        findings.extend(links::by_status(&fleet));
        findings
    };
    let alive = with("Alive");
    assert_eq!(worst(&alive), []);
    assert!(alive.iter().any(|finding| finding.message == "newyork sees witness witness as Alive"));
    let (newyork, sheffield) =
        ("newyork sees witness witness as Down", "sheffield sees witness witness as Down");
    assert_eq!(worst(&with("Down")), [(Level::Fail, newyork), (Level::Fail, sheffield)]);
    assert_eq!(worst(&with("Left")), []);
}

#[test]
fn each_direction_of_a_link_is_judged_for_itself() {
    let mut fleet = fleet();
    fleet[0].object.status.as_mut().unwrap().members[0].state = "Down".into();
    fleet[1].object.status.as_mut().unwrap().members.clear();
    let findings = links::by_status(&fleet);
    assert_eq!(
        worst(&findings),
        [
            (Level::Fail, "newyork sees sheffield as Down"),
            (Level::Fail, "sheffield has never heard from newyork")
        ]
    );
    let hint = findings[0].hint.as_ref().unwrap();
    assert!(hint.contains("where the daemon of newyork runs: nc -vz -w 3 172.18.100.110 9990;"), "{hint}");
}

#[test]
fn who_has_no_room_in_the_list_of_a_large_fleet_is_not_called_unheard() {
    let mut fleet = fleet();
    let newyork = fleet[0].object.status.as_mut().unwrap();
    let edge =
        |number| MemberStatus { name: format!("edge-{number}"), state: "Alive".into(), ..Default::default() };
    newyork.members = (0..MultiClusterStatus::MAX_MEMBERS).map(edge).collect();
    newyork.member_counts = Some(flagship_k8s_api::MemberCounts::new(40, 0, 0, 0));
    let findings = links::by_status(&fleet);
    assert_eq!(worst(&findings), []);
    let said = "newyork knows 40 members, 40 of them alive. Its status can list only 32, so its connection \
         to 1 of the members could not be checked individually";
    assert!(findings.iter().any(|finding| finding.message == said), "{findings:?}");

    let with = |fleet: &mut Vec<Located>, alive, down| {
        let counts = flagship_k8s_api::MemberCounts::new(alive, 0, 0, down);
        fleet[0].object.status.as_mut().unwrap().member_counts = Some(counts);
        worst(&links::by_status(fleet))
            .into_iter()
            .map(|(level, said)| (level, said.to_owned()))
            .collect::<Vec<_>>()
    };
    let found = with(&mut fleet, 39, 1);
    assert!(
        matches!(found.as_slice(), [(Level::Warn, said)] if said.ends_with("one unlisted member is not Alive")),
        "{found:?}"
    );
    for number in 0..39 {
        let (of, silent) = (&fleet[1], Renewal::Stopped(None));
        let edge = Located {
            fleet: "federation".into(),
            workloads: crate::workloads::Workloads::default(),
            context: of.context.clone(),
            name: format!("edge-{number}"),
            namespace: of.namespace.clone(),
            object: of.object.clone(),
            payload: Err("not looked for".into()),
            renewal: silent,
            account: None,
            lease_namespace: None,
            cluster: of.cluster.clone(),
        };
        fleet.push(edge);
    }
    let found = with(&mut fleet, 40, 0);
    let unheard = found.iter().filter(|(level, said)| {
        *level == Level::Fail && said.contains("members, so it has never heard from the rest")
    });
    assert_eq!(unheard.count(), 1, "41 objects: {found:?}");

    // All that it counts is listed: sheffield is not among them.
    fleet.truncate(2);
    let newyork = fleet[0].object.status.as_mut().unwrap();
    newyork.member_counts = Some(flagship_k8s_api::MemberCounts::new(32, 0, 0, 0));
    assert_eq!(worst(&links::by_status(&fleet)), [(Level::Fail, "newyork has never heard from sheffield")]);
}

#[test]
fn a_dead_daemon_is_no_second_leader_and_no_broken_network() {
    let mut fleet = fleet();
    let newyork = fleet[0].object.status.as_mut().unwrap();
    (newyork.leading, newyork.term) = (true, Some(8));
    newyork.members[0].state = "Down".into();
    fleet[1].object.status.as_mut().unwrap().term = Some(7);
    let found = |fleet: &[Located]| {
        let mut findings = objects::check(fleet);
        findings.extend(links::by_status(fleet));
        findings
            .extend(failover::check(fleet, &crate::hints::Hints::new(&crate::args::ClusterArgs::default())));
        let texts = findings.iter().filter(|finding| finding.level != Level::Ok);
        let texts: Vec<String> = texts
            .map(|finding| format!("{} -> {}", finding.message, finding.hint.as_deref().unwrap()))
            .collect();
        texts.join("\n")
    };
    let cut = found(&fleet);
    assert!(cut.contains("newyork and sheffield lead at the same time"), "{cut}");
    fleet[1].renewal = Renewal::Old(Some(jiff::Timestamp::now() - std::time::Duration::from_secs(60)));
    let killed = found(&fleet);
    assert!(!killed.contains("at the same time") && !killed.contains("nc -vz"), "{killed}");
    for said in [
        "the daemon of sheffield is down, or can reach neither its API server nor the other members (last seen 1m",
        "It was the leader and MAY STILL LEAD",
        "THE PAYLOAD MAY BE RUNNING TWICE",
        "newyork sees sheffield as Down -> fix the daemon of sheffield first",
        "find it with: kubectl --context sheffield -n kube-vip-multi-cluster-system get pods",
    ] {
        assert!(killed.contains(said), "{said}: {killed}");
    }
}

#[test]
fn nobody_needs_a_link_to_a_forgotten_member() {
    let mut fleet = fleet();
    let newyork = fleet[0].object.status.as_mut().unwrap();
    newyork.members.clear();
    newyork.forgotten = vec!["sheffield".into()];
    fleet[1].renewal = Renewal::Old(None);
    assert_eq!(links::by_status(&fleet), []);
    // What a silent member says was forgotten is no news.
    fleet[0].renewal = Renewal::Stopped(None);
    fleet[1].renewal = Renewal::Recent;
    assert_eq!(links::by_status(&fleet).len(), 1);
}

#[test]
fn a_forgotten_member_that_runs_is_told() {
    let mut fleet = fleet();
    for (one, other) in [(0, "sheffield"), (1, "newyork")] {
        let status = fleet[one].object.status.as_mut().unwrap();
        status.members.clear();
        status.forgotten = vec![other.into()];
    }
    let findings = links::by_status(&fleet);
    assert_eq!(
        worst(&findings),
        [
            (
                Level::Fail,
                "newyork was told to forget sheffield as permanently gone, but the forgotten member's \
                 daemon is still running"
            ),
            (
                Level::Fail,
                "sheffield was told to forget newyork as permanently gone, but the forgotten member's \
                 daemon is still running"
            ),
        ]
    );
    let hint = findings[0].hint.as_ref().unwrap();
    assert!(hint.contains("nc -vz -w 3 172.18.100.110 9990"), "{hint}");
    assert!(
        hint.ends_with("any payload it runs: kubectl --context sheffield -n default delete mc sheffield"),
        "{hint}"
    );
}
