//! What a daemon logs that its API server turns away again and again: one line, then a count.
#![allow(clippy::unwrap_used, reason = "a helper's unwrap fails the test as it should")]

use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio::time::timeout;

const PATIENCE: Duration = Duration::from_secs(60);

/// Gives a daemon this answer three times, and looks at its warnings.
async fn says_once(code: u16, body: &str, words: &str) {
    let (server, dir) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), tempfile::tempdir().unwrap());
    let config = json!({"current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c"}}],
        "clusters": [{"name": "c", "cluster": {"server": format!("http://{}", server.local_addr().unwrap())}}]});
    std::fs::write(dir.path().join("kubeconfig"), config.to_string()).unwrap();
    let daemon = Command::new(env!("CARGO_BIN_EXE_flagship"))
        .args(["run", "--kubeconfig=kubeconfig", "--tls-dir=.", "--log-format=json", "--log-level=warn"])
        .args(["--metrics-bind-address=0", "--health-probe-bind-address=0"])
        .current_dir(&dir)
        .env_clear()
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let asked = async || timeout(PATIENCE, server.accept()).await.unwrap().unwrap().0;
    for _ in 0..3 {
        let mut request = BufReader::new(asked().await).lines();
        while request.next_line().await.unwrap().is_some_and(|line| !line.is_empty()) {}
        let answer = format!("HTTP/1.1 {code} No\r\nconnection: close\r\n\r\n{body}");
        request.get_mut().write_all(answer.as_bytes()).await.unwrap();
    }
    // Who asks again has dealt with the answer before.
    let _unanswered = asked().await;
    kill(Pid::from_raw(daemon.id().unwrap().try_into().unwrap()), Signal::SIGTERM).unwrap();
    let output = timeout(PATIENCE, daemon.wait_with_output()).await.unwrap().unwrap();
    let log = String::from_utf8(output.stderr).unwrap();
    let times = |line| serde_json::from_str::<Value>(line).unwrap()["times"].as_u64();
    assert_eq!(log.lines().map(times).collect::<Vec<_>>(), [None, Some(2)], "{log}");
    assert!(log.lines().all(|line| line.contains(words)), "{log}");
}

#[tokio::test]
async fn a_daemon_without_rights_says_so_once() {
    let refusal =
        json!({"kind": "Status", "status": "Failure", "code": 403, "reason": "Forbidden", "message": "no"});
    says_once(403, &refusal.to_string(), "missing RBAC permission to watch MultiClusters").await;
}

#[tokio::test]
async fn a_daemon_without_the_crd_says_so_once() {
    says_once(404, "404 page not found\n", "flagship crd | kubectl apply").await;
}
