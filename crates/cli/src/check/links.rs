//! Whether members reach each other: by what each says of the others, and by dialling their addresses from here.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::MemberStatus;
use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_types::{PeerAddress, Role};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use sha2::{Digest as _, Sha256};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::certificates::{Material, is_scoped, names_member};
use super::objects::Located;
use super::report::{Finding, Topic};
use crate::bounded::bounded;

/// As long as members themselves wait for a connection, and then some for the handshake.
const DIAL_TIMEOUT: Duration = Duration::from_secs(4);
/// With TLS 1.3 a client learns that its certificate was refused only when it reads.
const VERDICT_TIMEOUT: Duration = Duration::from_millis(500);
/// Addresses dialled concurrently. Unreachable ones cost a timeout per batch; each takes one of the usual 1024 descriptors.
const ADDRESSES: usize = 512;
/// Concurrent handshakes with addresses that answer: far below what a daemon accepts from all its peers.
const HANDSHAKES: usize = 32;

/// What each member says of every other one. What is no news is left out, and so are members that were forgotten and are
/// not known to run all the same.
pub(crate) fn by_status(objects: &[Located]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let members: Vec<&Located> =
        objects.iter().filter(|one| one.runs() || !one.is_forgotten(objects)).collect();
    for from in members.iter().filter(|from| from.silence(objects).is_none()) {
        let status = from.object.status.as_ref();
        let lists_all = status.is_none_or(MultiClusterStatus::lists_all_members);
        let fleet = members.iter().filter(|to| to.callsign() == from.callsign());
        let (objects_there, mut unlisted) = (fleet.clone().count(), 0);
        for to in fleet.filter(|to| to.name != from.name) {
            let seen = status.and_then(|status| status.members.iter().find(|member| member.name == to.name));
            let message = match seen.map(|member| member.state.as_str()) {
                Some("Alive") => {
                    findings
                        .push(Finding::ok(Topic::Links, format!("{} sees {} as Alive", from.name, to.name)));
                    continue;
                }
                Some(state) => format!("{} sees {} as {state}", from.name, to.name),
                None if from.forgot(to) => {
                    findings.push(forgotten_and_alive(from, to));
                    continue;
                }
                None if !lists_all => {
                    unlisted += 1;
                    continue;
                }
                None => format!("{} has never heard from {}", from.name, to.name),
            };
            let hint = match to.silence(objects) {
                Some(_) => {
                    format!("fix the daemon of {} first (see its finding under \"objects\")", to.name)
                }
                None if from.knows_why_it_is_apart() || to.knows_why_it_is_apart() => {
                    "fix the cause reported under \"objects\" first".into()
                }
                None => trace(from, to),
            };
            findings.push(Finding::fail(Topic::Links, message, hint));
        }
        findings.extend(witnesses(from, objects));
        findings.extend(beyond(from, objects_there, unlisted));
    }
    findings
}

/// An operator's word that turns out to be wrong: it is taken back by itself, if nothing keeps the two apart.
fn forgotten_and_alive(from: &Located, to: &Located) -> Finding {
    Finding::fail(
        Topic::Links,
        format!(
            "{} was told to forget {} as permanently gone, but the forgotten member's daemon is still \
             running",
            from.name, to.name
        ),
        format!(
            "decide whether {} should stay in the fleet. To keep it, restore its connection to {}, and it \
             rejoins automatically. To find the fault: {}. To remove {} permanently, delete its \
             MultiCluster, which stops any payload it runs: {}",
            to.name,
            from.name,
            trace(from, to),
            to.name,
            to.command("delete")
        ),
    )
}

