//! What is in certificates, for people.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use flagship_types::{ClusterIdentity, MemberIdentity, TlsNames, format_duration};
use jiff::Timestamp;
use rcgen::{KeyPair, PublicKeyData};
use sha2::{Digest, Sha256};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::pem::{Pem, parse_x509_pem};
use x509_parser::public_key::PublicKey;

use crate::PkiError;
use crate::chain::{is_issued_by, leads_to};

/// Below this share of its life, in percent, a certificate should be renewed.
const RENEW_BELOW_PERCENT: i64 = 30;

const DAY: i64 = 86_400;

/// An authority with a life up to this is replaced by a machine. SPIRE signs with one until a sixth of it is left.
const SHORT_LIFE: i64 = 31 * DAY;

/// The largest certificate file that is read: some hundred authorities.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// One certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateReport {
    /// Where it was found.
    pub path: PathBuf,
    /// Its subject.
    pub subject: String,
    /// Who signed it.
    pub issuer: String,
    /// Its URI names; a member's identity among them.
    pub uris: Vec<String>,
    /// The member it is for, if it names one (the first, if several).
    pub identity: Option<MemberIdentity>,
    /// Whether it may sign others.
    pub is_authority: bool,
    /// Valid from.
    pub not_before: Timestamp,
    /// Valid until.
    pub not_after: Timestamp,
    /// SHA-256 of the certificate, as `AB:CD:…`.
    pub fingerprint: String,
    /// What to do about it; empty if all is well.
    pub warnings: Vec<String>,
}

impl CertificateReport {
    /// Of the first certificate in a PEM text, which has no path. `None` if there is none.
    pub fn of_pem(pem: &[u8], now: Timestamp) -> Option<Self> {
        let block =
            Pem::iter_from_buffer(pem).map_while(Result::ok).find(|block| block.label == "CERTIFICATE")?;
        Some(report(Path::new(""), &block.contents, &block.parse_x509().ok()?, now))
    }

    /// The cluster it is for, if it names exactly one.
    pub fn cluster(&self) -> Option<ClusterIdentity> {
        ClusterIdentity::among(self.uris.iter().map(String::as_str))
    }

    /// Whether it is still valid, but should be renewed soon. In a report made at `now`, the first warning then says so.
    pub fn is_due_for_renewal(&self, now: Timestamp) -> bool {
        let life = self.not_after.as_second() - self.not_before.as_second();
        let left = self.not_after.as_second() - now.as_second();
        let is_rotated = self.is_authority && life <= SHORT_LIFE;
        left > 0 && !is_rotated && left.saturating_mul(100) < life.saturating_mul(RENEW_BELOW_PERCENT)
    }

    /// How long it is still valid: whole days, and more exactly in the last two.
    pub fn time_left(&self, now: Timestamp) -> String {
        let left = self.not_after.as_second() - now.as_second();
        match (1..2 * DAY).contains(&left) {
            true => format_duration(Duration::from_secs(left.unsigned_abs())),
            false => format!("{} days", left.div_euclid(DAY)),
        }
    }
}

/// All authorities that a member with this directory trusts, as PEM.
pub fn read_authorities(dir: &Path, names: TlsNames) -> io::Result<Vec<u8>> {
    let own = fs::read(dir.join(names.authorities))?;
    match fs::read(dir.join(TlsNames::ALSO_TRUSTED)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(own),
        also => Ok([own, also?].join(&b'\n')),
    }
}

/// Reads a file of certificates, or a directory as `flagship pki init` writes it or `--tls-dir` holds it.
pub fn show(path: &Path, now: Timestamp) -> Result<Vec<CertificateReport>, PkiError> {
    let files = if path.is_dir() { certificate_files(path)? } else { vec![path.to_owned()] };
    if files.is_empty() {
        let problem = "contains neither ca.crt nor tls.crt. For an existing fleet, run: flagship pki add-member \
             --fleet CALLSIGN --member NAME --out DIR. For a new fleet, run: flagship pki init --fleet \
             CALLSIGN --member NAME --out DIR";
        return Err(PkiError::Malformed { path: path.to_owned(), problem: problem.into() });
    }
    let mut reports = Vec::new();
    for file in files {
        reports.extend(read(&file, now)?);
    }
    Ok(reports)
}

