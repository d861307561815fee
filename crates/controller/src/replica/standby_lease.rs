//! The standby replica waits for the replica lease. Meanwhile it holds a lease of its own, the standby lease, which
//! says on which node it runs: so the replica that acts knows whether another one would take over.
//!
//! A standby replica on the same node takes over when the acting one ends in order, but a node that dies takes both
//! along. So a replica on another node takes the standby lease from one on the same node.
//!
//! Where a process Lease stands for the member's replica lease, that of the waiting replica says all this instead (E134).

use std::convert::Infallible;
use std::time::Duration;

use flagship_k8s_api::{PROCESS_LEASE_LABEL, second_lease_name, short_hash};
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use kube::ResourceExt;
use kube::api::ListParams;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

use crate::api::request::{CallError, Caller, Verb};
use crate::daemon::context::{Context, Identity};
use crate::daemon::tasks::{tell, until};
use crate::replica::directory::Waiter;
use crate::replica::lease::{Holder, ReplicaLease, Timing};
use crate::replica::process_lease::TIMEOUT;
use crate::replica::record::{Claims, holder, node_of, unable};

/// Two renewals may be lost. It is renewed less often than the replica lease: nobody acts by it, it only tells who
/// waits (E123).
pub(crate) const TIMING: Timing =
    Timing { duration: Duration::from_secs(6), renewal: Duration::from_secs(2) };

/// Whether another replica is ready to act.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StandbyReplica {
    /// None.
    Missing {
        /// Where this replica runs, if it knows.
        here: Option<String>,
    },
    /// There is one on another node.
    On {
        /// Where.
        node: String,
    },
    /// There is one, which would take over and could not stop the payload now.
    Unable {
        /// Its own word.
        why: String,
    },
    /// There is one, on this node as far as is known: it relieves this one and is lost with it.
    Beside {
        /// Where this replica runs, if it knows.
        here: Option<String>,
    },
}

/// A member's standby lease, for this process.
pub(crate) fn of(context: &Context, member: &Identity, caller: &Caller) -> ReplicaLease {
    ReplicaLease::of(context, member, caller, second_lease_name).timed(TIMING)
}

/// Whether another replica has just renewed it. [`look_out`] sees a new one up to two polls later, and a drain evicts the
/// acting replica as soon as the new one is ready. Clock skew does little harm: the takeover itself is checked (E57).
pub(crate) async fn is_fresh(mut lease: ReplicaLease) -> bool {
    let claimed = is_claimed(&lease, was_just_renewed);
    let (is_read, claimed) = tokio::join!(lease.look(), claimed);
    (is_read && lease.is_held_by_another() && lease.seen.as_ref().is_some_and(was_just_renewed))
        || claimed.unwrap_or(false)
}

/// Whether another replica waits, or may. No clock is asked: a wrong "no" would stop the payload.
pub(crate) async fn another_waits(mut lease: ReplicaLease) -> bool {
    !lease.look().await
        || lease.is_held_by_another()
        || is_claimed(&lease, |_| true).await.unwrap_or_else(|error| error.code() != 403)
}

fn was_just_renewed(lease: &Lease) -> bool {
    let renewed = lease.spec.as_ref().and_then(|spec| spec.renew_time.as_ref());
    renewed.is_some_and(|at| Timestamp::now().duration_since(at.0).unsigned_abs() < TIMING.duration)
}

/// Asks whether another replica's process Lease says that it waits for the member.
fn is_claimed(
    lease: &ReplicaLease,
    counts: fn(&Lease) -> bool,
) -> impl Future<Output = Result<bool, CallError>> + use<> {
    let (api, caller) = (lease.api.clone(), lease.caller.clone());
    let (own, member) = (lease.holder.clone(), short_hash(&lease.name));
    async move {
        let params = ListParams::default().labels(PROCESS_LEASE_LABEL);
        let leases = caller.call_within(TIMEOUT, Verb::Get, api.list(&params)).await?;
        Ok(leases.iter().any(|lease| {
            !["", own.as_str()].contains(&holder(lease))
                && counts(lease)
                && Claims::of(lease).is_some_and(|claims| claims.waits.contains_key(&member))
        }))
    }
}

