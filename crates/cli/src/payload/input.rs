//! Whose payload was given: that of each MultiCluster, or of one that all manifests together are meant for.

use flagship_k8s_api::internal::{MultiClusterSpec, Settings};
use flagship_k8s_api::{ApplySettings, Destination, PayloadSource};
use flagship_payload::{Manifest, Owner, ParseError, Place, SourceText, parse};
use serde_json::json;

use super::args::InputArgs;
use super::beside::beside;
use super::validate::{database, multicluster};
use crate::exit::{Exit, Stop};

/// Everything that was given.
#[derive(Debug)]
pub(super) struct Input {
    /// At least one.
    pub(super) payloads: Vec<Payload>,
    /// What was given with MultiClusters and is none: their Secrets, ConfigMaps and definitions are looked at.
    pub(super) beside: Vec<Manifest>,
}

/// A payload before it is read.
#[derive(Debug)]
pub(super) struct Payload {
    /// Whose it is.
    pub(super) owner: Owner,
    /// Where its MultiCluster stands; `None` if there are only manifests.
    pub(super) place: Option<Place>,
    /// In the order in which they are read.
    pub(super) parts: Vec<Part>,
    /// What of the MultiCluster its daemon cannot use, with the field.
    pub(super) wrong: Vec<String>,
    /// How it is to be applied, if its MultiCluster says so.
    pub(super) apply: Option<(ApplySettings, Destination)>,
    /// Whether its MultiCluster turns the guard on.
    pub(super) guard: bool,
}

/// A part of a payload.
#[derive(Debug)]
pub(super) enum Part {
    /// It was given.
    Here(SourceText),
    /// It is in a Secret or ConfigMap of the cluster.
    Elsewhere(PayloadSource),
}

impl Payload {
    /// The parts that were given.
    pub(super) fn texts(&self) -> Vec<SourceText> {
        let here = |part: &Part| match part {
            Part::Here(text) => Some(text.clone()),
            Part::Elsewhere(_) => None,
        };
        self.parts.iter().filter_map(here).collect()
    }
}

/// What a MultiCluster is called for which there are only manifests.
const NAMELESS: &str = "payload";

impl Input {
    /// `namespace` is the one that was asked for, `usual` the one that is taken if nothing names any.
    pub(super) fn of(
        texts: Vec<SourceText>,
        args: &InputArgs,
        namespace: Option<&str>,
        usual: &str,
    ) -> Result<Self, Unusable> {
        let all = manifests(&texts).map_err(|errors| Unusable::Text(errors, texts.clone()))?;
        let (clusters, beside): (Vec<_>, Vec<_>) = all.into_iter().partition(multicluster::is_meant);
        if clusters.is_empty() {
            let namespace = namespace.or(common_namespace(&beside)).unwrap_or(usual).to_owned();
            let name = args.name.clone().unwrap_or_else(|| NAMELESS.into());
            let (owner, wrong) = (Owner { namespace, name }, Vec::new());
            let parts = texts.into_iter().map(Part::Here).collect();
            let payload = Payload { owner, place: None, parts, wrong, apply: None, guard: false };
            return Ok(Self { payloads: vec![payload], beside: Vec::new() });
        }
        let usual = namespace.unwrap_or(usual);
        let wanted = |manifest: &&Manifest| args.name.as_ref().is_none_or(|name| *name == manifest.name);
        let payloads: Vec<_> =
            clusters.iter().filter(wanted).map(|cluster| payload(cluster, &beside, usual)).collect();
        if payloads.is_empty() {
            let names: Vec<&str> = clusters.iter().map(|cluster| cluster.name.as_str()).collect();
            return Err(Unusable::NoSuchName(names.join(", ")));
        }
        Ok(Self { payloads, beside })
    }
}

/// Why there is nothing to look at.
#[derive(Debug)]
pub(super) enum Unusable {
    /// Texts that cannot be read; at least one error. With all texts.
    Text(Vec<ParseError>, Vec<SourceText>),
    /// None of the MultiClusters, which are these, has the name that was asked for.
    NoSuchName(String),
}

