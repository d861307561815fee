//! The protobuf messages as released in 4e222293, and the gRPC client and server of `flagship.v1.Fleet`.
//!
//! Generated structs are exhaustive, so a message that has gained a field is frozen here, with those that contain it.
//! Decoding into it skips later fields.

#![allow(missing_docs, reason = "the .proto files describe the fields")]

use prost::Message;

use crate::DecodeError;
use crate::internal::pb as current;
// Not a glob, which would make every new message public.
pub use crate::internal::pb::{
    Accusation, Addresses, Announce, Answer, Beat, Claim, Close, CloseCode, ConfigStored, ConfirmReply,
    ConfirmRequest, DatabaseCopy, DatabaseRole, Delta, Digest, Echo, ElectionMessage, Evidence, Failback,
    FleetConfig, Frame, Grant, HandoverRefused, HandoverRequest, Health, Hello, InSyncSet, Known,
    MemberAddress, MembershipMessage, Mode, ObjectValues, Pause, PayloadGossip, Ping, PreflightReply,
    PreflightRequest, PreflightResult, Query, RecordReply, RecordRequest, Refusal, Refuse, Release, Renew,
    Renewed, Resignation, Role, SignedRecord, State, Unobserve, Vote, WorkingState, answer, election_message,
    fleet_client, fleet_server, frame, membership_message, record,
};

#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct Record {
    #[prost(string, tag = "1")]
    pub member: String,
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    #[prost(uint32, tag = "3")]
    pub incarnation: u32,
    #[prost(uint64, tag = "4")]
    pub version: u64,
    #[prost(message, optional, tag = "8")]
    pub metadata: Option<Metadata>,
    #[prost(uint64, tag = "9")]
    pub signed_at_ms: u64,
    #[prost(oneof = "record::Status", tags = "5, 6, 7")]
    pub status: Option<record::Status>,
}

#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub struct Metadata {
    #[prost(string, tag = "1")]
    pub address: String,
    #[prost(sint64, tag = "2")]
    pub rank: i64,
    #[prost(bool, tag = "3")]
    pub candidate: bool,
    #[prost(message, optional, tag = "4")]
    pub health: Option<Health>,
    #[prost(enumeration = "Role", tag = "5")]
    pub role: i32,
    #[prost(uint64, tag = "6")]
    pub term: u64,
    #[prost(string, tag = "7")]
    pub leader: String,
    #[prost(uint64, tag = "8")]
    pub config_version: u64,
    #[prost(bool, tag = "9")]
    pub interrupted: bool,
    #[prost(bool, tag = "10")]
    pub fences: bool,
    #[prost(bool, tag = "11")]
    pub quorum: bool,
    #[prost(uint64, tag = "12")]
    pub promoted: u64,
    #[prost(bool, tag = "13")]
    pub standby_replica: bool,
    #[prost(bool, tag = "14")]
    pub payload_unready: bool,
    #[prost(uint32, tag = "15")]
    pub takeover_seconds: u32,
    #[prost(bool, tag = "16")]
    pub guarded: bool,
    #[prost(message, optional, tag = "17")]
    pub database: Option<DatabaseReport>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Message)]
pub struct DatabaseReport {
    #[prost(fixed64, tag = "1")]
    pub id: u64,
    #[prost(enumeration = "DatabaseRole", tag = "2")]
    pub role: i32,
    #[prost(fixed64, tag = "3")]
    pub instance: u64,
    #[prost(bool, tag = "4")]
    pub ready: bool,
}

impl From<&flagship_membership::Record> for Record {
    fn from(record: &flagship_membership::Record) -> Self {
        transcode(&current::Record::from(record))
    }
}

impl TryFrom<Record> for flagship_membership::Record {
    type Error = DecodeError;

    fn try_from(record: Record) -> Result<Self, DecodeError> {
        transcode::<current::Record>(&record).try_into()
    }
}

impl From<&flagship_types::Metadata> for Metadata {
    fn from(metadata: &flagship_types::Metadata) -> Self {
        transcode(&current::Metadata::from(metadata))
    }
}

impl TryFrom<Metadata> for flagship_types::Metadata {
    type Error = DecodeError;

    fn try_from(metadata: Metadata) -> Result<Self, DecodeError> {
        transcode::<current::Metadata>(&metadata).try_into()
    }
}

/// Converts between the frozen and the current version of one message.
fn transcode<To: Message + Default>(from: &impl Message) -> To {
    To::decode(from.encode_to_vec().as_slice()).expect("both versions give a tag the same type")
}
