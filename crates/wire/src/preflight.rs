//! The preflight's messages to protobuf and back.

use flagship_election::{Message, PreflightMessage, Verdict};

use crate::PeerMessage;
use crate::frame::shorten;
use crate::internal::pb;
use crate::internal::pb::PreflightResult;
use crate::internal::pb::election_message::Kind;

pub(crate) fn encode(message: &PreflightMessage) -> Kind {
    let (id, verdict) = match message {
        PreflightMessage::Request(id) => return Kind::PreflightRequest(pb::PreflightRequest { id: *id }),
        PreflightMessage::Reply(id, verdict) => (*id, verdict),
        PreflightMessage::Gossip(gossip) => return Kind::PayloadGossip(crate::gossip::encode(gossip)),
        // A variant without an encoding must not read as a pass.
        _ => return Kind::PreflightReply(pb::PreflightReply::default()),
    };
    let (result, text) = match verdict {
        Verdict::Passed(text) => (PreflightResult::Passed, text.as_str()),
        Verdict::Degraded(text) => (PreflightResult::Degraded, text.as_str()),
        Verdict::Failed(text) => (PreflightResult::Failed, text.as_str()),
        _ => (PreflightResult::Unsupported, ""),
    };
    Kind::PreflightReply(pb::PreflightReply { id, result: result.into(), message: shorten(text) })
}

pub(crate) fn decode_reply(reply: &pb::PreflightReply) -> PreflightMessage {
    let text = shorten(&reply.message);
    let verdict = match reply.result() {
        PreflightResult::Unsupported => Verdict::Unsupported,
        PreflightResult::Passed => Verdict::Passed(text),
        PreflightResult::Degraded => Verdict::Degraded(text),
        // A result that only a later build knows is not a pass.
        PreflightResult::Failed | PreflightResult::Unspecified => Verdict::Failed(text),
    };
    PreflightMessage::Reply(reply.id, verdict)
}

impl PeerMessage {
    /// The reply that stands in for that of a peer whose protocol lacks this request.
    pub fn unsupported_reply(&self) -> Option<Self> {
        let Self::Election(Message::Preflight(PreflightMessage::Request(id))) = self else { return None };
        Some(Self::Election(Message::Preflight(PreflightMessage::Reply(*id, Verdict::Unsupported))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Incoming, decode, message_frame};

    #[test]
    fn messages_round_trip_and_an_unknown_result_is_a_failure() {
        let verdicts = [Verdict::Passed, Verdict::Degraded, Verdict::Failed, |_| Verdict::Unsupported];
        let replies = verdicts.map(|verdict| PreflightMessage::Reply(7, verdict("why".into())));
        for message in replies.into_iter().chain([PreflightMessage::Request(7)]) {
            let message = PeerMessage::Election(Message::Preflight(message));
            assert_eq!(message.protocol(&"paris".parse().unwrap()), 3);
            assert_eq!(decode(message_frame(&message).unwrap()).unwrap(), Incoming::Message(message));
        }
        let unknown = pb::PreflightReply { id: 7, result: 99, message: "a\nb".into() };
        assert_eq!(decode_reply(&unknown), PreflightMessage::Reply(7, Verdict::Failed("a b".into())));
    }
}
