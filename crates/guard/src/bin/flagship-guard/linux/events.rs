//! The clock, the signals, and the only place where the guard waits.

use std::os::fd::{AsFd as _, BorrowedFd};
use std::time::Duration;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, SigmaskHow};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};

use super::failure::{Context as _, Failure};

/// Unlike `Instant` and the timeout of `poll`, this clock advances while the machine is suspended.
pub(super) fn now() -> Result<Duration, Failure> {
    nix::time::ClockId::CLOCK_BOOTTIME.now().map(Duration::from).context("read the clock")
}

pub(super) struct Events {
    pub(super) inherited_mask: SigSet,
    signals: SignalFd,
    timer: TimerFd,
}

impl Events {
    pub(super) fn new() -> nix::Result<Self> {
        let all = SigSet::all();
        Ok(Self {
            inherited_mask: all.thread_swap_mask(SigmaskHow::SIG_BLOCK)?,
            signals: SignalFd::with_flags(&all, SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK)?,
            timer: TimerFd::new(ClockId::CLOCK_BOOTTIME, TimerFlags::TFD_CLOEXEC)?,
        })
    }

    pub(super) fn next_signal(&self) -> Option<u8> {
        self.signals.read_signal().ok()??.ssi_signo.try_into().ok()
    }

    /// Waits for a signal, a datagram or the time `until`.
    pub(super) fn wait<'a>(
        &'a self,
        until: Duration,
        sockets: impl Iterator<Item = BorrowedFd<'a>>,
    ) -> nix::Result<()> {
        self.timer.set(Expiration::OneShot(until.into()), TimerSetTimeFlags::TFD_TIMER_ABSTIME)?;
        let all = sockets.chain([self.signals.as_fd(), self.timer.as_fd()]);
        let mut all: Vec<_> = all.map(|fd| PollFd::new(fd, PollFlags::POLLIN)).collect();
        match poll(&mut all, PollTimeout::NONE) {
            Ok(_) | Err(Errno::EINTR) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
