use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use serde_json::{Map, Value, json};

use super::*;

fn source(text: &str) -> SourceText {
    SourceText { origin: "spec.payload".into(), text: text.into() }
}

fn read(text: &str) -> Result<Vec<Manifest>, ParseError> {
    parse(&[source(text)])
}

fn error(text: &str) -> String {
    read(text).unwrap_err().to_string()
}

#[test]
fn documents_lists_and_json() {
    let yaml = "\
# a comment first
---
apiVersion: v1
kind: ConfigMap
metadata: {name: one, namespace: other, uid: x, creationTimestamp: null}
---
# nothing but a comment
---
apiVersion: v1
kind: List
items:
- {apiVersion: apps/v1, kind: Deployment, metadata: {name: two}, status: {replicas: 1}}
- apiVersion: v1
  kind: ConfigMapList
  items:
  - metadata: {name: three}
---
--- {apiVersion: v1, kind: ConfigMap, metadata: {name: four}}
";
    let all = read(yaml).unwrap();
    let names: Vec<_> = all.iter().map(|m| (m.api_version(), m.kind.as_str(), m.name.as_str())).collect();
    let expected = [
        ("v1".to_owned(), "ConfigMap", "one"),
        ("apps/v1".to_owned(), "Deployment", "two"),
        ("v1".to_owned(), "ConfigMap", "three"),
        ("v1".to_owned(), "ConfigMap", "four"),
    ];
    assert_eq!(names, expected);
    assert_eq!(all[0].namespace.as_deref(), Some("other"));
    assert_eq!(all[0].body["metadata"], json!({"name": "one", "namespace": "other"}));
    assert_eq!((all[0].place.line, all[1].place.item), (2, Some(1)));

    let stream = "{\"apiVersion\":\"v1\",\"kind\":\"A\",\"metadata\":{\"name\":\"x\"},\"n\":1e3}\n\n{\"apiVersion\":\"v1\",\"kind\":\"B\",\"metadata\":{\"name\":\"y\"}}";
    let all = read(stream).unwrap();
    assert_eq!((all[0].body["n"].clone(), all[1].place.line), (json!(1000), 3));
    assert_eq!(read("{apiVersion: v1, kind: A, metadata: {name: x}}").unwrap().len(), 1, "flow YAML");
}

#[test]
fn anchors_merge_keys_and_a_marker_within_a_text() {
    let yaml = "\
apiVersion: v1
kind: ConfigMap
metadata: {name: a}
base: &base {x: 1}
more:
  <<: *base
  x2: 2
data:
  script: |
    ---
    echo
";
    let all = read(yaml).unwrap();
    assert_eq!(all.len(), 1);
    assert_eq!(all[0].body["more"], json!({"x": 1, "x2": 2}));
    assert_eq!(all[0].body["data"]["script"], "---\necho\n");
}

/// kubectl's library takes keys and `<<` in their order, and of several sources the first has the last word.
#[test]
fn merge_keys_replace_what_stands_before_them() {
    let read = |more: &str| {
        let yaml =
            format!("apiVersion: v1\nkind: A\nmetadata: {{name: a}}\nbase: &base {{x: 1}}\nmore: {more}\n");
        let parsed = parse_with_warnings(&[source(&yaml)]).unwrap();
        (parsed.manifests[0].body["more"].clone(), parsed.warnings.len())
    };
    assert_eq!(read("{<<: *base, x: 2}"), (json!({"x": 2}), 0));
    assert_eq!(read("{x: 2, <<: *base}"), (json!({"x": 1}), 1));
    assert_eq!(read("{<<: [*base, {x: 3, z: 4}]}"), (json!({"x": 1, "z": 4}), 0));
}

#[test]
fn syntax_errors_name_document_line_and_column() {
    let yaml =
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n---\nkind: ConfigMap\ndata:\n  a: b: c\n";
    match read(yaml).unwrap_err() {
        ParseError::Syntax { document, line, column, message, .. } => {
            assert_eq!((document, line), (2, 7), "{message}");
            assert_eq!((column, message.contains("quote the value")), (7, true), "{message}");
        }
        other => panic!("{other}"),
    }
    let tabs = error("apiVersion: v1\nkind: A\nmetadata:\n\tname: x\n");
    assert!(tabs.contains("document 1, line 4, column 2"), "{tabs}");
    let open = error("apiVersion: v1\nkind: \"A\nmetadata: {name: a}\n");
    assert!(open.starts_with("spec.payload, document 1, line"), "{open}");
}