impl Unusable {
    /// One sentence for each thing that is wrong.
    pub(super) fn sentences(&self) -> Vec<String> {
        let sentence = |error: &ParseError, texts: &[SourceText]| match error {
            // Its own sentence speaks of a MultiCluster.
            ParseError::Empty => {
                let origins: Vec<&str> = texts.iter().map(|text| text.origin.as_str()).collect();
                format!("no Kubernetes objects found in {}: a payload needs at least one", origins.join(", "))
            }
            error => error.to_string(),
        };
        match self {
            Self::Text(errors, texts) => errors.iter().map(|error| sentence(error, texts)).collect(),
            Self::NoSuchName(names) => {
                vec![format!("--name matches no MultiCluster in the input; found: {names}")]
            }
        }
    }
}

impl From<Unusable> for Stop {
    fn from(unusable: Unusable) -> Self {
        let exit = match unusable {
            Unusable::Text(..) => Exit::Failure,
            Unusable::NoSuchName(_) => Exit::NotFound,
        };
        Self::new(exit, unusable.sentences().join("\n"))
    }
}

/// Reads as the daemon does, and if that fails, says what is wrong in each text.
pub(super) fn manifests(texts: &[SourceText]) -> Result<Vec<Manifest>, Vec<ParseError>> {
    parse(texts).map_err(|first| {
        let each = texts.iter().filter_map(|text| parse(std::slice::from_ref(text)).err());
        let errors: Vec<_> = each.filter(|error| *error != ParseError::Empty).collect();
        if errors.is_empty() { vec![first] } else { errors }
    })
}

/// The one namespace that manifests name.
fn common_namespace(manifests: &[Manifest]) -> Option<&str> {
    let mut named = manifests.iter().filter_map(|manifest| manifest.namespace.as_deref());
    let first = named.next()?;
    named.all(|other| other == first).then_some(first)
}

fn payload(cluster: &Manifest, others: &[Manifest], usual: &str) -> Payload {
    let namespace = cluster.namespace.clone().unwrap_or_else(|| usual.into());
    let owner = Owner { namespace, name: cluster.name.clone() };
    let (settings, mut wrong) = settings(cluster);
    let mut parts = Vec::new();
    for source in settings.iter().flat_map(|settings| settings.sources.clone()) {
        match beside(&source, others, &owner.namespace, usual) {
            Some(Ok(text)) => parts.push(Part::Here(text)),
            Some(Err(error)) => wrong.push(error),
            None => parts.push(Part::Elsewhere(source)),
        }
    }
    let guard = settings.as_ref().is_some_and(|settings| settings.guard);
    let apply = settings.map(|settings| (settings.apply, settings.destination));
    let mut payload = Payload { owner, place: Some(cluster.place.clone()), parts, wrong, apply, guard };
    let namespace = &payload.owner.namespace;
    let neighbors = others.iter().filter(|other| other.namespace.as_deref().unwrap_or(usual) == namespace);
    payload.wrong.extend(database::check(cluster, namespace, &payload.texts(), neighbors));
    payload
}

/// What the daemon reads in the object, and what it cannot use. If that is not about the payload, that is read all the same.
fn settings(cluster: &Manifest) -> (Option<Settings>, Vec<String>) {
    let (spec, errors) = multicluster::check(cluster);
    let settings = spec.and_then(|spec| {
        spec.settings().ok().or_else(|| {
            let payload_alone = json!({
                "callsign": NAMELESS, "payload": spec.payload, "payloadFrom": spec.payload_from, "apply": spec.apply,
            });
            serde_json::from_value::<MultiClusterSpec>(payload_alone).ok()?.settings().ok()
        })
    });
    (settings, errors.iter().map(ToString::to_string).collect())
}

#[cfg(test)]
#[path = "input_tests.rs"]
mod tests;
