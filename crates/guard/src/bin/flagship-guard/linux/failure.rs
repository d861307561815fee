//! The guard's only output: why it exits.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::OpenOptionsExt as _;

use nix::libc::O_NONBLOCK;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

pub(super) const DEFAULT_LOG: &str = "/dev/termination-log";

pub(super) struct Failure {
    pub(super) code: u8,
    pub(super) message: String,
}

impl Failure {
    pub(super) fn usage(message: impl Into<String>) -> Self {
        Self { code: 2, message: message.into() }
    }

    /// Writes the message wherever that is possible without waiting, and returns the exit code.
    pub(super) fn report(self, termination_log: Option<&str>) -> u8 {
        let line = format!("flagship-guard: {}\n", self.message);
        if let Some(path) = termination_log {
            let mut options = File::options();
            // Outside a pod, leave no file in /dev.
            options.write(true).truncate(true).create(path != DEFAULT_LOG).custom_flags(O_NONBLOCK);
            let _ = options.open(path).and_then(|mut file| file.write_all(line.as_bytes()));
        }
        // The pipe fills up when the container runtime hangs.
        let mut stderr = io::stderr();
        if poll(&mut [PollFd::new(stderr.as_fd(), PollFlags::POLLOUT)], PollTimeout::ZERO) == Ok(1) {
            let _ = stderr.write(line.as_bytes());
        }
        self.code
    }
}

pub(super) trait Context<T> {
    /// `action` completes "cannot …".
    fn context(self, action: impl Display) -> Result<T, Failure>;
}

impl<T, E: Display> Context<T> for Result<T, E> {
    fn context(self, action: impl Display) -> Result<T, Failure> {
        self.map_err(|error| Failure { code: 1, message: format!("cannot {action}: {error}") })
    }
}
