//! Findings from connecting to members' addresses.

use super::{issue, member, worst};
use crate::check::report::Level;
use crate::check::{certificates, links};

/// Listens like a member, with the certificate of `name`; takes one connection.
async fn listen_as(dir: &std::path::Path, name: &str) -> std::net::SocketAddr {
    use rustls::pki_types::pem::PemObject as _;
    use rustls::pki_types::{CertificateDer, PrivateKeyDer};
    let file = |file: &str| dir.join(name).join(file);
    let chain: Vec<_> = CertificateDer::pem_file_iter(file("tls.crt")).unwrap().map(Result::unwrap).collect();
    let key = PrivateKeyDer::from_pem_file(file("tls.key")).unwrap();
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(file("ca.crt")).unwrap()).unwrap();
    let provider = std::sync::Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let verifier =
        rustls::server::WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone())
            .build()
            .unwrap();
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, key)
        .unwrap();
    let acceptor = tokio_rustls::TlsAcceptor::from(std::sync::Arc::new(config));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (stream, _) = listener.accept().await.unwrap();
        let stream = acceptor.accept(stream).await;
        tokio::time::sleep(std::time::Duration::from_secs(2)).await;
        drop(stream);
    });
    address
}

async fn dial(address: std::net::SocketAddr, certificates: &std::path::Path) -> (Level, String) {
    let mut newyork = member("newyork", 5);
    newyork.object.spec.service_address = Some(address.to_string());
    let (materials, _) = certificates::from_directory(certificates);
    let mut findings = links::by_dialling(&[newyork], &materials).await;
    worst(&findings);
    let finding = findings.remove(0);
    (finding.level, finding.message)
}

#[tokio::test]
async fn a_member_is_dialled_and_proves_who_it_is() {
    let dir = tempfile::tempdir().unwrap();
    let (fleet, stranger) = (dir.path().join("fleet"), dir.path().join("stranger"));
    issue(&fleet, "federation", &["newyork", "sheffield"]);
    issue(&stranger, "federation", &["newyork", "sheffield"]);

    let (level, said) = dial(listen_as(&fleet, "newyork").await, &fleet).await;
    assert!(level == Level::Ok && said.contains("over mutual TLS"), "{said}");
    let (level, said) = dial(listen_as(&fleet, "sheffield").await, &fleet).await;
    assert!(level == Level::Fail && said.contains("expected a certificate for newyork, but"), "{said}");
    let (level, said) = dial(listen_as(&stranger, "newyork").await, &fleet).await;
    assert!(level == Level::Fail && said.contains("TLS fails"), "{said}");
    let (level, said) = dial(listen_as(&fleet, "newyork").await, &dir.path().join("none")).await;
    assert!(level == Level::Warn && said.contains("TCP only"), "{said}");

    // A server that we trust and that does not trust us: the refusal comes after the handshake.
    std::fs::copy(stranger.join("ca.crt"), fleet.join("newyork/ca.crt")).unwrap();
    let (level, said) = dial(listen_as(&fleet, "newyork").await, &fleet.join("sheffield")).await;
    assert!(level == Level::Fail && said.contains("was rejected"), "{said}");
}

#[tokio::test]
async fn what_is_no_member_is_told_apart() {
    let dir = tempfile::tempdir().unwrap();
    issue(dir.path(), "federation", &["newyork", "sheffield"]);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        use tokio::io::AsyncWriteExt as _;
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.write_all(b"220 mail.example.com ESMTP\r\n").await.unwrap();
        tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    });
    let (level, said) = dial(address, dir.path()).await;
    assert!(level == Level::Fail && said.contains("TLS fails"), "{said}");
    let (level, said) = dial("127.0.0.1:1".parse().unwrap(), dir.path()).await;
    assert!(level == Level::Warn && said.contains("is unreachable from this machine"), "{said}");
}
