//! Login programs and rotating certificates, against a TLS server that says whom it takes the caller for.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use flagship_k8s_client::{LOGIN_TIMEOUT, client, config, log_in, parse, retrying_when_throttled};
use kube::{Client, Config};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::server::WebPkiClientVerifier;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

struct Server {
    dir: tempfile::TempDir,
    authority: CertifiedIssuer<'static, KeyPair>,
    port: u16,
}

impl Server {
    async fn start() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Self {
            dir: tempfile::tempdir().unwrap(),
            authority,
            port: listener.local_addr().unwrap().port(),
        };
        let mut roots = rustls::RootCertStore::empty();
        roots.add(server.authority.der().clone()).unwrap();
        let verifier = WebPkiClientVerifier::builder(roots.into()).allow_unauthenticated().build().unwrap();
        let (certificate, key) = server.issue("127.0.0.1");
        let tls = rustls::ServerConfig::builder()
            .with_client_cert_verifier(verifier)
            .with_single_cert(vec![certificate.der().clone()], key.serialize_der().try_into().unwrap());
        let acceptor = TlsAcceptor::from(Arc::new(tls.unwrap()));
        tokio::spawn(async move {
            loop {
                tokio::spawn(answer(acceptor.clone(), listener.accept().await.unwrap().0));
            }
        });
        server
    }

    fn issue(&self, name: &str) -> (rcgen::Certificate, KeyPair) {
        let key = KeyPair::generate().unwrap();
        (CertificateParams::new([name.to_owned()]).unwrap().signed_by(&key, &self.authority).unwrap(), key)
    }

    fn write(&self, file: &str, text: &str) -> String {
        let path = self.dir.path().join(file);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    fn config(&self, user: &Value) -> Config {
        let authority = self.write("ca.crt", &self.authority.pem());
        let cluster =
            json!({"server": format!("https://127.0.0.1:{}", self.port), "certificate-authority": authority});
        let file = json!({
            "clusters": [{"name": "a", "cluster": cluster}],
            "users": [{"name": "a", "user": user}],
            "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        });
        config(&parse(file.to_string().as_bytes()).unwrap(), Some("a")).unwrap()
    }

    /// A user whose login program notes each run, and then is this script.
    fn program(&self, script: &str) -> Config {
        let script = format!("cd \"$DIR\"; echo \"$KUBERNETES_EXEC_INFO\" >>runs; {script}");
        let env = json!([{"name": "DIR", "value": self.dir.path()}]);
        self.config(&json!({"exec": {"command": "sh", "args": ["-c", script], "env": env, "provideClusterInfo": true}}))
    }

    fn grant(&self, status: &Value) {
        self.write("credential", &json!({"kind": "ExecCredential", "status": status}).to_string());
    }

    fn runs(&self) -> Vec<String> {
        std::fs::read_to_string(self.dir.path().join("runs")).unwrap().lines().map(Into::into).collect()
    }
}

/// Answers with the token, or with the name in the certificate. The token `revoked` is refused.
async fn answer(acceptor: TlsAcceptor, stream: TcpStream) -> std::io::Result<()> {
    let stream = acceptor.accept(stream).await?;
    let certificate =
        stream.get_ref().1.peer_certificates().map(|chain| String::from_utf8_lossy(&chain[0]).into_owned());
    let named = ["first", "second"]
        .into_iter()
        .find(|name| certificate.as_ref().is_some_and(|text| text.contains(name)));
    let mut who = named.unwrap_or("nobody").to_owned();
    let mut lines = BufReader::new(stream).lines();
    while let Some(line) = lines.next_line().await? {
        if let Some(token) = line.strip_prefix("authorization: Bearer ") {
            who = token.into();
        } else if line.is_empty() {
            let code = if who == "revoked" { 401 } else { 200 };
            let answer = format!("HTTP/1.1 {code} X\r\ncontent-length: {}\r\n\r\n{who}", who.len());
            lines.get_mut().write_all(answer.as_bytes()).await?;
        }
    }
    Ok(())
}

async fn who(client: &Client) -> String {
    let request = http::Request::get("/").body(Vec::new()).unwrap();
    client.request_text(request).await.unwrap_or_else(|error| error.to_string())
}

async fn until(mut holds: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), waiting).await.unwrap();
}

#[tokio::test]
async fn a_login_program_runs_once_for_all_requests() {
    let server = Server::start().await;
    server.grant(&json!({"token": "first", "expirationTimestamp": "2200-01-01T00:00:00Z"}));
    let client = client(server.program("cat credential")).unwrap();
    assert_eq!(futures::future::join_all((0..5).map(|_| who(&client))).await, ["first"; 5]);
    let runs = server.runs();
    assert!(runs.len() == 1 && runs[0].contains(&server.port.to_string()), "{runs:?}");
}

