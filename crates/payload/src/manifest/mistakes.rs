//! Why a document cannot be read, for whoever wrote it: what stands there, and what to do. The reader knows where it
//! stumbled; what people did shows in the lines around it.

use granit_parser::{ErrorKind, Marker, ScanError};
use serde_json::Value;

/// A place in a document, and what is wrong there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Mistake {
    /// From 1.
    pub(super) line: usize,
    /// From 1.
    pub(super) column: usize,
    pub(super) message: String,
}

const TEMPLATE: &str =
    "`{{ }}` is an unrendered template: use the output of `helm template`, or quote the value";
const TAB: &str = "tabs are not allowed here: indent with spaces";
const INDENTATION: &str = "inconsistent indentation: align this line with the others in its mapping or list";
const OPEN_QUOTE: &str = "unterminated quoted string: close the quote, or indent its continuation lines";
const BACKSLASH: &str =
    "invalid backslash escape in a double-quoted string: use single quotes, as in 'C:\\data'";
const AFTER_QUOTE: &str = "unexpected text after the closing quote: add the missing comma, or quote the whole value (inside \
     single quotes, write ' as '')";

impl Mistake {
    pub(super) fn at(place: Marker, message: impl Into<String>) -> Self {
        Self { line: place.line().max(1), column: place.col() + 1, message: message.into() }
    }
}

/// What the reader stumbled over.
pub(super) fn explain(error: &ScanError, text: &str) -> Mistake {
    let mistake = Mistake::at(*error.marker(), "");
    let around = Around::new(text, mistake.line);
    // A tab below a value is noticed at the end of that value.
    if around.next.starts_with('\t') && *error.kind() == ErrorKind::TabInPlainScalar {
        return Mistake { line: mistake.line + 1, column: 1, message: TAB.into() };
    }
    let message = around.foreign().or_else(|| around.missing_space(error.kind()));
    Mistake { message: message.unwrap_or_else(|| sentence(error.kind(), &around, mistake.column)), ..mistake }
}

/// Finds a line such as `apiVersion: v1 kind: Pod`, which is what `>` or a missing `|` makes of a manifest.
pub(super) fn folded(text: &str, origin: &str) -> Option<Mistake> {
    let is_key = |word: &str| matches!(word, "apiVersion:" | "kind:" | "metadata:");
    let is_joined = |line: &str| {
        let words = line.split(' ');
        let mut triples = words.clone().zip(words.clone().skip(1)).zip(words.skip(2));
        !line.starts_with(' ')
            && triples
                .any(|((first, value), second)| is_key(first) && is_key(second) && !value.ends_with(','))
    };
    let line = text.lines().position(is_joined)? + 1;
    let key = if origin == "spec.payload" { "payload" } else { "KEY" };
    let message = format!(
        "the manifest's lines were folded into one: introduce them with `{key}: |`, not with `>`, quotes or a bare key"
    );
    Some(Mistake { line, column: 1, message })
}

/// A key that JSON cannot have.
pub(super) fn no_key(found: &Value, at: Marker, text: &str) -> Mistake {
    let mistake = Mistake::at(at, "");
    let message = Around::new(text, mistake.line).foreign().unwrap_or_else(|| match found {
        Value::Null => "missing key before the `:`: add one, and quote it if it is `null` or `~`".into(),
        found => {
            format!("{} cannot be a key: quote values that begin with a bracket", what(found))
        }
    });
    Mistake { message, ..mistake }
}

/// What a value is, for people.
pub(super) fn what(value: &Value) -> &'static str {
    match value {
        Value::Null => "nothing",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "a mapping",
    }
}

/// The lines at a place.
struct Around<'a> {
    /// The last one before it that is not empty.
    before: &'a str,
    here: &'a str,
    next: &'a str,
}

impl<'a> Around<'a> {
    fn new(text: &'a str, line: usize) -> Self {
        let mut lines = text.lines();
        let before = lines.by_ref().take(line - 1).filter(|line| !line.trim().is_empty()).last();
        let mut one = || lines.next().unwrap_or_default();
        Self { before: before.unwrap_or_default(), here: one(), next: one() }
    }

    /// What is no part of a manifest at all.
    fn foreign(&self) -> Option<String> {
        let begins = |marks: &[&str]| marks.iter().any(|mark| self.here.starts_with(mark));
        if self.here.contains("{{") || self.before.contains("{{") {
            return Some(TEMPLATE.into());
        }
        if begins(&["<<<<<<<", "=======", ">>>>>>>"]) {
            return Some("unresolved merge conflict: keep one side and remove the conflict markers".into());
        }
        begins(&["```"]).then(|| "Markdown code fence: remove the lines that begin with ```".into())
    }

