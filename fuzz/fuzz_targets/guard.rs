//! Any bytes: a request has only one encoding, and no change to a signed answer is accepted.
#![no_main]

use std::sync::LazyLock;
use std::time::Duration;

use ed25519_compact::{KeyPair, Seed};
use flagship_guard::{Answer, Referral, Request};
use libfuzzer_sys::fuzz_target;

const ANSWER: Answer = Answer { valid_for: Duration::from_secs(17), notice: Duration::from_secs(3) };

/// A request, its answer and the public key.
static VALID: LazyLock<(Vec<u8>, Vec<u8>, [u8; 32])> = LazyLock::new(|| {
    let keys = KeyPair::from_seed(Seed::new([1; 32]));
    let request = Request { nonce: [2; 16], pod: "pod".into(), probe: false }.encode();
    let answer = ANSWER.encode(&request, |message| *keys.sk.sign(message, None));
    (request, answer, *keys.pk)
});

fuzz_target!(|bytes: &[u8]| {
    let (request, answer, key) = &*VALID;
    // Used as a mask too, so that inputs get past the header and the nonce.
    let changed = |valid: &[u8]| {
        let mut packet = valid.to_vec();
        packet.iter_mut().rev().zip(bytes).for_each(|(byte, mask)| *byte ^= mask);
        packet
    };
    let referral = [&Referral::default().encode(request), bytes].concat();
    for packet in [bytes.to_vec(), changed(request), changed(answer), referral] {
        if let Ok(decoded) = Referral::decode(&packet, request) {
            assert_eq!(decoded.encode(request), packet);
        }
        if let Ok(decoded) = Request::decode(&packet) {
            assert_eq!(decoded.encode(), packet);
            assert!(ANSWER.encode(&packet, |_| [0; 64]).len() <= packet.len());
        }
        assert_eq!(Answer::decode(&packet, request, key).ok(), (packet == *answer).then_some(ANSWER));
    }
});
