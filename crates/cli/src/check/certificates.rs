//! The certificates of the members: from a directory or from the Secrets that the daemons mount.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flagship_pki::{CertificateReport, SecretSettings, is_issued_by, read_authorities, show};
use flagship_types::{Callsign, ClusterIdentity, MemberIdentity, MemberName, TlsNames, TrustDomain};
use futures::{StreamExt as _, stream};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Secret, Volume};
use kube::{Api, ResourceExt};

use super::objects::Located;
use super::report::{Finding, Topic};
use crate::bounded::REQUESTS;
use crate::cluster::{Cluster, ClusterError};
use crate::hints::{anchor, quoted};

const CA: &str = TlsNames::SECRET.authorities;
const CERTIFICATE: &str = TlsNames::SECRET.certificate;
const KEY: &str = TlsNames::SECRET.key;
/// As deep as `--tls-dir` may be: DIR, CALLSIGN, MEMBER.
const MAX_DEPTH: usize = 3;

/// One member's certificate, key and authorities.
pub(crate) struct Material {
    /// Where it comes from, for people.
    pub(crate) origin: String,
    /// The Secret it is in; `None`: from a directory.
    pub(crate) secret: Option<Place>,
    /// What to do if it is bad, where another issuer than `flagship pki` keeps it.
    advice: Option<String>,
    pub(crate) authorities: Vec<u8>,
    pub(crate) certificate: Vec<u8>,
    pub(crate) key: Vec<u8>,
    pub(crate) reports: Vec<CertificateReport>,
    /// When the reports were made.
    read_at: Timestamp,
}

/// Where a Secret is.
pub(crate) struct Place {
    pub(crate) context: String,
    /// How a command for its cluster begins.
    pub(crate) kubectl: String,
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl Material {
    /// Whether one of its identities is this member's.
    pub(crate) fn is_for(&self, callsign: &str, member: &str) -> bool {
        names_member(self.uris(), callsign, member)
    }

    pub(crate) fn cluster(&self) -> Option<ClusterIdentity> {
        ClusterIdentity::among(self.uris().iter().map(String::as_str))
    }

    /// The fleets of all its identities.
    pub(crate) fn fleets(&self) -> impl Iterator<Item = Callsign> {
        self.uris().iter().filter_map(|uri| Some(uri.parse::<MemberIdentity>().ok()?.callsign))
    }

    fn uris(&self) -> &[String] {
        let leaf = self.reports.iter().find(|report| !report.is_authority);
        leaf.map(|leaf| leaf.uris.as_slice()).unwrap_or_default()
    }

    fn identity(&self) -> Option<&MemberIdentity> {
        self.reports.iter().find(|report| !report.is_authority)?.identity.as_ref()
    }

    /// Fleet, trust domain and name of its first member, or else of its cluster.
    fn holder(&self) -> Option<(&str, TrustDomain, MemberName)> {
        let member =
            self.identity().map(|id| (id.callsign.as_str(), id.trust_domain.clone(), id.member.clone()));
        member.or_else(|| self.cluster().map(|cluster| (ALL_SCOPED, cluster.trust_domain, cluster.name)))
    }

    fn fleet(&self) -> Option<&str> {
        Some(self.holder()?.0)
    }

    fn trusts(&self, other: &Self) -> bool {
        is_issued_by(&other.certificate, &self.authorities)
    }
}

/// In place of a callsign, for certificates that are valid in all scoped fleets.
const ALL_SCOPED: &str = "*/*";
/// Where the manual keeps the CA of the clusters.
const CLUSTERS_CA: &str = "pki-clusters";

/// Whether it is a fleet of cluster identities.
pub(crate) fn is_scoped(callsign: &str) -> bool {
    callsign.contains('/')
}

/// Whether the URIs of a certificate make it this member's.
pub(crate) fn names_member(uris: &[String], callsign: &str, member: &str) -> bool {
    if is_scoped(callsign) {
        let cluster = ClusterIdentity::among(uris.iter().map(String::as_str));
        return cluster.is_some_and(|cluster| cluster.name.as_str() == member);
    }
    // Most URIs are of other members, and need not be parsed.
    let uris = uris.iter().filter(|uri| uri.ends_with(member));
    uris.filter_map(|uri| uri.parse::<MemberIdentity>().ok())
        .any(|identity| identity.callsign.as_str() == callsign && identity.member.as_str() == member)
}

/// Where the CA for this fleet is taken to be.
fn ca_directory<'a>(callsign: &str, pki: &'a Path) -> &'a Path {
    let is_for_clusters = || matches!(flagship_pki::ClusterAuthority::open(pki), Ok(Some(_)));
    if is_scoped(callsign) && !is_for_clusters() { Path::new(CLUSTERS_CA) } else { pki }
}

