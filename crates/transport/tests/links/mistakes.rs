//! Ports, load balancers and authorities that were set up wrongly: each is told apart from the others.
#![allow(clippy::unwrap_used, reason = "a helper's unwrap fails the test as it should")]

use flagship_node::{ConnectFailure, RefusalReason};
use flagship_transport::{AttachError, TlsError};
use flagship_types::{CloseCode, PeerAddress};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, IsCa, KeyPair};
use tokio::io::{AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

use crate::hostile::leaf_params;
use crate::support::{Fleet, Node, endpoint, raw_tls, transport, write};

/// Has the member dial a port of the test, and takes the connection.
async fn dialled_by(node: &Node) -> TcpStream {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = PeerAddress::parse(&listener.local_addr().unwrap().to_string(), 1).unwrap();
    node.attachment.links.connect(&address);
    listener.accept().await.unwrap().0
}

#[tokio::test]
async fn the_proxy_protocol_is_named_on_both_sides() {
    let v1 = &b"PROXY TCP4 127.0.0.1 127.0.0.1 4000 9990\r\n"[..];
    let v2 = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\x7f\0\0\x01\x7f\0\0\x01\x0f\xa0\x27\x06";
    for (version, header) in [("(v1)", v1), ("(v2)", v2)] {
        let fleet = Fleet::new("federation");
        let (mut a, mut b) = (fleet.start("newyork").await, fleet.start("sheffield").await);
        let mut front = dialled_by(&a).await;
        let mut back = TcpStream::connect(b.attachment.local).await.unwrap();
        back.write_all(header).await.unwrap();
        tokio::spawn(async move { copy_bidirectional(&mut front, &mut back).await });
        assert_eq!(a.refused().await.reason, RefusalReason::ProxyProtocol);
        assert_eq!(a.connect_failed().await.0, ConnectFailure::Unanswered);
        let refusal = b.refused().await;
        assert_eq!(refusal.reason, RefusalReason::ProxyProtocol);
        assert!(refusal.sentence.contains(version), "{refusal:?}");
    }
}

#[tokio::test]
async fn a_web_server_is_no_member() {
    let fleet = Fleet::new("federation");
    let mut a = fleet.start("newyork").await;
    let mut server = dialled_by(&a).await;
    server.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
    assert_eq!(a.refused().await.reason, RefusalReason::NoMember);
}

#[tokio::test]
async fn who_asks_for_another_fleet_is_not_blamed_for_its_authority() {
    let (fleet, other) = (Fleet::new("federation"), Fleet::new("federatoin"));
    let (mut a, mut b) = (fleet.start("newyork").await, other.start("sheffield").await);
    b.attachment.links.connect(&a.address());
    for refusal in [a.refused().await, b.refused().await] {
        assert_eq!(refusal.reason, RefusalReason::Code(CloseCode::WrongCallsign));
        assert!(refusal.sentence.contains("no member") && !refusal.sentence.contains("CA"), "{refusal:?}");
    }
}

#[tokio::test]
async fn name_constraints_are_named_in_our_own_authority_and_in_a_peers() {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    // nameConstraints = permitted;URI:flagship
    let permitted = b"\x30\x0e\xa0\x0c\x30\x0a\x86\x08flagship".to_vec();
    params.custom_extensions = vec![CustomExtension::from_oid_content(&[2, 5, 29, 30], permitted)];
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let (key, dir) = (KeyPair::generate().unwrap(), tempfile::tempdir().unwrap());
    let leaf = leaf_params("spiffe://flagship/fleet/federation/member/sheffield");
    let leaf = leaf.signed_by(&key, &authority).unwrap();
    write(dir.path(), &authority.pem(), &leaf.pem(), &key.serialize_pem());
    let own = transport(dir.path()).attach(endpoint("federation", "sheffield", 0)).await.err().unwrap();
    assert!(matches!(own, AttachError::Tls(TlsError::NameConstraints(_))), "{own}");

    let fleet = Fleet::new("federation");
    let ours = fleet.certify("newyork");
    std::fs::write(ours.join("ca.crt"), authority.pem() + fleet.authority.certificate()).unwrap();
    let mut a = Node::start(&ours, "federation", "newyork").await;
    let _peer = raw_tls(&a, dir.path(), "anything.flagship").await;
    assert_eq!(a.refused().await.reason, RefusalReason::NameConstraints);
}
