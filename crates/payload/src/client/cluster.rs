//! One API server: every request with a timeout, every write with a permit, and the kinds it serves.

use std::borrow::Cow;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::{Arc, PoisonError, RwLock};
use std::task::Poll;
use std::time::{Duration, Instant};

use flagship_k8s_api::{Destination, FIELD_MANAGER, OUTSIDE_ANNOTATION};
use flagship_types::{Denied, Purpose, Term};
use futures::future::OptionFuture;
use futures::{StreamExt as _, TryFutureExt as _};
use kube::api::{Api, DynamicObject, ListParams, Patch, PatchParams};
use kube::core::{ApiResource, PartialObjectMeta};
use kube::discovery::Discovery;
use serde_json::Value;

use crate::client::permits::Permits;
use crate::client::queue::Urgency;
use crate::client::retry::Retries;
use crate::client::shared::MemberApi;
use crate::client::throttle::Throttle;
use crate::model::catalog::{Catalog, resource_of};
use crate::model::error::ApiError;
use crate::model::object::ObjectId;
use crate::model::observer::{Observer, Verb};
use crate::plan::object::PlannedObject;

/// How long one request may take unless told otherwise.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// How much longer than its permit a write may take to be answered. Admission webhooks may take 10 seconds unless told
/// otherwise, and only after that the API server says which one was too slow. Who loses the lead meanwhile drops the
/// request, which calls it off.
const ADMISSION: Duration = Duration::from_secs(12);
/// Of one request that is not answered so many are under way, the first included.
const MOST_UNDER_WAY: usize = 4;
/// How long a member waits for another one's discovery before it asks itself.
const SHARED_DISCOVERY: Duration = Duration::from_secs(1);
/// Requests under way at once: an API server's fair queue gives one client about as many seats, more would only wait.
pub(crate) const CONCURRENCY: usize = 16;

/// A connection to one API server, over a client as [`connect`](crate::connect) makes it.
#[derive(Clone)]
pub struct Cluster {
    client: kube::Client,
    call_timeout: Duration,
    /// Of requests that admission webhooks look at.
    admission_timeout: Duration,
    observer: Arc<dyn Observer>,
    catalog: Arc<RwLock<Option<Arc<Catalog>>>>,
    /// In a hurry: how often the same is asked again while it is not answered.
    ask_again: Option<Duration>,
    throttle: Arc<Throttle>,
    shared: Option<MemberApi>,
    destination: Arc<Destination>,
    /// The MultiClusters that payloads here belong to are objects of this cluster.
    pub(crate) has_owners: bool,
    /// The cluster that they are objects of otherwise, if known.
    owners: Option<kube::Client>,
    pub(crate) accepts_volume_loss: bool,
}

impl Cluster {
    /// Over a client; nothing is asked yet.
    pub fn new(client: kube::Client, call_timeout: Duration, observer: Arc<dyn Observer>) -> Self {
        let admission_timeout = call_timeout.max(ADMISSION);
        Self {
            client,
            call_timeout,
            admission_timeout,
            observer,
            catalog: Arc::default(),
            ask_again: None,
            throttle: Arc::default(),
            shared: None,
            destination: Arc::default(),
            has_owners: true,
            owners: None,
            accepts_volume_loss: false,
        }
    }

    /// The same for where a payload goes. In a cluster that is served from outside nobody can see whether a MultiCluster is
    /// gone.
    #[must_use]
    pub fn serving(self, destination: &Destination) -> Self {
        Self {
            has_owners: destination.kube_config.is_none(),
            destination: Arc::new(destination.clone()),
            ..self
        }
    }

    /// What it was made for by [`Self::serving`].
    pub fn destination(&self) -> &Destination {
        &self.destination
    }

    /// The same, with the daemon's request queue and discovery, unless it leads to another cluster.
    #[must_use]
    pub fn sharing(self, shared: MemberApi) -> Self {
        Self { shared: self.has_owners.then_some(shared), ..self }
    }

    /// The same, with the cluster that holds the MultiClusters: `force` leaves their objects in a remote cluster alone.
    #[must_use]
    pub fn with_owners_in(self, home: kube::Client) -> Self {
        Self { owners: Some(home), ..self }
    }

