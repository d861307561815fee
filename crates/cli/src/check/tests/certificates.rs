//! Findings about certificates and CAs.

use super::{fleet, issue, worst};
use crate::check::certificates;
use crate::check::report::Level;

#[test]
fn certificates_that_flagship_made_are_fine() {
    let dir = tempfile::tempdir().unwrap();
    issue(dir.path(), "federation", &["newyork", "sheffield"]);
    let (materials, mut findings) = certificates::from_directory(dir.path());
    findings.extend(certificates::check(&materials, &fleet(), |_| true, "DIR".as_ref()));
    assert_eq!(worst(&findings), []);
    assert_eq!(findings.len(), 2);
    assert!(
        findings[0].message.contains("member newyork of fleet federation, 364 days left")
            || findings[0].message.contains("365 days left")
    );
}

#[test]
fn only_an_approaching_expiry_is_no_failure() {
    let dir = tempfile::tempdir().unwrap();
    issue(dir.path(), "federation", &["newyork"]);
    let (mut materials, _) = certificates::from_directory(dir.path());
    let leaf = materials[0].reports.iter_mut().find(|report| !report.is_authority).unwrap();
    leaf.not_before = jiff::Timestamp::UNIX_EPOCH;
    leaf.warnings = vec!["about its expiry".into(), "about its key".into()];
    let findings = certificates::check(&materials, &[], |_| false, dir.path());
    assert_eq!(findings.iter().map(|finding| finding.level).collect::<Vec<_>>(), [Level::Warn, Level::Fail]);
}

#[test]
fn a_certificate_that_runs_out_is_renewed_as_it_is_kept() {
    let dir = tempfile::tempdir().unwrap();
    issue(dir.path(), "federation", &["newyork"]);
    let (mut materials, _) = certificates::from_directory(dir.path());
    let warn = |materials: &mut Vec<certificates::Material>| {
        materials[0].reports.iter_mut().find(|report| !report.is_authority).unwrap().warnings =
            vec!["expires in 2 days".into()];
        certificates::check(materials, &[], |_| false, "DIR".as_ref()).remove(0).hint.unwrap()
    };
    let hint = warn(&mut materials);
    let issue = "flagship pki add-member --fleet federation --member newyork --out DIR --force";
    assert!(hint.starts_with(&format!("reissue it: {issue}; then copy the files in DIR/newyork")), "{hint}");
    materials[0].secret = Some(certificates::Place {
        context: "newyork".into(),
        kubectl: "kubectl --context newyork".into(),
        namespace: "system".into(),
        name: "blue".into(),
    });
    let apply = "&& kubectl --context newyork apply -f DIR/newyork/secret.yaml";
    assert_eq!(
        warn(&mut materials),
        format!("reissue and apply it: {issue} --namespace system --secret-name blue {apply}")
    );
}

#[test]
fn of_two_authorities_that_of_the_leader_is_kept() {
    let dir = tempfile::tempdir().unwrap();
    let (standbys, leaders) = (dir.path().join("1"), dir.path().join("2"));
    issue(&standbys, "federation", &["newyork"]);
    issue(&leaders, "federation", &["sheffield"]);
    let (materials, _) = certificates::from_directory(dir.path());
    let hint = |pki| certificates::check(&materials, &fleet(), |_| true, pki).pop().unwrap().hint.unwrap();
    assert!(hint(&leaders).contains("flagship pki add-member --fleet federation --member newyork "));
    assert!(!hint(&standbys).contains("add-member"), "that would change nothing");
    let mut split = fleet();
    split[0].object.status.as_mut().unwrap().leading = true;
    let hint = certificates::check(&materials, &split, |_| true, &standbys).pop().unwrap().hint.unwrap();
    assert!(hint.starts_with("choose which CA"), "{hint}");
}

#[test]
fn trust_in_one_direction_is_not_enough() {
    let dir = tempfile::tempdir().unwrap();
    let (old, new) = (dir.path().join("1"), dir.path().join("2"));
    issue(&old, "federation", &["newyork"]);
    issue(&new, "federation", &["sheffield"]);
    let check = || certificates::check(&certificates::from_directory(dir.path()).0, &fleet(), |_| true, &old);
    std::fs::copy(old.join("ca.crt"), new.join("sheffield/trust.crt")).unwrap();
    assert!(worst(&check())[0].1.contains("newyork does not trust the CA of"));
    std::fs::copy(new.join("ca.crt"), old.join("newyork/trust.crt")).unwrap();
    assert_eq!(worst(&check()), []);
}

#[test]
fn one_authority_does_not_join_two_trust_domains() {
    let dir = tempfile::tempdir().unwrap();
    issue(dir.path(), "federation", &["newyork", "sheffield"]);
    let (mut materials, _) = certificates::from_directory(dir.path());
    let leaf = materials[0].reports.iter_mut().find(|report| !report.is_authority).unwrap();
    leaf.identity = "spiffe://example.com/fleet/federation/member/newyork".parse().ok();
    let findings = certificates::check(&materials, &fleet(), |_| true, dir.path());
    assert!(worst(&findings)[0].1.starts_with("newyork is in trust domain example.com"));
}

#[test]
fn wrong_certificates_are_found() {
    let dir = tempfile::tempdir().unwrap();
    let (one, two) = (dir.path().join("1"), dir.path().join("2"));
    issue(&one, "federation", &["newyork"]);
    issue(&two, "federation", &["paris"]);
    std::fs::copy(one.join("newyork/tls.key"), two.join("paris/tls.key")).unwrap();
    let (materials, mut findings) = certificates::from_directory(dir.path());
    findings.extend(certificates::check(&materials, &fleet(), |_| true, "DIR".as_ref()));
    let bad = worst(&findings);
    let has = |said: &str| {
        assert!(bad.iter().any(|(level, m)| *level == Level::Fail && m.contains(said)), "{said}: {bad:?}");
    };
    has("no certificate found for member sheffield of fleet federation");
    has("have no CA in common");
    has("does not match the certificate");
    let (_, findings) = certificates::from_directory(&dir.path().join("nothing"));
    assert!(findings[0].hint.as_ref().unwrap().contains("the fleet's ca.key"));
    std::fs::write(one.join("newyork/tls.crt"), "garbage").unwrap();
    let (_, findings) = certificates::from_directory(&one);
    assert_eq!(findings[0].level, Level::Fail);
}
