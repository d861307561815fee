//! The comparison reports planted breaks, and accepts refactorings that callers cannot see.

use std::fs;

use super::listing::Listing;
use super::problems;

/// Two crates. A line `--- PATH` begins a file below `crates/`.
const RELEASE: &str = r#"
--- base/Cargo.toml
name = "our-base"
--- base/src/lib.rs
pub struct Instant(pub u64);
pub mod limits { pub const MAX: usize = 3; }
--- top/Cargo.toml
name = "our-top"
--- top/src/lib.rs
mod engine;
pub use engine::{Engine, Mode, Options, Port, start};
pub use our_base::Instant;
--- top/src/engine.rs
use our_base::Instant;
use std::sync::mpsc::Receiver;
#[derive(Clone, Debug)]
pub struct Options { pub retries: u32, pub since: Instant }
pub enum Mode { Fast, Slow(u8), Timed { limit: u64 } }
pub struct Engine { state: u8 }
pub struct Report { pub lines: usize }
pub enum Unreachable { Planted }
impl Engine {
    pub const fn new() -> Self {}
    pub fn stop(&self, at: Instant) -> Option<Report> {}
    pub async fn events<T: Send>(&mut self, first: T) -> Receiver<T> {}
    fn helper(&self) {}
}
impl std::str::FromStr for Mode { type Err = String; }
impl From<Mode> for String {}
pub trait Port: Send { fn send(&self); fn flush(&self) {} }
pub fn start(options: &Options) -> Engine {}
"#;

fn listing(sources: &str, released: &Listing) -> Listing {
    let checkout = tempfile::tempdir().unwrap();
    for (name, text) in sources.split("\n--- ").filter_map(|file| file.split_once('\n')) {
        let file = checkout.path().join("crates").join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }
    Listing::of(checkout.path(), released)
}

fn frozen(sources: &str) -> Listing {
    Listing::parse(&listing(sources, &Listing::default()).to_string())
}

fn edited(sources: &str, edits: &[(&str, &str)]) -> String {
    edits.iter().fold(sources.to_owned(), |sources, (old, new)| {
        assert!(sources.contains(old), "{old}");
        sources.replace(old, new)
    })
}

/// What the edits break, and what they add to exhaustive types.
fn compare(edits: &[(&str, &str)]) -> (Vec<String>, Vec<String>) {
    compare_with(RELEASE, edits)
}

fn compare_with(release: &str, edits: &[(&str, &str)]) -> (Vec<String>, Vec<String>) {
    let released = frozen(release);
    let current = listing(&edited(release, edits), &released);
    let added = released.extended_by(&current, &Listing::default());
    let added = added.into_iter().map(|(parent, name)| format!("{parent} {name}"));
    (released.broken_by(&current), added.collect())
}

#[test]
fn removals_and_retypings_are_reported() {
    for (old, new, expected) in [
        (", start}", "}", "our_top::start was removed"),
        ("pub use our_base::Instant;", "", "our_top::Instant was removed"),
        ("pub use our_base::Instant;", "pub use std::time::Instant;", "our_top::Instant lost"),
        ("pub mod limits", "mod limits", "our_base::limits::MAX was removed"),
        ("MAX: usize", "MAX: u32", "our_base::limits::MAX lost"),
        ("pub fn stop", "pub(crate) fn stop", "Engine::stop was removed"),
        ("pub fn stop", "#[cfg(test)] pub fn stop", "Engine::stop was removed"),
        ("pub fn start", "#[cfg(feature = \"x\")] pub fn start", "our_top::start lost"),
        ("stop(&self", "stop(&mut self", "Engine::stop lost"),
        ("-> Option<Report>", "-> Report", "Engine::stop lost"),
        ("\nuse our_base::Instant;", "\nuse std::time::Instant;", "Engine::stop lost"),
        ("std::sync::mpsc", "tokio::sync::mpsc", "Engine::events lost"),
        ("<T: Send>", "<T: Send + Sync>", "Engine::events lost"),
        ("pub async fn", "pub fn", "Engine::events lost"),
        ("pub const fn", "pub fn", "Engine::new lost [const]"),
        ("pub retries", "retries", "Options.retries was removed"),
        ("retries: u32", "retries: u64", "Options.retries lost"),
        ("since: Instant }", "since: Instant, hidden: u8 }", "Options lost [exhaustive"),
        ("lines: usize", "lines: u8", "Report.lines lost"),
        ("Clone, Debug", "Debug", "Options lost [impl Clone]"),
        ("Fast, ", "", "Mode::Fast was removed"),
        ("Slow(u8)", "Slow(u16)", "Mode::Slow.0 lost"),
        ("Slow(u8)", "Slow(u8, u8)", "Mode::Slow lost"),
        ("limit: u64", "most: u64", "Mode::Timed.limit was removed"),
        ("pub enum", "#[non_exhaustive] pub enum", "Mode lost [exhaustive]"),
        ("Err = String", "Err = ()", "Mode lost [impl FromStr"),
        ("impl From<Mode> for String {}", "", "Mode lost [impl From<our_top::Mode> for String]"),
        ("Port: Send", "Port: Send + Sync", "Port lost"),
        ("flush(&self) {}", "flush(&self);", "Port::flush lost [provided]"),
    ] {
        let (broken, _) = compare(&[(old, new)]);
        assert!(broken.iter().any(|line| line.contains(expected)), "{old} -> {new}: {broken:#?}");
    }
}

