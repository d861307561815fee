//! The API server's rules for names, labels and annotations.

use serde_json::Value;

use super::schema::{Findings, join};

/// The form of a kind's names.
#[derive(Debug, Clone, Copy)]
pub(super) enum Name {
    /// A DNS subdomain of at most this length.
    Subdomain(usize),
    Label,
    /// RBAC kinds allow anything that fits into a URL path.
    PathSegment,
}

impl Name {
    pub(super) const USUAL: Self = Self::Subdomain(253);

    pub(super) fn check(self, name: &str, path: &str, findings: &mut Findings) {
        let (is_valid, form) = match self {
            Self::Subdomain(most) => (
                name.len() <= most && is_subdomain(name),
                format!("at most {most} lower-case letters, digits, hyphens and dots"),
            ),
            Self::Label => (
                name.len() <= 63 && is_label(name),
                "at most 63 lower-case letters, digits and hyphens".into(),
            ),
            Self::PathSegment => (!name.contains(['/', '%']), "a name without / and %".into()),
        };
        if !is_valid {
            findings.add(
                path,
                format!("is not a valid name: use {form}, starting and ending with a letter or digit"),
            );
        }
    }
}

/// Checks the `metadata` of a whole object.
pub(super) fn check(metadata: &Value, name: Name, findings: &mut Findings) {
    name.check(metadata["name"].as_str().unwrap_or_default(), "metadata.name", findings);
    if let Some(namespace) = metadata["namespace"].as_str().filter(|namespace| !namespace.is_empty()) {
        Name::Label.check(namespace, "metadata.namespace", findings);
    }
    check_labels_and_annotations(metadata, "metadata", findings);
}

pub(super) fn check_labels_and_annotations(metadata: &Value, path: &str, findings: &mut Findings) {
    const WORD: &str =
        "at most 63 letters, digits, `-`, `_` and `.`, starting and ending with a letter or digit";
    for field in ["labels", "annotations"] {
        let is_label = field == "labels";
        for (key, value) in metadata[field].as_object().into_iter().flatten() {
            let path = || join(&format!("{path}.{field}"), key);
            if !is_key(&if is_label { key.clone() } else { key.to_lowercase() }) {
                findings.add(
                    path(),
                    format!("is not a valid key: use {WORD}, with the optional prefix `DOMAIN/`"),
                );
            } else if is_label && value.as_str().is_some_and(|value| !value.is_empty() && !is_word(value)) {
                findings.add(path(), format!("is not a valid label value: use {WORD}"));
            }
        }
    }
}

fn is_key(key: &str) -> bool {
    match key.split_once('/') {
        Some((prefix, name)) => prefix.len() <= 253 && is_subdomain(prefix) && is_word(name),
        None => is_word(key),
    }
}

fn is_word(text: &str) -> bool {
    text.len() <= 63 && consists_of(text, |c| c.is_ascii_alphanumeric(), "-_.")
}

fn is_subdomain(text: &str) -> bool {
    text.split('.').all(is_label)
}

fn is_label(text: &str) -> bool {
    consists_of(text, |c| c.is_ascii_lowercase() || c.is_ascii_digit(), "-")
}

fn consists_of(text: &str, anywhere: fn(char) -> bool, inside: &str) -> bool {
    text.starts_with(anywhere)
        && text.ends_with(anywhere)
        && text.chars().all(|c| anywhere(c) || inside.contains(c))
}