/// Authorities and certificates in the directory and up to two levels below.
fn certificate_files(dir: &Path) -> Result<Vec<PathBuf>, PkiError> {
    let mut found = Vec::new();
    let mut level = vec![dir.to_owned()];
    for _ in 0..3 {
        let mut below = Vec::new();
        for dir in level {
            let names = TlsNames::find(|name| dir.join(name).exists());
            let files =
                [names.authorities, names.certificate, TlsNames::ALSO_TRUSTED].map(|name| dir.join(name));
            found.extend(files.into_iter().filter(|file| file.is_file()));
            for entry in fs::read_dir(&dir).map_err(PkiError::io(&dir))?.flatten() {
                // A mounted Secret keeps its versions in directories that begin with two dots.
                if entry.path().is_dir() && !entry.file_name().to_string_lossy().starts_with('.') {
                    below.push(entry.path());
                }
            }
        }
        below.sort();
        level = below;
    }
    Ok(found)
}

fn read(path: &Path, now: Timestamp) -> Result<Vec<CertificateReport>, PkiError> {
    let malformed = |problem: String| PkiError::Malformed { path: path.to_owned(), problem };
    if fs::metadata(path).map_err(PkiError::io(path))?.len() > MAX_FILE_BYTES {
        return Err(malformed(format!(
            "too large for a certificate file (more than {MAX_FILE_BYTES} bytes)"
        )));
    }
    let text = fs::read_to_string(path).map_err(PkiError::io(path))?;
    let is_optional = path.ends_with(TlsNames::ALSO_TRUSTED);
    if is_optional && text.trim_ascii().is_empty() {
        return Ok(Vec::new());
    }
    let names = TlsNames::find(|name| path.with_file_name(name).exists());
    let is_bundle = is_optional || path.ends_with(names.authorities);
    let chain = fs::read(path.with_file_name(names.certificate)).ok().filter(|_| is_bundle);
    let blocks: Vec<Pem> = Pem::iter_from_buffer(text.as_bytes())
        .collect::<Result<_, _>>()
        .map_err(|e| malformed(format!("not valid PEM: {e}")))?;
    let mut reports = Vec::new();
    for block in blocks.iter().filter(|block| block.label == "CERTIFICATE") {
        let certificate =
            block.parse_x509().map_err(|e| malformed(format!("contains an invalid certificate: {e}")))?;
        let mut report = report(path, &block.contents, &certificate, now);
        // A bundle keeps authorities that have been replaced. Their age is nothing to this member.
        if report.is_authority && chain.as_ref().is_some_and(|chain| !leads_to(chain, &certificate)) {
            report.warnings.clear();
        }
        reports.push(report);
    }
    if reports.is_empty() {
        return Err(malformed("contains no certificate".into()));
    }
    if let Some(leaf) = reports.first_mut().filter(|leaf| !leaf.is_authority) {
        leaf.warnings.extend(neighbour_warnings(path, names, &text));
    }
    Ok(reports)
}

fn report(path: &Path, der: &[u8], certificate: &X509Certificate<'_>, now: Timestamp) -> CertificateReport {
    let time = |seconds: i64| Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX);
    let uris = uris(certificate);
    let mut report = CertificateReport {
        path: path.to_owned(),
        subject: certificate.subject().to_string(),
        issuer: certificate.issuer().to_string(),
        identity: uris.iter().find_map(|uri| uri.parse().ok()),
        uris,
        is_authority: certificate.is_ca(),
        not_before: time(certificate.validity().not_before.timestamp()),
        not_after: time(certificate.validity().not_after.timestamp()),
        fingerprint: fingerprint(der),
        warnings: Vec::new(),
    };
    report.warnings = validity_warnings(&report, now);
    if !report.is_authority {
        report.warnings.extend(leaf_warnings(&report, certificate));
    }
    report
}

