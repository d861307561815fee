//! What all members of one daemon share on its API server: the request queue, and discovery.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, timeout};

use crate::client::queue::{Queue, Seat, Urgency};
use crate::model::catalog::Catalog;
use crate::model::owner::Owner;

/// One per daemon.
#[derive(Clone, Default)]
pub struct SharedApi(Arc<Shared>);

#[derive(Default)]
struct Shared {
    queue: Queue,
    catalog: Coalesced<Catalog>,
    members: Mutex<BTreeMap<Arc<str>, Load>>,
    /// The sum over `members`, changed under their lock.
    objects: AtomicUsize,
}

#[derive(Default)]
struct Load {
    priority: i32,
    objects: usize,
}

/// One member's part of a [`SharedApi`].
#[derive(Clone)]
pub struct MemberApi {
    shared: Arc<Shared>,
    member: Arc<str>,
}

impl SharedApi {
    /// For the member with this MultiCluster.
    pub fn member(&self, owner: &Owner) -> MemberApi {
        MemberApi { shared: Arc::clone(&self.0), member: owner.label().into() }
    }

    /// A peer of some member has fallen silent. Slows [reports](Urgency::Report) while its links may be coming back.
    pub fn note_lost_peer(&self) {
        self.0.queue.note_lost_peer();
    }
}

impl MemberApi {
    /// Counts the member until [`Self::leave`]. Of equally urgent requests, those with a higher priority go first.
    pub fn enter(&self, priority: i32) {
        self.members().entry(Arc::clone(&self.member)).or_default().priority = priority;
    }

    /// The MultiCluster is gone.
    pub fn leave(&self) {
        let mut members = self.members();
        let objects = members.remove(&self.member).map_or(0, |load| load.objects);
        self.shared.objects.fetch_sub(objects, Ordering::Relaxed);
    }

    /// Records the size of the member's payload.
    pub fn set_objects(&self, objects: usize) {
        if let Some(load) = self.members().get_mut(&self.member) {
            self.shared.objects.fetch_add(objects, Ordering::Relaxed);
            self.shared.objects.fetch_sub(std::mem::replace(&mut load.objects, objects), Ordering::Relaxed);
        }
    }

    /// How many other members the daemon has, and how many objects their payloads have.
    pub fn others(&self) -> (usize, usize) {
        let members = self.members();
        let own = members.get(&self.member);
        let objects = self.shared.objects.load(Ordering::Relaxed) - own.map_or(0, |load| load.objects);
        (members.len() - usize::from(own.is_some()), objects)
    }

    /// Waits for the turn of one request.
    pub async fn seat(&self, urgency: Urgency) -> Seat {
        let priority = self.members().get(&self.member).map(|load| load.priority).unwrap_or_default();
        self.shared.queue.seat(Arc::clone(&self.member), priority, urgency).await
    }

    pub(crate) fn queue(&self) -> &Queue {
        &self.shared.queue
    }

    pub(crate) fn catalog(&self) -> &Coalesced<Catalog> {
        &self.shared.catalog
    }

    fn members(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, Load>> {
        self.shared.members.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The answer to a read that many want at once, and when it was asked for.
pub(crate) struct Coalesced<T>(tokio::sync::Mutex<Option<(Instant, Arc<T>)>>);

impl<T> Default for Coalesced<T> {
    fn default() -> Self {
        Self(tokio::sync::Mutex::default())
    }
}

impl<T: PartialEq> Coalesced<T> {
    /// An answer to a read that began at most `age` before this call. After `patience` it reads for itself, since failing
    /// reads would otherwise time out one after the other.
    pub(crate) async fn get<E>(
        &self,
        age: Duration,
        patience: Duration,
        read: impl Future<Output = Result<T, E>>,
    ) -> Result<Arc<T>, E> {
        let asked = Instant::now();
        let Ok(mut last) = timeout(patience, self.0.lock()).await else { return read.await.map(Arc::new) };
        if let Some((_, answer)) = last.as_ref().filter(|(began, _)| *began + age > asked) {
            return Ok(Arc::clone(answer));
        }
        let (began, new) = (Instant::now(), read.await?);
        // Equal answers share their memory.
        let same = last.take().map(|(_, old)| old).filter(|old| **old == new);
        Ok(Arc::clone(&last.insert((began, same.unwrap_or_else(|| Arc::new(new)))).1))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use futures::future::join_all;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn the_other_members_count_with_their_latest_size_until_they_leave() {
        let shared = SharedApi::default();
        let [a, b, c] =
            ["a", "b", "c"].map(|name| shared.member(&Owner { namespace: "shop".into(), name: name.into() }));
        for (member, objects) in [(&a, 4), (&b, 30), (&c, 500), (&b, 20)] {
            member.enter(0);
            member.set_objects(objects);
        }
        assert_eq!((a.others(), c.others()), ((2, 520), (2, 24)));
        c.leave();
        assert_eq!((a.others(), c.others()), ((1, 20), (2, 24)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_hundred_callers_share_two_reads_and_none_gets_an_answer_from_before_its_call() {
        let (cell, version) = (Coalesced::default(), AtomicU32::new(0));
        let caller = async |number: u32| {
            tokio::time::sleep(Duration::from_millis(number.into())).await;
            let read = async {
                let now = version.fetch_add(1, Ordering::Relaxed);
                tokio::time::sleep(SECOND / 5).await;
                Ok::<_, ()>(now)
            };
            *cell.get(Duration::ZERO, SECOND, read).await.unwrap()
        };
        let answers = join_all((0..100).map(caller)).await;
        assert_eq!((answers[0], &answers[1..]), (0, &[1; 99][..]));
    }

    #[tokio::test(start_paused = true)]
    async fn failing_reads_do_not_queue_up() {
        let (cell, began) = (Coalesced::<u32>::default(), Instant::now());
        let read = async || {
            tokio::time::sleep(SECOND * 10).await;
            Err(())
        };
        let answers = join_all((0..100).map(|_| cell.get(SECOND, SECOND, read()))).await;
        assert!(answers.iter().all(Result::is_err) && began.elapsed() <= SECOND * 11);
    }
}
