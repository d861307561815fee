//! Commands in messages: finding them, and adding what they need to work where they are pasted.
//!
//! A message names a command bare, after a colon: `… until: flagship resume`. A daemon cannot know the reader's contexts, and
//! this way no sentence here has to.

use crate::args::ClusterArgs;

/// Verbs that are about one fleet, and those that are about all that they find.
const FLEET_VERBS: [&str; 9] =
    ["explain", "history", "switchover", "drill", "pause", "resume", "fleet", "apply", "database"];
const CLUSTER_VERBS: [&str; 5] = ["status", "check", "migrate", "drain", "undrain"];
/// Programs whose name begins a command.
const PROGRAMS: [&str; 4] = ["flagship ", "kubectl ", "helm ", "nc "];

/// Prefixes of the commands that daemons suggest without listing them in `status.remedies`: in history, warnings and
/// errors, and everywhere if the daemon is older. Messages also quote hooks, webhooks and people, whose words must not
/// pass for advice.
const OF_DAEMONS: &[&str] = &[
    "flagship check",
    "flagship crd",
    "flagship fleet ",
    "flagship pki ",
    "flagship resume",
    "flagship switchover -n ",
    "kubectl --namespace kube-vip-multi-cluster-system scale ",
    "kubectl apply --server-side ",
    "kubectl apply -f deploy/",
    "kubectl apply -f pki/",
    "kubectl create --save-config -f pki/",
    "kubectl create rolebinding kube-vip-multi-cluster-payloads ",
    "kubectl create secret generic ",
    "kubectl delete multicluster ",
    "kubectl delete pod ",
    "kubectl describe ",
    r#"kubectl patch --type=merge --patch '{"metadata":{"annotations":{"kube-vip.io/deletion":"keep"}}}' "#,
    r#"kubectl patch --type=merge --patch '{"metadata":{"finalizers":null}}' "#,
    "kubectl patch multicluster ",
];

/// A piece of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part<'a> {
    Prose(&'a str),
    Command(&'a str),
}

/// The whole message, in pieces. A command stands at its beginning or after a colon, and ends with its clause.
pub(crate) fn parts(message: &str) -> Vec<Part<'_>> {
    let mut parts = Vec::new();
    let mut rest = message;
    while let Some(start) = command_start(rest) {
        let (prose, from) = rest.split_at(start);
        let (command, after) = from.split_at(command_end(from));
        parts.extend([Part::Prose(prose), Part::Command(command)]);
        rest = after;
    }
    parts.push(Part::Prose(rest));
    parts
}

fn command_start(text: &str) -> Option<usize> {
    let mut places = std::iter::once(0).chain(text.match_indices(": ").map(|(at, _)| at + 2));
    places.find(|at| PROGRAMS.iter().any(|program| text[*at..].starts_with(program)))
}

fn command_end(text: &str) -> usize {
    let ends = |(at, c): &(usize, char)| match c {
        '\n' | ';' | ')' => true,
        ',' | '.' => text[at + 1..].chars().next().is_none_or(char::is_whitespace),
        ' ' => text[at + 1..].starts_with('('),
        _ => false,
    };
    unquoted(text).find(ends).map_or(text.len(), |(at, _)| at)
}

/// The characters that a shell gives their meaning, each with its place.
fn unquoted(text: &str) -> impl Iterator<Item = (usize, char)> {
    let (mut quote, mut escaped) = (None, false);
    text.char_indices().filter(move |&(_, c)| {
        match (quote, c) {
            _ if escaped => escaped = false,
            (None | Some('"'), '\\') => escaped = true,
            (None, '\'' | '"') => quote = Some(c),
            (None, _) => return true,
            (Some(open), _) => quote = (open != c).then_some(open),
        }
        false
    })
}

/// A command in pieces, each with the call of a program that is in it: `|` and `&&` part them.
fn calls(command: &str) -> impl Iterator<Item = (&str, &str)> {
    let joints = unquoted(command).filter(|(_, c)| matches!(c, '|' | '&')).map(|(at, _)| at + 1);
    joints.chain([command.len()]).scan(0, |from, to| {
        let piece = &command[std::mem::replace(from, to)..to];
        Some((piece, piece.trim_matches([' ', '|', '&'])))
    })
}

