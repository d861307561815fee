//! A payload of ConfigMaps against a busy API server in memory.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use flagship_types::{Denied, Instant as Moment, Purpose, Term, WritePermit};
use serde_json::Value;

use super::*;
use crate::{ApplyError, ApplyOptions, CALL_TIMEOUT, Cluster, Owner, Permits, Reach, SourceText, Tracker};

const RETRY_AFTER_SECONDS: u64 = 2;

#[derive(Default)]
struct Server {
    objects: BTreeMap<String, Value>,
    requests: usize,
    writes: usize,
    in_flight: usize,
    rejections: usize,
    /// When each request was last rejected.
    rejected: BTreeMap<String, Instant>,
}

impl Server {
    fn answer(&mut self, method: &str, path: &str, is_write: bool, mut body: Value) -> Option<Value> {
        if matches!(path, "/api" | "/apis") {
            let maps = json!({"resource": "configmaps", "scope": "Namespaced", "responseKind": {"kind": "ConfigMap"}});
            let name = if path == "/api" { "" } else { "apps" };
            let versions = json!([{"version": "v1", "resources": [maps]}]);
            return Some(json!({"items": [{"metadata": {"name": name}, "versions": versions}]}));
        }
        match method {
            "GET" => self.objects.get(path).cloned(),
            "DELETE" => self.objects.remove(path).map(|_| json!({"kind": "Status", "status": "Success"})),
            _ => {
                body["metadata"]["uid"] = path.into();
                self.objects.extend(is_write.then(|| (path.into(), body.clone())));
                Some(body)
            }
        }
    }
}

struct Bench {
    server: Arc<Mutex<Server>>,
    cluster: Cluster,
    tracker: Tracker,
    permits: AtomicUsize,
    max_permits: usize,
}

#[async_trait::async_trait]
impl Permits for Bench {
    async fn permit(&self, _: Purpose) -> Result<WritePermit, Denied> {
        match self.permits.fetch_add(1, Ordering::Relaxed) < self.max_permits {
            true => Ok(WritePermit { term: Term(1), not_after: Moment::ZERO }),
            false => Err(Denied::NodeGone),
        }
    }

    fn now(&self) -> Moment {
        Moment::ZERO
    }
}

/// Rejects with a plain-text body, so only the header says how long to wait.
fn bench(code: u16, rejects: fn(&Server) -> bool) -> Bench {
    let server = Arc::<Mutex<Server>>::default();
    let shared = Arc::clone(&server);
    let service = tower::service_fn(move |request: Request<Body>| {
        let server = Arc::clone(&shared);
        async move {
            let (parts, body) = request.into_parts();
            let body = serde_json::from_slice(&body.collect_bytes().await.unwrap()).unwrap_or_default();
            let line = format!("{} {}", parts.method, parts.uri);
            let is_write = parts.method != "GET" && !line.contains("dryRun");
            {
                let mut server = server.lock().unwrap();
                server.requests += 1;
                server.writes += usize::from(is_write);
                let waited = server.rejected.get(&line).map(|at| at.elapsed().as_secs());
                assert!(waited.is_none_or(|waited| waited >= RETRY_AFTER_SECONDS), "too early: {line}");
                if rejects(&server) {
                    server.rejections += 1;
                    server.rejected.insert(line, Instant::now());
                    let response = Response::builder().status(code).header(RETRY_AFTER, RETRY_AFTER_SECONDS);
                    return response.body(Body::from(b"busy".to_vec()));
                }
                server.in_flight += 1;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
            let mut server = server.lock().unwrap();
            server.in_flight -= 1;
            let answer = server.answer(parts.method.as_str(), parts.uri.path(), is_write, body);
            let (code, answer) = answer.map_or((404, json!({"code": 404})), |answer| (200, answer));
            Response::builder().status(code).body(answer.to_string().into_bytes().into())
        }
    });
    let cluster =
        Cluster::new(keeping_retry_after(Client::new(service, "default")), CALL_TIMEOUT, Arc::new(()));
    Bench {
        server,
        cluster,
        tracker: Tracker::default(),
        permits: AtomicUsize::new(0),
        max_permits: usize::MAX,
    }
}

fn owner() -> Owner {
    Owner { namespace: "default".into(), name: "newyork".into() }
}

impl Bench {
    /// One pass; returns how many objects it created.
    async fn apply(&self, objects: usize) -> Result<usize, ApplyError> {
        let object = |n| format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: c{n}}}\n");
        let text = (0..objects).map(object).collect::<Vec<_>>().join("---\n");
        let sources = [SourceText { origin: "test".into(), text }];
        let plan = self.cluster.plan(&sources, &owner(), Reach::default()).await.unwrap();
        let checked = self.cluster.check(&plan, Term(1), false).await?;
        let options = ApplyOptions { force: false, timeout: CALL_TIMEOUT };
        Ok(self.cluster.apply(&plan, &checked, self, Term(1), options, &self.tracker).await?.created)
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_rejected_request_is_repeated_and_each_write_has_its_own_permit() {
    for code in [429, 500, 502, 503, 504] {
        let bench = bench(code, |server| server.requests % 20 == 1);
        assert_eq!(bench.apply(100).await, Ok(100), "{code}");
        assert_eq!(bench.cluster.delete_all(&owner(), &bench, CALL_TIMEOUT, &bench.tracker).await, Ok(100));
        let server = bench.server.lock().unwrap();
        // Discovery, then get, dry run, apply, get and delete for each object, and one list of labelled pods.
        assert_eq!(server.requests - server.rejections, 2 + 500 + 1, "{code}");
        assert!(server.writes > 200);
        assert_eq!(bench.permits.load(Ordering::Relaxed), server.writes);
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_is_not_repeated_after_the_lead_is_lost() {
    let bench = Bench { max_permits: 1, ..bench(429, |server| server.writes == 1) };
    assert_eq!(bench.apply(1).await, Err(Denied::NodeGone.into()));
    assert_eq!(bench.server.lock().unwrap().writes, 1);
}

#[tokio::test(start_paused = true)]
async fn concurrency_drops_to_the_seats_of_the_server_and_recovers() {
    // One seat until the payload is applied.
    let bench = bench(429, |server| server.requests - server.rejections <= 302 && server.in_flight > 0);
    assert_eq!(bench.apply(100).await, Ok(100));
    let rejections = bench.server.lock().unwrap().rejections;
    assert!(rejections < 25, "{rejections}");
    tokio::time::sleep(Duration::from_secs(20)).await;
    let began = Instant::now();
    assert_eq!(bench.cluster.delete_all(&owner(), &bench, CALL_TIMEOUT, &bench.tracker).await, Ok(100));
    assert!(began.elapsed() < Duration::from_millis(200), "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn an_outage_is_reported_promptly_however_large_the_payload() {
    for code in [429, 503] {
        let began = Instant::now();
        assert!(bench(code, |server| server.requests > 2).apply(200).await.unwrap_err().is_transient());
        assert!(began.elapsed() < BUDGET * 2, "{:?}", began.elapsed());
    }
}

#[test]
fn lasting_errors_are_not_retried() {
    for (code, message) in [(403, ""), (409, ""), (501, ""), (500, UNTYPED), (500, "failed calling webhook")]
    {
        let error = kube::Error::Api(Status::failure(message, "").with_code(code).boxed());
        assert_eq!(Retries::start().pause_after(&error), None, "{code} {message}");
    }
}