/// About members that the status of a large fleet has no room for: what its counts say of them.
fn beyond(from: &Located, objects: usize, unlisted: usize) -> Option<Finding> {
    let status = from.object.status.as_ref()?;
    let counts = status.member_counts.as_ref().filter(|_| unlisted > 0)?;
    let message = format!(
        "{} knows {} members, {} of them alive. Its status can list only {}, so its connection to \
         {unlisted} of the members could not be checked individually",
        from.name,
        counts.all(),
        counts.alive,
        MultiClusterStatus::MAX_MEMBERS
    );
    let hint = || {
        format!(
            "find the affected members: flagship status; see the members that {} lists: {}",
            from.name,
            from.command("describe")
        )
    };
    let is_well = |member: &&MemberStatus| ["Alive", "Left"].contains(&member.state.as_str());
    let listed_unwell = status.members.iter().filter(|member| !is_well(member)).count();
    let never_heard = i64::try_from(objects).is_ok_and(|objects| counts.all() < objects);
    let all_else_well =
        i64::try_from(listed_unwell).is_ok_and(|listed| counts.alive.saturating_add(listed) >= counts.all());
    Some(match (never_heard, all_else_well) {
        (true, _) => Finding::fail(
            Topic::Links,
            format!(
                "{} knows only {} of the fleet's {objects} members, so it has never heard from the rest. \
                 They cannot be named here, because its status lists at most {} members",
                from.name,
                counts.all(),
                MultiClusterStatus::MAX_MEMBERS
            ),
            hint(),
        ),
        (false, false) => Finding::warn(
            Topic::Links,
            format!("{message}. At least one unlisted member is not Alive"),
            hint(),
        ),
        (false, true) => Finding::ok(Topic::Links, message),
    })
}

/// What a member says of the witnesses, which have no objects that could say something themselves.
fn witnesses(from: &Located, objects: &[Located]) -> Vec<Finding> {
    let has_object =
        |name: &str| objects.iter().any(|object| object.callsign() == from.callsign() && object.name == name);
    let rows = from.object.status.iter().flat_map(|status| &status.members);
    let witnesses = rows.filter(|row| {
        let is_witness = row.role.as_deref() == Some(Role::Witness.as_str());
        is_witness && row.state != "Left" && !has_object(&row.name)
    });
    let judge = |row: &MemberStatus| match row.state.as_str() {
        "Alive" => Finding::ok(Topic::Links, format!("{} sees witness {} as Alive", from.name, row.name)),
        state => Finding::fail(
            Topic::Links,
            format!("{} sees witness {} as {state}", from.name, row.name),
            format!(
                "check the witness's log on its host (journalctl -u flagship-witness), and the conditions of {}: {}",
                from.name,
                from.command("describe")
            ),
        ),
    };
    witnesses.map(judge).collect()
}

/// How to look at the network between two members. Only where the daemon runs is it known whether it gets through.
fn trace(from: &Located, to: &Located) -> String {
    let address = to.object.located_settings().ok().and_then(|settings| settings.advertised);
    match address {
        Some(address) => format!(
            "test the connection from a node of {} or the host where the daemon of {} runs: nc -vz -w 3 \
             {} {}; also check the conditions of {}: {}",
            from.context,
            from.name,
            address.host(),
            address.port(),
            from.name,
            from.command("describe")
        ),
        None => format!(
            "{} has no spec.serviceAddress, so it can only connect outbound; check its conditions: {}",
            to.name,
            to.command("describe")
        ),
    }
}

/// How a dial ended.
#[derive(Clone)]
enum Dialled {
    Unreached(String),
    /// TCP works, and there is no certificate to go on with.
    Connected,
    /// It accepts connections and says nothing.
    Silent,
    Refused(String),
    Verified,
}

