//! The guard: its packets, its timing in virtual time, and the real binary as PID 1.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

#[cfg(target_os = "linux")]
mod container;
mod machine;
mod packets;
#[cfg(target_os = "linux")]
mod pod;

use std::time::Duration;

use ed25519_compact::{KeyPair, Seed};
use flagship_guard::Answer;

fn keys(seed: u8) -> KeyPair {
    KeyPair::from_seed(Seed::new([seed; 32]))
}

fn signed(answer: Answer, request: &[u8], seed: u8) -> Vec<u8> {
    answer.encode(request, |message| *keys(seed).sk.sign(message, None))
}

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn permit(valid_for: u64, notice: u64) -> Answer {
    Answer { valid_for: ms(valid_for), notice: ms(notice) }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
