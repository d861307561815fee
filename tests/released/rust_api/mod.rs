//! No public Rust item of a release is removed or retyped, and no exhaustive type grows. Each `COMMIT.txt` here lists the API of
//! one release; the tests compare it with the sources, so they need neither the history nor a nightly compiler.

mod generated;
mod listing;
mod modules;
mod planted;
mod signature;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::process::Command;

use self::listing::Listing;
use crate::released;

/// Exhaustive types grew until this release. It never changes, so a later release cannot excuse an addition.
const LAST_TO_GROW: &str = "4e222293";

#[test]
fn no_released_item_is_removed_retyped_or_extended() {
    if let Ok(commit) = std::env::var("FREEZE_API") {
        freeze(&commit);
    }
    let files = fs::read_dir(released("rust_api")).unwrap().map(|file| file.unwrap().path());
    let listings = files.filter(|file| file.extension().is_some_and(|end| end == "txt")).map(|file| {
        (file.file_stem().unwrap().display().to_string(), Listing::parse(&fs::read_to_string(&file).unwrap()))
    });
    let listings: BTreeMap<_, _> = listings.collect();
    for release in ["ed2d73d", LAST_TO_GROW] {
        assert!(listings.contains_key(release), "the listing of {release} is missing");
    }
    let mut all = Vec::new();
    for (release, then) in &listings {
        let found = problems(then, &Listing::of(checkout(), then), &listings[LAST_TO_GROW]);
        all.extend(found.into_iter().map(|problem| format!("since {release}, {problem}")));
    }
    assert!(all.is_empty(), "{}", all.join("\n"));
}

/// How `now` breaks callers of `then`, apart from additions that `last_to_grow` has.
fn problems(then: &Listing, now: &Listing, last_to_grow: &Listing) -> Vec<String> {
    let broken = then.broken_by(now).into_iter();
    let broken = broken.map(|broken| format!("{broken}: restore it, as a deprecated alias if need be"));
    let extended = then.extended_by(now, last_to_grow).into_iter().map(|(parent, name)| {
        format!(
            "`{parent}` gained `{name}`, which breaks callers that construct, match or implement it: keep it as \
             released, and add a successor to the crate's `internal` module, a sibling enum or a method with a \
             default (docs/dev/release.md#grow-a-released-type)"
        )
    });
    broken.chain(extended).collect()
}

fn checkout() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Writes the listing of a new release. An existing one is never replaced.
fn freeze(commit: &str) {
    let sources = tempfile::tempdir().unwrap();
    let run = |command: &mut Command| assert!(command.status().unwrap().success(), "{command:?}");
    let archive = sources.path().join("sources.tar");
    run(Command::new("git")
        .args(["archive", "-o"])
        .arg(&archive)
        .args([commit, "crates"])
        .current_dir(checkout()));
    run(Command::new("tar").arg("-xf").arg(&archive).current_dir(sources.path()));
    let listing = Listing::of(sources.path(), &Listing::default());
    let mut file = File::create_new(released(&format!("rust_api/{commit}.txt"))).unwrap();
    file.write_all(listing.to_string().as_bytes()).unwrap();
}
