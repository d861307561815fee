//! The HTTP side: embedded assets and one JSON document, for this machine's browser only.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::extract::{Query, Request, State};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use http::uri::Authority;
use http::{HeaderValue, Method, StatusCode, header};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::watch::Receiver;

use super::detail::Detail;
use super::estate::Estate;
use super::grid::Grid;
use super::poll::{Site, age};
use crate::hints::Hints;

/// Tabs share a snapshot for this long.
const REUSE: Duration = Duration::from_millis(400);

const STYLE: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const ASSETS: [(&str, &str, &str); 12] = [
    ("/", "text/html; charset=utf-8", include_str!("assets/index.html")),
    ("/style.css", STYLE, include_str!("assets/style.css")),
    ("/overview.css", STYLE, include_str!("assets/overview.css")),
    ("/fleet.css", STYLE, include_str!("assets/fleet.css")),
    ("/icon.svg", "image/svg+xml", include_str!("assets/icon.svg")),
    ("/app.js", SCRIPT, include_str!("assets/app.js")),
    ("/dom.js", SCRIPT, include_str!("assets/dom.js")),
    ("/fleet.js", SCRIPT, include_str!("assets/fleet.js")),
    ("/overview.js", SCRIPT, include_str!("assets/overview.js")),
    ("/payload.js", SCRIPT, include_str!("assets/payload.js")),
    ("/timeline.js", SCRIPT, include_str!("assets/timeline.js")),
    ("/widgets.js", SCRIPT, include_str!("assets/widgets.js")),
];

/// On every response. Trusted Types make the browser refuse any string as HTML.
const HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
    ),
    ("cross-origin-resource-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "no-referrer"),
    ("cache-control", "no-store"),
];

struct Shared {
    sites: Vec<Receiver<Site>>,
    hints: Hints,
    snapshot: Mutex<Option<Arc<(Estate, Grid)>>>,
}

impl Shared {
    fn snapshot(&self) -> Arc<(Estate, Grid)> {
        // A panic leaves the previous snapshot, whose age is checked.
        let mut kept = self.snapshot.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Timestamp::now();
        kept.take_if(|snapshot| age(snapshot.0.now, now) > REUSE);
        Arc::clone(kept.get_or_insert_with(|| {
            let sites = self.sites.iter().map(|site| site.borrow().clone()).collect();
            let estate = Estate::new(sites, self.hints.clone(), now);
            let grid = Grid::new(&estate);
            Arc::new((estate, grid))
        }))
    }
}

pub(super) fn router(sites: Vec<Receiver<Site>>, hints: Hints) -> Router {
    let mut router = Router::new().route("/api/state", get(state));
    for (path, kind, body) in ASSETS {
        router = router.route(path, get(async move || ([(header::CONTENT_TYPE, kind)], body)));
    }
    let shared = Arc::new(Shared { sites, hints, snapshot: Mutex::default() });
    router.layer(middleware::from_fn(guard)).with_state(shared)
}

#[derive(Deserialize)]
struct Selection {
    fleet: Option<String>,
}

#[derive(Serialize)]
struct Document<'a> {
    #[serde(flatten)]
    grid: &'a Grid,
    detail: Option<Detail>,
}

async fn state(State(shared): State<Arc<Shared>>, Query(selection): Query<Selection>) -> Response {
    // With a thousand members this would delay the pollers.
    let render = tokio::task::spawn_blocking(move || {
        let (estate, grid) = &*shared.snapshot();
        let fleet = selection.fleet.and_then(|id| estate.fleets().into_iter().find(|fleet| fleet.id == id));
        Json(Document { grid, detail: fleet.map(|fleet| Detail::new(estate, &fleet)) }).into_response()
    });
    render.await.unwrap_or_else(|_| StatusCode::INTERNAL_SERVER_ERROR.into_response())
}

async fn guard(request: Request, next: Next) -> Response {
    let mut response = if !is_local(&request) {
        (StatusCode::FORBIDDEN, "foreign Host or Origin: open the address that flagship dashboard printed\n")
            .into_response()
    } else if ![Method::GET, Method::HEAD].contains(request.method()) {
        (StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, "GET, HEAD")], "the dashboard is read-only\n")
            .into_response()
    } else {
        next.run(request).await
    };
    for (name, value) in HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// The Host check defeats DNS rebinding. It allows any port, since an SSH tunnel may use another.
fn is_local(request: &Request) -> bool {
    let all = |name: &'static str| {
        request.headers().get_all(name).iter().map(|value| value.to_str().unwrap_or("?"))
    };
    let [host] = all("host").collect::<Vec<_>>()[..] else { return false };
    let is_loopback = host.parse::<Authority>().is_ok_and(|authority| {
        !host.contains('@')
            && ["127.0.0.1", "localhost", "[::1]"]
                .iter()
                .any(|name| authority.host().eq_ignore_ascii_case(name))
    });
    // Another site may link to the page, but not load anything from it.
    let is_link = request.uri().path() == "/" && all("sec-fetch-dest").eq(["document"]);
    is_loopback
        && request.uri().authority().is_none_or(|authority| authority.as_str() == host)
        && all("origin").all(|origin| origin.strip_prefix("http://") == Some(host))
        && (is_link || all("sec-fetch-site").all(|site| ["same-origin", "none"].contains(&site)))
}
