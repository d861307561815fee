//! The datagrams. Their bytes are frozen, because a running guard is never upgraded.

use std::net::IpAddr;
use std::{fmt, time::Duration};

use ed25519_compact::{PublicKey, Signature};

/// The size for a receive buffer. It exceeds all packets, so that an oversized datagram is not cut to a valid one.
pub const MAX_PACKET: usize = 128;

// Magic, version, kind.
const REQUEST_HEADER: &[u8] = b"FLGD\x01\x01";
const ANSWER_HEADER: &[u8] = b"FLGD\x01\x02";
const REFERRAL_HEADER: &[u8] = b"FLGD\x01\x03";
/// No smaller than either reply, so that the daemon does not amplify traffic. Only a pod with a permit gets both.
const REQUEST_LEN: usize = 96;
const MAX_POD: usize = 64;
const MAX_REPLICAS: usize = 4;

/// Why a datagram was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DecodeError {
    /// It is not the expected packet of this protocol version.
    Malformed,
    /// It answers another request.
    OtherRequest,
    /// It was changed, or signed with another key.
    Signature,
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Malformed => "the packet is malformed",
            Self::OtherRequest => "the answer is for another request",
            Self::Signature => "the answer's signature does not match the key",
        })
    }
}

impl std::error::Error for DecodeError {}

/// A guard's request for a permit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// Must be unpredictable, or an answer could be fetched early and delivered later.
    pub nonce: [u8; 16],
    /// The pod's UID: 1 to 64 printable ASCII characters, without spaces.
    pub pod: String,
    /// Tests the network path and the key, and asks for no permit.
    pub probe: bool,
}

impl Request {
    /// Whether a request can carry this UID.
    pub fn is_valid_pod(pod: &str) -> bool {
        (1..=MAX_POD).contains(&pod.len()) && pod.bytes().all(|byte| byte.is_ascii_graphic())
    }

    /// The datagram. An invalid UID is left out, so that [`Self::decode`] rejects the result.
    pub fn encode(&self) -> Vec<u8> {
        let pod = if Self::is_valid_pod(&self.pod) { self.pod.as_bytes() } else { &[] };
        let mut bytes = [REQUEST_HEADER, &self.nonce, &[u8::from(self.probe)], pod].concat();
        bytes.resize(REQUEST_LEN, 0);
        bytes
    }

    /// Accepts exactly what [`Self::encode`] makes of a valid request.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let parse = || {
            let (nonce, rest) = bytes.strip_prefix(REQUEST_HEADER)?.split_first_chunk()?;
            let (probe, rest) = rest.split_first()?;
            let pod = str::from_utf8(rest).ok()?.trim_end_matches('\0');
            let valid = bytes.len() == REQUEST_LEN && *probe <= 1 && Self::is_valid_pod(pod);
            valid.then(|| Self { nonce: *nonce, pod: pod.to_owned(), probe: *probe == 1 })
        };
        parse().ok_or(DecodeError::Malformed)
    }
}

/// The daemon's answer. The default permits nothing, and is the answer to a probe.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Answer {
    /// How long the container may run, counted from when the guard sent its request.
    pub valid_for: Duration,
    /// How long before the end of the permit the application gets SIGTERM.
    pub notice: Duration,
}

impl Answer {
    /// The datagram that answers the datagram `request`. `sign` makes an Ed25519 signature.
    ///
    /// Durations are rounded down to milliseconds, and limited to 49 days.
    pub fn encode(&self, request: &[u8], sign: impl FnOnce(&[u8]) -> [u8; 64]) -> Vec<u8> {
        let millis =
            |duration: Duration| u32::try_from(duration.as_millis()).unwrap_or(u32::MAX).to_be_bytes();
        let nonce = nonce_of(request).unwrap_or(&[0; 16]);
        let mut bytes = [ANSWER_HEADER, nonce, &millis(self.valid_for), &millis(self.notice)].concat();
        bytes.extend(sign(&[request, &bytes].concat()));
        bytes
    }

    /// Verifies that the owner of the public `key` answered the datagram `request` with `bytes`.
    ///
    /// The nonce is compared first, so it is cheap to try each outstanding request.
    pub fn decode(bytes: &[u8], request: &[u8], key: &[u8; 32]) -> Result<Self, DecodeError> {
        let (body, signature) = bytes.split_last_chunk().ok_or(DecodeError::Malformed)?;
        let fields = body.strip_prefix(ANSWER_HEADER).and_then(<[u8]>::split_first_chunk);
        let (nonce, durations) = fields.ok_or(DecodeError::Malformed)?;
        let (&[valid_for, notice], []) = durations.as_chunks() else {
            return Err(DecodeError::Malformed);
        };
        if nonce_of(request) != Some(nonce) {
            return Err(DecodeError::OtherRequest);
        }
        PublicKey::new(*key)
            .verify([request, body].concat(), &Signature::new(*signature))
            .map_err(|_| DecodeError::Signature)?;
        let duration = |millis| Duration::from_millis(u32::from_be_bytes(millis).into());
        Ok(Self { valid_for: duration(valid_for), notice: duration(notice) })
    }
}

/// Where else to ask, if the Service does not route to the active replica. It permits nothing, so it is not signed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Referral {
    /// The pod IPs of the daemon's replicas. Only the first four are sent.
    pub replicas: Vec<IpAddr>,
}

impl Referral {
    /// The datagram that replies to the datagram `request`.
    pub fn encode(&self, request: &[u8]) -> Vec<u8> {
        let mut bytes = [REFERRAL_HEADER, nonce_of(request).unwrap_or(&[0; 16])].concat();
        bytes.extend(self.replicas.iter().take(MAX_REPLICAS).flat_map(|ip| match ip {
            IpAddr::V4(ip) => ip.to_ipv6_mapped().octets(),
            IpAddr::V6(ip) => ip.octets(),
        }));
        bytes
    }

    /// Accepts only a reply to the datagram `request`, with at least one address.
    pub fn decode(bytes: &[u8], request: &[u8]) -> Result<Self, DecodeError> {
        let fields = bytes.strip_prefix(REFERRAL_HEADER).map(<[u8]>::as_chunks::<16>);
        let Some(([nonce, replicas @ ..], [])) = fields else { return Err(DecodeError::Malformed) };
        if !(1..=MAX_REPLICAS).contains(&replicas.len()) {
            return Err(DecodeError::Malformed);
        }
        if nonce_of(request) != Some(nonce) {
            return Err(DecodeError::OtherRequest);
        }
        Ok(Self { replicas: replicas.iter().map(|ip| IpAddr::from(*ip).to_canonical()).collect() })
    }
}

fn nonce_of(request: &[u8]) -> Option<&[u8; 16]> {
    request.strip_prefix(REQUEST_HEADER)?.first_chunk()
}
