//! The layers inside `crates/controller` and `crates/payload` (docs/dev/architecture.md), and how large a circle of files that use each other
//! may be, read from the paths in the source. Tests may use what they like.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The folders of `crates/controller/src`, the lowest first: a layer may use itself and those before it.
const CONTROLLER: &[&str] =
    &["daemon", "api", "replica", "payload", "fencing", "traffic", "conditions", "member", "supervisor"];
/// The same for `crates/payload/src`.
const PAYLOAD: &[&str] = &[
    "model",
    "manifest",
    "integrations",
    "plan",
    "client",
    "inventory",
    "dependents",
    "status",
    "delete",
    "apply",
    "preflight",
    "warm",
    "guard",
];
/// So many files may use each other in a circle.
const CIRCLE: usize = 3;

/// The files of a crate, by module: `api::request`; `lib.rs` is the empty name. Without tests.
type Files = BTreeMap<String, String>;

fn read(krate: &str) -> Files {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("crates").join(krate).join("src");
    let (mut files, mut tests) = (Files::new(), BTreeSet::new());
    let mut open = vec![root.clone()];
    while let Some(path) = open.pop() {
        if path.is_dir() {
            open.extend(path.read_dir().expect("a folder").map(|entry| entry.expect("an entry").path()));
            continue;
        }
        let text = std::fs::read_to_string(&path).expect("a source file");
        let name = path.strip_prefix(&root).expect("below the root").with_extension("");
        let name = name.to_str().expect("UTF-8").replace('/', "::");
        let name = match name.as_str() {
            "lib" => "",
            name => name.strip_suffix("::mod").unwrap_or(name),
        };
        let is_folder = path.ends_with("mod.rs") || path.ends_with("lib.rs");
        let (text, own_tests) = without_tests(&text);
        // A file's `#[path]` is relative to its folder, its other modules lie below it.
        tests.extend(own_tests.into_iter().map(|(module, is_path)| {
            let at = if is_path && !is_folder { parent(name) } else { name };
            join(at, &module)
        }));
        files.insert(name.to_owned(), text);
    }
    files.retain(|name, _| !tests.contains(name) && !tests.contains(parent(name)));
    files
}

fn parent(module: &str) -> &str {
    module.rsplit_once("::").map_or("", |(parent, _)| parent)
}

fn join(at: &str, name: &str) -> String {
    if at.is_empty() { name.to_owned() } else { format!("{at}::{name}") }
}

/// Leaves out comments and what is only there in tests. Also names the test modules that are files of their own, and
/// whether each is named by its path.
fn without_tests(text: &str) -> (String, Vec<(String, bool)>) {
    let (mut kept, mut modules) = (String::new(), Vec::new());
    let mut lines = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    while let Some(line) = lines.next() {
        if line.trim() != "#[cfg(test)]" {
            kept.push_str(line.split(" // ").next().unwrap_or_default());
            kept.push('\n');
            continue;
        }
        // rustfmt ends an item at its own indent.
        let indent = &line[..line.len() - line.trim_start().len()];
        let mut path = None;
        for line in lines.by_ref() {
            let is_own = line.strip_prefix(indent).is_some_and(|rest| !rest.starts_with(' '));
            let item = if is_own { line.trim() } else { continue };
            path = path.or(item.strip_prefix("#[path = \"").and_then(|rest| rest.strip_suffix(".rs\"]")));
            if let Some(module) = item.strip_suffix(';').and_then(|item| item.rsplit_once("mod ")) {
                modules.push((path.unwrap_or(module.1).to_owned(), path.is_some()));
            }
            if !item.starts_with('#') && item.ends_with([';', '}', ',']) {
                break;
            }
        }
    }
    (kept, modules)
}

/// Every path in the text that begins with this, a list in braces as one path for each.
fn paths(text: &str, begin: &str) -> Vec<String> {
    let mut found = Vec::new();
    let is_word = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
    for (at, _) in text.match_indices(begin) {
        if !text[..at].ends_with(is_word) {
            tree(&text[at + begin.len()..], "", &mut found);
        }
    }
    found
}

/// Reads what follows a `::`. Returns the text after it.
fn tree<'a>(text: &'a str, before: &str, found: &mut Vec<String>) -> &'a str {
    let text = text.trim_start();
    if let Some(mut rest) = text.strip_prefix('{') {
        while rest.trim_start().starts_with(|c: char| c.is_alphanumeric() || "_*{".contains(c)) {
            rest = tree(rest, before, found).trim_start().trim_start_matches(',');
        }
        return rest.trim_start().trim_start_matches('}');
    }
    let end = text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(text.len());
    let path = join(before, &text[..end]);
    match text[end..].strip_prefix("::") {
        Some(rest) => tree(rest, &path, found),
        None => {
            found.push(path);
            // `as` another name, or a `*`.
            text[end..].trim_start_matches(|c: char| !",}{;\n".contains(c))
        }
    }
}

