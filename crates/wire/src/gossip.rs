//! Payload gossip to protobuf and back. Surplus or invalid entries are dropped: they are not worth a link.

use std::sync::Arc;

use flagship_election::{PayloadGossip, WorkingState};
use flagship_types::{Epoch, Term};

use crate::internal::pb;

pub(crate) fn encode(gossip: &PayloadGossip) -> pb::PayloadGossip {
    let state = gossip.state.as_deref().map(|state| {
        let replicas = state.replicas.iter().map(|(key, value)| (*key, u64::from(*value)));
        let replicas = Some(entries(replicas, WorkingState::MAX_ENTRIES));
        let last_runs = state.last_runs.iter().map(|(key, value)| (*key, *value));
        let last_runs =
            Some(entries(last_runs, WorkingState::MAX_ENTRIES.saturating_sub(state.replicas.len())));
        pb::WorkingState { term: state.term.0, written_at_ms: state.written_at_ms, replicas, last_runs }
    });
    pb::PayloadGossip { epoch: gossip.epoch.0, digest: gossip.digest, state }
}

fn entries(pairs: impl Iterator<Item = (u64, u64)>, limit: usize) -> pb::ObjectValues {
    let (keys, values) = pairs.take(limit).unzip();
    pb::ObjectValues { keys, values }
}

fn pairs(entries: Option<pb::ObjectValues>) -> impl Iterator<Item = (u64, u64)> {
    entries.into_iter().flat_map(|entries| entries.keys.into_iter().zip(entries.values))
}

pub(crate) fn decode(gossip: pb::PayloadGossip) -> PayloadGossip {
    let state = gossip.state.map(|sent| {
        let mut state = WorkingState::default();
        (state.term, state.written_at_ms) = (Term(sent.term), sent.written_at_ms);
        let replicas = pairs(sent.replicas).filter_map(|(key, value)| Some((key, value.try_into().ok()?)));
        state.replicas = replicas.take(WorkingState::MAX_ENTRIES).collect();
        let last_runs = pairs(sent.last_runs);
        state.last_runs = last_runs.take(WorkingState::MAX_ENTRIES - state.replicas.len()).collect();
        Arc::new(state)
    });
    PayloadGossip::new(Epoch(gossip.epoch), gossip.digest, state)
}

#[cfg(test)]
mod tests {
    use flagship_election::{Message, PreflightMessage};

    use super::*;
    use crate::{Incoming, PeerMessage, message_frame};

    #[test]
    fn the_largest_state_fits_a_frame_and_is_not_sent_to_older_peers() {
        let mut state = WorkingState::default();
        (state.term, state.written_at_ms) = (Term(7), u64::MAX);
        state.replicas.insert(u64::MAX, u32::MAX);
        state.last_runs = (1..1000).map(|key| (key, u64::MAX)).collect();
        let gossip = PayloadGossip::new(Epoch(3), Some(0), Some(Arc::new(state)));
        let message = PeerMessage::Election(Message::Preflight(PreflightMessage::Gossip(gossip)));
        assert_eq!(message.protocol(&"paris".parse().unwrap()), 4);
        assert_eq!(message.unsupported_reply(), None);
        assert_eq!(crate::decode(message_frame(&message).unwrap()).unwrap(), Incoming::Message(message));
    }

    #[test]
    fn surplus_and_invalid_entries_are_dropped() {
        let replicas = Some(entries([(1, 12), (2, u64::MAX)].into_iter(), 2));
        let last_runs = Some(entries((0..3000).map(|key| (key, 1)), 3000));
        let state = Some(pb::WorkingState { replicas, last_runs, ..Default::default() });
        let state = decode(pb::PayloadGossip { state, ..Default::default() }).state.unwrap();
        assert_eq!(state.replicas, [(1, 12)].into());
        assert_eq!(state.last_runs.len(), 999);
    }
}
