//! The processes of the container. Only for use in PID 1.

use std::io::{self, ErrorKind};
use std::os::unix::process::ExitStatusExt as _;
use std::process::Command;

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid, waitpid};
use nix::unistd::{Pid, geteuid, seteuid};
use shared_child::SharedChild;
use shared_child::unix::SharedChildExt as _;

use super::procfs;

/// Dropping it kills all other processes of the PID namespace.
pub(super) struct Application(SharedChild);

pub(super) enum Reaped {
    Nothing,
    Orphan,
    /// With the exit code as a container runtime reports it.
    Application(u8),
}

impl Application {
    pub(super) fn start(command: &mut Command) -> io::Result<Self> {
        SharedChild::spawn(command).map(Self)
    }

    /// The kernel discards a signal that PID 1 does not handle. The application was written to be PID 1.
    pub(super) fn forward(&self, signal: i32) {
        if !procfs::takes_default_action(self.0.id(), signal)
            && self.0.send_signal(signal).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
        {
            self.as_its_user(|| drop(self.0.send_signal(signal)));
        }
    }

    /// Reaps at most one process.
    pub(super) fn reap(&self) -> io::Result<Reaped> {
        // Only peeks, because nix cannot decode the status of a process that died of a real-time signal.
        let ended = waitid(Id::All, WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT);
        if let Some(status) = self.0.try_wait()? {
            let code = status.code().or(status.signal().map(|signal| 128 + signal));
            return Ok(Reaped::Application(code.and_then(|code| code.try_into().ok()).unwrap_or(u8::MAX)));
        }
        let orphan = match ended {
            Ok(WaitStatus::StillAlive) => return Ok(Reaped::Nothing),
            Ok(status) => status.pid(),
            Err(Errno::EINVAL) => None,
            Err(error) => return Err(error.into()),
        };
        let _ = waitpid(orphan, Some(WaitPidFlag::WNOHANG));
        Ok(Reaped::Orphan)
    }

    /// For a container with CAP_SETUID but without CAP_KILL, whose entrypoint switches to another user.
    fn as_its_user(&self, action: impl FnOnce()) {
        let own = geteuid();
        if procfs::user(self.0.id()).is_some_and(|user| user != own && seteuid(user).is_ok()) {
            action();
            let _ = seteuid(own);
        }
    }
}

impl Drop for Application {
    // The guard's exit does the same, but its termination message comes first and may wait for a disk.
    fn drop(&mut self) {
        let kill_all = || {
            let _ = kill(Pid::from_raw(-1), Signal::SIGKILL);
        };
        kill_all();
        self.as_its_user(kill_all);
    }
}
