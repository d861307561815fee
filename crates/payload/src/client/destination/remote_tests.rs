use std::collections::BTreeMap;
use std::sync::Mutex as Shared;
use std::time::Duration;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::core::ObjectMeta;

use super::*;

/// A kubeconfig for a server that nobody listens at: the port is of no process.
fn kubeconfig(user: &str, cluster: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Config\ncurrent-context: c\ncontexts: [{{name: c, context: {{cluster: c, user: u}}}}]\n\
         clusters: [{{name: c, cluster: {{server: 'https://127.0.0.1:1'{cluster}}}}}]\nusers: [{{name: u, user: {{{user}}}}}]\n"
    )
}

type Keys = Arc<Shared<Option<BTreeMap<&'static str, String>>>>;

/// A cluster that has this Secret, or none.
fn home(keys: &Keys) -> Client {
    let keys = Arc::clone(keys);
    let service = service_fn(move |request: Request<Body>| {
        assert_eq!(request.uri().path(), "/api/v1/namespaces/shop/secrets/edge-kubeconfig");
        let keys = keys.lock().unwrap().clone();
        let answer = match keys {
            None => (
                404,
                serde_json::json!({"kind": "Status", "code": 404, "reason": "NotFound", "message": "no"}),
            ),
            Some(keys) => {
                let data = keys.into_iter().map(|(key, text)| (key.into(), ByteString(text.into_bytes())));
                let secret = Secret {
                    metadata: ObjectMeta { name: Some("edge-kubeconfig".into()), ..Default::default() },
                    data: Some(data.collect()),
                    ..Default::default()
                };
                (200, serde_json::to_value(secret).unwrap())
            }
        };
        let (status, body) = (answer.0, Body::from(answer.1.to_string().into_bytes()));
        async move {
            // Long enough for a test to pause a request while it reads the Secret.
            tokio::time::sleep(Duration::from_millis(20)).await;
            Ok::<_, tower::BoxError>(Response::builder().status(status).body(body).unwrap())
        }
    });
    Client::new(service, "default")
}

fn secret(keys: &[(&'static str, String)]) -> Keys {
    Arc::new(Shared::new(Some(keys.iter().cloned().collect())))
}

async fn refusal(keys: &Keys, key: Option<&str>) -> String {
    let secret = KubeConfigRef { name: "edge-kubeconfig".into(), key: key.map(Into::into) };
    let maps: Api<ConfigMap> = Api::namespaced(client(home(keys), "shop", secret), "shop");
    maps.get("a").await.unwrap_err().to_string()
}

#[tokio::test]
async fn a_secret_that_leads_nowhere_is_named_with_what_is_wrong() {
    let nobody = Keys::default();
    let other = secret(&[("config", kubeconfig("token: t", ""))]);
    let text = secret(&[("value", "hello".into())]);
    for (keys, key, wrong) in [
        (&nobody, None, "spec.apply.kubeConfig: Secret edge-kubeconfig does not exist"),
        (&other, None, "has no key named \"value\" or \"value.yaml\" (found: config)"),
        (&text, None, "is not a valid kubeconfig"),
    ] {
        let told = refusal(keys, key).await;
        assert!(told.contains(wrong), "{told}");
    }
}

#[tokio::test]
async fn a_request_that_is_not_polled_holds_up_no_other() {
    let secret = KubeConfigRef { name: "edge-kubeconfig".into(), key: None };
    let maps: Api<ConfigMap> = Api::namespaced(client(home(&Keys::default()), "shop", secret), "shop");
    for polls in 1..5 {
        let mut paused = std::pin::pin!(maps.get("a"));
        for _ in 0..polls {
            if futures::poll!(&mut paused).is_ready() {
                break;
            }
            tokio::task::yield_now().await;
        }
        let answer = tokio::time::timeout(CONNECT_TIMEOUT * 2, maps.get("b")).await.unwrap();
        assert!(answer.unwrap_err().to_string().contains("does not exist"));
    }
}

#[tokio::test]
async fn programs_and_files_of_the_daemon_are_refused() {
    let authority = ", certificate-authority: /etc/ssl/ca.crt";
    for (user, cluster, wrong) in [
        (
            "exec: {apiVersion: client.authentication.k8s.io/v1, command: sh}",
            "",
            "an exec or auth-provider plugin",
        ),
        ("auth-provider: {name: gcp, config: {}}", "", "an exec or auth-provider plugin"),
        (
            "tokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token",
            "",
            "a token, certificate or key file",
        ),
        ("client-certificate: /a, client-key: /b", "", "a token, certificate or key file"),
        ("token: t", authority, "a CA file"),
    ] {
        let told = refusal(&secret(&[("value", kubeconfig(user, cluster))]), None).await;
        assert!(told.contains(wrong), "{told}");
    }
}

#[tokio::test]
async fn the_way_is_kept_when_its_secret_has_gone() {
    let keys = secret(&[("kubeconfig", kubeconfig("token: t", ""))]);
    let named = KubeConfigRef { name: "edge-kubeconfig".into(), key: Some("kubeconfig".into()) };
    let maps: Api<ConfigMap> = Api::namespaced(client(home(&keys), "shop", named), "shop");
    let tried = maps.get("a").await.unwrap_err().to_string();
    keys.lock().unwrap().take();
    let again = maps.get("a").await.unwrap_err().to_string();
    for told in [tried, again] {
        assert!(!told.contains("edge-kubeconfig"), "the other cluster was not asked: {told}");
    }
}
