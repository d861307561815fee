//! What `/leader/<callsign>` tells, and what a waiting replica has overheard of it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// What was overheard and not repeated within this time is forgotten.
const LASTS: Duration = Duration::from_secs(1);

/// How a member stands to the lead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leadership {
    /// Its name.
    pub member: String,
    /// Its role.
    pub role: String,
    /// Whom it takes for the leader.
    pub leader: Option<String>,
    /// That leader's term.
    pub term: u64,
    /// Whether the payload belongs here now.
    pub leads: bool,
}

/// By callsign, the members that another replica serves. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Overheard(Arc<Mutex<BTreeMap<String, (Instant, Leadership)>>>);

impl Overheard {
    /// Holds for a second.
    pub fn tell(&self, callsign: &str, leadership: Leadership) {
        let mut all = self.lock();
        // Only a new fleet makes the map grow.
        if all.insert(callsign.to_owned(), (Instant::now(), leadership)).is_none() {
            all.retain(|_, (told, _)| told.elapsed() < LASTS);
        }
    }

    pub(crate) fn leadership(&self, callsign: &str) -> Option<Leadership> {
        let all = self.lock();
        all.get(callsign).filter(|(told, _)| told.elapsed() < LASTS).map(|(_, leadership)| leadership.clone())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, (Instant, Leadership)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn what_is_not_repeated_is_forgotten() {
        let leadership =
            Leadership { member: "a".into(), role: "Leader".into(), leader: None, term: 1, leads: true };
        let overheard = Overheard::default();
        overheard.tell("federation", leadership.clone());
        assert_eq!(
            (overheard.leadership("federation"), overheard.leadership("other")),
            (Some(leadership), None)
        );
        tokio::time::advance(LASTS).await;
        assert_eq!(overheard.leadership("federation"), None);
    }
}
