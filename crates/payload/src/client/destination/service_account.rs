//! Requests with the rights of a ServiceAccount.

use http::header::{HeaderName, HeaderValue};
use http::{Method, Request, Response, StatusCode};
use kube::Client;
use kube::client::Body;
use tower::service_fn;

const IMPERSONATE: HeaderName = HeaderName::from_static("impersonate-user");

/// A client that asks as a ServiceAccount. What it may not look at or delete is asked for with the daemon's own rights: an
/// account that has lost its own, as its RoleBinding goes first with a namespace, must not keep a payload from being
/// stopped. That deletes no more than what carries this payload's marks.
pub(super) fn client(client: Client, namespace: &str, account: &str) -> Client {
    // A name that is no header is no ServiceAccount either: the API server says so of the empty one.
    let user = HeaderValue::try_from(format!("system:serviceaccount:{namespace}:{account}"));
    let user = user.unwrap_or(HeaderValue::from_static("system:serviceaccount::"));
    let service = service_fn(move |request| send(client.clone(), user.clone(), request));
    Client::new(service, namespace)
}

async fn send(client: Client, user: HeaderValue, mut request: Request<Body>) -> kube::Result<Response<Body>> {
    let own = matches!(*request.method(), Method::GET | Method::DELETE).then(|| copy(&request)).flatten();
    request.headers_mut().insert(IMPERSONATE, user);
    let answer = client.send(request).await?;
    let Some(own) = own.filter(|_| answer.status() == StatusCode::FORBIDDEN) else { return Ok(answer) };
    match client.send(own).await {
        // What people read is about the account that they chose.
        Ok(again) if again.status() != StatusCode::FORBIDDEN => Ok(again),
        Ok(_) | Err(_) => Ok(answer),
    }
}

/// `None`: its body can be sent only once.
fn copy(request: &Request<Body>) -> Option<Request<Body>> {
    let mut copy = Request::new(request.body().try_clone()?);
    *copy.method_mut() = request.method().clone();
    *copy.uri_mut() = request.uri().clone();
    *copy.headers_mut() = request.headers().clone();
    Some(copy)
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::Api;
    use kube::api::{DeleteParams, Patch, PatchParams};
    use serde_json::json;

    use super::*;

    type Asked = Arc<Mutex<Vec<(Method, Option<String>)>>>;

    /// An API server that refuses whoever `refused` is.
    fn server(refused: fn(Option<&str>) -> bool) -> (Asked, Client) {
        let asked = Asked::default();
        let log = Arc::clone(&asked);
        let service = service_fn(move |request: Request<Body>| {
            let user = request.headers().get(&IMPERSONATE).map(|user| user.to_str().unwrap().to_owned());
            let status = if refused(user.as_deref()) { 403 } else { 200 };
            log.lock().unwrap().push((request.method().clone(), user.clone()));
            let body = match status {
                200 => json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}),
                _ => json!({
                    "apiVersion": "v1", "kind": "Status", "status": "Failure", "reason": "Forbidden", "code": 403,
                    "message": format!("{} is forbidden", user.unwrap_or_default()),
                }),
            };
            let answer = Response::builder().status(status).body(Body::from(body.to_string().into_bytes()));
            async move { Ok::<_, tower::BoxError>(answer.unwrap()) }
        });
        (asked, Client::new(service, "default"))
    }

    const ACCOUNT: Option<&str> = Some("system:serviceaccount:shop:deployer");

    #[tokio::test]
    async fn all_requests_are_made_as_the_account() {
        let (asked, home) = server(|_| false);
        let maps: Api<ConfigMap> = Api::namespaced(client(home, "shop", "deployer"), "shop");
        maps.get("a").await.unwrap();
        maps.delete("a", &DeleteParams::default()).await.unwrap();
        let asked = asked.lock().unwrap();
        assert_eq!(asked.len(), 2);
        assert!(asked.iter().all(|(_, user)| user.as_deref() == ACCOUNT), "{asked:?}");
    }

    #[tokio::test]
    async fn an_account_without_rights_can_be_looked_after_but_writes_nothing() {
        let (asked, home) = server(|user| user.is_some());
        let maps: Api<ConfigMap> = Api::namespaced(client(home, "shop", "deployer"), "shop");
        maps.get("a").await.unwrap();
        maps.delete("a", &DeleteParams::default()).await.unwrap();
        let patch = Patch::Apply(json!({"apiVersion": "v1", "kind": "ConfigMap"}));
        let refused = maps.patch("a", &PatchParams::apply("flagship"), &patch).await.unwrap_err();
        assert!(refused.to_string().contains("deployer is forbidden"), "{refused}");
        let own =
            asked.lock().unwrap().iter().filter(|(_, user)| user.is_none()).cloned().collect::<Vec<_>>();
        assert_eq!(own, [(Method::GET, None), (Method::DELETE, None)]);
    }

    #[tokio::test]
    async fn a_refusal_names_the_account() {
        let (_, home) = server(|_| true);
        let maps: Api<ConfigMap> = Api::namespaced(client(home, "shop", "deployer"), "shop");
        let refused = maps.get("a").await.unwrap_err();
        assert!(refused.to_string().contains("shop:deployer is forbidden"), "{refused}");
    }
}
