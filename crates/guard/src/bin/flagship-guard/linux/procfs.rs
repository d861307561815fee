//! Facts from `/proc`. It reads only `status` and `wchan`: other files can wait for a lock that the process holds.

use std::fs;

use nix::unistd::Uid;

/// Whether the process provably does not catch, block or wait for `signal`.
pub(super) fn takes_default_action(pid: u32, signal: i32) -> bool {
    let prove = || {
        let (before, waits_in, after) = (read(pid, "status")?, read(pid, "wchan")?, read(pid, "status")?);
        let mask = |name| u64::from_str_radix(field(&after, name)?, 16).ok();
        let handled = (mask("SigCgt:")? | mask("SigBlk:")?) & (1 << (signal - 1)) != 0;
        // During sigwait, the awaited signals show as not blocked. So the masks count only during another sleep.
        let in_other_call = !matches!(waits_in.trim(), "" | "0") && !waits_in.contains("sigtimedwait");
        Some(!handled && in_other_call && sleep_number(&before)? == sleep_number(&after)?)
    };
    prove().unwrap_or(false)
}

/// The real user ID.
pub(super) fn user(pid: u32) -> Option<Uid> {
    field(&read(pid, "status")?, "Uid:")?.parse().ok().map(Uid::from_raw)
}

/// Tells one sleep from the next. `None` unless the process sleeps.
fn sleep_number(status: &str) -> Option<&str> {
    field(status, "voluntary_ctxt_switches:").filter(|_| field(status, "State:") == Some("S"))
}

fn read(pid: u32, file: &str) -> Option<String> {
    // The /proc of another PID namespace would describe another process.
    fs::read_link("/proc/self").ok().filter(|this| this.as_os_str() == "1")?;
    fs::read_to_string(format!("/proc/{pid}/{file}")).ok()
}

fn field<'a>(status: &'a str, name: &str) -> Option<&'a str> {
    status.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()
}
