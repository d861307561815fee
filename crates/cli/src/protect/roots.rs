//! The objects that the command line names, and the application's name and namespace.

use flagship_payload::{Catalog, Kind, ObjectId};
use flagship_types::Callsign;
use serde_json::Value;

use super::args::ProtectArgs;
use crate::application::objects::{id_of, listed};
use crate::exit::{Exit, Stop};
use crate::payload::files;
use crate::style::printable;

/// kubectl's abbreviations of the kinds that applications consist of.
const SHORT_NAMES: [(&str, &str); 14] = [
    ("cj", "cronjob"),
    ("cm", "configmap"),
    ("deploy", "deployment"),
    ("ds", "daemonset"),
    ("hpa", "horizontalpodautoscaler"),
    ("ing", "ingress"),
    ("netpol", "networkpolicy"),
    ("pdb", "poddisruptionbudget"),
    ("po", "pod"),
    ("pvc", "persistentvolumeclaim"),
    ("rs", "replicaset"),
    ("sa", "serviceaccount"),
    ("sts", "statefulset"),
    ("svc", "service"),
];

pub(super) struct Roots {
    pub(super) namespace: String,
    pub(super) name: String,
    /// Each with its manifest, if it comes from a file.
    pub(super) objects: Vec<(ObjectId, Option<Value>)>,
}

impl Roots {
    /// `usual`: the namespace of the context.
    pub(super) fn of(args: &ProtectArgs, catalog: &Catalog, usual: &str) -> Result<Self, Stop> {
        let manifests = files::manifests(&args.files, args.recursive)?.into_iter();
        let mut manifests: Vec<_> = manifests.map(|manifest| Value::Object(manifest.body)).collect();
        // `protect` creates the namespace itself.
        manifests.retain(|manifest| manifest["kind"] != "Namespace");
        let scoped = args.fleet.as_deref().and_then(|fleet| fleet.split_once('/'));
        let in_files = manifests.iter().find_map(|manifest| manifest["metadata"]["namespace"].as_str());
        let namespace = args.namespace.as_deref().or(scoped.map(|(namespace, _)| namespace));
        let namespace = namespace.or(in_files).unwrap_or(usual).to_owned();
        let mut objects = Vec::new();
        for word in &args.resources {
            objects.push((resource(word, catalog, &namespace)?, None));
        }
        objects.extend(manifests.into_iter().map(|manifest| (id_of(&manifest, &namespace), Some(manifest))));
        for (id, _) in &objects {
            let is_inside = catalog.preferred(&id.group_kind()).is_none_or(|kind| kind.namespaced)
                && id.namespace == namespace;
            if !is_inside || id.kind == "MultiCluster" {
                return Err(usage(&format!(
                    "{} {} cannot move with an application in namespace {namespace}: leave it out, and apply it in each cluster",
                    id.kind, id.name
                )));
            }
        }
        let workload =
            objects.iter().find(|(id, _)| ["apps", "batch"].contains(&id.group.as_str())).or(objects.first());
        let label =
            args.selector.as_deref().and_then(|selector| selector.split(',').next()?.rsplit('=').next());
        let name = scoped.map(|(_, name)| name).or(args.fleet.as_deref());
        let name =
            name.or(workload.map(|(id, _)| id.name.as_str())).or(label).unwrap_or_default().trim().to_owned();
        if scoped.is_some_and(|(scope, _)| scope != namespace) {
            return Err(usage("--fleet and -n name different namespaces"));
        }
        Callsign::scoped(&namespace, &name).map_err(|error| {
            usage(&format!("{name:?} cannot name a fleet: {error}; choose a name with --name"))
        })?;
        Ok(Self { namespace, name, objects })
    }
}

fn usage(message: &str) -> Stop {
    Stop::new(Exit::Usage, printable(message))
}

/// `KIND[.GROUP]/NAME`, with the kind in any of kubectl's spellings.
fn resource(word: &str, catalog: &Catalog, namespace: &str) -> Result<ObjectId, Stop> {
    let is_name =
        |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-.:".contains(c));
    let Some((kind, name)) = word.split_once('/').filter(|(_, name)| is_name(name)) else {
        return Err(usage(&format!("{word:?} names no object: write KIND/NAME, as in deploy/shop")));
    };
    let kind = kind.to_lowercase();
    let (kind, group) =
        kind.split_once('.').map_or((kind.as_str(), None), |(kind, group)| (kind, Some(group)));
    let kind = SHORT_NAMES.iter().find(|(short, _)| *short == kind).map_or(kind, |(_, long)| long);
    let is_meant = |one: &&Kind| {
        let resource = &one.resource;
        (resource.kind.to_lowercase() == kind || resource.plural == kind)
            && group.is_none_or(|group| resource.group == group)
    };
    let mut meant: Vec<&Kind> = catalog.kinds().filter(is_meant).collect();
    // As in kubectl, a built-in kind wins over a custom one of its name.
    let is_builtin =
        |one: &&Kind| !one.resource.group.contains('.') || one.resource.group == "networking.k8s.io";
    if meant.iter().any(is_builtin) {
        meant.retain(is_builtin);
    }
    match meant.as_slice() {
        [Kind { resource, .. }] => Ok(ObjectId {
            group: resource.group.clone(),
            kind: resource.kind.clone(),
            namespace: namespace.into(),
            name: name.into(),
        }),
        [] => Err(usage(&format!("the cluster has no kind {kind}: see kubectl api-resources"))),
        several => {
            let names = several.iter().map(|one| format!("{kind}.{}/{name}", one.resource.group));
            Err(usage(&format!("several kinds are called {kind}: write one of {}", listed(names))))
        }
    }
}
