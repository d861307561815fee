//! What a client of the simulated server talks to: the way there and back, and all that can be wrong with it.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, CONTENT_TYPE, RETRY_AFTER};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use kube::client::Body;
use serde_json::{Value, json};

use super::request::{Answer, Query, Refusal, Request, Target};
use super::{ADMINISTRATOR, Cluster, Key, Sent, Trouble, extend, moment, watch};
use crate::net::ProcessId;
use crate::virt;

/// The shortest way to the server or back, and how much longer it may take.
const WAY: Duration = Duration::from_millis(1);
const JITTER: Duration = Duration::from_millis(8);
/// How often a stalled request checks whether it can go on.
const STALL_POLL: Duration = Duration::from_millis(50);

type AnyBody = UnsyncBoxBody<Bytes, Infallible>;

/// Nobody is there to answer.
#[derive(Debug, thiserror::Error)]
#[error("connection refused")]
struct Unreachable;

/// A client of a process.
pub(super) fn client(cluster: Cluster, process: ProcessId) -> kube::Client {
    let service = tower::service_fn(move |request: http::Request<Body>| {
        let (cluster, runtime) = (cluster.clone(), cluster.runtime.clone());
        // What was sent is carried out, whatever becomes of who sent it.
        let served = runtime.spawn(async move { serve(cluster, process, request).await });
        async move { served.await.map_err(|_| Unreachable)? }
    });
    kube::Client::new(service, "default")
}

async fn way(cluster: &Cluster, process: ProcessId) {
    tokio::time::sleep(WAY + virt::random_up_to(JITTER)).await;
    while cluster.state().troubles.iter().any(|one| one.stalls(process)) {
        tokio::time::sleep(STALL_POLL).await;
    }
}

/// The worst of what is wrong for this request, if anything is.
fn troubles(cluster: &Cluster, process: ProcessId) -> Vec<Trouble> {
    let state = cluster.state();
    // Packets that do not get through are missed like answers of a mute server.
    let cut = state.cut_off.contains(&process).then_some(Trouble::Mute);
    cut.into_iter().chain(state.troubles.iter().cloned()).collect()
}

async fn serve(
    cluster: Cluster,
    process: ProcessId,
    request: http::Request<Body>,
) -> Result<http::Response<AnyBody>, Unreachable> {
    let request = read(request).await;
    note(&cluster, process, &request);
    way(&cluster, process).await;
    for trouble in troubles(&cluster, process) {
        match trouble {
            Trouble::Down => return Err(Unreachable),
            Trouble::Mute => std::future::pending().await,
            Trouble::Full if request.writes() && !request.is_dry() => {
                let message = "etcdserver: mvcc: database space exceeded";
                return Ok(respond(&Refusal::new(500, "InternalError", message).answer()));
            }
            Trouble::Slow(most) => tokio::time::sleep(virt::random_up_to(most)).await,
            Trouble::SlowWrites(most) if request.writes() => {
                tokio::time::sleep(virt::random_up_to(most)).await;
            }
            Trouble::Throttled(percent) if virt::random() % 100 < percent => return Ok(too_many_requests()),
            Trouble::Full
            | Trouble::AnswersLost
            | Trouble::Stalled(_)
            | Trouble::Throttled(_)
            | Trouble::SlowWrites(_) => {}
        }
    }
    if process != ADMINISTRATOR
        && let Err(refusal) = cluster.state().server.rbac.authorize(&request)
    {
        return Ok(respond(&refusal.answer()));
    }
    if request.is_watch() {
        return Ok(watch::stream(&cluster, process, &request));
    }
    let answer = {
        let mut state = cluster.state();
        let answer = state.server.answer(&request);
        cluster.tell(state.server.store.version());
        answer
    };
    way(&cluster, process).await;
    for trouble in troubles(&cluster, process) {
        if trouble == Trouble::Mute || (trouble == Trouble::AnswersLost && request.writes()) {
            std::future::pending::<()>().await;
        }
    }
    Ok(respond(&answer))
}

async fn read(request: http::Request<Body>) -> Request {
    let (parts, body) = request.into_parts();
    let header = |name| {
        let value = parts.headers.get(name).and_then(|value: &http::HeaderValue| value.to_str().ok());
        value.unwrap_or_default().to_owned()
    };
    // The client has the whole body before it sends it.
    let body = body.collect_bytes().await.unwrap_or_default();
    Request {
        method: parts.method.as_str().to_owned(),
        path: parts.uri.path().to_owned(),
        query: Query::parse(parts.uri.query().unwrap_or_default()),
        accept: header(ACCEPT),
        content_type: header(CONTENT_TYPE),
        body: serde_json::from_slice(&body).unwrap_or(Value::Null),
    }
}

fn note(cluster: &Cluster, process: ProcessId, request: &Request) {
    let mut state = cluster.state();
    state.requests += 1;
    let trail = extend(state.trail, request.method.as_bytes());
    let trail = extend(trail, request.path.as_bytes());
    state.trail = extend(extend(trail, request.body.to_string().as_bytes()), &moment());
    let Some(target) = Target::of(&request.path).filter(|_| request.writes() && !request.is_dry()) else {
        return;
    };
    let metadata = &request.body["metadata"];
    let named = metadata["name"].as_str().or(metadata["generateName"].as_str()).unwrap_or(&target.name);
    let key = Key::new(&super::kinds::resource(&target.plural, &target.group), &target.namespace, named);
    let (method, body) = (request.method.clone(), request.body.clone());
    state.sent.push(Sent { at: virt::now(), by: process, method, key, body });
}

fn too_many_requests() -> http::Response<AnyBody> {
    let mut answer =
        Refusal::new(429, "TooManyRequests", "Too many requests, please try again later.").answer();
    answer.body["details"] = json!({"retryAfterSeconds": 1});
    let mut response = respond(&answer);
    response.headers_mut().insert(RETRY_AFTER, 1.into());
    response
}

fn respond(answer: &Answer) -> http::Response<AnyBody> {
    let body = Bytes::from(answer.body.to_string());
    response(answer.code, Full::new(body).boxed_unsync())
}

/// # Panics
/// Never: the code is one of this server's.
pub(super) fn response(code: u16, body: AnyBody) -> http::Response<AnyBody> {
    let response = http::Response::builder().status(code).header(CONTENT_TYPE, "application/json");
    response.body(body).expect("a known code and a plain header")
}
