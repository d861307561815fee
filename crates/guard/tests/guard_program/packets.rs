use std::time::Duration;

use flagship_guard::{Answer, DecodeError, MAX_PACKET, Referral, Request};
use rand::{RngExt as _, SeedableRng as _};
use rand_pcg::Pcg64;

use crate::{hex, keys, ms, permit, signed};

fn request(pod: &str) -> Request {
    Request { nonce: *b"0123456789abcdef", pod: pod.into(), probe: false }
}

/// Running guards are never upgraded. The signature was made with OpenSSL.
#[test]
fn the_bytes_are_frozen() {
    let asked = request("pod-1").encode();
    assert_eq!(asked, [&b"FLGD\x01\x010123456789abcdef\0pod-1"[..], &[0; 68]].concat());
    assert_eq!(Request { probe: true, ..request("pod-1") }.encode()[22], 1);
    let answer = signed(permit(17_000, 3000), &asked, 1);
    assert_eq!(&answer[..30], b"FLGD\x01\x020123456789abcdef\0\0\x42\x68\0\0\x0b\xb8");
    assert_eq!(hex(&answer[30..62]), "192dbee6caebed5bd3aa34b4a1df33536b90f082e6c2c7d79d41e6c168f1441e");
    assert_eq!(hex(&answer[62..]), "88a6edaa0f12ab4db090299bb05c8fc5e8bc4e3bfe333aef9d8c8d44aafa9405");
    assert!(answer.len() <= asked.len() && asked.len() < MAX_PACKET);
}

#[test]
fn a_referral_is_frozen_small_and_tied_to_its_request() {
    let asked = request("a").encode();
    let referral = Referral { replicas: vec!["10.0.0.7".parse().unwrap(), "fd00::1".parse().unwrap()] };
    let bytes = referral.encode(&asked);
    assert_eq!(&bytes[..22], b"FLGD\x01\x030123456789abcdef");
    assert_eq!(hex(&bytes[22..]), "00000000000000000000ffff0a000007fd000000000000000000000000000001");
    assert!(Referral { replicas: referral.replicas.repeat(9) }.encode(&asked).len() <= asked.len());
    assert_eq!(Referral::decode(&bytes, &asked), Ok(referral));
    let other = Request { nonce: [0; 16], ..request("a") }.encode();
    assert_eq!(Referral::decode(&bytes, &other), Err(DecodeError::OtherRequest));
    for length in [0, 6, 22, 37, 53] {
        assert_eq!(Referral::decode(&bytes[..length], &asked), Err(DecodeError::Malformed));
    }
}

#[test]
fn only_valid_uids_are_carried() {
    for pod in ["a", &"a".repeat(64)] {
        assert_eq!(Request::decode(&request(pod).encode()), Ok(request(pod)));
    }
    for pod in ["", &"a".repeat(65), "é", "a\0", "a\nb"] {
        assert_eq!(Request::decode(&request(pod).encode()), Err(DecodeError::Malformed), "{pod:?}");
    }
}

#[test]
fn durations_are_rounded_down() {
    let asked = request("a").encode();
    for (valid_for, read) in [(Duration::from_micros(1999), ms(1)), (Duration::MAX, ms(u32::MAX.into()))] {
        let bytes = signed(Answer { valid_for, notice: valid_for }, &asked, 1);
        assert_eq!(Answer::decode(&bytes, &asked, &keys(1).pk), Ok(Answer { valid_for: read, notice: read }));
    }
}

#[test]
fn no_change_to_key_request_or_answer_is_accepted() {
    let (asked, key) = (request("pod-1").encode(), keys(1).pk);
    let answer = signed(permit(17_000, 3000), &asked, 1);
    assert_eq!(Answer::decode(&answer, &asked, &keys(2).pk), Err(DecodeError::Signature));
    for seed in 0..1000 {
        let mut rng = Pcg64::seed_from_u64(seed);
        let [other_request, other_answer] = [asked.clone(), answer.clone()].map(|mut bytes| {
            let at = rng.random_range(0..bytes.len());
            match rng.random_range(0..8) {
                0 => bytes.truncate(at),
                1 => bytes.insert(at, rng.random()),
                _ => bytes[at] ^= 1 << rng.random_range(0..8),
            }
            bytes
        });
        assert!(Answer::decode(&other_answer, &asked, &key).is_err(), "seed {seed}");
        assert!(Answer::decode(&answer, &other_request, &key).is_err(), "seed {seed}");
        if let Ok(decoded) = Request::decode(&other_request) {
            assert_eq!(decoded.encode(), other_request, "seed {seed}");
        }
    }
}