/// The message, with each call of a program changed.
fn change_calls(message: &str, change: impl Fn(&str) -> Option<String>) -> String {
    let changed = |(piece, call): (&str, &str)| {
        change(call).map_or_else(|| piece.into(), |new| piece.replacen(call, &new, 1))
    };
    let parts = parts(message).into_iter().map(|part| match part {
        Part::Prose(prose) => prose.to_owned(),
        Part::Command(command) => calls(command).map(changed).collect(),
    });
    parts.collect()
}

/// Somebody else's words: what would pass for a command in them has its program put in quotes.
pub(crate) fn as_text(words: &str) -> String {
    as_text_but(words, |_| false)
}

fn as_text_but(mut rest: &str, is_ours: impl Fn(&str) -> bool) -> String {
    let mut text = String::new();
    while let Some(start) = command_start(rest) {
        let (prose, from) = rest.split_at(start);
        let (end, quote) = match command_end(from) {
            end if is_ours(&from[..end]) => (end, ""),
            _ => (from.find(' ').unwrap_or(from.len()), "\""),
        };
        text.extend([prose, quote, &from[..end], quote]);
        rest = &from[end..];
    }
    text + rest
}

fn is_a_daemons(command: &str, declared: &[String]) -> bool {
    let is_known = |call: &str| call.is_empty() || OF_DAEMONS.iter().any(|known| call.starts_with(known));
    let is_advice =
        declared.iter().any(|one| one == command) || calls(command).all(|(_, call)| is_known(call));
    is_advice && !command.contains(['$', '`', '<', '>'])
}

fn has_flag(call: &str, flags: &[&str]) -> bool {
    call.split([' ', '=']).any(|word| flags.contains(&word))
}

/// What a daemon wrote, with its `kubectl` commands aimed at its cluster. `kubectl` is how they begin there, and
/// `declared` are the commands in its `status.remedies`.
pub(crate) fn for_cluster(message: &str, kubectl: &str, declared: &[String]) -> String {
    let text = as_text_but(message, |command| is_a_daemons(command, declared));
    change_calls(&text, |call| match call.strip_prefix("kubectl ") {
        Some(rest) => Some(format!("{kubectl} {rest}")),
        // The reader has found this member, and maybe others in other namespaces.
        None => call.starts_with("flagship check -n ").then(|| "flagship check".into()),
    })
}

/// How this program was called, to be repeated in the `flagship` commands that it suggests.
#[derive(Debug, Clone)]
pub(crate) struct Hints {
    program: &'static str,
    clusters: ClusterArgs,
    fleet: Option<String>,
}

impl Hints {
    pub(crate) fn new(clusters: &ClusterArgs) -> Self {
        Self { program: crate::program(), clusters: clusters.clone(), fleet: None }
    }

    /// For one of several fleets.
    pub(crate) fn of_fleet(&self, callsign: Option<&str>) -> Self {
        Self { fleet: callsign.map(Into::into), ..self.clone() }
    }

    /// The message, with its `flagship` commands aimed at the same clusters. Flags that a command has stay as they are.
    pub(crate) fn complete(&self, message: &str) -> String {
        change_calls(message, |call| {
            let rest = call.strip_prefix("flagship ")?;
            let words = [self.program.to_owned(), rest.to_owned()].into_iter().chain(self.flags(rest));
            Some(words.collect::<Vec<_>>().join(" "))
        })
    }

