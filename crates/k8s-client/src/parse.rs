//! Parses the bytes of one kubeconfig. Errors give a position but never quote the text: any line may hold a token or a key.

use std::collections::BTreeMap;

use kube::config::{AuthInfo, Kubeconfig};
use secrecy::ExposeSecret as _;
use serde::Serialize;
use serde_json::{Value, json};
use serde_saphyr::options::DuplicateKeyPolicy;

/// Why some bytes are not a valid kubeconfig.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{0}")]
pub struct ParseError(String);

/// Parses YAML or JSON, in UTF-8 or UTF-16. Reads no files, and leaves relative paths as they are.
pub fn parse(bytes: &[u8]) -> Result<Kubeconfig, ParseError> {
    let text =
        decode(bytes).ok_or_else(|| ParseError("invalid text encoding: save the file as UTF-8".into()))?;
    let mut merged = Kubeconfig::default();
    for mut document in documents(&text)? {
        if document.kind.as_deref().is_some_and(|kind| !matches!(kind, "" | "Config")) {
            return Err(ParseError("not a kubeconfig: its kind is not Config".into()));
        }
        check_names("clusters", &document.clusters, |one| &one.name)?;
        check_names("contexts", &document.contexts, |one| &one.name)?;
        check_names("users", &document.auth_infos, |one| &one.name)?;
        unset_empty_strings(&mut document);
        merged = merge(merged, document);
    }
    Ok(merged)
}

/// The first definition of a name wins.
pub(crate) fn merge(mut first: Kubeconfig, next: Kubeconfig) -> Kubeconfig {
    fn append<T>(list: &mut Vec<T>, more: Vec<T>, name: fn(&T) -> &String) {
        for one in more {
            if !list.iter().any(|known| name(known) == name(&one)) {
                list.push(one);
            }
        }
    }
    append(&mut first.clusters, next.clusters, |one| &one.name);
    append(&mut first.contexts, next.contexts, |one| &one.name);
    append(&mut first.auth_infos, next.auth_infos, |one| &one.name);
    first.current_context = first.current_context.or(next.current_context);
    first
}

fn decode(bytes: &[u8]) -> Option<String> {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, []) = bytes.as_chunks() else { return None };
        char::decode_utf16(pairs.iter().copied().map(unit)).collect::<Result<_, _>>().ok()
    };
    match bytes {
        [0xFF, 0xFE, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xFE, 0xFF, rest @ ..] => utf16(rest, u16::from_be_bytes),
        // NUL bytes suggest UTF-16 without a byte order mark.
        [0xEF, 0xBB, 0xBF, rest @ ..] | rest => {
            String::from_utf8(rest.into()).ok().filter(|_| !rest.contains(&0))
        }
    }
}

fn documents(text: &str) -> Result<Vec<Kubeconfig>, ParseError> {
    let options = || serde_saphyr::options! { duplicate_keys: DuplicateKeyPolicy::LastWins };
    // Only typed parsing knows where a value has the wrong type, but it is stricter than kubectl.
    let strict_error = match serde_saphyr::from_multiple_with_options(text, options()) {
        Ok(documents) => return Ok(documents),
        Err(error) => error,
    };
    let values: Vec<Value> = match serde_json::from_str(text) {
        Ok(value) => vec![value],
        Err(_) => {
            serde_saphyr::from_multiple_with_options(text, options()).map_err(|error| syntax(&error))?
        }
    };
    if values.iter().any(Value::is_string) {
        return Err(ParseError("not a kubeconfig: if the text is base64, decode it first".into()));
    }
    let typed = values.into_iter().map(|value| serde_json::from_value(with_defaults(value)));
    typed
        .collect::<Result<_, _>>()
        .map_err(|_| located(&strict_error, "unexpected type or value for this field"))
}

fn syntax(error: &serde_saphyr::Error) -> ParseError {
    // Even the bare message may quote a value, so it only selects the advice.
    match error.without_snippet().to_string().split_whitespace().any(|word| matches!(word, "tab" | "tabs")) {
        true => located(error, "tab in this line or the next, indent with spaces"),
        false => located(error, "check the indentation and the quotes"),
    }
}

fn located(error: &serde_saphyr::Error, advice: &str) -> ParseError {
    let place = error.location().map(|at| format!(" at line {}, column {}", at.line(), at.column()));
    ParseError(format!("invalid YAML{}: {advice}", place.unwrap_or_default()))
}

/// Go reads a null or missing field as its zero value. kube requires some of them.
fn with_defaults(mut kubeconfig: Value) -> Value {
    fn fill(value: &mut Value, parent: &str) {
        match value {
            Value::Array(items) => {
                items.retain(|item| !item.is_null());
                items.iter_mut().for_each(|item| fill(item, parent));
            }
            Value::Object(fields) => {
                fields.retain(|key, field| !(field.is_null() || key == "interactiveMode" && field == ""));
                // The content of an extension belongs to a login program.
                for (key, field) in fields.iter_mut().filter(|(key, _)| *key != "extension") {
                    fill(field, key);
                }
                let required: &[&str] = match parent {
                    "clusters" | "contexts" | "users" => &["name"],
                    "context" => &["cluster"],
                    "env" => &["value"],
                    "extensions" => &["name", "extension"],
                    _ => &[],
                };
                for key in required {
                    fields.entry(*key).or_insert(json!(""));
                }
            }
            _ => {}
        }
    }
    fill(&mut kubeconfig, "");
    kubeconfig
}

/// Guessing between two different entries could send a command to the wrong cluster.
fn check_names<T: Serialize>(list: &str, entries: &[T], name: fn(&T) -> &String) -> Result<(), ParseError> {
    let mut seen = BTreeMap::new();
    for entry in entries {
        if seen.insert(name(entry), entry).is_some_and(|other| json!(other) != json!(entry)) {
            return Err(ParseError(format!(
                "duplicate name {:?} in {list}: remove or rename one",
                name(entry)
            )));
        }
    }
    Ok(())
}

/// kubectl treats an empty string as unset, and generated kubeconfigs are full of them.
fn unset_empty_strings(kubeconfig: &mut Kubeconfig) {
    let mut fields = vec![&mut kubeconfig.current_context];
    for cluster in kubeconfig.clusters.iter_mut().filter_map(|named| named.cluster.as_mut()) {
        fields.extend([&mut cluster.server, &mut cluster.tls_server_name]);
        fields.extend([&mut cluster.certificate_authority, &mut cluster.certificate_authority_data]);
    }
    for user in kubeconfig.auth_infos.iter_mut().filter_map(|named| named.auth_info.as_mut()) {
        let AuthInfo { token, password, client_key_data, .. } = user;
        for secret in [token, password, client_key_data] {
            secret.take_if(|secret| secret.expose_secret().is_empty());
        }
        fields.extend([
            &mut user.username,
            &mut user.token_file,
            &mut user.impersonate,
            &mut user.impersonate_uid,
        ]);
        fields.extend([
            &mut user.client_certificate,
            &mut user.client_certificate_data,
            &mut user.client_key,
        ]);
    }
    for field in fields {
        field.take_if(|text| text.is_empty());
    }
}