/// Dials every member from here, with a certificate of the same fleet if there is one. Many fleets share an address: if
/// it does not answer for the first, it is not dialled for the others.
pub(crate) async fn by_dialling(objects: &[Located], materials: &[Material]) -> Vec<Finding> {
    let mut by_fleet: BTreeMap<String, Vec<&Material>> = BTreeMap::new();
    for material in materials {
        material.fleets().for_each(|fleet| by_fleet.entry(fleet.as_str().into()).or_default().push(material));
    }
    let of_clusters: Vec<&Material> =
        materials.iter().filter(|material| material.cluster().is_some()).collect();
    let (mut members, mut first_at) = (Vec::new(), BTreeMap::new());
    for object in objects {
        let Some(address) = object.object.located_settings().ok().and_then(|settings| settings.advertised)
        else {
            continue;
        };
        // Another member's certificate, so that the dialled one does not meet its own name.
        let fleet =
            if is_scoped(object.callsign()) { Some(&of_clusters) } else { by_fleet.get(object.callsign()) };
        let fleet = fleet.into_iter().flatten().copied();
        let material = fleet.min_by_key(|material| material.is_for(object.callsign(), &object.name));
        first_at.entry(address.to_string()).or_insert(members.len());
        members.push((object, address, material));
    }
    let mut probes = Vec::new();
    for at in first_at.values() {
        let (object, address, material) = &members[*at];
        probes.push(async move { (*at, dial(object, address, *material).await) });
    }
    let probes: BTreeMap<usize, Dialled> = bounded(ADDRESSES, probes).await.into_iter().collect();
    let mut dials = Vec::new();
    for (at, (object, address, material)) in members.iter().enumerate() {
        let first = first_at[&address.to_string()];
        let probe = &probes[&first];
        dials.push(async move {
            let dialled = match probe {
                known if at == first || matches!(known, Dialled::Unreached(_)) => known.clone(),
                _ if material.is_none() => Dialled::Connected,
                Dialled::Silent => Dialled::Silent,
                _ => dial(object, address, *material).await,
            };
            finding(object, address, dialled)
        });
    }
    bounded(HANDSHAKES, dials).await
}

async fn dial(object: &Located, address: &PeerAddress, material: Option<&Material>) -> Dialled {
    let connect = TcpStream::connect((address.host(), address.port()));
    let stream = match tokio::time::timeout(DIAL_TIMEOUT, connect).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => return Dialled::Unreached(error.to_string()),
        Err(_) => return Dialled::Unreached("connection timed out".into()),
    };
    let Some(material) = material else { return Dialled::Connected };
    match tokio::time::timeout(DIAL_TIMEOUT, Box::pin(handshake(stream, object, material))).await {
        Err(_) => Dialled::Silent,
        Ok(Err(why)) => Dialled::Refused(why),
        Ok(Ok(())) => Dialled::Verified,
    }
}

fn finding(object: &Located, address: &PeerAddress, dialled: Dialled) -> Finding {
    let name = &object.name;
    let refused = |why: &str| {
        let message = format!("{name}: {address} is reachable from this machine, but TLS fails: {why}");
        let hint =
            format!("see the member's conditions and Events for the cause: {}", object.command("describe"));
        Finding::fail(Topic::Links, message, hint)
    };
    match dialled {
        Dialled::Unreached(why) => not_from_here(name, address, &why),
        Dialled::Connected => {
            let message = format!(
                "{name}: {address} is reachable from this machine (TCP only: no client certificate was \
                 found to test TLS with)"
            );
            Finding::warn(Topic::Links, message, "pass the certificates with --tls-dir DIR")
        }
        Dialled::Silent => refused("handshake timed out"),
        Dialled::Refused(why) => refused(&why),
        Dialled::Verified => Finding::ok(
            Topic::Links,
            format!(
                "{name}: {address} is reachable from this machine and authenticates as {name} over mutual TLS"
            ),
        ),
    }
}

/// Says nothing about the clusters themselves: their network may well reach what this machine does not.
fn not_from_here(name: &str, address: &PeerAddress, why: &str) -> Finding {
    let message = format!("{name}: {address} is unreachable from this machine: {why}");
    Finding::warn(
        Topic::Links,
        message,
        format!(
            "only the other members need to reach it, so test from one of their networks: nc -vz -w 3 {} {}",
            address.host(),
            address.port()
        ),
    )
}

