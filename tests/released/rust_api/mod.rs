//! No public Rust item of a release is removed or retyped. Each `COMMIT.txt` here lists the API of one release; the tests
//! compare it with the sources, so they need neither the history nor a nightly compiler.

mod generated;
mod listing;
mod modules;
mod planted;
mod signature;

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::process::Command;

use self::listing::Listing;
use crate::released;

#[test]
fn no_released_item_is_removed_or_retyped() {
    if let Ok(commit) = std::env::var("FREEZE_API") {
        freeze(&commit);
    }
    let upgrading = fs::read_to_string(checkout().join("docs/upgrading.md")).unwrap();
    let files = fs::read_dir(released("rust_api")).unwrap().map(|file| file.unwrap().path());
    let files: Vec<_> = files.filter(|file| file.extension().is_some_and(|end| end == "txt")).collect();
    assert!(files.iter().any(|file| file.ends_with("ed2d73d.txt")), "a release's listing is missing");
    let mut problems = Vec::new();
    for file in files {
        let release = file.file_stem().unwrap().display();
        let then = Listing::parse(&fs::read_to_string(&file).unwrap());
        let now = Listing::of(checkout(), &then);
        for broken in then.broken_by(&now) {
            problems.push(format!("since {release}, {broken}: restore it, as a deprecated alias if need be"));
        }
        for (parent, name) in then.extended_by(&now) {
            let is_listed =
                |row: &str| row.contains(&format!("`{parent}`")) && row.contains(&format!("`{name}`"));
            if !upgrading.lines().any(is_listed) {
                problems.push(format!(
                    "since {release}, `{parent}` gained `{name}`, which breaks callers that construct, match or \
                     implement it: avoid that, or list it in docs/upgrading.md"
                ));
            }
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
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