/// Once another replica is seen to act: shows that this one waits, in the way which that one sees.
pub(crate) async fn announce(
    lease: impl Fn() -> ReplicaLease,
    mut active: watch::Receiver<Option<Holder>>,
    unable: watch::Receiver<Option<String>>,
) -> Infallible {
    until(&mut active, Option::is_some).await;
    let claim = async {
        let lease = lease();
        match &lease.replicas {
            Some(replicas) => replicas.wait_for(&lease.name, unable.clone()).await,
            None => std::future::pending().await,
        }
    };
    let hold = async {
        loop {
            until(&mut active, |active| needs_standby_lease(active.as_ref())).await;
            let visibly = wait_visibly(lease().saying(unable.clone()), active.clone());
            tokio::select! {
                () = visibly => {}
                () = until(&mut active, |active| !needs_standby_lease(active.as_ref())) => {}
            }
            // An older replica needs it to show itself.
            make_room(lease()).await;
        }
    };
    tokio::select! {
        never = claim => never,
        never = hold => never,
    }
}

/// Whether a replica that waits for this holder holds the standby lease.
pub(crate) fn needs_standby_lease(active: Option<&Holder>) -> bool {
    active.is_some_and(|active| !active.sees_claims)
}

/// Once another replica is seen to act: holds the standby lease for as long as this is polled.
async fn wait_visibly(lease: ReplicaLease, mut active: watch::Receiver<Option<Holder>>) {
    let mut lease = lease.waiting_for(active.clone());
    until(&mut active, Option::is_some).await;
    loop {
        lease.acquire().await;
        let (lost, mut taken) = watch::channel(None);
        let stop = CancellationToken::new();
        let over = async {
            // Fails only if the keeper ended.
            let _ = taken.wait_for(Option::is_some).await;
            stop.cancel();
        };
        (lease, ()) = tokio::join!(lease.keep(lost, stop.clone()), over);
    }
}

/// This replica acts now, or ends, so it releases the standby lease if it has it. Otherwise the next replica that
/// waits could take that only when it has run out, and nobody would know of it until then.
pub(crate) async fn make_room(mut lease: ReplicaLease) {
    lease.look().await;
    if lease.is_ours() {
        lease.release().await;
    }
}

/// Removes the standby lease: the member is no more.
pub(crate) async fn forget(mut lease: ReplicaLease) {
    lease.look().await;
    lease.remove().await;
}

/// What was seen of another replica.
#[derive(Default)]
struct Sight {
    /// The Lease's version when it was last looked at, empty if there was none. `None`: never looked.
    version: Option<String>,
    /// Whether another one holds it, and where that runs.
    other: Option<Option<String>>,
    /// What that one lacks.
    unable: Option<String>,
    /// When another replica was last seen to renew. What was there at the first look proves nothing: its writer may be
    /// gone.
    alive_at: Option<Instant>,
}

impl Sight {
    fn take(&mut self, lease: Option<&Lease>, own: &str, now: Instant) {
        let other = lease.filter(|lease| {
            let holder = lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_deref());
            holder.is_some_and(|holder| !holder.is_empty() && holder != own)
        });
        let version = lease.and_then(ResourceExt::resource_version).unwrap_or_default();
        let changed = self.version.replace(version.clone()).is_some_and(|before| before != version);
        self.other = other.map(node_of);
        self.unable = other.and_then(unable);
        if other.is_none() {
            self.alive_at = None;
        } else if changed {
            self.alive_at = Some(now);
        }
    }

    /// An API outage says nothing about the other replica. Counting it as gone would make a shutdown stop the payload.
    fn extend(&mut self, now: Instant) {
        self.alive_at = self.alive_at.filter(|at| now.duration_since(*at) < TIMING.duration).map(|_| now);
    }

    fn summary(&self, here: Option<&String>, now: Instant) -> StandbyReplica {
        let alive = self.alive_at.is_some_and(|at| now.duration_since(at) < TIMING.duration);
        let waiter =
            self.other.clone().filter(|_| alive).map(|node| Waiter { node, unable: self.unable.clone() });
        best_of(waiter, here)
    }
}

