//! Where the text of a payload comes from: the object itself, and keys of Secrets and ConfigMaps.

use std::collections::BTreeMap;
use std::sync::Arc;

use flagship_k8s_api::{PayloadSource, SourceKind};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};

use crate::client::cluster::Cluster;
use crate::client::offload::{bytes, offload, parse_without_blocking};
use crate::manifest::text::{MAX_TOTAL_BYTES, NoText, text_of};
use crate::manifest::{Parsed, SourceText, parse_with_warnings};
use crate::model::error::ApiError;
use crate::model::observer::Verb;
use crate::model::owner::{Owner, Reach};
use crate::plan::{Objection, Objections, Plan};

/// Why a source of the payload could not be read. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    /// The object is not there.
    #[error("{path}: {what} does not exist: create it, or correct the name")]
    Missing {
        /// The field that asks for it.
        path: String,
        /// Which object.
        what: String,
    },
    /// It has no such key.
    #[error("{path}: {what} has no key {key:?} (found: {known}): add it, or correct the key")]
    NoKey {
        /// The field that asks for it.
        path: String,
        /// Which object.
        what: String,
        /// The key asked for.
        key: String,
        /// The keys it has.
        known: String,
    },
    /// The value is no text.
    #[error("{path}: the value of {key:?} in {what} {}", NoText::Unreadable)]
    NotText {
        /// The field that asks for it.
        path: String,
        /// Which object.
        what: String,
        /// The key.
        key: String,
    },
    /// All sources together are too long.
    #[error(
        "the payload's sources exceed {} MiB in total, uncompressed: split the payload across several MultiClusters",
        MAX_TOTAL_BYTES >> 20
    )]
    TooLong,
    /// The API server could not be asked, or refused.
    #[error("{path}: {error}")]
    Api {
        /// The field that asks for it.
        path: String,
        /// Why.
        error: ApiError,
    },
}

impl Cluster {
    /// Reads the sources of a payload, in order.
    pub async fn read_sources(
        &self,
        namespace: &str,
        sources: &[PayloadSource],
    ) -> Result<Vec<SourceText>, SourceError> {
        let mut texts = Vec::new();
        let mut room = MAX_TOTAL_BYTES;
        for source in sources {
            let text = match source {
                PayloadSource::Inline(text) => {
                    SourceText { origin: "spec.payload".into(), text: text.clone() }
                }
                PayloadSource::Key { kind, key, path } => {
                    let what = format!("{} {namespace}/{}", source_kind(*kind), key.name);
                    let keys = self.read_keys(*kind, namespace, &key.name, &what, path).await?;
                    text_of_key(keys, &key.key, path, what, room)?
                }
            };
            room = room.checked_sub(text.text.len()).ok_or(SourceError::TooLong)?;
            texts.push(text);
        }
        Ok(texts)
    }

    async fn read_keys(
        &self,
        kind: SourceKind,
        namespace: &str,
        name: &str,
        what: &str,
        path: &str,
    ) -> Result<Keys, SourceError> {
        let failed = |error| SourceError::Api { path: path.into(), error };
        let missing = || SourceError::Missing { path: path.into(), what: what.into() };
        Ok(match kind {
            SourceKind::Secret => {
                let api = self.typed::<Secret>(namespace);
                let secret = self.ask(Verb::Get, what, || api.get_opt(name)).await.map_err(failed)?;
                keys_of_secret(secret.ok_or_else(missing)?)
            }
            SourceKind::ConfigMap => {
                let api = self.typed::<ConfigMap>(namespace);
                let map = self.ask(Verb::Get, what, || api.get_opt(name)).await.map_err(failed)?;
                keys_of_config_map(map.ok_or_else(missing)?)
            }
        })
    }
}

/// What the keys of a Secret or ConfigMap hold.
pub type Keys = BTreeMap<String, Vec<u8>>;

