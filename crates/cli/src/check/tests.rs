//! The tests of the checks, by topic, and the fleet that they share.

mod certificates;
mod dialling;
mod links;
mod objects;
mod report;

use flagship_k8s_api::MemberStatus;
use flagship_k8s_api::internal::{MultiCluster, MultiClusterSpec, MultiClusterStatus};
use flagship_payload::{SourceText, parse};

use super::objects::Located;
use super::report::{Finding, Level};
use crate::liveness::Renewal;

const PAYLOAD: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: x}\n";

fn member(name: &str, rank: i64) -> Located {
    let others: Vec<String> = if name == "newyork" { Vec::new() } else { vec!["172.18.100.105".into()] };
    let spec = MultiClusterSpec {
        callsign: Some("federation".into()),
        rank,
        port: 9990,
        ready: name == "newyork",
        service_address: Some(format!("172.18.100.{}", 100 + rank)),
        fleet: others,
        payload: Some(PAYLOAD.into()),
        ..MultiClusterSpec::default()
    };
    let mut object = MultiCluster::new(name, spec);
    let leading = name == "sheffield";
    let seen = ["newyork", "sheffield"].into_iter().filter(|other| *other != name);
    let members = seen.map(|other| MemberStatus {
        name: other.into(),
        state: "Alive".into(),
        ..MemberStatus::default()
    });
    let members = members.collect();
    object.status = Some(MultiClusterStatus { leading, members, ..MultiClusterStatus::default() });
    let payload = parse(&[SourceText { origin: "spec.payload".into(), text: PAYLOAD.into() }])
        .map_err(|e| e.to_string());
    Located {
        fleet: object.fleet(),
        context: name.into(),
        name: name.into(),
        namespace: "default".into(),
        object,
        payload,
        renewal: Renewal::Recent,
        workloads: crate::workloads::Workloads::default(),
        account: None,
        lease_namespace: None,
        cluster: format!("kubectl --context {name}"),
    }
}

pub(super) fn fleet() -> Vec<Located> {
    vec![member("newyork", 5), member("sheffield", 10)]
}

pub(super) fn worst(findings: &[Finding]) -> Vec<(Level, &str)> {
    for finding in findings.iter().filter(|finding| finding.level != Level::Ok) {
        assert!(finding.hint.as_ref().is_some_and(|hint| !hint.is_empty()), "no hint: {finding:?}");
    }
    let bad = findings.iter().filter(|finding| finding.level != Level::Ok);
    bad.map(|finding| (finding.level, finding.message.as_str())).collect()
}

fn issue(dir: &std::path::Path, callsign: &str, members: &[&str]) {
    use flagship_pki::{Authority, SecretSettings, Validity, init};
    let now = std::time::SystemTime::now();
    let callsign = flagship_types::Callsign::new(callsign).unwrap();
    let authority =
        Authority::create(flagship_types::TrustDomain::default(), callsign, Validity::AUTHORITY, now)
            .unwrap();
    let members: Vec<_> = members.iter().map(|name| flagship_types::MemberName::new(name).unwrap()).collect();
    init(&authority, &members, Validity::MEMBER, &SecretSettings::default(), dir, false).unwrap();
}