    /// The cluster that holds the MultiClusters, if that is another one and known.
    pub(crate) fn owners_cluster(&self) -> Option<Self> {
        let client = self.owners.clone().filter(|_| !self.has_owners)?;
        Some(Self::new(client, self.call_timeout, Arc::clone(&self.observer)))
    }

    /// The same, but a stop goes on if the protection of a PVC is refused for good.
    #[must_use]
    pub fn accepting_volume_loss(self, accepts_volume_loss: bool) -> Self {
        Self { accepts_volume_loss, ..self }
    }

    /// What it asks with: for watches.
    pub fn client(&self) -> &kube::Client {
        &self.client
    }

    /// The same, with requests that are made again and again while they are not answered.
    pub(crate) fn hurried(&self, ask_again: Duration) -> Self {
        Self { ask_again: Some(ask_again), ..self.clone() }
    }

    pub(crate) fn observer(&self) -> &dyn Observer {
        self.observer.as_ref()
    }

    /// Runs a request with the timeout, and counts it.
    pub(crate) async fn call<T>(
        &self,
        verb: Verb,
        what: impl std::fmt::Display,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, ApiError> {
        self.call_within(self.call_timeout, verb, what, request).await
    }

    /// As [`call`](Self::call), for what may be asked twice.
    pub(crate) async fn ask<T, F>(
        &self,
        verb: Verb,
        what: impl std::fmt::Display,
        request: impl Fn() -> F,
    ) -> Result<T, ApiError>
    where
        F: Future<Output = kube::Result<T>>,
    {
        self.ask_within(self.call_timeout, verb, what, request).await
    }

    /// As [`ask`](Self::ask), with this timeout for each attempt.
    pub(crate) async fn ask_within<T, F>(
        &self,
        timeout: Duration,
        verb: Verb,
        what: impl std::fmt::Display,
        request: impl Fn() -> F,
    ) -> Result<T, ApiError>
    where
        F: Future<Output = kube::Result<T>>,
    {
        let no_permit = || std::future::ready(Ok::<_, Infallible>(timeout));
        let Ok(answer) = self.retrying(no_permit, verb, what.to_string(), || self.hedge(&request)).await;
        answer
    }

    /// Sends a request, and repeats it after a 429 or a transient 5xx. `permit` runs right before each attempt and returns
    /// its timeout; the outer error is its refusal.
    pub(crate) async fn retrying<T, E, P, F>(
        &self,
        permit: impl Fn() -> P,
        verb: Verb,
        what: impl std::fmt::Display,
        request: impl Fn() -> F,
    ) -> Result<Result<T, ApiError>, E>
    where
        P: Future<Output = Result<Duration, E>>,
        F: Future<Output = kube::Result<T>>,
    {
        let urgent = self.ask_again.is_some();
        let mut retries = if urgent { Retries::urgent() } else { Retries::start() };
        let may_retry = urgent || !self.throttle.is_exhausted();
        let mut failed_before = !may_retry;
        loop {
            let seat = if urgent { None } else { Some(self.throttle.seat().await) };
            // Before the permit, which is only good for a moment.
            let urgency = Urgency::current().unwrap_or(if urgent { Urgency::Halt } else { Urgency::Apply });
            let turn =
                OptionFuture::from(self.shared.as_ref().map(|shared| Box::pin(shared.seat(urgency)))).await;
            let timeout = permit().await?;
            let mut pause = None;
            // Boxed, or debug builds overflow their stack with nested copies of it.
            let attempt = Box::pin(request()).inspect_err(|error| pause = retries.pause_after(error));
            let sent = tokio::time::Instant::now();
            let answer = self.call_within(timeout, verb, &what, attempt).await;
            if let (Some(shared), Verb::Get | Verb::List, Ok(_)) = (&self.shared, verb, &answer) {
                shared.queue().note_read(sent.elapsed());
            }
            let code = answer.as_ref().err().map(ApiError::code);
            if code == Some(429) {
                self.throttle.lower();
            }
            drop((seat, turn));
            let Some(pause) = pause.filter(|_| may_retry) else {
                self.throttle.set_exhausted(failed_before && matches!(code, Some(429 | 500..)));
                return Ok(answer);
            };
            failed_before = true;
            tokio::time::sleep(pause).await;
        }
    }

    /// In a hurry a request is made again and again while it is not answered, and the first success counts: what an API
    /// server took while it was mute it may never answer, and one that is slow still answers the first. An error counts once
    /// nothing else is under way: who drops a request calls it off.
    pub(crate) async fn hedge<T, E, F>(&self, request: impl Fn() -> F) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        let mut under_way = vec![Box::pin(request())];
        loop {
            let again = async {
                let Some(time) = self.ask_again else { return std::future::pending().await };
                tokio::time::sleep(time).await;
                // Copies would only add to the load of an API server that is slow for all.
                let patience = self.shared.as_ref().map(|shared| shared.queue().patience());
                tokio::time::sleep(patience.unwrap_or_default().saturating_sub(time)).await;
            };
            tokio::select! {
                biased;
                answer = any_of(&mut under_way) => match answer {
                    Err(_) if !under_way.is_empty() => {}
                    answer => return answer,
                },
                () = again => {
                    // The older ones wait on, as the API server may be slow; the newest finds one that was mute until now.
                    if under_way.len() == MOST_UNDER_WAY {
                        under_way.pop();
                    }
                    under_way.push(Box::pin(request()));
                }
            }
        }
    }

