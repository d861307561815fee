use std::time::Duration;

use flagship_k8s_api::ConditionType::{Joined, Leading, Ready, Stalled};
use flagship_node::{LinkRefusal, NodeEvent};
use flagship_types::Role;

use super::*;
use crate::conditions::status::tests::{Scene, running};
use crate::fixtures::{peer, snapshot};
use crate::payload::progress::Progress;

fn address(text: &str) -> PeerAddress {
    PeerAddress::parse(text, 9990).unwrap()
}

fn newcomer() -> Scene {
    let waiting_for = Some(Waiting::FleetUnreachable);
    let alone = Snapshot { role: Role::Joining, leader: None, waiting_for, ..snapshot() };
    let mut scene = Scene::new(alone, Progress::default());
    scene.settings.seeds = vec![address("[fd00::1]:8080"), address("york:1")];
    scene
}

/// As a session does.
fn hear(scene: &mut Scene, event: &NodeEvent) {
    scene.link_failures.hear(event);
    scene.link_failures.forget_old(scene.snapshot.as_ref().unwrap());
}

fn dials(scene: &mut Scene, failure: ConnectFailure, refusal: Option<RefusalReason>) {
    let address = scene.settings.seeds[0].clone();
    hear(
        scene,
        &NodeEvent::DialFailed(FailedDial { address, failure, refusal, sentence: "so it went".into() }),
    );
}

fn is_dialled(scene: &mut Scene, reason: RefusalReason, sentence: &str) {
    let refusal = LinkRefusal { remote: None, peer: None, dialled: false, reason, sentence: sentence.into() };
    hear(scene, &NodeEvent::LinkRefused(refusal));
}

#[test]
fn what_a_dial_met_stands_in_the_conditions_until_there_is_a_link() {
    for (refusal, reason) in [
        (RefusalReason::ForeignAuthority, "ForeignAuthority"),
        (RefusalReason::NameConstraints, "NameConstraints"),
        (RefusalReason::NoMember, "WrongPort"),
        (RefusalReason::ProxyProtocol, "ProxyProtocol"),
        (RefusalReason::Expired, "LinkRefused"),
    ] {
        let mut scene = newcomer();
        dials(&mut scene, ConnectFailure::Unanswered, Some(refusal));
        for which in [Joined, Ready, Stalled] {
            assert_eq!(scene.says(which).1, reason);
        }
        hear(&mut scene, &NodeEvent::LinkUp("york".parse().unwrap()));
        assert!(!scene.has(Stalled));
    }
}

#[test]
fn a_fleet_that_is_early_at_a_daemon_with_others_is_not_stalled() {
    let mut scene = newcomer();
    dials(&mut scene, ConnectFailure::Unanswered, Some(RefusalReason::Code(CloseCode::WrongCallsign)));
    assert_eq!(scene.says(Ready).1, "WrongCallsign");
    assert!(!scene.has(Stalled));
}

#[test]
fn nobody_is_told_to_found_a_fleet() {
    let (mut silence, mut foreign, mut no_fleet) = (newcomer(), newcomer(), newcomer());
    dials(&mut silence, ConnectFailure::Unanswered, None);
    assert!(silence.says(Joined).2.contains("so it went"));
    dials(&mut foreign, ConnectFailure::Unanswered, Some(RefusalReason::ForeignAuthority));
    no_fleet.settings.seeds.clear();
    assert_eq!(no_fleet.says(Ready).1, "NoFleet");
    for scene in [silence, foreign, no_fleet] {
        for (status, _, message) in [Joined, Ready, Leading].map(|which| scene.says(which)) {
            assert!(status == Some(false) && !message.contains("ready"), "{message}");
        }
    }
}

#[test]
fn a_closed_port_is_said_until_the_address_is_corrected() {
    let mut scene = newcomer();
    dials(&mut scene, ConnectFailure::Refused, None);
    let (_, reason, message) = scene.says(Ready);
    assert_eq!(reason, "PortClosed");
    assert!(message.ends_with(r#"'{"spec":{"fleet":["[fd00::1]:9990","york:1"]}}'"#), "{message}");
    assert!(!scene.has(Stalled), "the other member may just come later");
    scene.settings.advertised = Some(address("leeds:30943"));
    assert!(!scene.says(Ready).2.contains("patch"), "behind node ports, 9990 would be wrong");
    scene.settings.seeds.remove(0);
    assert_eq!(scene.says(Joined).1, "NoSeedAnswers");
}

#[test]
fn a_stranger_stalls_nobody() {
    let (mut waits, mut leads) = (newcomer(), Scene::new(snapshot(), running()));
    for scene in [&mut waits, &mut leads] {
        for knock in [RefusalReason::Anonymous, RefusalReason::Handshake, RefusalReason::Tls] {
            is_dialled(scene, knock, "");
            assert_eq!(scene.says(Joined).1, "NoSeedAnswers");
        }
        is_dialled(scene, RefusalReason::ForeignAuthority, "");
        assert_eq!(scene.says(Joined).1, "ForeignAuthority");
        assert!(!scene.has(Stalled));
    }
    assert_eq!(leads.says(Ready).0, Some(true));
    leads.snapshot.as_mut().unwrap().members.push(peer("sheffield", State::Alive));
    is_dialled(&mut leads, RefusalReason::ForeignAuthority, "");
    assert_eq!(leads.says(Joined).1, "Linked");
}

#[tokio::test(start_paused = true)]
async fn a_refusal_is_said_from_one_report_to_the_next_and_in_the_same_words() {
    let mut scene = newcomer();
    for port in 0..5 {
        is_dialled(&mut scene, RefusalReason::Expired, &format!("from port {port}"));
        tokio::time::advance(Duration::from_secs(70)).await;
        scene.link_failures.forget_old(&snapshot());
        assert_eq!(scene.says(Joined).2, "from port 0");
    }
    tokio::time::advance(Duration::from_secs(120)).await;
    scene.link_failures.forget_old(&snapshot());
    assert_eq!(scene.says(Joined).1, "NoSeedAnswers");
}

#[test]
fn a_peer_without_a_scoped_fleet_is_no_fault_and_a_full_witness_is_shown() {
    let mut scene = Scene::new(snapshot(), running());
    (scene.settings.callsign, scene.settings.seeds) = ("shop/web".parse().unwrap(), vec![address("york:1")]);
    dials(&mut scene, ConnectFailure::Unanswered, Some(RefusalReason::Code(CloseCode::WrongCallsign)));
    assert_eq!([Joined, Ready].map(|which| scene.says(which).1), ["Alone", "Leading"]);
    scene.snapshot.as_mut().unwrap().members.push(peer("sheffield", State::Alive));
    dials(&mut scene, ConnectFailure::Rejected(CloseCode::Full), Some(RefusalReason::Code(CloseCode::Full)));
    assert_eq!(
        scene.says(Joined).2,
        "connected to sheffield; the peer at york:1 refused the connection: so it went"
    );
    let joining = scene.snapshot.as_mut().unwrap();
    (joining.role, joining.leader) = (Role::Joining, None);
    joining.waiting_for = Some(Waiting::VoterRecords(vec!["witness".parse().unwrap()]));
    let ready = scene.says(Ready).2;
    assert!(
        ready.ends_with("admits it; the peer at york:1 refused the connection: so it went")
            && !ready.contains("fleet admit"),
        "{ready}"
    );
}