/// Everything below a directory, as `flagship pki init` writes it or `--tls-dir` holds it.
pub(crate) fn from_directory(dir: &Path) -> (Vec<Material>, Vec<Finding>) {
    let (mut found, mut findings) = (Vec::new(), Vec::new());
    let read_at = Timestamp::now();
    for dir in pair_directories(dir) {
        let origin = dir.display().to_string();
        let read = |name: &str| std::fs::read(dir.join(name));
        let names = TlsNames::find(|name| dir.join(name).exists());
        let advice = names.advice().map(str::to_owned);
        let loaded = (|| {
            let (authorities, certificate, key) =
                (read_authorities(&dir, names)?, read(names.certificate)?, read(names.key)?);
            Ok::<_, std::io::Error>((authorities, certificate, key))
        })();
        match (loaded, show(&dir, read_at)) {
            (Ok((authorities, certificate, key)), Ok(reports)) => {
                found.push(Material {
                    origin,
                    secret: None,
                    advice,
                    authorities,
                    certificate,
                    key,
                    reports,
                    read_at,
                });
            }
            (Err(error), _) => findings.push(unreadable(&origin, &error.to_string())),
            (_, Err(error)) => findings.push(unreadable(&origin, &error.to_string())),
        }
    }
    if found.is_empty() && findings.is_empty() {
        let message =
            format!("{}: no {CERTIFICATE} found in this directory or its subdirectories", dir.display());
        findings.push(Finding::fail(Topic::Certificates, message, MAKE));
    }
    (found, findings)
}

/// Never `pki init`: a second authority makes a second fleet, and that a second payload.
const MAKE: &str = "use the certificates from the directory that holds the fleet's ca.key (docs/troubleshooting.md#nocertificate)";

/// Where the fleet's authority is taken to be: in the directory given if it has one, else where the manual puts it.
pub(crate) fn authority_directory(given: Option<&Path>) -> &Path {
    given.filter(|dir| dir.join("ca.key").is_file()).unwrap_or(Path::new("pki"))
}

fn unreadable(origin: &str, why: &str) -> Finding {
    Finding::fail(
        Topic::Certificates,
        format!("{origin}: {why}"),
        format!("it must contain {CA}, {CERTIFICATE} and {KEY}; {MAKE}"),
    )
}

fn pair_directories(root: &Path) -> Vec<PathBuf> {
    let mut level = vec![root.to_owned()];
    let mut found = Vec::new();
    for _ in 0..MAX_DEPTH {
        let mut below = Vec::new();
        for dir in level {
            if TlsNames::ALL.iter().any(|names| dir.join(names.certificate).is_file()) {
                found.push(dir.clone());
            }
            let entries = std::fs::read_dir(&dir).into_iter().flatten().flatten();
            below.extend(entries.map(|entry| entry.path()).filter(|path| path.is_dir() && !is_hidden(path)));
        }
        below.sort();
        level = below;
    }
    found
}

/// A mounted Secret keeps its versions in directories that begin with dots.
fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.'))
}

/// The Secret of one cluster, looked for in the namespaces given; `None` if it is in none of them.
pub(crate) async fn from_secret(
    cluster: &Cluster,
    namespaces: &BTreeSet<&str>,
    name: &str,
) -> Result<Option<Material>, Finding> {
    let mut reads = Vec::new();
    for namespace in namespaces {
        let api: Api<Secret> = Api::namespaced(cluster.client.clone(), namespace);
        reads.push(async move { (namespace, cluster.call(api.get_opt(name)).await) });
    }
    let mut reads = stream::iter(reads).buffered(REQUESTS);
    while let Some((namespace, secret)) = reads.next().await {
        let secret = secret.map_err(|error| not_allowed(cluster, namespace, name, &error))?;
        if let Some(secret) = secret {
            return read_secret(cluster, namespace, name, secret).map(Some);
        }
    }
    Ok(None)
}

