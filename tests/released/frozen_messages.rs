//! The protobuf messages that are frozen in `flagship_wire::pb` agree with the current ones.

use std::any::type_name;
use std::fmt::Debug;

use flagship_wire::internal::pb as current;
use flagship_wire::pb;
use prost::Message;

// These set every field, so every field is encoded.

fn report() -> pb::DatabaseReport {
    pb::DatabaseReport { id: 11, role: pb::DatabaseRole::Halted.into(), instance: 12, ready: true }
}

fn metadata() -> pb::Metadata {
    pb::Metadata {
        address: "east.example.com:9990".into(),
        rank: -5,
        candidate: true,
        health: Some(pb::Health { api: true, ..pb::Health::default() }),
        role: pb::Role::Standby.into(),
        term: 6,
        leader: "west".into(),
        config_version: 7,
        interrupted: true,
        fences: true,
        quorum: true,
        promoted: 8,
        standby_replica: true,
        payload_unready: true,
        takeover_seconds: 9,
        guarded: true,
        database: Some(report()),
    }
}

fn record(status: pb::record::Status) -> pb::Record {
    pb::Record {
        member: "east".into(),
        epoch: 1,
        incarnation: 2,
        version: 3,
        metadata: Some(metadata()),
        signed_at_ms: 4,
        status: Some(status),
    }
}

const STATUSES: [pb::record::Status; 3] =
    [pb::record::Status::Alive(true), pb::record::Status::AwayGraceUs(10), pb::record::Status::Left(true)];

/// Decodes every prefix, so it also notices two flags whose tags are swapped.
fn assert_same_fields<Frozen: Message + Default + Debug, Current: Message + Default + Debug>(full: &Frozen) {
    let (name, bytes) = (type_name::<Frozen>(), full.encode_to_vec());
    assert_eq!(Current::decode(bytes.as_slice()).unwrap().encode_to_vec(), bytes, "{name}");
    for prefix in (0..=bytes.len()).map(|end| &bytes[..end]) {
        let Ok(frozen) = Frozen::decode(prefix) else { continue };
        let current = format!("{:#?}", Current::decode(prefix).unwrap());
        for field in format!("{frozen:#?}").lines() {
            assert!(current.lines().any(|line| line == field), "{name} has {field}, unlike {current}");
        }
    }
}

#[test]
fn frozen_messages_have_the_tags_and_types_of_the_current_ones() {
    assert_same_fields::<_, current::DatabaseReport>(&report());
    assert_same_fields::<_, current::Metadata>(&metadata());
    for status in STATUSES {
        assert_same_fields::<_, current::Record>(&record(status));
    }
}

#[test]
fn frozen_messages_convert_to_the_types_of_the_cores_and_back() {
    let core = flagship_types::Metadata::try_from(metadata()).unwrap();
    assert_eq!(pb::Metadata::from(&core), metadata());
    for status in STATUSES {
        let core = flagship_membership::Record::try_from(record(status)).unwrap();
        // The time belongs to the signature.
        assert_eq!(pb::Record::from(&core), pb::Record { signed_at_ms: 0, ..record(status) });
    }
    let refused = flagship_membership::Record::try_from(pb::Record::default()).unwrap_err();
    assert_eq!(refused.field, "record.status");
}
