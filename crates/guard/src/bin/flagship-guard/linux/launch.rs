//! The steps between fork and exec. They run in a second copy of this program: that needs no unsafe code, and the guard
//! does not wait for an executable on a volume that hangs.

use std::ffi::OsString;
use std::io::{ErrorKind, stdin};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use nix::sys::signal::{SigSet, Signal};
use nix::unistd::{Pid, getgid, setpgid, setsid, tcgetpgrp, tcsetpgrp};

use super::failure::Failure;

/// The internal subcommand that calls [`exec`].
pub(super) const VERB: &str = "launch";

pub(super) fn command(guard: &Path, mask: &SigSet, application: &[OsString]) -> Command {
    let blocked: Vec<_> = mask.iter().map(Signal::as_str).collect();
    let mut command = Command::new(guard);
    command.args([VERB, "--blocked", &blocked.join(","), "--"]).args(application);
    // Makes std use fork. glibc's posix_spawn would leave signals 32 and 33 ignored.
    command.gid(getgid().as_raw());
    command
}

/// Returns only if the application cannot be executed.
pub(super) fn exec(blocked: &str, application: &[OsString]) -> Failure {
    let [program, args @ ..] = application else { return Failure::usage("the command is empty") };
    // In the guard's process group, the application would get Ctrl-C and `kill 0` twice. It still runs if this fails.
    let this = Pid::this();
    let _ = match tcgetpgrp(stdin()) {
        Ok(_) => setpgid(this, this).and_then(|()| tcsetpgrp(stdin(), this)),
        Err(_) => setsid().map(drop),
    };
    let mask: SigSet = blocked.split(',').filter_map(|name| name.parse::<Signal>().ok()).collect();
    let error = match mask.thread_set_mask() {
        Ok(()) => Command::new(program).args(args).exec(),
        Err(error) => error.into(),
    };
    Failure {
        code: if error.kind() == ErrorKind::NotFound { 127 } else { 126 },
        message: format!("cannot execute {}: {error}. Check the container's command", program.display()),
    }
}
