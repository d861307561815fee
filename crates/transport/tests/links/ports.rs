//! Members of one process that listen on one port, with different addresses.

#![allow(clippy::unwrap_used, reason = "a test; clippy exempts only its test functions")]

use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::time::Duration;

use flagship_transport::{AttachError, Endpoint, Listen, Transport};
use flagship_types::PeerAddress;
use tempfile::TempDir;

use crate::support::{Fleet, Node, election, local_hello, transport};

const FIRST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const SECOND: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));

/// A process with the member `hub` of two fleets.
fn process() -> ([Fleet; 2], Transport, TempDir) {
    let (fleets, dir) = ([Fleet::new("east"), Fleet::new("west")], tempfile::tempdir().unwrap());
    for fleet in &fleets {
        fleet.certify_into(&dir.path().join(fleet.callsign.as_str()).join("hub"), "hub", Duration::ZERO);
    }
    (fleets, transport(dir.path()), dir)
}

async fn attach(
    transport: &Transport,
    fleet: &Fleet,
    address: Option<IpAddr>,
    port: u16,
) -> Result<Node, AttachError> {
    let endpoint =
        Endpoint { hello: local_hello(fleet.callsign.as_str(), "hub"), listen: Listen { address, port } };
    Ok(Node { transport: transport.clone(), attachment: transport.attach(endpoint).await? })
}

async fn is_reached_at(fleet: &Fleet, hub: &mut Node, address: IpAddr) {
    let mut spoke = fleet.start("spoke").await;
    let port = hub.attachment.local.port();
    spoke.attachment.links.connect(&PeerAddress::parse(&address.to_string(), port).unwrap());
    spoke.up().await;
    hub.up().await;
}

#[tokio::test]
async fn one_members_address_does_not_take_the_port_from_the_others() {
    let any = Some(Ipv4Addr::UNSPECIFIED.into());
    for (narrow, wide) in [(Some(FIRST), None), (Some(FIRST), any), (any, None)] {
        let ([east, west], transport, _dir) = process();
        let mut first = attach(&transport, &east, narrow, 0).await.unwrap();
        let port = first.attachment.local.port();
        let mut linked = east.start("linked").await;
        linked.attachment.links.connect(&PeerAddress::parse("127.0.0.1", port).unwrap());
        let (link, ..) = linked.up().await;
        first.up().await;

        let mut second = attach(&transport, &west, wide, port).await.unwrap();
        is_reached_at(&west, &mut second, SECOND).await;
        linked.attachment.links.send(link, election(1));
        assert_eq!(first.message().await, election(1), "its link survived");
        drop(second);
        is_reached_at(&east, &mut first, FIRST).await;
    }
}

#[tokio::test]
async fn a_member_keeps_its_address_if_another_cannot_have_all_of_them() {
    let ([east, west], transport, _dir) = process();
    let mut first = attach(&transport, &east, Some(FIRST), 0).await.unwrap();
    let port = first.attachment.local.port();
    let _other_process = TcpListener::bind((SECOND, port)).unwrap();
    assert!(matches!(attach(&transport, &west, None, port).await, Err(AttachError::Bind { .. })));
    is_reached_at(&east, &mut first, FIRST).await;
}

#[tokio::test]
async fn an_address_is_released_with_its_last_member() {
    let ([east, west], transport, _dir) = process();
    let mut first = attach(&transport, &east, Some(FIRST), 0).await.unwrap();
    let port = first.attachment.local.port();
    let second = attach(&transport, &west, Some(SECOND), port).await.unwrap();
    assert!(TcpListener::bind((SECOND, port)).is_err());
    drop(second);
    TcpListener::bind((SECOND, port)).unwrap();
    is_reached_at(&east, &mut first, FIRST).await;
}
