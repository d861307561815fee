//! Kubeconfigs as people write and save them, and errors that must not quote a secret.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

use base64::prelude::{BASE64_STANDARD, Engine as _};
use flagship_k8s_client::{LOGIN_TIMEOUT, config, load, log_in, parse, shown_path};
use flagship_types::with_causes;
use secrecy::ExposeSecret as _;
use serde_json::{Value, json};

const PLAIN: &str = "\
apiVersion: v1
kind: Config
current-context: east
clusters:
- name: east
  cluster:
    server: https://127.0.0.1:1
contexts:
- name: east
  context:
    cluster: east
    user: me
users:
- name: me
  user:
    token: hunter2
";

fn with(cluster: &Value, user: &Value) -> String {
    json!({"current-context": "a", "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        "clusters": [{"name": "a", "cluster": cluster}], "users": [{"name": "a", "user": user}]})
    .to_string()
}

#[test]
fn every_way_to_save_it_gives_the_same_settings() {
    let utf16 = |unit: fn(u16) -> [u8; 2]| format!("\u{feff}{PLAIN}").encode_utf16().flat_map(unit).collect();
    let value: Value = serde_saphyr::from_str(PLAIN).unwrap();
    let texts = [
        format!("\u{feff}{PLAIN}"),
        PLAIN.replace('\n', "\r\n"),
        format!("---\n{PLAIN}---\n"),
        format!("{value:#}").replace("  ", "\t"),
        PLAIN.replace("token:", "token: old\n    token:"),
        PLAIN.replace("token:", "tokenFile: ''\n    username: ''\n    client-key-data: ''\n    token:"),
        PLAIN.replace("server:", "certificate-authority-data: ''\n    tls-server-name: ''\n    server:"),
        PLAIN.replace(
            "contexts:",
            "preferences: null\nextensions: [{name: a}]\ncontexts:\n- null\n- {name: b, context: {}}",
        ),
        format!("{PLAIN}- name: me\n  user: {{token: hunter2}}\n"),
        format!(
            "{PLAIN}- name: b\n  user: {{exec: {{env: [{{name: a, value: null}}], interactiveMode: ''}}}}\n"
        ),
    ];
    for bytes in
        texts.map(String::into_bytes).into_iter().chain([utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)])
    {
        let text = String::from_utf8_lossy(&bytes);
        let config = config(&parse(&bytes).expect(&text), None).expect(&text);
        assert_eq!(config.cluster_url, "https://127.0.0.1:1/", "{text}");
        assert_eq!(json!(config.auth_info), json!({"token": "hunter2"}), "{text}");
        assert_eq!((config.root_cert, config.tls_server_name), (None, None), "{text}");
    }
    for empty in ["", "# nothing\n", "clusters: null\nusers:\ncontexts: ~\ncurrent-context: ''\n"] {
        assert_eq!(parse(empty.as_bytes()).unwrap().current_context, None);
    }
}

#[test]
fn a_broken_file_is_located_and_not_quoted() {
    for (bytes, expected) in [
        (format!("{PLAIN}\tas: me\n").into_bytes(), "indent with spaces"),
        (PLAIN.replace("hunter2", "\"hunter2").into(), "the quotes"),
        (PLAIN.replace("\n    token:", "").into(), "line 15, column 9: unexpected type"),
        (PLAIN.replace("token: hunter2", "exec: {interactiveMode: hunter2}").into(), "line 16"),
        (PLAIN.replace("hunter2", "*hunter2").into(), "line 16"),
        (format!("{PLAIN}- name: me\n").into(), "duplicate name \"me\" in users"),
        (PLAIN.replace("Config", "Secret").into(), "its kind is not Config"),
        (BASE64_STANDARD.encode(PLAIN).into(), "decode it first"),
        (b"\xff\xfeodd".to_vec(), "save the file as UTF-8"),
        (PLAIN.encode_utf16().flat_map(u16::to_le_bytes).collect(), "save the file as UTF-8"),
    ] {
        let error = parse(&bytes).unwrap_err();
        let text = format!("{error} {error:?}");
        assert!(error.to_string().contains(expected) && !text.contains("hunter2"), "{expected}: {text}");
    }
}

#[test]
fn paths_are_relative_to_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("config");
    assert_eq!(load(Some(&file)).unwrap_err().to_string(), "the file does not exist");
    for (command, expected) in [("aws", "aws".into()), ("bin/login", dir.path().join("bin/login"))] {
        let user = json!({"tokenFile": "token", "client-key": "/key", "exec": {"command": command}});
        std::fs::write(&file, with(&json!({}), &user)).unwrap();
        let user = json!(load(Some(&file)).unwrap().auth_infos[0].auth_info);
        assert_eq!(
            [&user["tokenFile"], &user["client-key"]],
            [&json!(dir.path().join("token")), &json!("/key")]
        );
        assert_eq!(user["exec"]["command"], json!(expected));
    }
}