/// Whether the daemon of this account, `NAMESPACE:NAME`, mounts no Secret: a sidecar or a driver brings its certificates.
/// That it runs would not tell, as it keeps those of a Secret that was deleted.
pub(crate) async fn needs_no_secret(cluster: &Cluster, account: &str) -> bool {
    let is_secret = |volume: &Volume| {
        let mut sources = volume.projected.iter().flat_map(|projected| projected.sources.iter().flatten());
        volume.secret.is_some() || sources.any(|source| source.secret.is_some())
    };
    let daemon = super::daemon::pod(cluster, account).await;
    daemon.and_then(|pod| pod.volumes).is_some_and(|volumes| !volumes.iter().any(is_secret))
}

fn not_allowed(cluster: &Cluster, namespace: &str, name: &str, error: &ClusterError) -> Finding {
    let message = format!("{}: cannot read Secret {namespace}/{name}: {error}", cluster.context);
    Finding::warn(Topic::Certificates, message, "pass the certificates with --tls-dir DIR")
}

fn read_secret(cluster: &Cluster, namespace: &str, name: &str, secret: Secret) -> Result<Material, Finding> {
    let origin = format!("{}: Secret {namespace}/{name}", cluster.context);
    let advice = secret.annotations().get("cert-manager.io/certificate-name").map(|name| {
        format!(
            "cert-manager issues it, so check its Certificate: {} -n {namespace} describe certificate {}",
            cluster.kubectl,
            quoted(name)
        )
    });
    let mut data = secret.data.unwrap_or_default();
    let also = data.remove(TlsNames::ALSO_TRUSTED).unwrap_or_default().0;
    let mut take = |key: &str| {
        data.remove(key)
            .map(|value| value.0)
            .ok_or_else(|| unreadable(&origin, &format!("the key {key} is missing")))
    };
    let (authorities, certificate, key) = (take(CA)?, take(CERTIFICATE)?, take(KEY)?);
    let read_at = Timestamp::now();
    let reports =
        describe(&authorities, &also, &certificate, read_at).map_err(|error| unreadable(&origin, &error))?;
    let authorities = [authorities, also].join(&b'\n');
    let place = Place {
        context: cluster.context.clone(),
        kubectl: cluster.kubectl.clone(),
        namespace: namespace.into(),
        name: name.into(),
    };
    Ok(Material { origin, secret: Some(place), advice, authorities, certificate, key, reports, read_at })
}

/// The same report as for files. The key stays in memory; whether it fits is seen when it is used.
fn describe(
    authorities: &[u8],
    also: &[u8],
    certificate: &[u8],
    now: Timestamp,
) -> Result<Vec<CertificateReport>, String> {
    let dir = tempfile::tempdir().map_err(|error| error.to_string())?;
    for (name, content) in [(CA, authorities), (TlsNames::ALSO_TRUSTED, also), (CERTIFICATE, certificate)] {
        std::fs::write(dir.path().join(name), content).map_err(|error| error.to_string())?;
    }
    show(dir.path(), now).map_err(|error| error.to_string())
}

/// Everything about all certificates found, and about members without one where one is `expected`.
pub(crate) fn check(
    materials: &[Material],
    objects: &[Located],
    expected: impl Fn(&Located) -> bool,
    pki: &Path,
) -> Vec<Finding> {
    let mut findings: Vec<Finding> = materials.iter().flat_map(|material| judge(material, pki)).collect();
    // A cluster has one certificate for all its scoped fleets.
    let mut clusters = BTreeSet::new();
    for object in objects {
        if is_scoped(object.callsign())
            && (object.object.member_name().is_none() || !clusters.insert((&object.context, &object.name)))
        {
            continue;
        }
        let has = materials.iter().any(|material| {
            let near = material.secret.as_ref().is_none_or(|place| place.context == object.context);
            near && material.is_for(object.callsign(), &object.name)
        });
        if !has && expected(object) {
            findings.push(missing(object, materials, pki));
        }
    }
    findings.extend(trust_domains(materials));
    findings.extend(authorities(materials, objects, pki));
    findings
}

