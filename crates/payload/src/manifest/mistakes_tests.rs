use super::super::compose::compose;

/// What people do most often: the line and the column they are sent to, and a part of what they are told.
#[test]
fn common_mistakes_are_explained() {
    let table = [
        ("a:\n\tb: c", 2, 2, "indent with spaces"),
        ("a:\n  b: c\n\td: e", 3, 1, "indent with spaces"),
        ("a:b\nc: d", 2, 2, "write `a: …`"),
        ("a: b\nc:d\ne: f", 2, 1, "write `c: …`"),
        ("a:\n- b: c\n  d:e", 3, 3, "write `d: …`"),
        ("a: \"b\nc: d", 2, 1, "close the quote"),
        ("a: 'b\nc: d", 2, 1, "close the quote"),
        ("a: 'it's'", 1, 8, "write ' as ''"),
        ("a: [\"b\" \"c\"]", 1, 9, "add the missing comma"),
        ("a:\n  b: c\n d: e", 3, 2, "inconsistent indentation"),
        ("a:\n  b: c\n    d: e", 3, 6, "a continuation of the previous value"),
        ("a: b: c", 1, 5, "quote the value"),
        ("a: {{ .Values.a }}", 1, 5, "helm template"),
        ("{{- if .Values.a }}\na: b\n{{- end }}", 1, 3, "helm template"),
        ("a: \"C:\\Users\"", 1, 4, "single quotes"),
        ("a: \"C:\\data\"", 1, 4, "single quotes"),
        ("a:\n-b\n-c: d", 2, 1, "after the `-`"),
        ("a: @b", 1, 4, "cannot begin with the character @"),
        ("a: *.example.com", 1, 4, "quote it if it is a string"),
        ("a: [b, c", 1, 4, "this `[` is never closed"),
        ("a: {b: c]", 1, 4, "closed by `]`"),
        ("a: {b: c\nd: e", 2, 2, "closing bracket is missing"),
        ("a: - b", 1, 4, "to the next line"),
        ("a: |\nb", 2, 1, "indent it further"),
        ("a: | b\n  c", 1, 4, "must start on the next line"),
        ("a: b\n\u{a0}\u{a0}c: d", 2, 1, "non-breaking spaces"),
        ("a: b\n<<<<<<< HEAD\nc: d\n=======", 2, 1, "merge conflict"),
        ("```yaml\na: b\n```", 1, 1, "Markdown"),
        ("null: a", 1, 1, "missing key"),
        ("a: \u{7}", 1, 4, "U+0007"),
    ];
    for (text, line, column, part) in table {
        let mistake = compose(text, usize::MAX).unwrap_err();
        assert!(mistake.message.contains(part), "{text:?}: {mistake:?}");
        assert_eq!((mistake.line, mistake.column), (line, column), "{text:?}: {mistake:?}");
    }
}
