//! Directories of `flagship pki`: a CA, the members or clusters that it was created with, and one that was added later. The
//! keys are for these tests only.

use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use flagship_node::{LinkEvent, LocalHello};
use flagship_transport::{Attachment, Endpoint, Listen, Transport, TransportOptions};
use flagship_types::{Callsign, Epoch, PeerAddress};

use crate::copy_of;
use crate::multicluster::name;

/// Many times what it takes.
const PATIENCE: Duration = Duration::from_secs(30);
/// The released binary issues certificates for at most ten years, and these tests must outlast them.
const GRACE: Duration = Duration::from_secs(200 * 365 * 86_400);
const CLUSTERS: [&str; 3] = ["newyork", "sheffield", "witness"];

fn pki(args: &[&str], dir: &Path) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_flagship"));
    let Output { status, stdout, stderr } = command.arg("pki").args(args).arg(dir).output().unwrap();
    (status.code(), String::from_utf8([stdout, stderr].concat()).unwrap())
}

#[test]
fn a_pki_directory_of_the_first_release_is_shown_without_a_warning() {
    let dir = copy_of("pki/federation");
    let (code, said) = pki(&["show"], dir.path());
    assert_eq!(code, Some(0), "{said}");
    for member in ["newyork", "sheffield", "witness"] {
        let identity = format!("spiffe://flagship/fleet/federation/member/{member}");
        assert!(said.contains(&identity), "{said}");
    }
}

/// A member on a port of its own, with the certificate that is in this directory for it.
async fn attach(dir: &Path, callsign: Callsign, member: &str) -> Attachment {
    let transport =
        Transport::new(TransportOptions { tls_dir: dir.join(member), expired_certificate_grace: GRACE });
    let hello = LocalHello { callsign, member: name(member), epoch: Epoch(1), address: None, view_hash: 0 };
    let listen = Listen { address: Some([127, 0, 0, 1].into()), port: 0 };
    transport.attach(Endpoint { hello, listen }).await.unwrap_or_else(|error| panic!("{member}: {error}"))
}

/// Whom the next link leads to.
async fn linked(member: &mut Attachment) -> String {
    loop {
        match tokio::time::timeout(PATIENCE, member.events.recv()).await.expect("in time").unwrap() {
            LinkEvent::Up { hello, .. } => return hello.get().member.to_string(),
            // Certificates that expire cause these.
            LinkEvent::Warning(_) => {}
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn members_of_the_first_release_link_with_one_that_is_added_and_one_that_is_renewed_now() {
    let dir = copy_of("pki/federation");
    let add = |member, more: &[&str]| {
        let args = ["add-member", "--fleet", "federation", "--member", member];
        pki(&[&args, more, &["--out"]].concat(), dir.path())
    };
    let (code, said) = add("leeds", &[]);
    assert_eq!(code, Some(0), "{said}");
    let (code, said) = add("sheffield", &[]);
    assert!(code == Some(1) && said.contains("--force"), "no key is replaced unasked: {said}");
    let (code, said) = add("sheffield", &["--force"]);
    assert_eq!(code, Some(0), "{said}");

    assert_all_link(dir.path(), &"federation".parse().unwrap()).await;
}

/// Three members dial newyork.
async fn assert_all_link(dir: &Path, fleet: &Callsign) {
    let mut newyork = attach(dir, fleet.clone(), "newyork").await;
    let address = PeerAddress::parse(&newyork.local.to_string(), 1).unwrap();
    let mut others = Vec::new();
    for member in ["witness", "leeds", "sheffield"] {
        let mut other = attach(dir, fleet.clone(), member).await;
        other.links.connect(&address);
        assert_eq!(
            (linked(&mut other).await.as_str(), linked(&mut newyork).await.as_str()),
            ("newyork", member)
        );
        // What drops its links is news to newyork.
        others.push(other);
    }
}

#[test]
fn cluster_certificates_are_shown_without_a_warning() {
    let (dir, issued) = (copy_of("4e222293/pki"), "2026-12-30T00:00:00Z".parse().unwrap());
    let reports = flagship_pki::show(dir.path(), issued).unwrap();
    assert!(reports.iter().all(|report| report.warnings.is_empty()), "{reports:#?}");
    let clusters = reports.iter().filter_map(|report| Some(report.cluster()?.to_string()));
    assert_eq!(
        clusters.collect::<Vec<_>>(),
        CLUSTERS.map(|name| format!("spiffe://flagship/cluster/{name}"))
    );
}

#[tokio::test]
async fn released_clusters_link_with_one_that_is_added_and_one_that_is_renewed_now() {
    let dir = copy_of("4e222293/pki");
    for args in [&["--cluster", "leeds"][..], &["--cluster", "sheffield", "--force"]] {
        let (code, said) = pki(&[&["add-cluster"], args, &["--out"]].concat(), dir.path());
        assert_eq!(code, Some(0), "{said}");
    }
    assert_all_link(dir.path(), &Callsign::scoped("default", "web").unwrap()).await;
}
