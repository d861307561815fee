//! Runs the `world` program: each run needs a process of its own.

use std::process::Command;

/// Returns the exit code of `world show`, and its output.
pub(crate) fn show(arguments: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_world"))
        .arg("show")
        .args(arguments)
        .output()
        .expect("cargo built it");
    (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
}
