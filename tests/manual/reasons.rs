//! `flagship check` points to the heading of a condition's reason, so every reason needs one. So does every alert.
//!
//! Reasons are plain strings. So that a new one cannot slip by, every string in the controller that looks like one counts
//! as one, unless it is the reason of an Event or is listed here.

use std::collections::BTreeSet;

use pulldown_cmark::HeadingLevel;
use regex::Regex;

use crate::page::Page;
use crate::tree;

/// Files of other crates that hand reasons to the controller.
const ALSO: [&str; 1] = ["crates/payload/src/preflight/hindrance.rs"];
/// How the names of files end that hold only tests, Events, stored states, or objects of Kubernetes.
const OTHER_FILES: [&str; 6] = [
    "tests.rs",
    "fixtures.rs",
    "api/happenings.rs",
    "api/namespace.rs",
    "fencing/policy.rs",
    "serving/ledger.rs",
];
/// Words of Kubernetes, two Events, a reason for hooks, and a hindrance that is only ever a warning.
const OTHER_WORDS: &[&str] = &[
    "Cluster",
    "ClusterRole",
    "ClusterRoleBinding",
    "DaemonSet",
    "ExitCode",
    "HandoverFailed",
    "OrderAccepted",
    "ReplicaSet",
    "StatefulSet",
    "MutatingWebhookConfiguration",
    "Namespaced",
    "Role",
    "RoleBinding",
    "Success",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionPolicyBinding",
    "ValidatingWebhookConfiguration",
    "ClusterIP",
    "LoadBalancer",
    "Local",
    "NodePort",
    "PersistentVolume",
    "Namespace",
    "Pod",
    "ResourceQuota",
    "Service",
    "StorageClass",
    "Resumed",
    "NoRoom",
    "Ignore",
    "Image",
    "Insufficient",
    "True",
    "Unschedulable",
    "Failed",
    "Succeeded",
];

#[test]
fn every_reason_has_its_heading_and_no_heading_is_stale() {
    let page = Page::read("docs/troubleshooting.md");
    let mut explained = BTreeSet::new();
    for (_, reason) in page.headings.into_iter().filter(|(level, _)| *level == HeadingLevel::H3) {
        assert!(explained.insert(reason.clone()), "{reason} has two headings");
    }
    let written = &reasons() | &alerts();
    let (missing, stale) = (&written - &explained, &explained - &written);
    assert!(
        missing.is_empty() && stale.is_empty(),
        "to explain in docs/troubleshooting.md, or to list in OTHER_WORDS: {missing:?}; not in the code: {stale:?}"
    );
}

fn alerts() -> BTreeSet<String> {
    let rules = tree::source("deploy/observability/rules.yaml".as_ref());
    let name = |rule: &str| {
        let name = rule.lines().next().expect("a name");
        let runbook = format!("runbook: docs/troubleshooting.md#{}\n", name.to_lowercase());
        assert!(rule.contains(&runbook), "{name} lacks the annotation {runbook}");
        name.to_owned()
    };
    rules.split("- alert: ").skip(1).map(name).collect()
}

fn reasons() -> BTreeSet<String> {
    let word = Regex::new(r#"(?<event>::(?:normal|warning)\(\s*)?"(?<word>[A-Z][a-z][A-Za-z0-9]*)""#)
        .expect("a valid expression");
    let mut files = tree::files("crates/controller/src");
    files.retain(|file| !OTHER_FILES.iter().any(|end| file.to_string_lossy().ends_with(end)));
    files.extend(ALSO.map(Into::into));
    let code: String = files.iter().map(|file| tree::source(file)).collect();
    word.captures_iter(&code)
        .filter(|found| found.name("event").is_none() && !OTHER_WORDS.contains(&&found["word"]))
        .map(|found| found["word"].to_owned())
        .collect()
}