#[test]
fn folded_lines_are_recognised_whatever_error_they_cause() {
    for text in [
        "apiVersion: v1 kind: A metadata: {name: a}\n",
        "--- kind: A apiVersion: v1 metadata:\n  name: a\n",
        "# Source: a.yaml apiVersion: v1 kind: A metadata:\n  name: a\n",
        "# a comment apiVersion: v1 kind: A metadata: {name: a}\n",
    ] {
        assert!(error(text).contains("introduce them with `payload: |`, not with `>`"), "{}", error(text));
    }
    assert!(error("{apiVersion: v1, kind: A, metadata: {}}").contains("has no metadata.name"));
}

#[test]
fn what_is_missing_is_named() {
    assert!(error("").contains("the payload is empty"));
    assert!(error("---\n# nothing\n---\n").contains("the payload is empty"));
    assert!(error("kind: A\nmetadata: {name: a}").contains("A \"a\" has no apiVersion"));
    assert!(error("apiVersion: v1\nmetadata: {name: a}").contains("object \"a\" has no kind"));
    assert!(error("apiVersion: v1\nkind: A").contains("the A has no metadata.name"));
    assert!(error("apiVersion: v1\nkind: A\nmetadata: {name: 12}").contains("quote numbers"));
    assert!(error("apiVersion: v1\nkind: Job\nmetadata: {generateName: a-}").contains("generateName"));
    assert!(error("just text").contains("found a string"));
    assert!(error("- a\n- b").contains("found a list"));
    assert!(error("apiVersion: v1\nkind: A\nmetadata: {name: a, labels: [x]}").contains("metadata.labels"));
    assert!(error("apiVersion: v1\nkind: List\nitems:\n- a").contains("list item 1"));
}

#[test]
fn bombs_are_refused() {
    let mut yaml = String::from("a0: &a0 [x, x, x, x, x, x, x, x, x]\n");
    for level in 1..12 {
        let below = vec![format!("*a{}", level - 1); 9].join(", ");
        yaml.push_str(&format!("a{level}: &a{level} [{below}]\n"));
    }
    assert!(matches!(read(&yaml), Err(ParseError::Syntax { .. })));
    let deep = format!("a: {}{}", "[".repeat(5000), "]".repeat(5000));
    assert!(matches!(read(&deep), Err(ParseError::Syntax { .. })));
    let many = "---\n{apiVersion: v1, kind: A, metadata: {name: a}}\n".repeat(MAX_OBJECTS + 1);
    assert_eq!(read(&many), Err(ParseError::TooMany));
}

/// However a manifest was saved, these two objects are in it.
#[test]
fn every_form_of_a_file_is_read() {
    const ONE: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: one}\n";
    const TWO: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: two}\n";
    let plain = format!("{ONE}---\n{TWO}");
    let forms = [
        plain.replace('\n', "\r\n"),
        format!("\u{feff}{ONE}---\n\u{feff}{TWO}"),
        format!("\u{feff}{ONE}\u{feff}---\n{TWO}"),
        format!("{plain}..."),
        format!("{ONE}...\n---\n{TWO}...\n"),
        format!("%YAML 1.1\n---\n{ONE}...\n# next\n%YAML 1.2\n---\n{TWO}"),
        plain.replace("v1\n", "v1\t\n").replace(": v1", ":\tv1"),
        plain.replace("---", "---\t# next"),
        format!("\t\n# first\n\n{ONE}\n\n---\n---\n{TWO}"),
    ];
    for text in forms {
        let parsed =
            parse_with_warnings(&[source(&text)]).unwrap_or_else(|error| panic!("{text:?}: {error}"));
        let bodies: Vec<_> = parsed.manifests.into_iter().map(|one| Value::Object(one.body)).collect();
        let object = |name| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
        assert_eq!((bodies, parsed.warnings), (vec![object("one"), object("two")], Vec::new()), "{text:?}");
    }
    // kubectl would leave the second out without a word.
    let joined = error(&format!("{ONE}...\n{TWO}"));
    assert!(
        joined.contains("line 5, column 1") && joined.contains("start a new document with `---`"),
        "{joined}"
    );
}