#[tokio::test]
async fn what_expired_or_is_refused_is_fetched_again() {
    for first in
        [json!({"token": "revoked"}), json!({"token": "old", "expirationTimestamp": "2000-01-01T00:00:00Z"})]
    {
        let server = Server::start().await;
        server.grant(&first);
        let client = log_in(server.program("cat credential"), LOGIN_TIMEOUT).await.unwrap();
        let (certificate, key) = server.issue("second");
        server.grant(
            &json!({"clientCertificateData": certificate.pem(), "clientKeyData": key.serialize_pem()}),
        );
        until(async || who(&client).await == "second").await;
        assert_eq!(server.runs().len(), 2, "{first}");
    }
}

#[tokio::test]
async fn a_request_that_gives_up_does_not_end_the_login() {
    let server = Server::start().await;
    server.grant(&json!({"token": "first"}));
    let client = client(server.program("until [ -e go ]; do sleep 0.02; done; cat credential")).unwrap();
    tokio::select! {
        who = who(&client) => panic!("{who}"),
        () = until(async || server.dir.path().join("runs").exists()) => {}
    }
    server.write("go", "");
    assert_eq!((who(&client).await.as_str(), server.runs().len()), ("first", 1));
}

#[tokio::test]
async fn a_login_that_fails_names_its_program_and_no_secret() {
    let server = Server::start().await;
    let absent =
        server.config(&json!({"exec": {"command": "no-such-login", "installHint": "ask your admin\n"}}));
    for (config, timeout, said) in [
        (server.program("exec sleep 600"), Duration::from_secs(1), "sh did not finish within 1s"),
        (server.program("exit 7"), LOGIN_TIMEOUT, "sh failed (exit status: 7)"),
        (
            server.program("echo secret"),
            LOGIN_TIMEOUT,
            "sh did not print an ExecCredential with a token or a certificate",
        ),
        (absent, LOGIN_TIMEOUT, "no-such-login is not installed: ask your admin"),
    ] {
        let error = log_in(config, timeout).await.err().unwrap();
        assert_eq!(error.to_string(), format!("the login program {said}"));
    }
}

#[tokio::test]
async fn a_rotated_certificate_is_taken_up_and_no_request_fails() {
    let server = Server::start().await;
    let write = |name| {
        let (certificate, key) = server.issue(name);
        let files =
            (server.write("tls.crt", &certificate.pem()), server.write("tls.key", &key.serialize_pem()));
        json!({"client-certificate": files.0, "client-key": files.1})
    };
    let client = client(server.config(&write("first"))).unwrap();
    assert_eq!(who(&client).await, "first");
    write("second");
    until(async || match who(&client).await.as_str() {
        "first" => false,
        "second" => true,
        error => panic!("{error}"),
    })
    .await;
}

#[tokio::test]
async fn the_credential_is_the_one_that_kubectl_would_send() {
    let server = Server::start().await;
    let file = server.write("token", "from-file\n");
    let (certificate, key) = server.issue("first");
    let wrapped = |pem: String| {
        let base64 = BASE64_STANDARD.encode(pem);
        format!("{}\n{}\n", &base64[..76], &base64[76..])
    };
    let (certificate, key) = (wrapped(certificate.pem()), wrapped(key.serialize_pem()));
    for (user, expected) in [
        (json!({"token": "inline\n", "client-key": "unused"}), "inline"),
        (json!({"tokenFile": file}), "from-file"),
        (json!({"token": "inline", "tokenFile": file}), "from-file"),
        (json!({"token": "inline", "tokenFile": "/missing"}), "inline"),
        (json!({"auth-provider": {"name": "oidc", "config": {"id-token": "opaque"}}}), "opaque"),
        (
            json!({"client-certificate-data": certificate, "client-key-data": key, "exec": {"command": "false"}}),
            "first",
        ),
    ] {
        assert_eq!(who(&client(server.config(&user)).unwrap()).await, expected, "{user}");
    }
}

#[tokio::test]
async fn an_untrusted_server_is_explained() {
    let server = Server::start().await;
    let mut config = server.config(&json!({}));
    let mut params = CertificateParams::default();
    params.distinguished_name.push(rcgen::DnType::CommonName, "another CA");
    config.root_cert = Some(vec![params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec()]);
    let said = who(&client(config).unwrap()).await;
    assert!(said.contains("signed by an unknown CA: set certificate-authority"), "{said}");
}

#[tokio::test]
async fn a_throttled_request_is_repeated_within_its_budget() {
    for (code, refusals, expected_requests, expected) in
        [(429, 1, 2, "ok"), (429, 9, 2, "busy"), (503, 1, 1, "busy")]
    {
        let requests = Arc::new(AtomicU32::new(0));
        let counter = Arc::clone(&requests);
        let service = tower::service_fn(move |_| {
            let is_refused = counter.fetch_add(1, Ordering::Relaxed) < refusals;
            let (code, text) = if is_refused { (code, "busy") } else { (200, "ok") };
            let response = http::Response::builder().status(code).header("retry-after", "1");
            std::future::ready(response.body(kube::client::Body::from(text.as_bytes().to_vec())))
        });
        let client = retrying_when_throttled(Client::new(service, "default"), Duration::from_secs(1));
        let said = who(&client).await;
        assert!(said.contains(expected), "{said}");
        assert_eq!(requests.load(Ordering::Relaxed), expected_requests);
    }
}