/// One that is able counts more, and then one on another node.
fn best_of(waiters: impl IntoIterator<Item = Waiter>, here: Option<&String>) -> StandbyReplica {
    let is_apart = |waiter: &Waiter| waiter.node.is_some() && here.is_some() && waiter.node.as_ref() != here;
    let best = waiters.into_iter().max_by_key(|waiter| (waiter.unable.is_none(), is_apart(waiter)));
    match best.map(|best| (is_apart(&best), best)) {
        None => StandbyReplica::Missing { here: here.cloned() },
        Some((_, Waiter { unable: Some(why), .. })) => StandbyReplica::Unable { why },
        Some((true, Waiter { node: Some(node), .. })) => StandbyReplica::On { node },
        Some(_) => StandbyReplica::Beside { here: here.cloned() },
    }
}

/// Looks for a standby replica for as long as this is polled.
pub(crate) async fn look_out(mut lease: ReplicaLease, told: watch::Sender<StandbyReplica>) -> Infallible {
    let mut sight = Sight::default();
    let mut due = tokio::time::interval(TIMING.renewal);
    due.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut was_watched, mut settles_at) = (None, Instant::now());
    loop {
        due.tick().await;
        let watched = lease.replicas.as_ref().and_then(|replicas| {
            let directory = replicas.directory.borrow();
            directory.trusted().map(|_| directory.waiters(&lease.name))
        });
        if was_watched.replace(watched.is_some()) == Some(watched.is_none()) {
            // The other source has yet to see a renewal.
            (sight, settles_at) = (Sight::default(), Instant::now() + TIMING.duration);
        }
        let standby = match watched {
            Some(waiters) => best_of(waiters, lease.node.as_ref()),
            None => {
                if lease.look().await {
                    sight.take(lease.seen.as_ref(), &lease.holder, Instant::now());
                } else {
                    sight.extend(Instant::now());
                }
                sight.summary(lease.node.as_ref(), Instant::now())
            }
        };
        if !matches!(standby, StandbyReplica::Missing { .. }) || Instant::now() >= settles_at {
            tell(&told, standby);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use kube::Api;
    use serde_json::Value;

    use super::*;
    use crate::api::request::Caller;
    use crate::daemon::ports::NoObserver;
    use crate::replica::lease::tests::lease_server;

    const NAME: &str = "second.l";

    fn active_on(node: &str) -> Option<Holder> {
        Some(Holder { name: "active".into(), node: Some(node.into()), sees_claims: false })
    }

    fn lease(client: &kube::Client, holder: &str) -> ReplicaLease {
        let (api, caller) = (Api::namespaced(client.clone(), "default"), Caller::new(Arc::new(NoObserver)));
        ReplicaLease::new(api, caller, NAME.into(), holder.into()).timed(TIMING)
    }

    /// A replica that waits on a node while another one acts.
    async fn waits(client: kube::Client, holder: &str, here: &str, active: watch::Receiver<Option<Holder>>) {
        wait_visibly(lease(&client, holder).on(Some(here.to_owned())), active).await;
    }

    struct Bench {
        client: kube::Client,
        lease: Arc<Mutex<(u64, Value)>>,
        active: watch::Sender<Option<Holder>>,
        told: watch::Sender<StandbyReplica>,
    }

    fn bench() -> Bench {
        let lease = Arc::new(Mutex::new((0, Value::Null)));
        Bench {
            client: lease_server(&lease),
            lease,
            active: watch::Sender::new(active_on("n1")),
            told: watch::Sender::new(missing("n1")),
        }
    }

    impl Bench {
        /// Looks as the active replica on n1.
        async fn look_out(&self) -> Infallible {
            look_out(lease(&self.client, "active").on(Some("n1".into())), self.told.clone()).await
        }

        fn waits(&self, holder: &str, here: &str) -> impl Future<Output = ()> + use<> {
            let (client, active) = (self.client.clone(), self.active.subscribe());
            let (holder, here) = (holder.to_owned(), here.to_owned());
            async move { waits(client, &holder, &here, active).await }
        }

        fn holder(&self) -> Value {
            self.lease.lock().unwrap().1["spec"]["holderIdentity"].clone()
        }

        /// With the active one looking, and perhaps somebody waiting, until it is so. Virtual time passed.
        async fn until(
            &self,
            waits: impl Future<Output = ()>,
            so: impl Fn(&StandbyReplica) -> bool,
        ) -> Duration {
            let begin = Instant::now();
            let mut told = self.told.subscribe();
            tokio::select! {
                never = self.look_out() => match never {},
                () = waits => {}
                seen = tokio::time::timeout(Duration::from_secs(60), told.wait_for(|second| so(second))) => {
                    seen.expect("in time").expect("told");
                }
            }
            begin.elapsed()
        }
    }

    fn on(node: &str) -> StandbyReplica {
        StandbyReplica::On { node: node.into() }
    }

    fn missing(here: &str) -> StandbyReplica {
        StandbyReplica::Missing { here: Some(here.into()) }
    }

    fn beside(here: &str) -> StandbyReplica {
        StandbyReplica::Beside { here: Some(here.into()) }
    }

    #[tokio::test(start_paused = true)]
    async fn one_on_another_node_is_seen_and_missed_when_it_is_gone() {
        let bench = bench();
        let took = bench.until(bench.waits("waiting", "n2"), |second| *second == on("n2")).await;
        assert!(took <= TIMING.renewal, "one look after it came: {took:?}");
        let nobody = std::future::pending();
        let took = bench.until(nobody, |second| *second == missing("n1")).await;
        assert!(took <= TIMING.duration + TIMING.renewal, "{took:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn one_that_could_not_stop_the_payload_says_so_and_stays() {
        let bench = bench();
        let trouble = watch::Sender::new(None);
        let lease = lease(&bench.client, "waiting").on(Some("n2".to_owned())).saying(trouble.subscribe());
        let waits = wait_visibly(lease, bench.active.subscribe());
        let judged = async {
            let mut told = bench.told.subscribe();
            told.wait_for(|second| *second == on("n2")).await.unwrap();
            trouble.send_replace(Some("the webhook is down".to_owned()));
            let unable = StandbyReplica::Unable { why: "the webhook is down".into() };
            told.wait_for(|second| *second == unable).await.unwrap();
            trouble.send_replace(None);
            told.wait_for(|second| *second == on("n2")).await.unwrap();
        };
        tokio::select! {
            () = waits => {}
            never = bench.look_out() => match never {},
            done = tokio::time::timeout(Duration::from_secs(60), judged) => done.expect("in time"),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn one_on_the_same_node_is_seen_and_counts_less() {
        let bench = bench();
        bench.until(bench.waits("waiting", "n1"), |second| *second == beside("n1")).await;
        assert_eq!(bench.holder(), "waiting");
    }

    #[tokio::test(start_paused = true)]
    async fn nobody_waits_visibly_before_another_one_acts() {
        let bench = bench();
        bench.active.send_replace(None);
        let quiet = tokio::time::timeout(Duration::from_secs(60), bench.waits("waiting", "n2"));
        assert!(quiet.await.is_err());
        assert!(bench.lease.lock().unwrap().1.is_null());
    }

    #[tokio::test(start_paused = true)]
    async fn one_on_another_node_takes_the_place_and_keeps_it() {
        let bench = bench();
        let same = bench.waits("same", "n1");
        let later = async {
            let mut told = bench.told.subscribe();
            told.wait_for(|second| *second == beside("n1")).await.unwrap();
            let others = async { tokio::join!(bench.waits("other", "n2"), bench.waits("third", "n3")) };
            let kept = async {
                let seen = told
                    .wait_for(|second| matches!(second, StandbyReplica::On { .. }))
                    .await
                    .unwrap()
                    .clone();
                tokio::time::sleep(Duration::from_secs(60)).await;
                assert_eq!(*told.borrow(), seen);
            };
            tokio::select! { _ = others => {}, () = kept => {} }
        };
        tokio::select! {
            () = same => {}
            never = bench.look_out() => match never {},
            all = tokio::time::timeout(Duration::from_secs(120), later) => all.expect("in time"),
        }
        assert_ne!(bench.holder(), "same", "it waits on");
    }

    #[tokio::test(start_paused = true)]
    async fn the_place_of_one_that_acts_by_now_is_free() {
        let bench = bench();
        let _ = tokio::time::timeout(Duration::from_secs(5), bench.waits("active", "n1")).await;
        assert_eq!(bench.holder(), "active", "from before it took over");
        let begin = Instant::now();
        let took = bench.until(bench.waits("next", "n1"), |second| *second == beside("n1")).await;
        assert!(took <= TIMING.renewal && begin.elapsed() < TIMING.duration, "{took:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn one_that_acts_now_leaves_its_place_to_the_next() {
        let bench = bench();
        let lease = |holder| lease(&bench.client, holder);
        let waiting = waits(bench.client.clone(), "first", "n2", bench.active.subscribe());
        let _ = tokio::time::timeout(Duration::from_secs(5), waiting).await;
        make_room(lease("other")).await;
        assert_eq!(bench.lease.lock().unwrap().1["spec"]["holderIdentity"], "first", "it is not the other's");
        make_room(lease("first")).await;
        let begin = Instant::now();
        lease("next").acquire().await;
        assert!(begin.elapsed() < TIMING.renewal, "{:?}", begin.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn what_a_dead_one_left_does_not_count() {
        let bench = bench();
        let _ = tokio::time::timeout(Duration::from_secs(5), bench.waits("waiting", "n2")).await;
        assert_eq!(bench.lease.lock().unwrap().1["metadata"]["annotations"]["kube-vip.io/node"], "n2");
        let quiet = tokio::time::timeout(Duration::from_secs(60), bench.look_out());
        assert!(quiet.await.is_err());
        assert_eq!(*bench.told.borrow(), missing("n1"), "it was never seen to renew");
    }

    #[test]
    fn a_replica_is_no_standby_of_itself() {
        let lease = |holder: &str, version: &str| -> Lease {
            serde_json::from_value(serde_json::json!({
                "metadata": {"resourceVersion": version, "annotations": {"kube-vip.io/node": "n2"}},
                "spec": {"holderIdentity": holder},
            }))
            .unwrap()
        };
        let (now, n1, n2) = (Instant::now(), "n1".to_owned(), "n2".to_owned());
        let mut sight = Sight::default();
        for version in ["1", "2"] {
            sight.take(Some(&lease("active", version)), "active", now);
        }
        assert_eq!(sight.summary(Some(&n1), now), missing("n1"), "from before it took over");
        assert_eq!(sight.summary(None, now), StandbyReplica::Missing { here: None });
        sight.take(Some(&lease("other", "3")), "active", now);
        assert_eq!(sight.summary(Some(&n1), now), on("n2"), "it came while this one looked");
        assert_eq!(sight.summary(Some(&n2), now), beside("n2"));
        assert_eq!(
            sight.summary(None, now),
            StandbyReplica::Beside { here: None },
            "it relieves, wherever it is"
        );
        assert_eq!(sight.summary(Some(&n1), now + TIMING.duration), missing("n1"), "not renewed");
    }
}
