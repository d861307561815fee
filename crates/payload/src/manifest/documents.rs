//! One text to its documents: JSON values one after the other, YAML documents between `---` and `...`.

use std::borrow::Cow;

use super::footprint::Footprint;

/// Editors on Windows put it first, and files that were joined have it anywhere.
const BYTE_ORDER_MARK: char = '\u{feff}';

/// A document that nobody has read yet.
#[derive(Debug, PartialEq)]
pub(super) struct Document<'a> {
    /// The line on which it begins, from 1.
    pub(super) line: usize,
    /// Its text. A marker line belongs to the document that it opens, which may begin on it.
    pub(super) text: &'a str,
    /// The memory that its value would take, if it is JSON.
    pub(super) json: Option<Footprint>,
}

/// The text without the byte-order marks that begin one of its lines.
pub(super) fn without_marks(text: &str) -> Cow<'_, str> {
    let text = text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text);
    match text.contains(BYTE_ORDER_MARK) {
        true => text.replace(&format!("\n{BYTE_ORDER_MARK}"), "\n").into(),
        false => text.into(),
    }
}

/// All documents, found while they are asked for.
pub(super) fn documents(text: &str) -> impl Iterator<Item = Document<'_>> {
    let mut json = JsonValues { text, offset: 0, line: 1 };
    let mut yaml = None;
    std::iter::from_fn(move || match &mut yaml {
        None => json.next().or_else(|| yaml.insert(json.rest()).next()),
        Some(yaml) => yaml.next(),
    })
}

/// kubectl's rule: what begins with a brace is JSON as long as it can be read so, and YAML from there on.
struct JsonValues<'a> {
    text: &'a str,
    offset: usize,
    line: usize,
}

impl<'a> JsonValues<'a> {
    /// What is left, as YAML.
    fn rest(&self) -> YamlDocuments<'a> {
        let begin = Begin { offset: self.offset, line: self.line };
        YamlDocuments { text: self.text, begin, next: begin, state: State::Head }
    }

    fn pass(&mut self, length: usize) -> &'a str {
        let passed = &self.text[self.offset..self.offset + length];
        self.offset += length;
        self.line += passed.matches('\n').count();
        passed
    }
}

impl<'a> Iterator for JsonValues<'a> {
    type Item = Document<'a>;

    fn next(&mut self) -> Option<Document<'a>> {
        let rest = &self.text[self.offset..];
        let value = rest.trim_start();
        if !value.starts_with('{') {
            return None;
        }
        let mut stream = serde_json::Deserializer::from_str(value).into_iter();
        let json = Some(stream.next()?.ok()?);
        let length = stream.byte_offset();
        self.pass(rest.len() - value.len());
        let line = self.line;
        Some(Document { line, text: self.pass(length), json })
    }
}

#[derive(Debug, Clone, Copy)]
struct Begin {
    offset: usize,
    line: usize,
}

/// Looks at every line once.
struct YamlDocuments<'a> {
    text: &'a str,
    /// Of the document that is looked at.
    begin: Begin,
    /// Of the next line.
    next: Begin,
    state: State,
}

/// How far the document is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// Nothing but comments.
    Head,
    /// A directive, such as `%YAML 1.2`, whose document follows.
    Directives,
    /// It has begun.
    Body,
    /// It was ended by `...`.
    Ended,
    /// It was the last.
    Done,
}

impl<'a> YamlDocuments<'a> {
    /// Goes over one line, and tells whether a document begins with it.
    fn step(&mut self, line: &str) -> bool {
        let (state, begins) = match (self.state, LineKind::of(line)) {
            (State::Directives, LineKind::Marker) => (State::Body, false),
            (_, LineKind::Marker) => (State::Body, true),
            (State::Head | State::Ended, LineKind::Directive) => (State::Directives, true),
            (_, LineKind::End) => (State::Ended, false),
            (State::Head, LineKind::Content) => (State::Body, false),
            (state, _) => (state, false),
        };
        self.state = state;
        begins
    }
}

impl<'a> Iterator for YamlDocuments<'a> {
    type Item = Document<'a>;

    fn next(&mut self) -> Option<Document<'a>> {
        let text = self.text;
        while let Some(line) = text[self.next.offset..].split_inclusive('\n').next() {
            let here = self.next;
            self.next = Begin { offset: here.offset + line.len(), line: here.line + 1 };
            let before = self.state;
            if self.step(line) {
                let begin = std::mem::replace(&mut self.begin, here);
                if before != State::Head {
                    return Some(Document {
                        line: begin.line,
                        text: &text[begin.offset..here.offset],
                        json: None,
                    });
                }
            }
        }
        if self.state == State::Done {
            return None;
        }
        self.state = State::Done;
        Some(Document { line: self.begin.line, text: &text[self.begin.offset..], json: None })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LineKind {
    /// Empty, or a comment.
    Blank,
    Directive,
    Marker,
    End,
    Content,
}

impl LineKind {
    fn of(line: &str) -> Self {
        #[cfg(test)]
        tests::LOOKED_AT.with(|bytes| bytes.set(bytes.get() + line.len()));
        let alone = |marker| {
            let rest = line.strip_prefix(marker);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(char::is_whitespace))
        };
        match line.trim_start().chars().next() {
            None | Some('#') => Self::Blank,
            _ if alone("---") => Self::Marker,
            _ if alone("...") => Self::End,
            _ if line.starts_with('%') => Self::Directive,
            _ => Self::Content,
        }
    }
}

#[cfg(test)]
#[path = "documents_tests.rs"]
mod tests;