fn missing(object: &Located, materials: &[Material], pki: &Path) -> Finding {
    let (member, callsign, context) = (&object.name, object.callsign(), &object.context);
    if is_scoped(callsign) {
        let pki = ca_directory(callsign, pki);
        let hint = format!(
            "issue and apply one: {} && {}",
            issue(callsign, member, pki),
            put(&object.cluster, "apply", member, pki)
        );
        return Finding::fail(
            Topic::Certificates,
            format!("{context}: no certificate found for cluster {member}"),
            hint,
        );
    }
    let message = format!("{context}: no certificate found for member {member} of fleet {callsign}");
    let is_here =
        |material: &&Material| material.secret.as_ref().is_some_and(|place| place.context == *context);
    // The Secret that is there may be what another member lives on: it is not to be replaced.
    let hint = match materials.iter().filter(is_here).find_map(Material::identity) {
        Some(other) => {
            let reason = if other.callsign.as_str() == callsign { "WrongCluster" } else { "WrongCallsign" };
            format!(
                "the existing Secret is for member {} of fleet {}, which may still need it; do not overwrite it: {}",
                other.member,
                other.callsign,
                anchor(reason)
            )
        }
        None => format!(
            "issue and apply one: {} && {}",
            issue(callsign, member, pki),
            put(&object.cluster, "create --save-config", member, pki)
        ),
    };
    Finding::fail(Topic::Certificates, message, hint)
}

fn judge(material: &Material, pki: &Path) -> Vec<Finding> {
    let mut findings = Vec::new();
    let now = material.read_at;
    for report in &material.reports {
        for (index, warning) in report.warnings.iter().enumerate() {
            let message = format!("{}: {warning}", material.origin);
            let expires_later = index == 0 && report.is_due_for_renewal(now);
            let hint = match report.is_authority && material.advice.is_none() {
                true => "replace the fleet's CA: docs/operations.md#replace-the-authority".into(),
                false => cluster_renewal(material, pki).unwrap_or_else(|| renewal(material, pki)),
            };
            findings.push(match expires_later {
                true => Finding::warn(Topic::Certificates, message, hint),
                false => Finding::fail(Topic::Certificates, message, hint),
            });
        }
    }
    if let Err(error) = super::links::key_fits(material) {
        let message = format!("{}: {KEY}: {error}", material.origin);
        findings.push(Finding::fail(Topic::Certificates, message, renewal(material, pki)));
    }
    if findings.is_empty()
        && let Some(leaf) = material.reports.iter().find(|report| !report.is_authority)
    {
        let identity = leaf
            .identity
            .as_ref()
            .map(|id| format!("member {} of fleet {}", id.member, id.callsign))
            .or_else(|| Some(format!("cluster {}", leaf.cluster()?.name)))
            .unwrap_or_default();
        findings.push(Finding::ok(
            Topic::Certificates,
            format!("{}: {identity}, {} left", material.origin, leaf.time_left(now)),
        ));
    }
    findings
}

fn issue(callsign: &str, member: &str, pki: &Path) -> String {
    let [fleet, member, pki] = [callsign, member, &pki.to_string_lossy()].map(quoted);
    match is_scoped(callsign) {
        true => format!("flagship pki add-cluster --cluster {member} --out {pki} --force"),
        false => format!("flagship pki add-member --fleet {fleet} --member {member} --out {pki} --force"),
    }
}

fn put(kubectl: &str, verb: &str, member: &str, pki: &Path) -> String {
    format!("{kubectl} {verb} -f {}", quoted(&pki.join(member).join("secret.yaml").to_string_lossy()))
}

/// For a cluster identity in a Secret. Unless a directory was given, the command finds the CA where `connect` keeps it.
fn cluster_renewal(material: &Material, pki: &Path) -> Option<String> {
    let (cluster, place) =
        material.cluster().zip(material.secret.as_ref()).filter(|_| material.advice.is_none())?;
    let dir =
        (pki != authority_directory(None)).then(|| format!(" --pki-dir {}", quoted(&pki.to_string_lossy())));
    let context = place.kubectl.trim_start_matches("kubectl");
    Some(format!(
        "renew it: flagship pki renew {} --apply --force{context}{}",
        cluster.name,
        dir.unwrap_or_default()
    ))
}