#[test]
fn additions_to_exhaustive_types_are_reported() {
    let (broken, added) = compare(&[
        ("pub retries", "pub force: bool, pub retries"),
        ("Fast, ", "Fast, Idle, "),
        ("limit: u64", "limit: u64, soft: bool"),
        ("fn send(&self);", "fn send(&self); fn close(&self); fn idle(&self) {}"),
        ("state: u8", "state: u8, pub name: String"),
    ]);
    assert_eq!(broken, [""; 0]);
    let expected = ["Mode Idle", "Mode::Timed soft", "Options force", "Port close"];
    assert_eq!(added, expected.map(|name| format!("our_top::{name}")));
}

#[test]
fn refactorings_that_keep_the_public_paths_are_accepted() {
    let refactorings: [&[(&str, &str)]; 12] = [
        &[],
        &[("-> Option<Report>", "-> ::core::option::Option<Report>")],
        &[("Planted", "Other"), ("lines: usize", "lines: usize, pub more: u8, hidden: u8")],
        &[
            ("mod engine;", "mod core { pub(crate) mod engine; }"),
            ("use engine::", "use core::engine::"),
            ("src/engine.rs", "src/core/engine/mod.rs"),
        ],
        &[("engine::{Engine, Mode, Options, Port, start}", "engine::*")],
        &[("Engine", "Motor"), ("{Motor,", "{Motor, Motor as Engine,")],
        &[("Options", "Flags"), ("mod engine;", "mod engine; #[deprecated] pub type Options = Flags;")],
        &[(
            "pub struct Instant(pub u64);",
            "mod time { pub struct Moment(pub u64); } pub use time::Moment as Instant;",
        )],
        &[
            ("at: Instant", "mut when: crate::Instant"),
            ("-> Self", "-> Engine"),
            (
                "<T: Send>(&mut self, first: T) -> Receiver<T>",
                "<E: Send,>(&mut self, first: E,) -> Receiver<E>",
            ),
        ],
        &[
            ("-> Option<Report>", "-> Stopped"),
            ("pub struct Report", "type Stopped = Option<Report>; pub struct Report"),
        ],
        &[("#[derive(Clone, Debug)]", "impl std::fmt::Debug for Options {} #[derive(Clone, Copy)]")],
        &[
            ("state: u8", "other: u64"),
            ("fn helper", "pub fn added"),
            ("fn send(&self);", "fn send(&self) {}"),
        ],
    ];
    for edits in refactorings {
        assert_eq!(compare(edits), (vec![], vec![]), "{edits:?}");
    }
}

#[test]
fn only_the_additions_of_the_last_release_to_grow_are_accepted() {
    let grown = edited(RELEASE, &[("Fast, ", "Fast, Idle, ")]);
    let (first, last) = (frozen(RELEASE), frozen(&grown));
    let found = |then: &Listing, sources: &str| problems(then, &listing(sources, then), &last);
    assert_eq!(found(&first, &grown), [""; 0]);
    let again = edited(&grown, &[("Fast, ", "Fast, Off, ")]);
    for then in [&first, &last] {
        let found = found(then, &again);
        let says = |text| found[0].contains(text);
        assert!(found.len() == 1 && says("`our_top::Mode` gained `Off`") && says("successor"), "{found:?}");
    }
    assert!(found(&last, RELEASE)[0].contains("Mode::Idle was removed"));
}

/// A release with an `internal` module. `Shared`, `Renamed`, `Returned` and `messages::Ping` are public in other ways.
const WITH_INTERNAL: &str = r#"
--- one/Cargo.toml
name = "one"
--- one/src/lib.rs
#[doc(hidden)]
pub mod internal {
    pub struct Spec { pub name: String, pub later: u8 }
    pub trait Secret {}
    pub fn secret() {}
    pub struct Shared { pub shared: u8 }
    pub enum Renamed { First }
    pub struct Returned { pub returned: u8 }
    pub mod messages {
        pub struct Ping { pub nonce: u8 }
        pub struct Record { pub member: String, pub later: u8 }
    }
}
pub struct Spec { pub name: String }
impl From<internal::Spec> for Spec {}
impl From<Spec> for internal::Spec {}
impl internal::Secret for Spec {}
pub use internal::Shared;
pub type Alias = internal::Renamed;
pub fn get() -> internal::Returned {}
pub mod messages {
    pub use crate::internal::messages::*;
    pub struct Record { pub member: String }
}
"#;

#[test]
fn internal_modules_are_not_listed() {
    let text = frozen(WITH_INTERNAL).to_string();
    for word in ["internal", "later", "Secret", "secret", "From"] {
        assert!(!text.contains(word), "{word} is in:\n{text}");
    }
    let edits = [("pub later: u8", "pub other: u16, pub more: u8"), ("pub fn secret() {}", "")];
    assert_eq!(compare_with(WITH_INTERNAL, &edits), (vec![], vec![]));

    for covered in [("#[doc(hidden)]", ""), ("internal", "inner")] {
        let (broken, _) = compare_with(&edited(WITH_INTERNAL, &[covered]), &edits);
        assert!(broken.iter().any(|line| line.contains("secret was removed")), "{covered:?}: {broken:#?}");
    }
}

#[test]
fn internal_items_that_are_also_public_stay_covered() {
    for (old, new, expected) in [
        ("pub shared: u8", "pub shared: u8, pub more: u8", "one::Shared more"),
        ("First", "First, Second", "one::Alias Second"),
        ("pub nonce: u8", "pub nonce: u8, pub more: u8", "one::messages::Ping more"),
        ("returned: u8", "returned: u16", "Returned.returned lost"),
        ("pub use internal::Shared;", "", "one::Shared was removed"),
        ("pub struct Record { pub member: String }", "pub struct Record {}", "Record.member was removed"),
    ] {
        let (broken, added) = compare_with(WITH_INTERNAL, &[(old, new)]);
        let is_reported = broken.iter().chain(&added).any(|line| line.contains(expected));
        assert!(is_reported, "{old} -> {new}: {broken:#?} {added:#?}");
    }
}
