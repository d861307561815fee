//! Kernels without IPv6, such as those booted with `ipv6.disable=1`, where even creating an IPv6 socket fails.

use std::io;

use nix::errno::Errno;
use tokio::net::TcpSocket;

/// Whether this error says that the kernel has no IPv6.
pub(crate) fn is_disabled(error: &io::Error) -> bool {
    error.raw_os_error() == Some(Errno::EAFNOSUPPORT as i32)
}

/// Whether the kernel has IPv6. Other failures, such as a lack of file descriptors, say nothing about that.
pub(crate) fn is_available() -> bool {
    !TcpSocket::new_v6().is_err_and(|error| is_disabled(&error))
}
