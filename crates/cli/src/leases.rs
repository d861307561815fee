//! The Leases that daemons renew, and whether they still do: by looking at them again, not by comparing clocks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use flagship_k8s_api::internal::MultiCluster;
use flagship_k8s_api::{lease_name, process_lease_of};
use jiff::fmt::rfc2822;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::{ListParams, ObjectList};
use kube::client::Body;
use kube::{Resource, ResourceExt};
use tokio::time::Instant;

use crate::bounded::{REQUESTS, bounded};
use crate::cluster::Cluster;
use crate::liveness::{Reading, Renewal, Sign, judge};

/// Where `deploy/install.yaml` runs the daemon and keeps its Leases.
pub(crate) const HOME: &str = "kube-vip-multi-cluster-system";
/// Leases in one page of a list.
const PAGE: u32 = 500;
/// Versions that are remembered, which bounds the memory of `status -w`.
const MAX_SIGHTINGS: usize = 100_000;
/// A daemon renews its Lease every 0.5 s, and others may take it when it was not renewed for 2 s.
const EXPIRED_AFTER: Duration = Duration::from_secs(2);
/// Between two looks at a Lease that seems old.
const LOOK_AGAIN: Duration = Duration::from_millis(1200);
/// Looks at one Lease: the last is more than [`EXPIRED_AFTER`] after the first.
const MAX_LOOKS: usize = 3;
/// Between these ages a Lease is taken as renewed without a second look. Below zero, as a Date has whole seconds.
const FRESH_SECONDS: std::ops::RangeInclusive<f64> = -1.0..=1.5;
/// A smaller difference between a renewal and this machine's clock may be only the age of the reading.
const MIN_SKEW: SignedDuration = SignedDuration::from_secs(5);

/// By namespace and name: a version, and when it was seen first.
type Versions = BTreeMap<(String, String), (String, Instant)>;

/// Which Leases were seen so far, in which version; between the pictures of `status -w` nothing has to be waited for.
#[derive(Clone, Default)]
pub(crate) struct Sightings(Arc<Mutex<Versions>>);

impl Sightings {
    /// What this reading, asked for at `asked` and there now, tells beside those before it.
    fn sign(&self, lease: (String, String), version: &str, asked: Instant, fresh: bool) -> Sign {
        // What a panicking thread may have left is still a sighting.
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match seen.get(&lease) {
            Some((before, since)) if before == version => {
                let expired = asked.saturating_duration_since(*since) >= EXPIRED_AFTER;
                return if expired { Sign::Expired } else { known(fresh) };
            }
            Some(_) => {
                seen.insert(lease, (version.into(), Instant::now()));
                return Sign::Renewed;
            }
            None => {}
        }
        if seen.len() >= MAX_SIGHTINGS {
            seen.clear();
        }
        seen.insert(lease, (version.into(), Instant::now()));
        known(fresh)
    }
}

fn known(fresh: bool) -> Sign {
    if fresh { Sign::Renewed } else { Sign::Open }
}

/// What the Leases of one member tell.
pub(crate) struct Told {
    pub(crate) renewal: Renewal,
    /// Where its daemon keeps its Lease; `None`: not known.
    pub(crate) namespace: Option<String>,
    /// How far its daemon's clock is ahead of this machine's, if a current renewal shows a difference.
    pub(crate) skew: Option<SignedDuration>,
}

impl Told {
    pub(crate) fn nothing() -> Self {
        Self { renewal: Renewal::Unknown, namespace: None, skew: None }
    }
}

/// Looks at the members' Leases until it is clear whether they are renewed: at once, or after 2.4 s.
pub(crate) async fn look(cluster: &Cluster, objects: &[MultiCluster]) -> Vec<Told> {
    let mut told: Vec<_> = objects.iter().map(|_| Told::nothing()).collect();
    let mut open: Vec<_> = objects.iter().zip(&mut told).collect();
    for look in 0..MAX_LOOKS {
        if open.is_empty() {
            break;
        }
        if look > 0 {
            tokio::time::sleep(LOOK_AGAIN).await;
        }
        let (leases, everywhere) = read(cluster, open.iter().map(|(object, _)| *object).collect()).await;
        open.retain_mut(|(object, told)| {
            let holder = object.status.as_ref().and_then(|status| status.holder.as_deref());
            let readings = readings(&leases, &name_for(object));
            let newest = readings
                .iter()
                .max_by_key(|reading| (Some(reading.holder.as_str()) == holder, reading.renewed));
            told.namespace = newest.map(|reading| reading.namespace.clone());
            let renewed = newest.filter(|reading| reading.sign == Sign::Renewed).and_then(|one| one.renewed);
            let skew = renewed.map(|renewed| renewed.duration_since(Timestamp::now()));
            told.skew = skew.filter(|skew| skew.abs() >= MIN_SKEW);
            judge(&readings, holder, everywhere).map(|renewal| told.renewal = renewal).is_none()
        });
    }
    told
}

