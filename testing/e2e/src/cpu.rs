//! The CPU time of another process.

use anyhow::Result;

/// Of the times in /proc.
const TICKS_PER_SECOND: f64 = 100.0;

/// Since its start, in all threads.
pub fn cpu_seconds(pid: u32) -> Result<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // After the name: the state, ten counters, and then the time in user and in kernel mode.
    let ticks = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11).take(2);
    Ok(ticks.map(str::parse::<f64>).sum::<Result<f64, _>>()? / TICKS_PER_SECOND)
}