/// Of a manifest, too, as an API server joins them: what is written in the clear wins.
pub fn keys_of_secret(secret: Secret) -> Keys {
    let encoded = secret.data.unwrap_or_default().into_iter().map(|(key, value)| (key, value.0));
    let clear = secret.string_data.unwrap_or_default().into_iter();
    encoded.chain(clear.map(|(key, value)| (key, value.into_bytes()))).collect()
}

/// Texts and what is no text.
pub fn keys_of_config_map(map: ConfigMap) -> Keys {
    let texts = map.data.unwrap_or_default().into_iter().map(|(key, value)| (key, value.into_bytes()));
    texts.chain(map.binary_data.unwrap_or_default().into_iter().map(|(key, value)| (key, value.0))).collect()
}

impl SourceText {
    /// The part of a payload that stands under a key of `what`, which the field `path` names.
    pub fn from_key(keys: Keys, key: &str, path: &str, what: String) -> Result<Self, SourceError> {
        text_of_key(keys, key, path, what, MAX_TOTAL_BYTES)
    }
}

fn text_of_key(
    mut keys: Keys,
    key: &str,
    path: &str,
    what: String,
    most: usize,
) -> Result<SourceText, SourceError> {
    let (path, key) = (path.to_owned(), key.to_owned());
    let Some(value) = keys.remove(&key) else {
        let known = keys.into_keys().collect::<Vec<_>>().join(", ");
        return Err(SourceError::NoKey { path, what, key, known });
    };
    let origin = format!("{path} ({what}, key {key})");
    let text = text_of(value, most).map_err(|wrong| match wrong {
        NoText::Unreadable => SourceError::NotText { path, what, key },
        NoText::TooLong => SourceError::TooLong,
    })?;
    Ok(SourceText { origin, text })
}

fn source_kind(kind: SourceKind) -> &'static str {
    match kind {
        SourceKind::Secret => "Secret",
        SourceKind::ConfigMap => "ConfigMap",
    }
}

/// Why a payload could not be planned. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// A source could not be read.
    #[error("{0}")]
    Source(#[from] SourceError),
    /// The text is no payload.
    #[error("{0}")]
    Parse(#[from] crate::manifest::ParseError),
    /// Objects cannot be part of it.
    #[error("{0}")]
    Objections(#[from] Objections),
    /// The API server could not be asked for its kinds.
    #[error("{0}")]
    Api(#[from] ApiError),
}

impl PlanError {
    /// Whether trying again later may help although nobody changes anything.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Source(SourceError::Api { error, .. }) | Self::Api(error) => error.is_transient(),
            Self::Source(_) | Self::Parse(_) | Self::Objections(_) => false,
        }
    }
}

impl Cluster {
    /// Reads and plans. Kinds that are not known are asked for once more.
    pub async fn plan(&self, sources: &[SourceText], owner: &Owner, reach: Reach) -> Result<Plan, PlanError> {
        let catalog = match self.catalog().await {
            Ok(catalog) => catalog,
            Err(error) => {
                // A syntax error is the more useful one to report.
                parse_without_blocking(sources).await?;
                return Err(error.into());
            }
        };
        // One step, so that no parsed payload waits in memory for its turn.
        let build = |catalog: Arc<_>| {
            let (texts, owner) = (sources.to_vec(), owner.clone());
            offload(bytes(sources), move || {
                let Parsed { manifests, warnings } = parse_with_warnings(&texts)?;
                Ok(Plan::build(manifests, &catalog, owner, reach)?.with_warnings(warnings))
            })
        };
        let unknown = |one: &Objection| matches!(one, Objection::UnknownKind { .. });
        match build(catalog).await {
            Err(PlanError::Objections(objections)) if objections.0.iter().any(unknown) => {
                build(self.refresh_catalog().await?).await
            }
            other => other,
        }
    }
}

#[cfg(test)]
#[path = "sources_tests.rs"]
mod tests;