/// Which files each file uses.
fn uses(files: &Files) -> BTreeMap<&str, BTreeSet<&str>> {
    let file_of = |path: String| {
        let mut path = path.as_str();
        while !files.contains_key(path) {
            path = parent(path);
        }
        files.get_key_value(path).map_or("", |(name, _)| name.as_str())
    };
    let mut all = BTreeMap::new();
    for (name, text) in files {
        let own = paths(text, "crate::").into_iter();
        let above = paths(text, "super::").into_iter().map(|path| {
            let (mut at, mut path) = (parent(name), path.as_str());
            while let Some(rest) = path.strip_prefix("super::") {
                (at, path) = (parent(at), rest);
            }
            join(at, path)
        });
        // Of other crates nothing is found below this file, which leaves the file itself.
        let below = paths(text, "use ").into_iter().map(|path| join(name, &path));
        let used = own.chain(above).chain(below).map(file_of).filter(|used| used != name);
        // lib.rs only names what others outside may use.
        all.insert(name.as_str(), if name.is_empty() { BTreeSet::new() } else { used.collect() });
    }
    all
}

/// Every use of a higher layer, as a sentence.
fn violations(layers: &[&str], files: &Files) -> Vec<String> {
    let layer = |file: &str| layers.iter().position(|layer| file.split("::").next() == Some(*layer));
    let mut found = Vec::new();
    for (file, used) in uses(files).into_iter().filter(|(file, _)| !file.is_empty()) {
        match layer(file) {
            None => found.push(format!("{file} lies in no layer")),
            Some(own) => {
                let higher = used.into_iter().filter(|used| layer(used).is_none_or(|layer| layer > own));
                found.extend(higher.map(|used| match used {
                    "" => format!("{file} must not go through lib.rs"),
                    used => format!("{file} must not use {used}, which lies higher"),
                }));
            }
        }
    }
    found
}

/// The most files of which each uses each other one, directly or through others.
fn largest_circle(files: &Files) -> BTreeSet<&str> {
    let uses = uses(files);
    let mut reached: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for file in uses.keys() {
        let (mut seen, mut open) = (BTreeSet::new(), vec![*file]);
        while let Some(file) = open.pop() {
            open.extend(uses[file].iter().copied().filter(|used| seen.insert(*used)));
        }
        reached.insert(file, seen);
    }
    let circle = |file: &&str| -> BTreeSet<&str> {
        reached[file].iter().copied().filter(|other| reached[other].contains(file)).collect()
    };
    reached.keys().map(circle).max_by_key(BTreeSet::len).unwrap_or_default()
}

#[test]
fn a_layer_uses_only_those_below_it() {
    for (krate, layers) in [("controller", CONTROLLER), ("payload", PAYLOAD)] {
        let violations = violations(layers, &read(krate));
        assert!(violations.is_empty(), "{krate}: {}", violations.join("\n"));
    }
}

#[test]
fn only_the_integrations_know_other_projects() {
    let marks = ["fluxcd.io", "argoproj.io", "helm.sh", "kro.run", "crossplane.io", "cluster.x-k8s.io"];
    let files = read("payload");
    for mark in marks {
        let knowing: Vec<_> = files.keys().filter(|name| files[*name].contains(mark)).collect();
        assert!(!knowing.is_empty(), "{mark} is not found at all");
        assert!(knowing.iter().all(|name| name.starts_with("integrations::")), "{mark}: {knowing:?}");
    }
}

#[test]
fn files_do_not_use_each_other_in_large_circles() {
    for krate in ["cli", "controller", "election", "payload"] {
        let files = read(krate);
        let circle = largest_circle(&files);
        assert!(circle.len() <= CIRCLE, "{krate}: {} files use each other: {circle:?}", circle.len());
    }
}

/// The controller with this at the end of a file.
fn with(plants: &[(&str, &str)]) -> Files {
    let mut files = read("controller");
    for (file, planted) in plants {
        files.get_mut(*file).expect("a file of the controller").push_str(&without_tests(planted).0);
    }
    files
}

#[test]
fn planted_uses_of_a_higher_layer_are_found() {
    let higher = "api::request must not use member::session, which lies higher";
    for planted in [
        "use crate::member::session::Session;\n",
        "use crate::{\n    daemon::ports,\n    member::{history::History as Told, session},\n};\n",
        "fn f() {\n    crate::member::session::f();\n}\n",
        "use super::super::member::session;\n",
    ] {
        let found = violations(CONTROLLER, &with(&[("api::request", planted)]));
        assert!(found.iter().any(|one| one == higher), "{planted}: {found:?}");
    }
    let through = violations(CONTROLLER, &with(&[("api::request", "use crate::Controller;\n")]));
    assert_eq!(through, ["api::request must not go through lib.rs"]);
    for harmless in
        ["// See crate::member::session.\n", "#[cfg(test)]\nmod more {\n    use crate::member::session;\n}\n"]
    {
        assert_eq!(
            violations(CONTROLLER, &with(&[("api::request", harmless)])),
            Vec::<String>::new(),
            "{harmless}"
        );
    }
    let mut files = read("controller");
    files.insert("utils".into(), String::new());
    assert_eq!(violations(CONTROLLER, &files), ["utils lies in no layer"]);
}

#[test]
fn planted_circles_are_found() {
    let before = largest_circle(&read("controller")).len();
    let planted = with(&[
        ("api::lists", "use crate::api::request;\n"),
        ("api::request", "use crate::api::events;\n"),
        ("api::events", "use crate::api::happenings;\n"),
        ("api::happenings", "use super::lists;\n"),
    ]);
    let circle = largest_circle(&planted);
    assert!(circle.len() > CIRCLE.max(before), "{circle:?}");
}
