//! Certificates that name a cluster: valid in every scoped fleet, under that name only.
#![allow(clippy::unwrap_used, reason = "a helper's unwrap fails the test as it should")]

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use flagship_membership::{Message, Signed, Statement};
use flagship_node::{ConnectFailure, LinkEvent, PeerMessage, RefusalReason};
use flagship_pki::{ClusterAuthority, Validity};
use flagship_transport::{AttachError, Reception, TlsError, Transport};
use flagship_types::{Callsign, CloseCode, MemberName, PeerAddress, TrustDomain};
use flagship_wire::{Incoming, hello_frame};
use futures::{StreamExt as _, stream};
use sha2::{Digest as _, Sha256};
use tempfile::TempDir;

use crate::support::{
    Fleet, Node, RawPeer, callsign, endpoint, hello, name, record_of, sign_as, transport, write,
};

const WEB: &str = "shop/web";

struct Clusters {
    authority: ClusterAuthority,
    dir: TempDir,
}

impl Clusters {
    fn new() -> Self {
        let authority =
            ClusterAuthority::create(TrustDomain::default(), Validity::AUTHORITY, SystemTime::now());
        Self { authority: authority.unwrap(), dir: tempfile::tempdir().unwrap() }
    }

    fn certify_into(&self, dir: &Path, cluster: &str) {
        let issued = self.authority.issue(&name(cluster), Validity::MEMBER, SystemTime::now()).unwrap();
        write(dir, self.authority.certificates(), &issued.certificate, &issued.key);
    }

    fn certify(&self, cluster: &str) -> PathBuf {
        let dir = self.dir.path().join(cluster);
        self.certify_into(&dir, cluster);
        dir
    }

    async fn start(&self, fleet: &str, cluster: &str) -> Node {
        Node::start(&self.certify(cluster), fleet, cluster).await
    }
}

/// Another member in the same process, on the same port.
async fn beside(node: &Node, fleet: &str, member: &str) -> Node {
    let attachment = node.transport.attach(endpoint(fleet, member, node.attachment.local.port())).await;
    Node { transport: node.transport.clone(), attachment: attachment.unwrap() }
}

async fn refusal(transport: &Transport, fleet: &str, member: &str) -> TlsError {
    match transport.attach(endpoint(fleet, member, 0)).await {
        Err(AttachError::Tls(error)) => error,
        _ => panic!("{member} of {fleet} was not refused for its certificate"),
    }
}

