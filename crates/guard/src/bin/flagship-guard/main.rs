//! `flagship-guard`: PID 1 of a guarded container. See `docs/dev/guard-protocol.md`.

use std::process::ExitCode;

#[cfg(target_os = "linux")]
mod linux;

#[cfg(target_os = "linux")]
fn main() -> ExitCode {
    linux::main().into()
}

#[cfg(not(target_os = "linux"))]
fn main() -> ExitCode {
    eprintln!("flagship-guard: this program runs only in Linux containers");
    ExitCode::FAILURE
}
