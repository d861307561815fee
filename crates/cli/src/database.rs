//! A member's database object, read through its preset with the user's credentials.

use flagship_database::{Names, Observation, Preset, Site};
use flagship_k8s_api::MULTICLUSTER_LABEL;
use flagship_k8s_api::internal::DatabaseSpec;
use flagship_payload::Manifest;
use kube::core::ApiResource;
use serde_json::Value;

use crate::cluster::Cluster;
use crate::exit::{Exit, Stop};
use crate::hints::as_text;
use crate::install::objects::{Named, kind};
use crate::writer::read;

const IN_PAYLOAD: &str = "it is part of the payload, which a failover deletes. Manage it outside the payload";

/// One member's copy of the database.
pub(crate) struct Database<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) site: Site,
    pub(crate) name: Named,
}

impl<'a> Database<'a> {
    /// Loads the preset.
    pub(crate) async fn open(
        cluster: &'a Cluster,
        namespace: &str,
        spec: &DatabaseSpec,
        names: Names,
    ) -> Result<Self, Stop> {
        let config_map = match &spec.preset_config_map {
            Some(name) => read(cluster, &Named::new(kind("v1", "ConfigMap"), namespace, name)).await?,
            None => None,
        };
        let site = site(spec, config_map.as_ref(), names)
            .map_err(|error| Stop::failure(format!("{}: {}", cluster.context, as_text(&error))))?;
        let of = site.object_type();
        let kind = ApiResource { plural: of.resource.clone(), ..kind(&of.api_version, &of.kind) };
        Ok(Self { cluster, name: Named::new(kind, namespace, &spec.name), site })
    }

    /// The object, unless this fleet must not use it.
    pub(crate) async fn read(&self) -> Result<Value, Stop> {
        let Some(object) = read(self.cluster, &self.name).await? else {
            return Err(Stop::new(
                Exit::NotFound,
                format!("{self} does not exist: create it outside the payload"),
            ));
        };
        let in_payload = object["metadata"]["labels"].get(MULTICLUSTER_LABEL).map(|_| IN_PAYLOAD.into());
        match self.site.foreign(&object).or(in_payload) {
            Some(why) => Err(Stop::failure(format!("cannot use {self}: {}", as_text(&why)))),
            None => Ok(object),
        }
    }

    /// Reads the object and probes its pod.
    pub(crate) async fn observe(&self) -> Result<(Value, Observation), Stop> {
        let object = self.read().await?;
        let seen = self.site.observe(&object, self.probe(&object).await?.as_ref());
        Ok((object, seen))
    }

    /// The answer, if there is one. A forbidden probe is an error, so that it never passes for a stopped pod.
    pub(crate) async fn probe(&self, object: &Value) -> Result<Option<Value>, Stop> {
        let Some(path) = self.site.probe_path(&self.name.namespace, object) else { return Ok(None) };
        let request = http::Request::get(path)
            .body(Vec::new())
            .map_err(|error| Stop::failure(format!("cannot probe {self}: {error}")))?;
        match self.cluster.call(async { Ok(self.cluster.client.request_text(request).await) }).await {
            Ok(Ok(text)) => Ok(Some(serde_json::from_str(&text).unwrap_or(Value::Null))),
            Ok(Err(kube::Error::Api(status))) if matches!(status.code, 401 | 403) => {
                Err(Stop::failure(format!("cannot probe {self}: you need permission to get pods/proxy")))
            }
            _ => Ok(None),
        }
    }
}

impl std::fmt::Display for Database<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} in {}", self.name, self.cluster.context)
    }
}

/// `config_map` is the one that the spec names, if it exists.
pub(crate) fn site(spec: &DatabaseSpec, config_map: Option<&Value>, names: Names) -> Result<Site, String> {
    let key = DatabaseSpec::PRESET_KEY;
    let preset = match (&spec.preset_config_map, config_map.and_then(|map| map["data"][key].as_str())) {
        (None, _) => Preset::built_in(spec.preset.as_deref().unwrap_or_default()),
        (Some(_), Some(text)) => Preset::parse(text),
        (Some(name), None) => {
            Err(format!("the preset is missing: put it in the key {key} of ConfigMap {name}"))
        }
    };
    preset?.site(names, spec.durability.unwrap_or_default().into())
}

/// An error if the payload of a MultiCluster in `namespace` contains the database object.
pub(crate) fn in_payload(site: &Site, namespace: &str, payload: &[Manifest]) -> Option<String> {
    let of = site.object_type();
    let found = payload.iter().find(|one| {
        of.api_version.split('/').next() == Some(&one.group)
            && one.kind == of.kind
            && one.name == site.names().name
            && one.namespace.as_deref().is_none_or(|own| own == namespace)
    })?;
    Some(format!("cannot use {} {} as spec.database: {IN_PAYLOAD}", found.kind, found.name))
}