/// The commands that put a new certificate in the place of this one.
fn renewal(material: &Material, pki: &Path) -> String {
    if let Some(advice) = &material.advice {
        return advice.clone();
    }
    let Some((fleet, _, member)) = material.holder() else { return MAKE.into() };
    let (member, pki) = (member.as_str(), ca_directory(fleet, pki));
    let issue = issue(fleet, member, pki);
    let Some(Place { kubectl, namespace, name, .. }) = &material.secret else {
        return format!(
            "reissue it: {issue}; then copy the files in {} to that daemon's --tls-dir",
            pki.join(member).display()
        );
    };
    let usual = if is_scoped(fleet) { SecretSettings::for_cluster() } else { SecretSettings::default() };
    let is_usual = usual == SecretSettings { namespace: namespace.clone(), name: name.clone() };
    let place =
        if is_usual { String::new() } else { format!(" --namespace {namespace} --secret-name {name}") };
    format!("reissue and apply it: {issue}{place} && {}", put(kubectl, "apply", member, pki))
}

/// A shared root does not help members of two trust domains: they refuse each other after the handshake.
fn trust_domains(materials: &[Material]) -> impl Iterator<Item = Finding> {
    let holders = || materials.iter().filter_map(Material::holder);
    holders().filter_map(move |(fleet, domain, name)| {
        let (_, first_domain, first) = holders().find(|(other, ..)| *other == fleet)?;
        (first_domain != domain).then(|| {
            let message = format!(
                "{first} is in trust domain {first_domain} but {name} is in {domain}, so they reject each other"
            );
            Finding::fail(
                Topic::Certificates,
                message,
                "issue all certificates of a fleet in one trust domain",
            )
        })
    })
}

/// Members of one fleet must trust each other's authority, or no link is made. The leader's is the one to keep.
fn authorities(materials: &[Material], objects: &[Located], pki: &Path) -> Vec<Finding> {
    let leaders =
        || objects.iter().filter(|one| one.object.status.as_ref().is_some_and(|status| status.leading));
    let mut materials: Vec<&Material> =
        materials.iter().filter(|material| material.fleet().is_some()).collect();
    let leads = |one: &Material| leaders().any(|leader| one.is_for(leader.callsign(), &leader.name));
    materials.sort_by_cached_key(|one| (!leads(one), one.secret.is_none()));
    let at_hand = std::fs::read(pki.join(CA)).unwrap_or_default();
    let findings = materials.iter().enumerate().filter_map(|(at, one)| {
        let is_foreign =
            |other: &&&Material| other.fleet() == one.fleet() && !(other.trusts(one) && one.trusts(other));
        let kept = materials[..at].iter().find(is_foreign)?;
        if let Some((ahead, behind)) = [(kept, one), (one, kept)].into_iter().find(|(a, b)| a.trusts(b)) {
            let message = format!("{} does not trust the CA of {}", behind.origin, ahead.origin);
            let hint = "make every member trust both CAs first: docs/operations.md#replace-the-authority";
            return Some(Finding::fail(Topic::Certificates, message, hint));
        }
        let message = format!("{} and {} have no CA in common", kept.origin, one.origin);
        let hint = match one.advice.is_some() || is_issued_by(&kept.certificate, &at_hand) {
            _ if !leads(kept)
                || materials
                    .iter()
                    .any(|other| leads(other) && other.fleet() == one.fleet() && !is_foreign(&other)) =>
            {
                format!("choose which CA to keep: {}", anchor("ForeignAuthority"))
            }
            true => renewal(one, pki),
            false => format!(
                "reissue the certificate in {} with the CA that signed the leader's certificate. The local \
                 directory {} does not contain that CA, so find the directory that does; see {}",
                one.origin,
                pki.display(),
                anchor("ForeignAuthority")
            ),
        };
        Some(Finding::fail(Topic::Certificates, message, hint))
    });
    findings.collect()
}