    pub(crate) async fn call_within<T>(
        &self,
        after: Duration,
        verb: Verb,
        what: impl std::fmt::Display,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, ApiError> {
        let after = after.min(self.admission_timeout);
        let begin = Instant::now();
        let result = match tokio::time::timeout(after, request).await {
            Ok(Ok(value)) => Ok(value),
            Ok(Err(error)) => Err(ApiError::from_kube(verb, what.to_string(), &error)),
            Err(_) => Err(ApiError::Timeout { verb, what: what.to_string(), after }),
        };
        let code = result.as_ref().err().map_or(200, ApiError::code);
        self.observer.request(verb, code, begin.elapsed());
        result
    }

    /// As [`call`](Self::call), for a request about one object that may not be there. A kind that is not served has no
    /// objects: that is a 404 of another form, which the client library does not take for an absent object.
    pub(crate) async fn find<T, F>(
        &self,
        what: impl std::fmt::Display,
        request: impl Fn() -> F,
    ) -> Result<Option<T>, ApiError>
    where
        F: Future<Output = kube::Result<Option<T>>>,
    {
        match self.ask(Verb::Get, what, request).await {
            Err(error) if error.code() == 404 => Ok(None),
            other => other,
        }
    }

    /// For a kind that is known at compile time.
    pub(crate) fn typed<K>(&self, namespace: &str) -> Api<K>
    where
        K: kube::Resource<Scope = kube::core::NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        Api::namespaced(self.client.clone(), namespace)
    }

    pub(crate) fn api(&self, resource: &ApiResource, namespace: &str) -> Api<DynamicObject> {
        match namespace {
            "" => Api::all_with(self.client.clone(), resource),
            namespace => Api::namespaced_with(self.client.clone(), namespace, resource),
        }
    }

    /// The kinds the cluster serves; asked for once and kept until refreshed.
    pub async fn catalog(&self) -> Result<Arc<Catalog>, ApiError> {
        let known = self.catalog.read().unwrap_or_else(PoisonError::into_inner).clone();
        match known {
            Some(catalog) => Ok(catalog),
            None => self.refresh_catalog().await,
        }
    }

    /// Asks again which kinds the cluster serves.
    pub async fn refresh_catalog(&self) -> Result<Arc<Catalog>, ApiError> {
        let read = Box::pin(self.read_catalog());
        // An urgent stop does not wait for the request of a trial.
        let catalog = match self.shared.as_ref().filter(|_| self.ask_again.is_none()) {
            Some(shared) => shared.catalog().get(Duration::ZERO, SHARED_DISCOVERY, read).await?,
            None => Arc::new(read.await?),
        };
        *self.catalog.write().unwrap_or_else(PoisonError::into_inner) = Some(catalog.clone());
        Ok(catalog)
    }

    async fn read_catalog(&self) -> Result<Catalog, ApiError> {
        let discovery = || Discovery::new(self.client.clone()).run_aggregated();
        let discovery = self.ask(Verb::Discover, "API resources", discovery).await?;
        // The client library reads an answer in the older form as a list of no groups, and then whatever runs here would
        // count as gone. Every API server has the core group, under /api, and others, under /apis.
        if !discovery.has_group("") || discovery.groups().count() == 1 {
            return Err(ApiError::NoDiscovery);
        }
        Ok(Catalog::from_discovery(&discovery))
    }

