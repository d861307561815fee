//! What the `Cargo.toml` files do to keep the way in short, and what that must not cost.

mod cargo;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use cargo::cargo;
use serde_json::Value;

/// What the demo has compiled serves the tests only if both want every crate with the same features.
#[test]
fn no_test_asks_for_a_feature_that_the_programs_do_without() {
    let crates = |edges| -> BTreeSet<String> {
        let tree =
            cargo(&["tree", "--workspace", "--edges", edges, "--prefix=none", "--format={p} with {f}"]);
        tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
    };
    let twice = &crates("normal,build") - &crates("normal,build,dev");
    assert!(
        twice.is_empty(),
        "the tests want more features of these than the programs, so that they are compiled twice. Name them in the \
         [dependencies] of testing/e2e, which is not shipped: {twice:#?}"
    );
}

/// Cargo is told not to look for examples in comments and for tests in most programs, as there are none.
#[test]
fn no_example_and_no_test_is_where_cargo_does_not_look() {
    let metadata: Value = serde_json::from_str(&cargo(&["metadata", "--no-deps", "--format-version=1"]))
        .expect("cargo metadata writes JSON");
    let list = |value: &Value| value.as_array().expect("a list").clone();
    let mut ignored = Vec::new();
    for target in list(&metadata["packages"]).iter().flat_map(|package| list(&package["targets"])) {
        let main = Path::new(target["src_path"].as_str().expect("a path"));
        // Next to a library's file, or to that of a program without one, are its modules.
        let modules = main.ends_with("src/lib.rs") || !main.with_file_name("lib.rs").exists();
        let files =
            if modules { files_below(main.parent().expect("a directory")) } else { vec![main.into()] };
        let holds =
            |what: &str| files.iter().filter(|file| has_line(file, what)).cloned().collect::<Vec<_>>();
        if target["doctest"] == false && target["kind"][0] == "lib" {
            ignored.extend(holds("/// ```\n").into_iter().chain(holds("//! ```\n")));
        }
        if target["test"] == false && target["kind"][0] == "bin" {
            ignored.extend(holds("#[test]\n"));
        }
    }
    assert!(ignored.is_empty(), "never run, as their Cargo.toml says doctest or test = false: {ignored:#?}");
}

fn has_line(file: &Path, line: &str) -> bool {
    fs::read_to_string(file).expect("a source file").contains(line)
}

fn files_below(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).expect("a source directory").map(|entry| entry.expect("an entry").path());
    entries.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}