fn name_for(object: &MultiCluster) -> String {
    lease_name(&object.namespace().unwrap_or_default(), &object.name_any())
}

/// A Lease, and the process Lease in its namespace that is renewed in its place.
struct Listed {
    name: String,
    reading: Reading,
    delegate: Option<String>,
}

/// Leases by name.
type Leases = BTreeMap<String, Vec<Listed>>;

/// The Leases of this name, each with the renewals of its process Lease if it names one.
fn readings(leases: &Leases, name: &str) -> Vec<Reading> {
    let named = |name: &str| leases.get(name).into_iter().flatten();
    let resolve = |Listed { reading, delegate, .. }: &Listed| {
        let Some(delegate) = delegate else { return reading.clone() };
        let process = named(delegate)
            .map(|process| &process.reading)
            .find(|process| process.namespace == reading.namespace);
        match process {
            Some(process) if process.holder == reading.holder => process.clone(),
            // Revoked or deleted. The member's own Lease may be days old.
            _ => Reading {
                sign: Sign::Expired,
                renewed: process.and_then(|process| process.renewed),
                ..reading.clone()
            },
        }
    };
    named(name).map(resolve).collect()
}

/// The Leases of these members, and whether that is all of them: `run --lease-namespace` may have put them anywhere, and
/// not everybody may look everywhere.
async fn read(cluster: &Cluster, objects: Vec<&MultiCluster>) -> (Leases, bool) {
    let mut leases = Leases::new();
    let add = |leases: &mut Leases, listed: Vec<Listed>| {
        for one in listed {
            leases.entry(one.name.clone()).or_default().push(one);
        }
    };
    if let Some(listed) = list(cluster, None).await {
        add(&mut leases, listed);
        return (leases, true);
    }
    add(&mut leases, list(cluster, Some(HOME.into())).await.unwrap_or_default());
    let is_renewed = |object: &MultiCluster| {
        readings(&leases, &name_for(object)).iter().any(|reading| reading.sign == Sign::Renewed)
    };
    let mut namespaces: BTreeSet<_> =
        objects.into_iter().filter(|object| !is_renewed(object)).filter_map(ResourceExt::namespace).collect();
    namespaces.remove(HOME);
    for listed in
        bounded(REQUESTS, namespaces.into_iter().map(|namespace| list(cluster, Some(namespace)))).await
    {
        add(&mut leases, listed.unwrap_or_default());
    }
    (leases, false)
}

/// `None`: they may not be read there.
async fn list(cluster: &Cluster, namespace: Option<String>) -> Option<Vec<Listed>> {
    let path = Lease::url_path(&(), namespace.as_deref());
    let mut params = ListParams::default().fields("metadata.namespace!=kube-node-lease").limit(PAGE);
    let mut all = Vec::new();
    loop {
        let (listed, next) = page(cluster, &path, &params).await?;
        all.extend(listed);
        if next.is_none() {
            return Some(all);
        }
        if next == params.continue_token || all.len() > MAX_SIGHTINGS {
            return None;
        }
        params.continue_token = next;
    }
}

