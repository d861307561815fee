//! Text to objects, as kubectl reads it: YAML documents or JSON values, lists taken apart, scalars of YAML 1.1.
//!
//! [`documents`] splits, [`compose`] reads one document, [`scalars`] knows what its words mean, [`objects`] takes lists
//! apart, [`footprint`] bounds their memory, and [`mistakes`] says what is wrong.

mod compose;
mod documents;
pub(crate) mod footprint;
mod mistakes;
mod objects;
mod scalars;
pub(crate) mod text;

use std::fmt;

use compose::{Remark, compose};
use documents::{Document, documents};
use footprint::{Footprint, MAX_PAYLOAD_FOOTPRINT, payload_too_large};
use mistakes::Mistake;
use objects::Collector;
use serde_json::Value;

use crate::model::object::{Manifest, Place};

/// The most objects in one payload: their inventory must fit into the MultiCluster's status.
pub const MAX_OBJECTS: usize = flagship_k8s_api::internal::MultiClusterStatus::MAX_INVENTORY;
/// The most warnings of one payload. Who mends these sees the next.
pub const MAX_WARNINGS: usize = 20;

/// A part of a payload before it is read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceText {
    /// Where it comes from, as in `spec.payload`.
    pub origin: String,
    /// Its text.
    pub text: String,
}

/// Why a payload was refused. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// A text that cannot be read, or an object that no cluster could store.
    #[error("{origin}, document {document}, line {line}, column {column}: {message}")]
    Syntax {
        /// Which source.
        origin: String,
        /// Which document in it, from 1.
        document: usize,
        /// Line in the source, from 1.
        line: usize,
        /// Column, from 1.
        column: usize,
        /// What is wrong.
        message: String,
    },
    /// A document that is no object.
    #[error(
        "{place}: expected a Kubernetes object (a mapping with apiVersion, kind and metadata), found {found}"
    )]
    NotAnObject {
        /// Where.
        place: Place,
        /// What stands there.
        found: &'static str,
    },
    /// A field that every object needs.
    #[error("{place}: {object} has no {field}: {expected}")]
    Field {
        /// Where.
        place: Place,
        /// What is known of the object.
        object: String,
        /// Which field.
        field: &'static str,
        /// What is expected.
        expected: &'static str,
    },
    /// generateName instead of a name.
    #[error(
        "{place}: {kind} uses metadata.generateName, so every apply would create another object: set metadata.name"
    )]
    GenerateName {
        /// Where.
        place: Place,
        /// The object's kind.
        kind: String,
    },
    /// No object at all.
    #[error(
        "the payload is empty: add at least one Kubernetes object to spec.payload, or reference a Secret or \
         ConfigMap key in spec.payloadFrom"
    )]
    Empty,
    /// More objects than a status can list.
    #[error(
        "the payload has more than {MAX_OBJECTS} objects: split it across several MultiClusters, or wrap it \
         in a chart or operator"
    )]
    TooMany,
}

/// A payload that was read.
#[derive(Debug, Clone, PartialEq)]
pub struct Parsed {
    /// All objects of all sources, in order; at least one.
    pub manifests: Vec<Manifest>,
    /// What is read, but hardly as it was meant; at most [`MAX_WARNINGS`].
    pub warnings: Vec<ParseWarning>,
}

/// A place in a payload that is read differently from how it looks, as with kubectl.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParseWarning {
    /// The document.
    pub place: Place,
    /// Line in the source, from 1.
    pub line: usize,
    /// What stands there, how it is read, and what to do.
    pub message: String,
}

impl fmt::Display for ParseWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { place: Place { origin, document, .. }, line, message } = self;
        write!(f, "{origin}, document {document}, line {line}: {message}")
    }
}

/// Reads all objects of all sources, in order.
pub fn parse(sources: &[SourceText]) -> Result<Vec<Manifest>, ParseError> {
    parse_with_warnings(sources).map(|parsed| parsed.manifests)
}

/// Reads all objects of all sources, in order, and tells what people should look at again.
pub fn parse_with_warnings(sources: &[SourceText]) -> Result<Parsed, ParseError> {
    let (mut collector, mut warnings) = (Collector::default(), Vec::new());
    for source in sources {
        read(source, &mut collector, &mut warnings).map_err(|error| folded(source).unwrap_or(error))?;
    }
    match collector.manifests.is_empty() {
        true => Err(sources.iter().find_map(folded).unwrap_or(ParseError::Empty)),
        false => Ok(Parsed { manifests: collector.manifests, warnings }),
    }
}

fn read(
    source: &SourceText,
    collector: &mut Collector,
    warnings: &mut Vec<ParseWarning>,
) -> Result<(), ParseError> {
    let text = documents::without_marks(&source.text);
    for (at, found) in documents(&text).enumerate() {
        let place = Place { origin: source.origin.clone(), document: at + 1, line: found.line, item: None };
        let budget = MAX_PAYLOAD_FOOTPRINT.saturating_sub(collector.footprint);
        let (value, remarks) = value_of(&found, budget).map_err(|mistake| syntax_error(&place, mistake))?;
        let room = MAX_WARNINGS.saturating_sub(warnings.len());
        warnings.extend(remarks.into_iter().take(room).map(|remark| ParseWarning {
            place: place.clone(),
            line: found.line + remark.line - 1,
            message: remark.message,
        }));
        // A document of comments is none.
        if !value.is_null() {
            collector.collect(place, scalars::integral(value), None)?;
        }
    }
    Ok(())
}

fn value_of(document: &Document<'_>, budget: usize) -> Result<(Value, Vec<Remark>), Mistake> {
    let at_start = |message| Mistake { line: 1, column: 1, message };
    match document.json {
        None => compose(document.text, budget),
        Some(Footprint(bytes)) if bytes > budget => Err(at_start(payload_too_large())),
        Some(_) => {
            // JSON is YAML but for a few characters: read as both, it is remarked upon, too.
            let remarks = compose(document.text, budget).map(|(_, remarks)| remarks).unwrap_or_default();
            let value = serde_json::from_str(document.text).map_err(|error| at_start(error.to_string()))?;
            Ok((value, remarks))
        }
    }
}

fn syntax_error(document: &Place, mistake: Mistake) -> ParseError {
    let Mistake { line, column, message } = mistake;
    let Place { origin, document, line: first, .. } = document.clone();
    ParseError::Syntax { origin, document, line: first + line - 1, column, message }
}

/// Explains a source that failed because the YAML around it folded its lines, whichever error that caused.
fn folded(source: &SourceText) -> Option<ParseError> {
    documents(&source.text).enumerate().find_map(|(at, found)| {
        let place = Place { origin: source.origin.clone(), document: at + 1, line: found.line, item: None };
        Some(syntax_error(&place, mistakes::folded(found.text, &source.origin)?))
    })
}

#[cfg(test)]
mod tests;
