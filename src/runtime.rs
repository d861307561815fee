//! The async runtime, set up so that one busy task does not stop the heartbeats of every fleet.

use std::time::Duration;
use std::{io, thread};

use tokio::runtime::{Builder, Runtime};

/// As much as the main thread has. A debug build comes close to Rust's 2 MiB, and pages that are not touched cost nothing.
const STACK_BYTES: usize = 8 << 20;
/// Well below the time in which peers detect a silent member.
const WAKE_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) fn build() -> io::Result<Runtime> {
    let mut builder = Builder::new_multi_thread();
    if thread::available_parallelism().map_or(1, usize::from) == 1 {
        builder.worker_threads(2);
    }
    let runtime = builder.thread_stack_size(STACK_BYTES).enable_all().build()?;
    // While the worker that polled sockets and timers runs a task, tokio leaves the others asleep (tokio-rs/tokio#4730).
    // A new task wakes one, which then takes over the polling.
    let handle = runtime.handle().clone();
    thread::Builder::new().name("runtime-waker".into()).spawn(move || {
        loop {
            thread::sleep(WAKE_INTERVAL);
            handle.spawn(async {});
        }
    })?;
    Ok(runtime)
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[test]
    fn timers_fire_while_a_task_blocks_its_worker() {
        let runtime = build().unwrap();
        let (sender, receiver) = std::sync::mpsc::channel();
        runtime.spawn(async move {
            sleep(Duration::from_millis(300)).await;
            sender.send(())
        });
        let blocking = runtime.spawn(async move {
            // Resumes on the worker that polls the timers.
            sleep(Duration::from_millis(100)).await;
            receiver.recv_timeout(Duration::from_secs(20))
        });
        assert_eq!(runtime.block_on(blocking).unwrap(), Ok(()));
    }
}