/// One page, and the token of the next.
async fn page(cluster: &Cluster, path: &str, params: &ListParams) -> Option<(Vec<Listed>, Option<String>)> {
    let request = kube::core::Request::new(path).list(params).ok()?.map(Body::from);
    let asked = Instant::now();
    let read = async {
        let response = cluster.client.send(request).await?;
        let answered = response.status().is_success();
        let date = response.headers().get(http::header::DATE).and_then(|date| date.to_str().ok());
        let date = date.and_then(|date| rfc2822::DateTimeParser::new().parse_timestamp(date).ok());
        let body = response.into_body().collect_bytes().await?;
        Ok((answered, date, body))
    };
    let (answered, date, body) = cluster.call(read).await.ok()?;
    let leases: ObjectList<Lease> = answered.then(|| serde_json::from_slice(&body).ok()).flatten()?;
    let now = date.unwrap_or_else(Timestamp::now);
    let listed = leases.items.into_iter().filter_map(|lease| {
        let (name, delegate) = (lease.name_any(), process_lease_of(&lease).map(str::to_owned));
        let spec = lease.spec?;
        let renewed = spec.renew_time.map(|time| time.0);
        let fresh =
            renewed.is_some_and(|renewed| FRESH_SECONDS.contains(&now.duration_since(renewed).as_secs_f64()));
        let namespace = lease.metadata.namespace.unwrap_or_default();
        let version = lease.metadata.resource_version?;
        let sign = cluster.sightings.sign((namespace.clone(), name.clone()), &version, asked, fresh);
        let reading = Reading { namespace, holder: spec.holder_identity.unwrap_or_default(), renewed, sign };
        Some(Listed { name, reading, delegate })
    });
    Some((listed.collect(), leases.metadata.continue_.filter(|token| !token.is_empty())))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use axum::Json;
    use axum::http::StatusCode;
    use axum::routing::get;
    use serde_json::{Value, json};

    use super::*;
    use crate::cluster::testing::cluster_at;

    /// An API server at 03:00:00 with one MultiCluster, written to by `x`, and this Lease in the places given. The Lease
    /// is renewed once for every `every` times that it is read; 0: not any more.
    async fn served(places: &[&str], lease: Value, every: u64) -> (Renewal, Option<String>) {
        let reads = Arc::new(AtomicU64::new(0));
        let object = json!({"apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster",
            "metadata": {"name": "newyork", "namespace": "default"}, "spec": {"port": 9990, "rank": 5},
            "status": {"holder": "x"}});
        let objects = json!({"apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiClusterList", "metadata": {}, "items": [object]});
        let mut router = axum::Router::new()
            .route(
                "/apis/kube-vip.io/v1alpha1/namespaces/default/multiclusters",
                get(async move || Json(objects)),
            )
            .fallback(async || StatusCode::FORBIDDEN);
        for place in places {
            let (reads, lease) = (Arc::clone(&reads), lease.clone());
            let list = move || {
                let mut lease = lease.clone();
                let version = reads.fetch_add(1, Ordering::Relaxed).checked_div(every).unwrap_or_default();
                lease["metadata"]["resourceVersion"] = json!(version.to_string());
                let leases = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "LeaseList", "metadata": {}, "items": [lease]});
                async move { ([("date", "Sun, 01 Mar 2026 03:00:00 GMT")], Json(leases)) }
            };
            router = router.route(&format!("/apis/coordination.k8s.io/v1/{place}leases"), get(list));
        }
        let mut members = serve(router).await.members().await.unwrap();
        assert_eq!(members.len(), 1);
        let told = members.remove(0).lease;
        (told.renewal, told.namespace)
    }

    async fn serve(router: axum::Router) -> Cluster {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move { axum::serve(listener, router).await });
        cluster_at(&format!("http://{address}"))
    }

    fn lease(namespace: &str, holder: &str, renewed: &str) -> Value {
        json!({"metadata": {"name": "flagship.default.newyork", "namespace": namespace},
            "spec": {"holderIdentity": holder, "renewTime": format!("2026-03-01T{renewed}Z")}})
    }

    fn old(renewed: &str) -> Renewal {
        Renewal::Old(Some(format!("2026-03-01T{renewed}Z").parse().unwrap()))
    }

    const EVERYWHERE: &[&str] = &[""];
    const OWN: &[&str] = &["namespaces/default/"];
    const INSTALLED: &[&str] = &["namespaces/kube-vip-multi-cluster-system/"];

    #[tokio::test]
    async fn a_lease_is_found_where_it_is() {
        for (places, namespace) in [(EVERYWHERE, "default"), (OWN, "default"), (INSTALLED, HOME)] {
            let (renewal, found) = served(places, lease(namespace, "x", "02:59:59.500000"), 0).await;
            assert_eq!((renewal, found.as_deref()), (Renewal::Recent, Some(namespace)));
        }
        let (renewal, found) = served(EVERYWHERE, json!("garbage"), 0).await;
        assert_eq!((renewal, found), (Renewal::Unknown, None));
        let (renewal, _) = served(&[], Value::Null, 0).await;
        assert_eq!(renewal, Renewal::Unknown);
    }

    #[tokio::test]
    async fn clocks_that_differ_kill_nobody_and_raise_nobody() {
        // Behind by 4 s, ahead by 60 s; renewed in time, and slowly as by a slow API server; not renewed.
        let behind = || lease("default", "x", "02:59:56.000000");
        let ahead = || lease("default", "x", "03:01:00.000000");
        let all = tokio::join!(
            served(EVERYWHERE, behind(), 1),
            served(EVERYWHERE, behind(), 2),
            served(EVERYWHERE, ahead(), 1),
            served(EVERYWHERE, behind(), 0),
            served(EVERYWHERE, ahead(), 0),
            served(OWN, ahead(), 0),
        );
        assert_eq!((all.0.0, all.1.0, all.2.0), (Renewal::Recent, Renewal::Recent, Renewal::Recent));
        assert_eq!((all.3.0, all.4.0, all.5.0), (old("02:59:56"), old("03:01:00"), old("03:01:00")));
    }

    #[tokio::test]
    async fn a_lease_of_another_holder_tells_nothing_of_this_one() {
        // Left behind by a daemon of long ago, while the one that runs keeps its own where nobody may look.
        let stale = || lease("default", "w", "02:30:00.000000");
        let all = tokio::join!(
            served(OWN, stale(), 0),
            served(EVERYWHERE, stale(), 0),
            served(OWN, lease("default", "y", "02:59:59.500000"), 1),
            served(EVERYWHERE, lease("default", "", "02:30:00.000000"), 0),
            served(OWN, lease("default", "", "02:30:00.000000"), 0),
        );
        assert_eq!((all.0.0, all.1.0), (Renewal::Unknown, old("02:30:00")));
        assert_eq!(all.2.0, Renewal::TakenOver);
        let Renewal::Stopped(Some(_)) = all.3.0 else { panic!("{:?}", all.3.0) };
        assert_eq!(all.4.0, Renewal::Unknown, "the daemon may keep its Lease elsewhere");
    }

    #[tokio::test]
    async fn hundreds_of_members_are_judged_by_their_process_leases_in_one_request() {
        let member = |number: usize| {
            let (name, process) =
                (format!("flagship.app{number}.east"), ["replica.1", "replica.2", "replica.3"][number % 3]);
            let lease = json!({"metadata": {"name": name, "namespace": HOME, "resourceVersion": "1",
                    "annotations": {"kube-vip.io/renewed-with": format!("{process} x")}},
                "spec": {"holderIdentity": "x", "leaseDurationSeconds": 60, "renewTime": "2026-02-01T00:00:00.000000Z"}});
            let object = json!({"apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster", "status": {"holder": "x"},
                "metadata": {"name": "east", "namespace": format!("app{number}")}, "spec": {"port": 9990}});
            (lease, serde_json::from_value::<MultiCluster>(object).unwrap())
        };
        let (mut leases, objects): (Vec<_>, Vec<_>) = (0..300).map(member).unzip();
        // The first is renewed, the second was revoked, and the third is gone.
        for (name, holder) in [("replica.1", "x"), ("replica.2", "")] {
            let mut process = lease(HOME, holder, "02:59:59");
            process["metadata"]["name"] = name.into();
            process["metadata"]["resourceVersion"] = "2".into();
            leases.push(process);
        }
        let requests = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&requests);
        let list = async move || {
            counter.fetch_add(1, Ordering::Relaxed);
            ([("date", "Sun, 01 Mar 2026 03:00:00 GMT")], Json(json!({"metadata": {}, "items": leases})))
        };
        let router = axum::Router::new().route("/apis/coordination.k8s.io/v1/leases", get(list));
        let told = look(&serve(router).await, &objects).await;
        let expected = [Renewal::Recent, old("02:59:59"), Renewal::Old(None)].repeat(100);
        assert_eq!(told.iter().map(|told| told.renewal).collect::<Vec<_>>(), expected);
        assert_eq!(requests.load(Ordering::Relaxed), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn from_the_second_picture_on_nothing_is_waited_for() {
        let seen = Sightings::default();
        let lease = || (String::from("default"), String::from("l"));
        assert_eq!(seen.sign(lease(), "1", Instant::now(), false), Sign::Open);
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(seen.sign(lease(), "2", Instant::now(), false), Sign::Renewed);
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(seen.sign(lease(), "2", Instant::now(), true), Sign::Renewed);
        tokio::time::sleep(Duration::from_secs(1)).await;
        // Whatever the clocks say.
        assert_eq!(seen.sign(lease(), "2", Instant::now(), true), Sign::Expired);
    }
}
