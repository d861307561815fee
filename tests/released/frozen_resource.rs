//! The frozen types at the root of `flagship_k8s_api` agree with the current ones in its `internal` module.

#![allow(clippy::disallowed_types, reason = "tests the frozen types")]

use std::fs;

use flagship_k8s_api::{MultiCluster, internal};
use kube::CustomResourceExt as _;
use serde_json::{Value, from_value, json};

use crate::multicluster::lost;
use crate::{read, released};

fn read_as_both(object: &Value) -> (MultiCluster, internal::MultiCluster) {
    (from_value(object.clone()).unwrap(), from_value(object.clone()).unwrap())
}

/// For an object that has no later field.
fn assert_same(name: &str, object: &Value) {
    let (frozen, current) = read_as_both(object);
    assert_eq!(json!(frozen), json!(current), "{name}");
    assert_eq!(MultiCluster::from(current.clone()), frozen, "{name}");
    assert_eq!(internal::MultiCluster::from(frozen.clone()), current, "{name}");
    assert_eq!(frozen.member_name(), current.member_name(), "{name}");
    assert_eq!(frozen.settings().map(Into::into), current.settings(), "{name}");
}

#[test]
fn released_objects_read_the_same_through_both() {
    for dir in ["multicluster", "ed2d73d/multicluster", "4e222293/multicluster"] {
        for file in fs::read_dir(released(dir)).unwrap() {
            let name = format!("{dir}/{}", file.unwrap().file_name().display());
            assert_same(&name, &read(&name));
        }
    }
}

#[test]
fn both_have_the_same_defaults() {
    let status = json!({"database": {"name": "db", "members": [{"name": "east", "role": "Primary"}]}});
    for (spec, status) in [(json!({}), json!({})), (json!({"database": {"name": "db"}}), status)] {
        assert_same("defaults", &json!({"metadata": {"name": "east"}, "spec": spec, "status": status}));
    }
}

#[test]
fn both_have_the_same_crd() {
    let (frozen, current) = (json!(MultiCluster::crd()), json!(internal::MultiCluster::crd()));
    let differences = [lost("current", &current, &frozen), lost("frozen", &frozen, &current)].concat();
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

/// A value in which every field of the schema is set.
fn filled(schema: &Value) -> Value {
    if let Some(variants) = schema["enum"].as_array() {
        return variants.iter().rfind(|variant| !variant.is_null()).unwrap().clone();
    }
    match schema["type"].as_str() {
        Some("object") => {
            let fields = schema["properties"].as_object().into_iter().flatten();
            fields.map(|(name, field)| (name.clone(), filled(field))).collect()
        }
        Some("array") => json!([filled(&schema["items"])]),
        Some("boolean") => json!(true),
        Some("integer" | "number") => json!(7),
        _ if schema["format"] == "date-time" => json!("2026-01-02T03:04:05Z"),
        _ => json!("text"),
    }
}

#[test]
fn the_frozen_types_read_all_their_fields_and_skip_later_ones() {
    let crd = json!(flagship_k8s_api::crd());
    let full = filled(&crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]);
    let (frozen, current) =
        read_as_both(&json!({"metadata": {"name": "east"}, "spec": full["spec"], "status": full["status"]}));
    assert_eq!(MultiCluster::from(current.clone()), frozen);
    assert_eq!(lost("", &json!(frozen), &json!(current)), [""; 0]);
    assert_ne!(json!(frozen), json!(current), "the object must have later fields");
    assert_same("every frozen field", &json!(frozen));
}