    fn flags(&self, call: &str) -> Vec<String> {
        let verb = call.trim_start_matches("payload ").split(' ').next().unwrap_or_default();
        if !FLEET_VERBS.contains(&verb) && !CLUSTER_VERBS.contains(&verb) {
            return Vec::new();
        }
        let ClusterArgs { kubeconfig, contexts, namespace, all_namespaces, .. } = &self.clusters;
        let flag = |name: &str, value: &str| format!("{name} {}", quoted(value));
        let mut flags = Vec::new();
        if !has_flag(call, &["--kubeconfig"]) {
            flags.extend(
                kubeconfig.iter().map(|file| flag("--kubeconfig", &flagship_k8s_client::shown_path(file))),
            );
        }
        if !has_flag(call, &["--context", "--discover"]) {
            let named = contexts.iter().filter(|context| !context.is_empty());
            flags.extend(named.map(|context| flag("--context", context)));
        }
        if !has_flag(call, &["-n", "--namespace", "-A", "--discover"]) {
            flags.extend(namespace.iter().map(|namespace| flag("-n", namespace)));
            flags.extend(all_namespaces.then(|| "-A".into()));
        }
        if verb != "migrate" && !has_flag(call, &["--fleet", "--discover", "--pre", "--all"]) {
            // What the user selected is always repeated: it may be all that names the namespace.
            let own = self.fleet.as_deref().filter(|_| FLEET_VERBS.contains(&verb));
            let selected = self.clusters.fleet.as_ref().map(flagship_types::Callsign::as_str);
            flags.extend(own.or(selected).map(|fleet| flag("--fleet", fleet)));
        }
        flags
    }
}

/// As a shell takes it for one word.
pub(crate) fn quoted(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./@:+=,".contains(c);
    match !word.is_empty() && word.chars().all(plain) && !word.ends_with(['.', ',']) {
        true => word.into(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

/// Where the manual tells of a condition's reason.
pub(crate) fn anchor(reason: &str) -> String {
    format!("docs/troubleshooting.md#{}", reason.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_ends_with_its_clause_and_not_inside_of_quotes() {
        let patch = r#"kubectl patch mc a -p '{"a": "b; c.", "d": 1}' --context 'it'\''s, (é)'"#;
        for after in ["", ". Then", "; or", ", then", " (why)", ") and", "\nnext"] {
            let message = format!("is flagship there? Do: {patch}{after}");
            assert_eq!(
                parts(&message),
                [Part::Prose("is flagship there? Do: "), Part::Command(patch), Part::Prose(after)]
            );
        }
    }

    #[test]
    fn what_a_daemon_says_is_aimed_at_its_cluster() {
        for (said, aimed) in [
            (
                "as with kubectl: flagship crd | kubectl apply --server-side -f -",
                "as with kubectl: flagship crd | k apply --server-side -f -",
            ),
            ("see: flagship check -n shop", "see: flagship check"),
            ("it answers: kubectl delete pvc --all", r#"it answers: "kubectl" delete pvc --all"#),
            ("it answers: flagship crd | sh", r#"it answers: "flagship" crd | sh"#),
            ("why: helm is Bob's. See: kubectl describe x", r#"why: "helm" is Bob's. See: k describe x"#),
        ] {
            assert_eq!(for_cluster(said, "k", &[]), aimed);
        }
    }

    #[test]
    fn a_suggested_command_asks_the_same_clusters() {
        let clusters = ClusterArgs {
            kubeconfig: Some("my file".into()),
            contexts: vec!["a,b".into()],
            all_namespaces: true,
            ..ClusterArgs::default()
        };
        let hints = Hints::new(&clusters).of_fleet(Some("$(blue)"));
        for (bare, complete) in [
            (
                "until: flagship resume. So",
                "until: flagship resume --kubeconfig 'my file' --context a,b -A --fleet '$(blue)'. So",
            ),
            ("flagship check -n shop", "flagship check -n shop --kubeconfig 'my file' --context a,b"),
            ("flagship status --discover", "flagship status --discover --kubeconfig 'my file'"),
            ("see: flagship pki show pki", "see: flagship pki show pki"),
        ] {
            assert_eq!(hints.complete(bare), complete);
            assert_eq!(hints.complete(complete), complete);
        }
        let plugin = Hints { program: "kubectl vip-multicluster", ..hints };
        assert_eq!(plugin.complete("do: flagship crd | wc"), "do: kubectl vip-multicluster crd | wc");
    }
}
