//! Parts of a payload in Secrets and ConfigMaps whose manifests were given beside the MultiCluster.

use flagship_k8s_api::{KeyRef, PayloadSource, SourceKind};
use flagship_payload::{Manifest, SourceText, keys_of_config_map, keys_of_secret};
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The text of a source, or why it has none. `None` if what holds it was not given. `usual` is the namespace of manifests
/// that name none.
pub(super) fn beside(
    source: &PayloadSource,
    others: &[Manifest],
    namespace: &str,
    usual: &str,
) -> Option<Result<SourceText, String>> {
    let (kind, key, path) = match source {
        PayloadSource::Inline(text) => {
            return Some(Ok(SourceText { origin: "spec.payload".into(), text: text.clone() }));
        }
        PayloadSource::Key { kind, key, path } => (*kind, key, path),
    };
    let is_it = |other: &&Manifest| {
        other.group.is_empty()
            && other.kind == word(kind)
            && other.name == key.name
            && other.namespace.as_deref().unwrap_or(usual) == namespace
    };
    let holder = others.iter().find(is_it)?;
    let what = holder_name(kind, key, namespace);
    let keys = match kind {
        SourceKind::Secret => typed(holder).map(keys_of_secret),
        SourceKind::ConfigMap => typed(holder).map(keys_of_config_map),
    };
    Some(
        keys.map_err(|error| format!("{}: cannot parse {what}: {error}", holder.place)).and_then(|keys| {
            SourceText::from_key(keys, &key.key, path, what).map_err(|error| error.to_string())
        }),
    )
}

/// As in `Secret shop/manifests`.
pub(super) fn holder_name(kind: SourceKind, key: &KeyRef, namespace: &str) -> String {
    format!("{} {namespace}/{}", word(kind), key.name)
}

fn word(kind: SourceKind) -> &'static str {
    match kind {
        SourceKind::Secret => "Secret",
        SourceKind::ConfigMap => "ConfigMap",
    }
}

fn typed<T: DeserializeOwned>(manifest: &Manifest) -> serde_json::Result<T> {
    serde_json::from_value(Value::Object(manifest.body.clone()))
}