    /// `name:web` is one word, and the reader stumbles over it or over the line that follows.
    fn missing_space(&self, kind: &ErrorKind) -> Option<String> {
        if !matches!(kind, ErrorKind::SimpleKeyExpected | ErrorKind::MappingValueNotAllowed) {
            return None;
        }
        [self.here, self.before].into_iter().find_map(|line| {
            let word = line.trim_start().trim_start_matches("- ").trim();
            let (key, value) = word.split_once(':')?;
            let is_key = !key.is_empty()
                && key.chars().all(|letter| letter.is_alphanumeric() || "-_.".contains(letter));
            let joined = value.starts_with(|letter: char| !letter.is_whitespace() && letter != '/');
            (is_key && joined).then(|| format!("a space is missing after the colon: write `{key}: …`"))
        })
    }
}

fn sentence(kind: &ErrorKind, around: &Around<'_>, column: usize) -> String {
    use ErrorKind as Kind;
    let fixed = match kind {
        Kind::TabNotAllowed
        | Kind::TabInBlockIndentation
        | Kind::TabInIndentation
        | Kind::TabInPlainScalar
        | Kind::TabAtBlockScalarStart
        | Kind::InvalidBlockEntryWhitespace
        | Kind::InvalidMappingValueWhitespace => TAB,
        Kind::ExpectedBlockMappingKey
        | Kind::ExpectedBlockSequenceEntry
        | Kind::InvalidIndentation
        | Kind::InvalidBlockScalarIndent => INDENTATION,
        Kind::InvalidQuotedScalarIndent
        | Kind::UnclosedQuotedScalar
        | Kind::DocumentIndicatorInQuotedScalar => OPEN_QUOTE,
        Kind::UnknownQuotedScalarEscape
        | Kind::InvalidQuotedScalarHexEscape
        | Kind::InvalidLowSurrogateHexEscape
        | Kind::InvalidLowSurrogate
        | Kind::MissingLowSurrogate
        | Kind::UnpairedLowSurrogate
        | Kind::InvalidUnicodeEscape => BACKSLASH,
        Kind::InvalidTrailingSingleQuotedScalar | Kind::InvalidTrailingDoubleQuotedScalar => AFTER_QUOTE,
        Kind::UnknownAnchor | Kind::MissingAnchorOrAliasName => {
            "a value that begins with `*` or `&` is read as a YAML alias or anchor: quote it if it is a string"
        }
        Kind::MappingValueNotAllowed => second_colon(around.here, column),
        Kind::SimpleKeyExpected | Kind::InvalidSimpleKey => no_colon(around.here),
        Kind::InvalidColonPlacement
        | Kind::ExpectedFlowMappingSeparator
        | Kind::ExpectedFlowSequenceSeparator => {
            "a comma or a closing bracket is missing before this position"
        }
        Kind::MisplacedFlowCollectionEnd => "unmatched closing bracket",
        Kind::BlockSequenceEntryNotAllowed => {
            "a list cannot start on this line: move its first `-` to the next line"
        }
        Kind::BlockEntryInFlowCollection => "list items inside brackets are separated by commas, not by `-`",
        Kind::InvalidBlockScalarHeader => {
            "text after `|` or `>` must start on the next line: move it there and indent it"
        }
        Kind::RecursionLimitExceeded => "mappings and lists are nested too deeply",
        Kind::UnclosedFlowCollection { open } => {
            return format!("this `{open}` is never closed: add the closing bracket");
        }
        Kind::MismatchedFlowCollectionEnd { open, close } => {
            return format!("this `{open}` is closed by `{close}`: use the matching bracket");
        }
        Kind::UnexpectedCharacter { character } if character.is_control() => {
            return format!("invalid control character U+{:04X}: remove it", u32::from(*character));
        }
        Kind::UnexpectedCharacter { character } => {
            return format!("an unquoted value cannot begin with the character {character}: quote it");
        }
        kind => return format!("invalid YAML: {kind}"),
    };
    fixed.into()
}

/// `command: echo: hi`, or a line that the reader takes for a part of the one before.
fn second_colon(line: &str, column: usize) -> &'static str {
    match line.chars().take(column - 1).collect::<String>().contains(": ") {
        true => "this line has a second `: `: quote the value, or start the nested mapping on the next line",
        false => {
            "this line is read as a continuation of the previous value: check its indentation, and whether \
             the previous line lacks a `:`"
        }
    }
}

fn no_colon(line: &str) -> &'static str {
    let mut letters = line.trim_start().chars();
    match (letters.next(), letters.next()) {
        (Some('-'), Some(letter)) if letter != ' ' => "a space is missing after the `-`",
        _ => {
            "this line has no `: `: write `key: value`, or indent it further if it belongs to the text above"
        }
    }
}

#[cfg(test)]
#[path = "mistakes_tests.rs"]
mod tests;
