use super::super::{SourceText, parse};
use super::*;

fn read(text: &str) -> Result<Vec<Manifest>, ParseError> {
    parse(&[SourceText { origin: "spec.payload".into(), text: text.into() }])
}

/// What kubectl takes for a list, and what is in it.
#[test]
fn lists_without_items_are_empty_or_no_lists() {
    let after = "---\napiVersion: v1\nkind: A\nmetadata: {name: a}\n";
    for kind in ["List", "ConfigMapList"] {
        for items in ["items:", "items: null", "items: []"] {
            let list = format!("apiVersion: v1\nkind: {kind}\n{items}\n");
            assert_eq!(read(&list), Err(ParseError::Empty), "{list}");
            assert_eq!(read(&format!("{list}{after}")).unwrap().len(), 1, "{list}");
        }
        for items in ["", "items: {a: b}\n"] {
            let error =
                read(&format!("apiVersion: v1\nkind: {kind}\n{items}{after}")).unwrap_err().to_string();
            assert!(error.contains(&format!("the {kind} has no items")), "{error}");
        }
    }
    // A kind of its own.
    assert_eq!(
        read("apiVersion: a.b/v1\nkind: AllowList\nmetadata: {name: a}\n").unwrap()[0].kind,
        "AllowList"
    );
}

fn object(kind: &str, field: &str, text: &str) -> Result<Vec<Manifest>, ParseError> {
    let body = serde_json::json!({
        "apiVersion": "v1", "kind": kind, "metadata": {"name": "big", "namespace": "shop"}, field: {"key": text},
    });
    read(&format!("# first\n---\n{}", serde_json::to_string_pretty(&body).unwrap()))
}

#[test]
fn an_object_is_as_large_as_its_json() {
    let mebibyte = "x".repeat(1 << 20);
    assert!(object("ConfigMap", "data", &mebibyte).is_ok());
    // A mebibyte of quotes has twice as much with its escapes.
    let error = object("ConfigMap", "data", &"\"".repeat(1 << 20)).unwrap_err().to_string();
    let expected = "spec.payload, document 1, line 2, column 1: ConfigMap shop/big is 2.01 MiB as JSON, above \
        etcd's limit of 1.50 MiB per object: split it into several objects";
    assert_eq!(error, expected);
    // As base64 a text has four thirds.
    let text = "x".repeat((MAX_OBJECT_BYTES - 200) / 4 * 3);
    assert!(object("Secret", "stringData", &text).is_ok());
    assert!(object("Secret", "stringData", &format!("{text}{}", "x".repeat(300))).is_err());
    assert!(object("ConfigMap", "data", &format!("{text}{}", "x".repeat(300))).is_ok());
}

#[test]
fn files_of_other_tools_are_named() {
    let table = [
        ("resources: [web.yaml]", "kubectl kustomize"),
        (
            "apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\nresources: [web.yaml]",
            "kubectl kustomize",
        ),
        ("apiVersion: v2\nname: web\nversion: 0.1.0", "helm template"),
        ("services: {web: {image: nginx}}", "Compose"),
        ("./web.yaml", "the file's contents"),
        ("apiversion: v1\nkind: A\nmetadata: {name: a}", "write `apiVersion`"),
        ("apiVersion: v1\nkind: A\nmetadata:\nname: a", "indent it"),
        ("apiVersion: v1\nkind: A\nmetadata:\n  name:a", "missing space after `name:`"),
        ("apiVersion: v1\nkind: A", "add one"),
    ];
    for (text, expected) in table {
        let error = read(text).unwrap_err().to_string();
        assert!(error.contains(expected), "{text:?}: {error}");
    }
    let flux = "apiVersion: kustomize.toolkit.fluxcd.io/v1\nkind: Kustomization\nmetadata: {name: a}\n";
    assert_eq!(read(flux).unwrap().len(), 1);
}
