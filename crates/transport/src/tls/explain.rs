//! TLS failures in sentences that say what to do.

use std::io;

use flagship_node::RefusalReason;
use flagship_types::CloseCode;
use rustls::{AlertDescription, CertificateError, Error};

use super::certificate::LeafError;
use super::directory::renewal;
use super::material::CertificateInfo;
use super::trust::{NAME_CONSTRAINTS, breaks_name_constraints};

const NOT_OUR_FLEET: &str = "no member of this fleet is listening there: it has not started yet, its spec.callsign differs, or the address is wrong";

/// A failed handshake, for people and metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Explanation {
    pub(crate) reason: RefusalReason,
    pub(crate) sentence: String,
}

/// Explains to the member with this certificate (`None`: it is not known yet who was meant) why a connection failed
/// before the first Hello.
pub(crate) fn explain(error: &io::Error, own: Option<&CertificateInfo>) -> Explanation {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(Error::InvalidCertificate(problem)) => certificate(problem, own),
        Some(Error::AlertReceived(alert)) => alert_received(*alert, own),
        Some(tls) => Explanation { reason: RefusalReason::Tls, sentence: protocol(tls) },
        None => Explanation { reason: RefusalReason::Tls, sentence: stream(error) },
    }
}

/// The same for the answer to the first message of who dialled, which also shows what is at that address.
pub(crate) fn explain_dial(error: &io::Error, own: &CertificateInfo) -> Explanation {
    let (reason, sentence) = match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(tls @ Error::InvalidMessage(_)) => {
            let sentence = format!("{}: another service uses this address and port", protocol(tls));
            (RefusalReason::NoMember, sentence)
        }
        Some(tls @ Error::PeerIncompatible(_)) => (RefusalReason::NoMember, protocol(tls)),
        // A member with such a certificate does not start.
        Some(Error::InvalidCertificate(CertificateError::Other(other))) if other.0.is::<LeafError>() => (
            RefusalReason::NoMember,
            "the peer's certificate is not a Flagship member's: another service uses this address and port, \
             or a load balancer terminates TLS".into(),
        ),
        // Nothing else changes the first bytes of a connection.
        Some(Error::AlertReceived(AlertDescription::DecodeError)) => (
            RefusalReason::ProxyProtocol,
            "the peer received altered data, typically from a load balancer that adds a PROXY protocol header".into(),
        ),
        _ => return explain(error, Some(own)),
    };
    Explanation { reason, sentence }
}

fn certificate(problem: &CertificateError, own: Option<&CertificateInfo>) -> Explanation {
    let mut reason = RefusalReason::Tls;
    let sentence = match problem {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            reason = RefusalReason::ForeignAuthority;
            "the peer's certificate is signed by a CA that is not in the local ca.crt. Either the peer \
             belongs to another fleet, or a CA rotation is in progress and ca.crt needs both CAs, old and \
             new"
            .to_owned()
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            reason = RefusalReason::Expired;
            let callsign = own.map_or("CALLSIGN", |own| own.callsign.as_str());
            let renewal = renewal(callsign, "ITS-NAME", None);
            format!("the peer's certificate has expired and the grace period is over ({problem}); {renewal}")
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            reason = RefusalReason::Expired;
            format!(
                "the peer's certificate is not valid yet ({problem}): compare the clocks of both clusters"
            )
        }
        CertificateError::NotValidForName => {
            reason = RefusalReason::Code(CloseCode::WrongCallsign);
            NOT_OUR_FLEET.to_owned()
        }
        CertificateError::Revoked => {
            reason = RefusalReason::Code(CloseCode::CertificateRevoked);
            "the peer's certificate is revoked in the local crl.pem".to_owned()
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "the extended key usage of the peer's certificate must include clientAuth and serverAuth"
                .to_owned()
        }
        _ if breaks_name_constraints(problem) => {
            reason = RefusalReason::NameConstraints;
            format!("the peer's certificate {NAME_CONSTRAINTS}")
        }
        CertificateError::Other(other) => match other.0.downcast_ref::<LeafError>() {
            Some(leaf) => format!("the peer's certificate cannot be used: {leaf}"),
            None => format!("the peer's certificate is invalid: {}", other.0),
        },
        other => format!("the peer's certificate is invalid: {other}"),
    };
    Explanation { reason, sentence }
}

fn alert_received(alert: AlertDescription, own: Option<&CertificateInfo>) -> Explanation {
    let mut reason = RefusalReason::Tls;
    let sentence = match alert {
        AlertDescription::UnknownCA => {
            reason = RefusalReason::ForeignAuthority;
            "the peer does not trust the CA that signed the local certificate. Either the peer belongs to \
             another fleet, or a CA rotation is in progress and its ca.crt needs both CAs, old and new"
                .to_owned()
        }
        AlertDescription::CertificateExpired => {
            reason = RefusalReason::Expired;
            format!(
                "the peer rejected the local certificate as expired or not valid yet: compare the clocks of \
                 both clusters. If it has expired, {}",
                own.map_or_else(|| renewal("CALLSIGN", "NAME", None), CertificateInfo::renewal)
            )
        }
        AlertDescription::CertificateRevoked => {
            reason = RefusalReason::Code(CloseCode::CertificateRevoked);
            "the peer rejected the local certificate as revoked".to_owned()
        }
        AlertDescription::UnrecognisedName => {
            reason = RefusalReason::Code(CloseCode::WrongCallsign);
            NOT_OUR_FLEET.to_owned()
        }
        AlertDescription::CertificateRequired => {
            "the peer requires a client certificate and received none".to_owned()
        }
        AlertDescription::CertificateUnknown
        | AlertDescription::BadCertificate
        | AlertDescription::UnsupportedCertificate => {
            "the peer rejected the local certificate; its log has the reason. To inspect the certificate, \
             run: flagship pki show DIR/MEMBER"
                .to_owned()
        }
        other => format!("the peer aborted the TLS handshake with the alert {other:?}; see the peer's log"),
    };
    Explanation { reason, sentence }
}

/// Whether the other end, which dialled us, failed before it showed a certificate and said nothing of ours: a probe, a
/// scan, or a program that has nothing to do with a fleet. Who asked for a fleet by its server name is a member, and
/// if its connection breaks then, people should know.
pub(crate) fn is_anonymous(error: &io::Error, asked_for_a_fleet: bool) -> bool {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(tls) => matches!(
            tls,
            Error::InvalidMessage(_)
                | Error::NoCertificatesPresented
                | Error::PeerIncompatible(_)
                | Error::InappropriateMessage { .. }
                | Error::InappropriateHandshakeMessage { .. }
        ),
        None => !asked_for_a_fleet,
    }
}

/// Whether the connection broke: TLS itself found nothing wrong.
pub(crate) fn is_broken(error: &io::Error) -> bool {
    error.get_ref().is_none_or(|inner| !inner.is::<Error>())
}

fn protocol(error: &Error) -> String {
    match error {
        Error::InvalidMessage(_) => "the peer sent data that is not TLS".to_owned(),
        Error::NoCertificatesPresented => {
            "the peer presented no certificate, so it is not a fleet member".to_owned()
        }
        Error::PeerIncompatible(problem) => {
            format!("the peer's TLS version or settings are incompatible (TLS 1.3 is required): {problem:?}")
        }
        other => format!("TLS failed: {other}"),
    }
}

fn stream(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => "the peer closed the connection during the TLS handshake".to_owned(),
        io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => {
            "the peer reset the connection during the handshake".to_owned()
        }
        _ => format!("the connection failed: {error}"),
    }
}