/// Dials for the fleet `asked`, with the certificate in `dir` and any Hello. Returns the code of the refusal.
async fn claims(node: &Node, dir: &Path, asked: &str, fleet: &str, member: &str) -> CloseCode {
    let hash = Sha256::digest(asked)[..8].iter().fold(String::new(), |all, byte| format!("{all}{byte:02x}"));
    let frames = stream::iter([hello_frame(&hello(fleet, member))]).chain(stream::pending()).boxed();
    let mut peer = RawPeer::open(node, dir, &format!("c-{hash}.flagship"), frames).await.unwrap();
    match peer.next().await {
        Some(Incoming::Close(close)) => close.code,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn one_certificate_links_many_fleets_and_keeps_namespaces_apart() {
    let clusters = Clusters::new();
    let (mut east, mut west) = (clusters.start(WEB, "east").await, clusters.start(WEB, "west").await);
    let mut east_blog = beside(&east, "blog/web", "east").await;
    east_blog.attachment.links.connect(&west.address());
    let LinkEvent::ConnectFailed { refusal, .. } = east_blog.event().await else { panic!("no failed dial") };
    assert_eq!(refusal, Some(RefusalReason::Code(CloseCode::WrongCallsign)));
    // Neither side warns of a peer that lacks the fleet.
    east_blog.nothing_happens().await;
    west.nothing_happens().await;

    let mut west_blog = beside(&west, "blog/web", "west").await;
    east_blog.link_to(&mut west_blog).await;
    west.nothing_happens().await;
    east.link_to(&mut west).await;
    let code = claims(&west, &clusters.certify("east"), WEB, "blog/web", "east").await;
    assert_eq!(code, CloseCode::WrongCallsign);
}

#[tokio::test]
async fn a_cluster_cannot_speak_as_another() {
    let clusters = Clusters::new();
    let (east, west) = (clusters.start(WEB, "east").await, clusters.certify("west"));
    assert_eq!(claims(&east, &west, WEB, WEB, "north").await, CloseCode::IdentityMismatch);
    assert!(matches!(refusal(&transport(&west), WEB, "north").await, TlsError::OtherMember { .. }));
}

#[tokio::test]
async fn a_statement_counts_for_its_signer_and_its_fleet_only() {
    let clusters = Clusters::new();
    let (mut east, mut west) = (clusters.start(WEB, "east").await, clusters.start(WEB, "west").await);
    let (_, to_east) = east.link_to(&mut west).await;
    let of_north = |signer: &str, fleet: &str| {
        let statement = Statement::Record(record_of("north"));
        let proof = sign_as(&clusters.certify(signer), &callsign(fleet), &statement, SystemTime::now());
        PeerMessage::Membership(Message::Record(Signed::new(record_of("north"), proof)))
    };
    let good = of_north("north", WEB);
    for message in [of_north("north", "blog/web"), of_north("south", WEB), good.clone()] {
        west.attachment.links.send(to_east, message);
    }
    assert!(east.warning().await.contains("its signature does not match its certificate"));
    assert_eq!(east.message().await, good);
    assert_eq!(east.transport.stats().statements_refused, 2);
}

#[tokio::test]
async fn the_two_kinds_of_certificate_share_a_daemon_and_never_a_fleet() {
    let (clusters, fleet) = (Clusters::new(), Fleet::new("web"));
    let (mut old_east, mut old_west) = (fleet.start("east").await, fleet.start("west").await);
    assert!(matches!(refusal(&old_east.transport, WEB, "east").await, TlsError::Missing { .. }));
    let only_cluster = transport(&clusters.certify("east"));
    assert!(matches!(refusal(&only_cluster, "web", "east").await, TlsError::WrongIdentity { .. }));

    clusters.certify_into(&fleet.dir.path().join("east/cluster"), "east");
    let mut east = beside(&old_east, WEB, "east").await;
    clusters.start(WEB, "west").await.link_to(&mut east).await;
    old_west.link_to(&mut old_east).await;
}

#[tokio::test]
async fn a_member_certificate_of_a_trusted_ca_opens_no_scoped_fleet() {
    let (clusters, fleet) = (Clusters::new(), Fleet::new("web"));
    // Not even one that was issued for this very name.
    let named = Fleet::new(WEB);
    let dir = clusters.certify("east");
    std::fs::write(
        dir.join("trust.crt"),
        [fleet.authority.certificate(), named.authority.certificate()].concat(),
    )
    .unwrap();
    let east = Node::start(&dir, WEB, "east").await;
    assert_eq!(claims(&east, &fleet.certify("west"), WEB, WEB, "west").await, CloseCode::IdentityMismatch);
    std::fs::create_dir(named.dir.path().join("tls")).unwrap();
    named.certify_into(&named.dir.path().join("tls/cluster"), "west", std::time::Duration::ZERO);
    assert!(matches!(
        refusal(&transport(&named.dir.path().join("tls")), WEB, "west").await,
        TlsError::Malformed { .. }
    ));
}

#[tokio::test]
async fn a_renewed_certificate_reaches_every_fleet() {
    let clusters = Clusters::new();
    let mut web = clusters.start(WEB, "east").await;
    let mut blog = beside(&web, "blog/web", "east").await;
    clusters.certify("east");
    for node in [&mut web, &mut blog] {
        assert!(matches!(node.any_event().await, LinkEvent::Renewed));
    }
}

/// Takes every fleet but one.
#[derive(Default)]
struct Requests(Mutex<Vec<String>>);

impl Reception for Requests {
    fn request(&self, fleet: &Callsign, cluster: &MemberName) -> Result<(), String> {
        self.0.lock().unwrap().push(format!("{cluster} {fleet}"));
        if fleet.as_str() == "shop/more" { Err("the limit is reached".into()) } else { Ok(()) }
    }
}

#[tokio::test]
async fn a_reception_hears_only_clusters_that_proved_their_name() {
    let (clusters, requests) = (Clusters::new(), Arc::new(Requests::default()));
    let witness = clusters.start("first/fleet", "witness").await;
    let listen = endpoint(WEB, "witness", witness.attachment.local.port()).listen;
    let reception =
        witness.transport.receive(name("witness"), listen, Arc::<Requests>::clone(&requests)).await.unwrap();
    let address = PeerAddress::parse(&reception.local().to_string(), 1).unwrap();

    let others = Clusters::new();
    let mut foreign = others.start(WEB, "east").await;
    foreign.attachment.links.connect(&address);
    assert_eq!(foreign.refused().await.reason, RefusalReason::ForeignAuthority);
    let east = clusters.certify("east");
    assert_eq!(claims(&witness, &east, WEB, WEB, "west").await, CloseCode::IdentityMismatch);
    assert_eq!(claims(&witness, &east, WEB, "web", "east").await, CloseCode::WrongCallsign);
    assert!(requests.0.lock().unwrap().is_empty());

    let mut more = Node::start(&east, "shop/more", "east").await;
    more.attachment.links.connect(&address);
    assert!(more.refused().await.sentence.ends_with("the limit is reached"));
    assert_eq!(more.connect_failed().await.0, ConnectFailure::Rejected(CloseCode::Full));

    let mut web = beside(&more, WEB, "east").await;
    web.attachment.links.connect(&address);
    assert_eq!(web.connect_failed().await.0, ConnectFailure::Rejected(CloseCode::Standby));
    web.link_to(&mut beside(&witness, WEB, "witness").await).await;
    assert_eq!(*requests.0.lock().unwrap(), ["east shop/more", "east shop/web"]);
}
