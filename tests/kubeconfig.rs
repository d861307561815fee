//! The binary and `$KUBECONFIG`: lists of files, and errors that must not print a token.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

use std::path::Path;
use std::process::Command;

fn output(dir: &Path, kubeconfig: &str, args: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_flagship"));
    command.args(args).current_dir(dir).env_clear().env("KUBECONFIG", kubeconfig).env("COLUMNS", "500");
    let output = command.output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn missing_and_empty_files_are_skipped_and_the_first_definition_wins() {
    let dir = tempfile::tempdir().unwrap();
    for (file, text) in [
        ("empty", ""),
        ("first", "current-context: ''\ncontexts: [{name: a, context: {cluster: of-first}}]"),
        ("second", "current-context: a\ncontexts: [{name: a, context: {cluster: of-second}}]"),
        ("broken", "contexts: 3"),
    ] {
        std::fs::write(dir.path().join(file), text).unwrap();
    }
    for (list, expected) in [
        (":gone:empty:first:second:first:", "cluster \"of-first\" is not defined"),
        ("second:first", "cluster \"of-second\" is not defined"),
        ("second:broken", "broken: invalid YAML at line 1"),
        ("gone:lost", "does not exist"),
    ] {
        let said = output(dir.path(), list, &["status"]);
        assert!(said.contains(expected), "{list}: {said}");
    }
}

#[test]
fn no_command_prints_the_token_of_a_kubeconfig_that_it_cannot_load() {
    let dir = tempfile::tempdir().unwrap();
    let text = "users:\n- name: a\n  user:\n    token: hunter2\n\tas: me\n";
    std::fs::write(dir.path().join("config"), text).unwrap();
    let daemon = ["run", "--metrics-bind-address=0", "--health-probe-bind-address=0"];
    for (value, expected) in [("config", "indent with spaces"), (text, "not its content")] {
        let mut outputs = vec![output(dir.path(), value, &["status"])];
        for command in [&["status"][..], &["check"], &["install", "--check"], &["uninstall"], &daemon] {
            outputs.push(output(dir.path(), "", &[command, &["--kubeconfig", value]].concat()));
        }
        for said in outputs {
            assert!(said.contains(expected) && !said.contains("hunter2"), "{said}");
        }
    }
}