    pub(crate) fn forget_catalog(&self) {
        *self.catalog.write().unwrap_or_else(PoisonError::into_inner) = None;
    }

    pub(crate) async fn read(&self, object: &PlannedObject) -> Result<Option<DynamicObject>, ApiError> {
        let api = self.api(&object.resource, &object.id.namespace);
        self.find(&object.id, || api.get_opt(&object.id.name)).await
    }

    pub(crate) async fn dry_run(
        &self,
        object: &PlannedObject,
        body: &Value,
        force: bool,
    ) -> Result<DynamicObject, ApiError> {
        let api = self.api(&object.resource, &object.id.namespace);
        let params = apply_params(force).dry_run();
        let body = self.marked(body);
        let patch = Patch::Apply(&body);
        let request = || api.patch(&object.id.name, &params, &patch);
        self.ask_within(self.admission_timeout, Verb::DryRun, &object.id, request).await
    }

    /// What is applied from outside says so: a daemon that serves this cluster must not take it for something left behind.
    fn marked<'a>(&self, body: &'a Value) -> Cow<'a, Value> {
        let mut body = Cow::Borrowed(body);
        if !self.has_owners {
            body.to_mut()["metadata"]["annotations"][OUTSIDE_ANNOTATION] = "true".into();
        }
        body
    }

    /// Waits for a permit and checks that it has not expired. Call it right before the request; the answer is how
    /// long that may take.
    pub async fn permitted(
        permits: &dyn Permits,
        purpose: Purpose,
        term: Option<Term>,
    ) -> Result<Duration, Denied> {
        let permit = permits.permit(purpose).await?;
        if let Some(work) = term.filter(|work| *work != permit.term) {
            return Err(Denied::OtherTerm { work, permit: permit.term });
        }
        let now = permits.now();
        match now > permit.not_after {
            true => Err(Denied::Lapsed),
            false => Ok(permit.not_after.since(now) + ADMISSION),
        }
    }

    pub(crate) async fn write(
        &self,
        object: &PlannedObject,
        body: &Value,
        force: bool,
        permits: &dyn Permits,
        term: Term,
    ) -> Result<Result<DynamicObject, ApiError>, Denied> {
        let api = self.api(&object.resource, &object.id.namespace);
        let params = apply_params(force);
        let body = self.marked(body);
        let patch = Patch::Apply(&body);
        let permit = || Self::permitted(permits, Purpose::Apply, Some(term));
        self.retrying(permit, Verb::Apply, &object.id, || api.patch(&object.id.name, &params, &patch)).await
    }

    pub(crate) async fn list_metadata(
        &self,
        resource: &ApiResource,
        namespace: &str,
        selector: Option<&str>,
    ) -> Result<Vec<PartialObjectMeta<DynamicObject>>, ApiError> {
        let params =
            selector.map_or_else(ListParams::default, |selector| ListParams::default().labels(selector));
        let what = match namespace {
            "" => resource.plural.clone(),
            namespace => format!("{} in namespace {namespace}", resource.plural),
        };
        let api = self.api(resource, namespace);
        Ok(self.ask(Verb::List, what, || api.list_metadata(&params)).await?.items)
    }
}

/// The next answer of those that are under way.
async fn any_of<F: Future>(requests: &mut Vec<Pin<Box<F>>>) -> F::Output {
    std::future::poll_fn(|context| {
        for at in 0..requests.len() {
            if let Poll::Ready(answer) = requests[at].as_mut().poll(context) {
                drop(requests.remove(at));
                return Poll::Ready(answer);
            }
        }
        Poll::Pending
    })
    .await
}

/// Runs requests side by side, a bounded number at once; results come in the order of completion.
pub(crate) async fn concurrently<T>(requests: Vec<impl Future<Output = T>>) -> Vec<T> {
    futures::stream::iter(requests).buffer_unordered(CONCURRENCY).collect().await
}

fn apply_params(force: bool) -> PatchParams {
    let params = PatchParams::apply(FIELD_MANAGER).validation_strict();
    if force { params.force() } else { params }
}

