//! The commands that messages end with. Each stands last, after a colon, with real names and without a context, which
//! only the command line knows.

use std::fmt;

use flagship_types::{Callsign, MemberName};
use serde_json::{Value, json};

/// Where `flagship pki` puts a Secret unless it is told otherwise.
const USUAL_NAMESPACE: &str = "kube-vip-multi-cluster-system";

/// A command, and when to run it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Advice {
    pub description: String,
    pub command: String,
}

impl Advice {
    pub(crate) fn new(description: impl Into<String>, command: String) -> Self {
        Self { description: description.into(), command }
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.description, self.command)
    }
}

/// Commands about one member.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Commands<'a> {
    /// The name of its MultiCluster.
    pub object: &'a str,
    pub member: &'a MemberName,
    pub namespace: &'a str,
    /// Where the daemon and its Secret are, if that is known.
    pub daemon_namespace: Option<&'a str>,
}

impl Commands<'_> {
    pub(crate) fn check(&self) -> String {
        format!("flagship check -n {}", self.namespace)
    }

    pub(crate) fn delete(&self) -> String {
        format!("kubectl delete multicluster {} --namespace {}", self.object, self.namespace)
    }

    /// Sets these fields of the spec.
    pub(crate) fn patch(&self, spec: &Value) -> String {
        let Self { object, namespace, .. } = self;
        let patch = word(&json!({"spec": spec}).to_string());
        format!("kubectl patch multicluster {object} --namespace {namespace} --type=merge --patch {patch}")
    }

    /// A sentence that gets the member its first certificate. A Secret that is there is another fleet's, and stays.
    pub(crate) fn certify(&self, callsign: &Callsign) -> Advice {
        self.issue(callsign, "create --save-config")
    }

    /// A sentence that replaces the member's certificate.
    pub(crate) fn certify_anew(&self, callsign: &Callsign) -> Advice {
        self.issue(callsign, "apply")
    }

    /// Never `pki init`: a second authority splits the fleet.
    fn issue(&self, callsign: &Callsign, verb: &str) -> Advice {
        let (member, fleet) = (self.member, word(callsign.as_str()));
        let namespace = self.daemon_namespace.filter(|namespace| *namespace != USUAL_NAMESPACE);
        let namespace = namespace.map(|name| format!(" --namespace {}", word(name))).unwrap_or_default();
        if callsign.is_scoped() {
            return Advice::new(
                "If cert-manager or SPIRE issues your certificates, fix the certificate there; otherwise \
                 issue one from the CA that the other clusters use (expected in the directory pki-clusters)",
                format!(
                    "flagship pki add-cluster --cluster {member} --out pki-clusters --force{namespace} && \
                 kubectl apply -f pki-clusters/{member}/secret.yaml"
                ),
            );
        }
        Advice::new(
            format!(
                "If cert-manager or SPIRE issues your certificates, fix the certificate there; otherwise \
                 issue one from the CA that the other members use (expected in the directory pki; if the \
                 daemon runs outside a pod, copy pki/{member}/* to --tls-dir instead; a second fleet in \
                 one daemon needs its own --secret-name)"
            ),
            format!(
                "flagship pki add-member --fleet {fleet} --member {member} \
             --out pki --force{namespace} && kubectl {verb} -f pki/{member}/secret.yaml"
            ),
        )
    }
}

/// As one word of a shell.
pub(crate) fn word(text: &str) -> String {
    match !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c)) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}

/// Adds to a message so that a command stays last: before the sentence that has it.
pub(crate) fn add_remark(message: &mut String, remark: &str) {
    let command = [": kubectl ", ": flagship "].iter().filter_map(|start| message.find(start)).min();
    let at = command.map_or(message.len(), |command| message[..command].rfind(". ").unwrap_or(command));
    message.insert_str(at, remark);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_text_in_a_shell() {
        for text in ["plain", "", "it's", "$(echo)`echo`*\"\\"] {
            let line = format!("printf '[%s]' {}", word(text));
            let output = std::process::Command::new("sh").args(["-c", &line]).output().unwrap();
            assert_eq!(String::from_utf8(output.stdout).unwrap(), format!("[{text}]"));
        }
    }

    #[test]
    fn a_command_stays_last() {
        for (before, after) in
            [("bad", "bad; so"), ("bad. Mend it: kubectl x", "bad; so. Mend it: kubectl x")]
        {
            let mut message = before.to_owned();
            add_remark(&mut message, "; so");
            assert_eq!(message, after);
        }
    }
}
