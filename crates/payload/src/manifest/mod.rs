//! Text to objects, as kubectl reads it: YAML documents or JSON values, lists taken apart, scalars of YAML 1.1.
//!
//! [`documents`] splits, [`compose`] reads one document, [`scalars`] knows what its words mean, [`objects`] takes lists
//! apart, and [`mistakes`] says what is wrong.

mod compose;
mod documents;
mod mistakes;
mod objects;
mod scalars;
pub(crate) mod text;

use std::fmt;

use compose::compose;
use documents::documents;

use crate::model::object::{Manifest, Place};

/// The most objects in one payload: their inventory must fit into the MultiCluster's status.
pub const MAX_OBJECTS: usize = flagship_k8s_api::MultiClusterStatus::MAX_INVENTORY;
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
        "{place}: {kind} uses metadata.generateName: every apply would make another object; give it a metadata.name"
    )]
    GenerateName {
        /// Where.
        place: Place,
        /// The object's kind.
        kind: String,
    },
    /// No object at all.
    #[error(
        "the payload is empty: put at least one Kubernetes object into spec.payload, or name a Secret or ConfigMap key in spec.payloadFrom"
    )]
    Empty,
    /// More objects than a status can list.
    #[error(
        "the payload has more than {MAX_OBJECTS} objects: split it over several MultiClusters, or wrap it in a chart or operator"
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
    let mut parsed = Parsed { manifests: Vec::new(), warnings: Vec::new() };
    for source in sources {
        read(source, &mut parsed)?;
    }
    match parsed.manifests.is_empty() {
        true => Err(ParseError::Empty),
        false => Ok(parsed),
    }
}

fn read(source: &SourceText, parsed: &mut Parsed) -> Result<(), ParseError> {
    let text = documents::without_marks(&source.text);
    for (at, found) in documents(&text).enumerate() {
        let place = Place { origin: source.origin.clone(), document: at + 1, line: found.line, item: None };
        let in_source = |line: usize| found.line + line - 1;
        let composed = compose(found.text);
        let (value, remarks) = match found.json {
            // JSON is YAML but for a few characters: read as both, it is remarked upon, too.
            Some(value) => (value, composed.map(|(_, remarks)| remarks).unwrap_or_default()),
            None => composed.map_err(|mistake| ParseError::Syntax {
                origin: place.origin.clone(),
                document: place.document,
                line: in_source(mistake.line),
                column: mistake.column,
                message: mistake.message,
            })?,
        };
        let room = MAX_WARNINGS.saturating_sub(parsed.warnings.len());
        parsed.warnings.extend(remarks.into_iter().take(room).map(|remark| ParseWarning {
            place: place.clone(),
            line: in_source(remark.line),
            message: remark.message,
        }));
        // A document of comments is none.
        if !value.is_null() {
            objects::collect(place, scalars::integral(value), None, &mut parsed.manifests)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