#[test]
fn the_last_of_equal_keys_wins_with_a_warning() {
    let yaml =
        "# one\n---\napiVersion: v1\nkind: A\nmetadata: {name: a}\nspec:\n  image: old\n  image: new\n";
    let json = r#"{"apiVersion": "v1", "kind": "A",
        "metadata": {"name": "a"}, "spec": {"image": "old",
        "image": "new"}}"#;
    let place = |line| Place { origin: "spec.payload".into(), document: 1, line, item: None };
    for (text, begin, line) in [(yaml, 2, 8), (json, 1, 3)] {
        let parsed = parse_with_warnings(&[source(text)]).unwrap();
        assert_eq!(parsed.manifests[0].body["spec"], json!({"image": "new"}));
        let [warning] = parsed.warnings.as_slice() else { panic!("{:?}", parsed.warnings) };
        assert_eq!((&warning.place, warning.line), (&place(begin), line));
        let expected = format!("spec.payload, document 1, line {line}: duplicate key `image`");
        assert!(warning.to_string().starts_with(&expected), "{warning}");
        assert_eq!(parse(&[source(text)]), Ok(parsed.manifests));
    }
    let many = format!("apiVersion: v1\nkind: A\nmetadata: {{name: a}}\n{}", "x: 1\n".repeat(100));
    assert_eq!(parse_with_warnings(&[source(&many), source(&many)]).unwrap().warnings.len(), MAX_WARNINGS);
}

fn run(cases: u32, test: impl FnOnce(&mut TestRunner)) {
    let config = Config { cases, failure_persistence: None, ..Config::default() };
    let seeded = proptest::test_runner::TestRng::deterministic_rng(config.rng_algorithm);
    test(&mut TestRunner::new_with_rng(config, seeded));
}

#[test]
fn no_text_makes_it_panic() {
    const PIECES: &[&str] = &[
        "a",
        "b: ",
        "- ",
        "\n",
        "\n  ",
        "\n    ",
        "\t",
        " ",
        "{",
        "}",
        "[",
        "]",
        ", ",
        "\"",
        "'",
        "|\n",
        ">-\n",
        "#",
        "&a ",
        "*a",
        "<<: ",
        "\n---\n",
        "\n...\n",
        "%YAML 1.2\n",
        "!!int ",
        "!!str ",
        "\u{feff}",
        "é",
        "\u{a0}",
        "{{ x }}",
        "?",
        ":",
        "0x",
        "-",
        "1e9",
        "\r\n",
        "\\",
        "apiVersion: v1\n",
        "kind: List\n",
        "kind: A\n",
        "metadata: {name: a}\n",
        "items:\n",
        "{\"apiVersion\": \"v1\"}",
    ];
    run(2000, |runner| {
        let pieces = prop::collection::vec(prop::sample::select(PIECES), 0..40).prop_map(|all| all.concat());
        let texts = prop_oneof![4 => pieces, 1 => any::<String>()];
        let read_any = |text: String| {
            let _ = read(&text);
            Ok(())
        };
        runner.run(&texts, read_any).unwrap();
    });
}

fn any_value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<i32>().prop_map(|quarters| Value::from(f64::from(quarters) / 4.0 + 0.125)),
        any::<String>().prop_map(Value::from),
        "[-+.0-9a-fxyno~_eE:#]{1,6}".prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 32, 5, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..5).prop_map(Value::from),
            prop::collection::btree_map(any::<String>(), inner, 0..5)
                .prop_map(|map| Value::Object(map.into_iter().collect::<Map<_, _>>())),
        ]
    })
}

#[test]
fn what_serde_json_prints_is_read_as_it_was() {
    run(500, |runner| {
        let test = |spec: Value| {
            let object = json!({"apiVersion": "v1", "kind": "A", "metadata": {"name": "a"}, "spec": spec});
            let pretty = serde_json::to_string_pretty(&object).unwrap();
            for text in [object.to_string(), pretty] {
                let parsed = parse_with_warnings(&[source(&text)]).unwrap();
                prop_assert_eq!(Value::Object(parsed.manifests[0].body.clone()), object.clone());
                prop_assert_eq!(parsed.warnings, Vec::new());
            }
            Ok(())
        };
        runner.run(&any_value(), test).unwrap();
    });
}