fn validity_warnings(report: &CertificateReport, now: Timestamp) -> Vec<String> {
    let what = if report.is_authority { "CA" } else { "certificate" };
    let mut warnings = Vec::new();
    if report.not_after.as_second() <= now.as_second() {
        warnings.push(format!("the {what} expired at {}: issue a new one", report.not_after));
    } else if report.is_due_for_renewal(now) {
        warnings.push(format!("the {what} expires in {}: renew it", report.time_left(now)));
    }
    if report.not_before > now {
        warnings.push(format!(
            "the {what} is not valid before {}: check this machine's clock",
            report.not_before
        ));
    }
    warnings
}

fn leaf_warnings(report: &CertificateReport, certificate: &X509Certificate<'_>) -> Vec<String> {
    let mut warnings = Vec::new();
    if report.identity.is_none() && report.cluster().is_none() {
        warnings.push(
            "the certificate identifies no member or cluster: it needs a URI SAN \
             spiffe://<trust-domain>/fleet/<callsign>/member/<name>, or a single URI SAN \
             spiffe://<trust-domain>/cluster/<name>"
                .into(),
        );
    }
    if matches!(certificate.public_key().parsed(), Ok(PublicKey::RSA(_))) {
        warnings.push(
            "RSA keys are not supported: use an ECDSA P-256 key (cert-manager: privateKey.algorithm: ECDSA)"
                .into(),
        );
    }
    let usage = certificate.extended_key_usage().ok().flatten().map(|usage| usage.value.clone());
    if !usage.is_some_and(|usage| usage.any || usage.client_auth && usage.server_auth) {
        warnings.push("the certificate's extended key usage must include clientAuth and serverAuth".into());
    }
    warnings
}

/// What does not fit between a leaf and the files beside it.
fn neighbour_warnings(path: &Path, names: TlsNames, leaf: &str) -> Vec<String> {
    let mut warnings = Vec::new();
    let key_path = path.with_file_name(names.key);
    if let Ok(key) = fs::read_to_string(&key_path)
        && !key_matches(leaf, &key)
    {
        warnings.push(format!("the private key {} does not match the certificate", key_path.display()));
    }
    let ca_path = path.with_file_name(names.authorities);
    if let Ok(authorities) = read_authorities(&path.with_file_name(""), names)
        && !is_issued_by(leaf.as_bytes(), &authorities)
    {
        warnings.push(format!("the certificate is not signed by any CA in {}", ca_path.display()));
    }
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt;
        let open = fs::metadata(&key_path).is_ok_and(|meta| meta.permissions().mode() & 0o007 != 0);
        if open {
            warnings
                .push(format!("the private key {0} is world-readable: chmod 600 {0}", key_path.display()));
        }
    }
    warnings
}

/// The certificates in a text, each on its own.
pub(crate) fn split_pem(text: &str) -> impl Iterator<Item = String> {
    const END: &str = "-----END CERTIFICATE-----";
    text.split_inclusive(END)
        .filter(|part| part.ends_with(END))
        .map(|part| format!("{}\n", part.trim_start()))
}

/// Whether the first certificate in a text has this key.
pub(crate) fn key_matches(certificate: &str, key: &str) -> bool {
    let Ok((_, pem)) = parse_x509_pem(certificate.as_bytes()) else { return false };
    let (Ok(certificate), Ok(key)) = (pem.parse_x509(), KeyPair::from_pem(key)) else { return false };
    certificate.public_key().raw == key.subject_public_key_info()
}

pub(crate) fn uris(certificate: &X509Certificate<'_>) -> Vec<String> {
    let names = certificate.subject_alternative_name().ok().flatten();
    let names = names.map(|names| names.value.general_names.as_slice()).unwrap_or_default();
    let uri = |name: &GeneralName<'_>| match name {
        GeneralName::URI(uri) => Some((*uri).to_owned()),
        _ => None,
    };
    names.iter().filter_map(uri).collect()
}

fn fingerprint(der: &[u8]) -> String {
    let mut text = String::new();
    for byte in Sha256::digest(der) {
        if !text.is_empty() {
            text.push(':');
        }
        // Writing to a String cannot fail.
        let _ = write!(text, "{byte:02X}");
    }
    text
}
