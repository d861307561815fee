use std::cell::Cell;

use super::*;

thread_local! {
    /// Bytes of the lines that were looked at.
    pub(super) static LOOKED_AT: Cell<usize> = const { Cell::new(0) };
}

fn split(text: &str) -> Vec<(usize, &str)> {
    documents(text).map(|document| (document.line, document.text)).collect()
}

#[test]
fn documents_begin_at_their_marker_or_directive() {
    let table: &[(&str, &[(usize, &str)])] = &[
        ("", &[(1, "")]),
        ("a: 1", &[(1, "a: 1")]),
        ("# c\n---\na: 1\n", &[(2, "---\na: 1\n")]),
        ("a: 1\n---\nb: 1\n", &[(1, "a: 1\n"), (2, "---\nb: 1\n")]),
        ("---\n---\n--- b\n", &[(1, "---\n"), (2, "---\n"), (3, "--- b\n")]),
        ("%YAML 1.2\n# c\n---\na: 1\n", &[(1, "%YAML 1.2\n# c\n---\na: 1\n")]),
        ("a: 1\n...\n\n%YAML 1.2\n---\nb: 1\n", &[(1, "a: 1\n...\n\n"), (4, "%YAML 1.2\n---\nb: 1\n")]),
        ("a: |\n  ---\n  ...\n---a\n", &[(1, "a: |\n  ---\n  ...\n---a\n")]),
        ("a:\n%b\n", &[(1, "a:\n%b\n")]),
        ("\n{\"a\":1}\n\n{\"b\":\n1}\n---\nc: 1", &[(2, "{\"a\":1}"), (4, "{\"b\":\n1}"), (6, "---\nc: 1")]),
        ("{\"a\":1}{b: 1}", &[(1, "{\"a\":1}"), (1, "{b: 1}")]),
    ];
    for (text, expected) in table {
        assert_eq!(split(text), *expected, "{text:?}");
    }
}

#[test]
fn every_line_is_looked_at_once() {
    let comments = "# nothing to see here\n".repeat(30_000);
    for text in [
        comments.clone(),
        format!("a: 1\n{comments}"),
        format!("a: 1\n...\n{comments}"),
        "---\n".repeat(30_000),
    ] {
        LOOKED_AT.set(0);
        documents(&text).for_each(drop);
        assert_eq!(LOOKED_AT.get(), text.len(), "{:?}", &text[..20]);
    }
}

#[test]
fn byte_order_marks_go_where_a_line_begins() {
    assert_eq!(without_marks("\u{feff}a\n\u{feff}---\nb\u{feff}"), "a\n---\nb\u{feff}");
}