impl Cluster {
    /// An object with its spec and status.
    pub(crate) async fn whole(&self, id: &ObjectId, version: &str) -> Result<Option<Value>, ApiError> {
        let catalog = self.catalog().await?;
        let api = self.api(&resource_of(&catalog, id, version), &id.namespace);
        let live = self.find(id, || api.get_opt(&id.name)).await?;
        Ok(live.and_then(|live| serde_json::to_value(live).ok()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apply::check::Checked;
    use crate::apply::write::ApplyOptions;
    use crate::inventory::progress::Tracker;
    use crate::plan::Plan;
    use flagship_types::{Instant as Moment, WritePermit};
    use serde_json::json;

    /// A worker that is spawned must be able to hold every step.
    #[allow(dead_code, reason = "that it compiles is the test")]
    fn steps_are_send(
        cluster: &Cluster,
        plan: &Plan,
        checked: &Checked,
        permits: &dyn Permits,
        tracker: &Tracker,
    ) {
        fn send(_: impl Send) {}
        let options = ApplyOptions { force: false, timeout: CALL_TIMEOUT };
        send(cluster.read_sources("", &[]));
        send(cluster.plan(&[], plan.owner(), plan.reach()));
        send(cluster.check(plan, Term(1), false));
        send(cluster.apply(plan, checked, permits, Term(1), options, tracker));
        send(cluster.prune(plan, permits, CALL_TIMEOUT, tracker));
        send(cluster.observe(tracker));
        send(cluster.delete_all(plan.owner(), permits, CALL_TIMEOUT, tracker));
        send(cluster.halt(plan.owner(), permits, crate::PodGrace::within(CALL_TIMEOUT, None), tracker));
    }

    /// An API server that has aggregated discovery in one version, under these paths; else it answers in the older form.
    fn aggregating(version: &'static str, paths: &'static [&str]) -> Cluster {
        let service = tower::service_fn(move |request: http::Request<kube::client::Body>| {
            let path = request.uri().path();
            let accepted = request.headers()["accept"].to_str().unwrap().contains(&format!("v={version};"));
            let (group, kind) = if path == "/api" { ("", "Pod") } else { ("batch", "Job") };
            let versions = json!([{"version": "v1", "resources": [{"responseKind": {"kind": kind}}]}]);
            let answer = match (accepted && paths.contains(&path), path) {
                (true, _) => json!({"apiVersion": format!("apidiscovery.k8s.io/{version}"),
                    "items": [{"metadata": {"name": group}, "versions": versions}]}),
                (false, "/api") => json!({"kind": "APIVersions", "versions": ["v1"]}),
                (false, _) => json!({"kind": "APIGroupList", "groups": [{"name": group}]}),
            };
            let body = kube::client::Body::from(answer.to_string().into_bytes());
            std::future::ready(http::Response::builder().body(body))
        });
        Cluster::new(kube::Client::new(service, "default"), CALL_TIMEOUT, Arc::new(()))
    }

    #[tokio::test]
    async fn kinds_are_known_by_either_version_of_aggregated_discovery_or_not_at_all() {
        for version in ["v2", "v2beta1"] {
            let catalog = aggregating(version, &["/api", "/apis"]).catalog().await.unwrap();
            assert!(catalog.get("", "v1", "Pod").and(catalog.get("batch", "v1", "Job")).is_some());
        }
        for paths in [&[][..], &["/api"], &["/apis"]] {
            assert_eq!(aggregating("v2", paths).catalog().await.err(), Some(ApiError::NoDiscovery));
        }
    }

    struct At(u64);

    #[async_trait::async_trait]
    impl Permits for At {
        async fn permit(&self, _: Purpose) -> Result<WritePermit, Denied> {
            Ok(WritePermit { term: Term(3), not_after: Moment::from_nanos(500) })
        }
        fn now(&self) -> Moment {
            Moment::from_nanos(self.0)
        }
    }

    #[tokio::test]
    async fn a_permit_is_of_its_term_and_lapses() {
        let permitted = |at, term| async move { Cluster::permitted(&At(at), Purpose::Apply, term).await };
        assert_eq!(permitted(500, Some(Term(3))).await, Ok(ADMISSION));
        assert_eq!(permitted(0, None).await, Ok(ADMISSION + Duration::from_nanos(500)), "what is left of it");
        assert_eq!(permitted(501, Some(Term(3))).await, Err(Denied::Lapsed));
        let other = Denied::OtherTerm { work: Term(2), permit: Term(3) };
        assert_eq!(permitted(0, Some(Term(2))).await, Err(other));
    }
}
