//! Which clusters are asked, and how they are logged in to.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

use flagship_cli::Exit;
use serde_json::{Value, json};

use crate::support::{fleet, kubeconfig, object, said, serve};

#[tokio::test]
async fn discovery_finds_each_cluster_with_members_once() {
    let dir = tempfile::tempdir().unwrap();
    let (_, east) = serve(object("newyork", 1, true)).await;
    let (sheffield, west) = serve(object("sheffield", 2, false)).await;
    let (nobody, spare) = serve(Value::Null).await;
    nobody.lock().unwrap().objects.clear();
    let bare = format!("{spare}/nothing-installed");
    let servers = [("spare", &spare), ("east", &east), ("alias", &east), ("bare", &bare), ("west", &west)];
    let file = kubeconfig(dir.path(), &servers.map(|(name, server)| (name, server.as_str())));
    let discover = ["status", "--discover", "--kubeconfig", &file];

    let (exit, text) = said(&discover).await;
    assert_eq!(exit, Exit::Success, "{text}");
    assert!(text.ends_with("by default:\nexport FLAGSHIP_CONTEXTS=east,west\n"), "{text}");
    assert!(["spare", "alias", "bare"].iter().all(|other| !text.contains(other)), "{text}");

    sheffield.lock().unwrap().objects[0]["metadata"]["namespace"] = json!("shop");
    let (_, text) = said(&discover).await;
    assert!(text.ends_with("-A to each command):\nexport FLAGSHIP_CONTEXTS=east,west\n"), "{text}");
}

#[tokio::test]
async fn logins_run_side_by_side_and_once_each() {
    let fleet = fleet().await;
    let dir = tempfile::tempdir().unwrap();
    let mut config: Value =
        serde_json::from_str(&std::fs::read_to_string(&fleet.kubeconfig).unwrap()).unwrap();
    // Neither ends before both have begun.
    let script = r#"cd "$0"; echo >>runs; until [ $(wc -l <runs) -ge 2 ]; do sleep 0.02; done; echo '{"status":{"token":"t"}}'"#;
    for user in config["users"].as_array_mut().unwrap() {
        user["user"] = json!({"exec": {"command": "sh", "args": ["-c", script, dir.path()]}});
    }
    std::fs::write(&fleet.kubeconfig, config.to_string()).unwrap();

    let (exit, text) =
        said(&["status", "--kubeconfig", &fleet.kubeconfig, "--context", "newyork,sheffield"]).await;
    assert_eq!(exit, Exit::Success, "{text}");
    assert_eq!(std::fs::read_to_string(dir.path().join("runs")).unwrap(), "\n\n");

    std::fs::remove_file(dir.path().join("runs")).unwrap();
    let (exit, text) = said(&["explain", "--kubeconfig", &fleet.kubeconfig, "--login-timeout", "1s"]).await;
    assert!(
        exit == Exit::Unreachable && text.contains("the login program sh did not finish within 1s"),
        "{text}"
    );
}

#[tokio::test]
async fn what_happened_while_a_lost_cluster_was_waited_for_is_shown() {
    let dir = tempfile::tempdir().unwrap();
    let (newyork, east) = serve(object("newyork", 1, true)).await;
    let mute = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let west = format!("http://{}", mute.local_addr().unwrap());
    let file = kubeconfig(dir.path(), &[("east", &east), ("west", &west)]);
    let meanwhile = async {
        while newyork.lock().unwrap().lists == 0 {
            tokio::task::yield_now().await;
        }
        newyork.lock().unwrap().objects[0]["status"]["term"] = json!(4);
    };
    let status = ["status", "--kubeconfig", &file, "--context", "east,west"];
    let ((exit, text), ()) = tokio::join!(said(&status), meanwhile);
    assert!(
        exit == Exit::Unreachable && text.starts_with("west: UNREACHABLE") && text.contains("term 4"),
        "{text}"
    );
}
