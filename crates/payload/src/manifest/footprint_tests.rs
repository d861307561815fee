use super::super::{SourceText, parse};

fn read(text: String) -> Result<usize, String> {
    let source = SourceText { origin: "spec.payload".into(), text };
    parse(&[source]).map(|all| all.len()).map_err(|error| error.to_string())
}

fn objects(count: usize, object: impl Fn(usize) -> String) -> String {
    (0..count).map(object).collect()
}

#[test]
fn dense_payloads_are_refused_in_every_notation() {
    let head = |at| format!("---\napiVersion: v1\nkind: A\nmetadata: {{name: a{at}}}\n");
    let yaml = objects(12, |at| format!("{}x: [{}]\n", head(at), "{a: 1},".repeat(10_000)));
    let json =
        format!(r#"{{"apiVersion":"v1","kind":"List","items":[{}{{}}]}}"#, r#"{"a":1},"#.repeat(120_000));
    let aliases = objects(12, |at| format!("{}a: &a {{a: 1}}\nx: [{}]\n", head(at), "*a,".repeat(10_000)));
    for text in [yaml, json, aliases] {
        let error = read(text).unwrap_err();
        assert!(error.contains("needs more than 64 MiB of memory"), "{error}");
    }
    let error = read(format!("{}x: [{}]\n", head(0), "{a: 1},".repeat(40_000))).unwrap_err();
    assert!(error.contains("A a0 needs"), "{error}");
    let text = "x".repeat(100_000);
    let repeated = objects(20, |at| format!("{}a: &a {text}\nx: [{}]\n", head(at), "*a,".repeat(10)));
    assert!(read(repeated).unwrap_err().contains("the limit of 16 MiB as JSON"));
}

/// Schemas without descriptions are the densest of the large manifests that projects publish.
#[test]
fn large_crds_are_accepted() {
    let indent = " ".repeat(24);
    let field = |at| {
        let leaves = objects(4, |leaf| format!("{indent}    leaf{leaf}:\n{indent}      type: string\n"));
        format!("{indent}field{at}:\n{indent}  type: object\n{indent}  properties:\n{leaves}")
    };
    let schema = objects(2_000, field);
    let crd = |at| {
        let head = "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition";
        format!("---\n{head}\nmetadata: {{name: a{at}}}\nproperties:\n{schema}")
    };
    let text = objects(7, crd);
    assert!(text.len() > 5 << 20, "{}", text.len());
    assert_eq!(read(text), Ok(7));
}