async fn handshake(stream: TcpStream, object: &Located, material: &Material) -> Result<(), String> {
    let config = client_config(object, material)?;
    let server = ServerName::try_from(server_name(object.callsign())).map_err(|error| error.to_string())?;
    let connector = TlsConnector::from(Arc::new(config));
    let mut stream = connector.connect(server, stream).await.map_err(|error| error.to_string())?;
    let mut byte = [0];
    match tokio::time::timeout(VERDICT_TIMEOUT, stream.read(&mut byte)).await {
        Ok(Err(error)) => Err(format!("the client certificate ({}) was rejected: {error}", material.origin)),
        _ => Ok(()),
    }
}

/// What a dialler sends as SNI, so that the acceptor finds the fleet's certificate.
fn server_name(callsign: &str) -> String {
    let digest = Sha256::digest(callsign.as_bytes());
    let hash: String = digest.iter().take(8).map(|byte| format!("{byte:02x}")).collect();
    format!("{}-{hash}.flagship", if is_scoped(callsign) { 'c' } else { 'f' })
}

/// Whether the private key belongs to the certificate.
pub(crate) fn key_fits(material: &Material) -> Result<(), String> {
    let (chain, key) = identity(material)?;
    let certified = CertifiedKey::from_der(chain, key, &aws_lc_rs::default_provider())
        .map_err(|error| error.to_string())?;
    match certified.keys_match() {
        Err(rustls::Error::InconsistentKeys(rustls::InconsistentKeys::KeyMismatch)) => {
            Err("does not match the certificate".into())
        }
        _ => Ok(()),
    }
}

fn identity(material: &Material) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), String> {
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&material.certificate).collect();
    let chain = chain.map_err(|error| error.to_string())?;
    let key = PrivateKeyDer::from_pem_slice(&material.key).map_err(|error| error.to_string())?;
    Ok((chain, key))
}

fn client_config(object: &Located, material: &Material) -> Result<ClientConfig, String> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let mut roots = RootCertStore::empty();
    for authority in CertificateDer::pem_slice_iter(&material.authorities) {
        roots.add(authority.map_err(|error| error.to_string())?).map_err(|error| error.to_string())?;
    }
    let verifier = MemberVerifier {
        roots,
        provider: Arc::clone(&provider),
        callsign: object.callsign().into(),
        member: object.name.clone(),
    };
    let (chain, key) = identity(material)?;
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_client_auth_cert(chain, key)
        .map_err(|error| error.to_string())?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// Verifies the chain and the member's identity; host names play no part in a fleet.
#[derive(Debug)]
struct MemberVerifier {
    roots: RootCertStore,
    provider: Arc<CryptoProvider>,
    callsign: String,
    member: String,
}

impl ServerCertVerifier for MemberVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let certificate = ParsedCertificate::try_from(end_entity)?;
        let algorithms = self.provider.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&certificate, &self.roots, intermediates, now, algorithms)?;
        let found = uris(end_entity);
        match names_member(&found, &self.callsign, &self.member) {
            true => Ok(ServerCertVerified::assertion()),
            false => Err(rustls::Error::General(format!(
                "expected a certificate for {}, but got [{}]",
                self.member,
                found.join(", ")
            ))),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(
            message,
            certificate,
            signature,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(
            message,
            certificate,
            signature,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

fn uris(certificate: &[u8]) -> Vec<String> {
    use x509_parser::extensions::GeneralName;
    let Ok((_, certificate)) = x509_parser::parse_x509_certificate(certificate) else { return Vec::new() };
    let names = certificate.subject_alternative_name().ok().flatten();
    let names = names.map(|names| names.value.general_names.as_slice()).unwrap_or_default();
    let uris = names.iter().filter_map(|name| match name {
        GeneralName::URI(uri) => Some((*uri).to_owned()),
        _ => None,
    });
    uris.collect()
}
