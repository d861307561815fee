//! The comparison reports planted breaks, and accepts refactorings that callers cannot see.

use std::fs;

use super::listing::Listing;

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

/// What the edits break, and what they add to exhaustive types.
fn compare(edits: &[(&str, &str)]) -> (Vec<String>, Vec<String>) {
    let released = Listing::parse(&listing(RELEASE, &Listing::default()).to_string());
    let edited = edits.iter().fold(RELEASE.to_owned(), |sources, (old, new)| {
        assert!(sources.contains(old), "{old}");
        sources.replace(old, new)
    });
    let current = listing(&edited, &released);
    let added = released.extended_by(&current).into_iter().map(|(parent, name)| format!("{parent} {name}"));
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
    let refactorings: [&[(&str, &str)]; 11] = [
        &[],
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
