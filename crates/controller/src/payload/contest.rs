//! Objects of the payload that others change again and again: looked at less often, and named, so that neither they nor
//! we are kept busy by a fight that nobody wins.

use std::collections::BTreeMap;
use std::time::Duration;

use flagship_payload::{ObjectId, Rival};
use tokio::time::Instant;

/// How long changes of one object are collected before it is looked at: several mostly come together.
const GATHER: Duration = Duration::from_millis(150);
/// The pause before the next look at an object that changes again; it doubles each time.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause, if what changed is no business of the payload: a Lease or a counter in a ConfigMap.
const MAX_BUSY: Duration = Duration::from_secs(30);
/// The longest pause, if it is written back each time.
const MAX_CONTESTED: Duration = Duration::from_secs(300);
/// An object that was left alone for so long past its pause is as good as new.
const CALM: Duration = Duration::from_secs(120);
/// Written back so often in a row, it is a fight and no slip.
const FIGHT: u32 = 3;

/// What is known of one object that changed.
#[derive(Debug, Clone)]
struct Unrest {
    looked: Instant,
    pause: Duration,
    /// How often it was written back since it was last left alone.
    written_back: u32,
}

/// The objects that changed lately. As many as the payload has, at the most.
#[derive(Debug, Default)]
pub(crate) struct Contests {
    unrest: BTreeMap<ObjectId, Unrest>,
    /// The fights, as sentences.
    fights: BTreeMap<ObjectId, String>,
}

impl Contests {
    /// When an object that changed just now is looked at.
    pub(crate) fn due(&self, id: &ObjectId, now: Instant) -> Instant {
        let next = self.unrest.get(id).map(|unrest| unrest.looked + unrest.pause);
        next.map_or(now + GATHER, |next| next.max(now + GATHER))
    }

    /// The same for an object that is not there any more: whoever deletes it again and again gets a second each time.
    pub(crate) fn due_if_lost(&self, id: &ObjectId, now: Instant) -> Instant {
        let last = self.unrest.get(id).map(|unrest| unrest.looked + FIRST_PAUSE);
        last.map_or(now + GATHER, |next| next.max(now + GATHER))
    }

    /// When the next fight is over if nobody goes on with it.
    pub(crate) fn calm_at(&self) -> Option<Instant> {
        let fought = self.fights.keys().filter_map(|id| self.unrest.get(id));
        fought.map(|unrest| unrest.looked + unrest.pause + CALM).min()
    }

    /// Forgets objects that were left alone for long enough.
    pub(crate) fn forget_calm(&mut self, now: Instant) {
        self.unrest.retain(|_, unrest| now < unrest.looked + unrest.pause + CALM);
        self.fights.retain(|id, _| self.unrest.contains_key(id));
    }

    /// An object was looked at because it had changed; `rival`: it was written back. Returns a sentence when that is seen
    /// to be a fight.
    pub(crate) fn looked(&mut self, id: &ObjectId, rival: Option<&Rival>, now: Instant) -> Option<String> {
        self.forget_calm(now);
        let before = self.unrest.get(id).cloned();
        // A look without a difference may be due to our own write.
        let written_back =
            before.as_ref().map_or(0, |before| before.written_back) + u32::from(rival.is_some());
        let most = if written_back > 0 { MAX_CONTESTED } else { MAX_BUSY };
        let pause = before.map_or(FIRST_PAUSE, |before| (before.pause * 2).min(most));
        self.unrest.insert(id.clone(), Unrest { looked: now, pause, written_back });
        let rival = rival.filter(|_| written_back >= FIGHT)?;
        let sentence = format!(
            "{id}: another controller keeps changing {rival} after each correction, so corrections are \
             backing off: remove the field from the payload, or stop that controller from changing it"
        );
        let is_new = self.fights.insert(id.clone(), sentence.clone()).is_none();
        is_new.then_some(sentence)
    }

    /// The fights that go on.
    pub(crate) fn fights(&self) -> Vec<String> {
        self.fights.values().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id() -> ObjectId {
        ObjectId {
            group: "apps".into(),
            kind: "Deployment".into(),
            namespace: "default".into(),
            name: "web".into(),
        }
    }

    #[test]
    fn a_fight_is_named_once_and_slowed_down() {
        let mut contests = Contests::default();
        let rival = Rival { field: "spec.replicas".into(), manager: Some("scaler".into()) };
        let (start, mut now) = (Instant::now(), Instant::now());
        let mut told = Vec::new();
        let mut looks = 0;
        while now < start + Duration::from_secs(3600) {
            // It is changed again at once.
            now = contests.due(&id(), now);
            told.extend(contests.looked(&id(), Some(&rival), now));
            looks += 1;
        }
        assert!(looks < 25, "{looks} looks in an hour");
        assert_eq!(told.len(), 1, "{told:?}");
        assert!(told[0].contains("spec.replicas (set by scaler)"), "{told:?}");
        assert_eq!(contests.fights(), told);
        let later = now + MAX_CONTESTED + CALM;
        assert_eq!(contests.looked(&id(), None, later), None);
        assert!(contests.fights().is_empty(), "whoever it was has stopped");
    }

    #[test]
    fn one_slip_is_put_right_at_once() {
        let mut contests = Contests::default();
        let now = Instant::now();
        assert_eq!(contests.due(&id(), now), now + GATHER);
        let rival = Rival { field: "data.k".into(), manager: None };
        assert_eq!(contests.looked(&id(), Some(&rival), now), None);
        let later = now + FIRST_PAUSE + CALM;
        assert_eq!(contests.looked(&id(), Some(&rival), later), None);
        assert_eq!(contests.due(&id(), later), later + FIRST_PAUSE, "it is as good as new");
    }
}