#[test]
fn content_in_place_of_a_path_is_not_shown() {
    for content in
        [PLAIN.into(), PLAIN.replace('\n', " "), with(&json!({}), &json!({})), BASE64_STANDARD.encode(PLAIN)]
    {
        assert_eq!(shown_path(content.as_ref()), "<redacted>");
        assert!(load(Some(content.as_ref())).unwrap_err().to_string().contains("not its content"));
    }
    assert_eq!(shown_path("my files/a:b".as_ref()), "my files/a:b");
}

#[test]
fn the_server_is_a_url_without_secrets() {
    let user = json!({"token": "t", "as": "guest"});
    let settings = |cluster: Value, user: &Value| {
        config(&parse(with(&cluster, user).as_bytes()).unwrap(), None).unwrap()
    };
    for (cluster, url, has_token) in [
        (json!({"server": "https://[::1]:6443/k8s/c-1?token=t"}), "https://[::1]:6443/k8s/c-1", true),
        (json!({"server": "https://[::1]"}), "https://[::1]/", true),
        (
            json!({"server": "localhost:6443", "insecure-skip-tls-verify": true}),
            "https://localhost:6443/",
            true,
        ),
        (json!({"server": "localhost:8080"}), "http://localhost:8080/", false),
    ] {
        let config = settings(cluster, &user);
        assert_eq!(
            (config.cluster_url.to_string().as_str(), config.auth_info.token.is_some()),
            (url, has_token)
        );
        assert_eq!(config.auth_info.impersonate.as_deref(), Some("guest"));
    }
    let config = settings(json!({"server": "https://me:p%40ss@localhost"}), &json!({}));
    assert_eq!(config.cluster_url, "https://localhost/");
    assert_eq!(config.auth_info.password.unwrap().expose_secret(), "p@ss");
}

#[tokio::test]
async fn an_unusable_context_names_the_cause_and_no_secret() {
    let new = || rcgen::generate_simple_self_signed(["a".into()]).unwrap();
    let (own, other) = (new(), new());
    let identity = |key: &str| {
        let [certificate, key] = [&own.cert.pem(), key].map(|pem| BASE64_STANDARD.encode(pem));
        json!({"client-certificate-data": certificate, "client-key-data": key})
    };
    let one_line = "-----BEGIN PRIVATE KEY----- hunter2";
    let oidc = format!("hunter2.{}.x", BASE64_STANDARD.encode(r#"{"exp": 100}"#));
    let gcp = json!({"name": "gcp", "config": {"cmd-path": "false", "cmd-args": "hunter2"}});
    let server = json!({"server": "https://127.0.0.1:1", "insecure-skip-tls-verify": true});
    let users = [
        (json!({"token": "hunter2\nmore"}), "line break"),
        (json!({"tokenFile": "hunter2"}), "cannot read the file in tokenFile: No such file"),
        (
            json!({"client-certificate": "/dev/null", "client-key": "hunter2"}),
            "cannot read the file in client-key",
        ),
        (
            json!({"client-certificate-data": "YQ==", "client-key": "hunter2"}),
            "cannot read the file in client-key",
        ),
        (
            json!({"client-certificate-data": "YQ==", "client-key-data": one_line}),
            "client-key-data is not valid base64",
        ),
        (json!({"client-certificate-data": "YQ=="}), "neither client-key nor client-key-data"),
        (identity(one_line), "unencrypted PEM key"),
        (identity(&other.signing_key.serialize_pem()), "does not match"),
        (json!({"exec": {"command": "no-such-login --token hunter2"}}), "move them to args"),
        (json!({"auth-provider": {"name": "oidc", "config": {"id-token": oidc}}}), "has expired"),
        (json!({"auth-provider": gcp}), "exec credential plugin"),
    ];
    let clusters = [
        (json!({"server": "https://me:hunter2/x@127.0.0.1"}), "not a valid URL"),
        (json!({"server": "ftp://me:hunter2@127.0.0.1"}), "not a valid URL"),
        (
            json!({"server": "https://127.0.0.1", "proxy-url": "ftp://me:hunter2@127.0.0.1"}),
            "proxy-url is not",
        ),
        (
            json!({"certificate-authority-data": BASE64_STANDARD.encode(one_line), "server": "127.0.0.1"}),
            "valid PEM",
        ),
    ];
    let users = users.map(|(user, expected)| (with(&server, &user), expected));
    let clusters = clusters.map(|(cluster, expected)| (with(&cluster, &json!({})), expected));
    for (text, expected) in users.into_iter().chain(clusters) {
        let said = match config(&parse(text.as_bytes()).unwrap(), None) {
            Ok(config) => with_causes(&log_in(config, LOGIN_TIMEOUT).await.err().expect(expected)),
            Err(error) => with_causes(&error),
        };
        // rustls prints PEM lines as lists of bytes.
        assert!(said.contains(expected) && !said.contains("hunter2") && !said.contains("104, 117"), "{said}");
    }
}
