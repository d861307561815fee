//! One document to its value: mappings as kubectl fills them, aliases copied within limits, and remarks on what was
//! hardly meant so.

use std::collections::{BTreeMap, BTreeSet};

use granit_parser::{Event, Marker, Parser, ScalarStyle, StrInput};
use serde_json::{Map, Value};

use super::footprint::{Footprint, list_bytes, map_bytes, payload_too_large, string_bytes};
use super::mistakes::{self, Mistake};
use super::scalars;

/// Levels of mappings and lists within each other. No kind has half as many, and answers of an API server are read to
/// 127.
const MAX_DEPTH: usize = 100;
/// Bytes that all anchors and aliases of one document may copy. People repeat a few lines; alias bombs need gigabytes.
const MAX_COPIED: usize = 8 << 20;
/// What a value takes beside its text.
const VALUE_BYTES: usize = 64;
/// Remarks on one document.
const MAX_REMARKS: usize = super::MAX_WARNINGS;

/// What was read differently from how it looks.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Remark {
    /// The line in the document, from 1.
    pub(super) line: usize,
    pub(super) message: String,
}

/// The value of the document; null if there is none. It may take `budget` bytes of memory.
pub(super) fn compose(text: &str, budget: usize) -> Result<(Value, Vec<Remark>), Mistake> {
    let mut options = granit_parser::options! {};
    options.set_emit_comments(false);
    let events = Parser::new_from_str_with_options(text, options);
    let anchors = BTreeMap::new();
    let mut composer = Composer { text, events, anchors, budget, copied: 0, remarks: Vec::new() };
    let value = composer.document()?;
    Ok((value, composer.remarks))
}

struct Composer<'a> {
    text: &'a str,
    events: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Value>,
    /// Bytes of memory that are left.
    budget: usize,
    copied: usize,
    remarks: Vec<Remark>,
}

impl<'a> Composer<'a> {
    fn document(&mut self) -> Result<Value, Mistake> {
        let mut value = None;
        loop {
            let (event, at) = self.next()?;
            match event {
                Event::StreamEnd => return Ok(value.unwrap_or_default()),
                event if event.is_node() && value.is_none() => value = Some(self.value(event, at, 0)?),
                event if event.is_node() => {
                    return Err(Mistake::at(
                        at,
                        "content follows the document end marker `...`: start a new document with `---`",
                    ));
                }
                _ => {}
            }
        }
    }

    fn next(&mut self) -> Result<(Event<'a>, Marker), Mistake> {
        match self.events.next() {
            None => Ok((Event::StreamEnd, Marker::default())),
            Some(Ok((event, span))) => Ok((event, span.start)),
            Some(Err(error)) => Err(mistakes::explain(&error, self.text)),
        }
    }

    fn next_value(&mut self, depth: usize) -> Result<Value, Mistake> {
        let (event, at) = self.next()?;
        self.value(event, at, depth)
    }

    /// The value that begins with this event.
    fn value(&mut self, event: Event<'a>, at: Marker, depth: usize) -> Result<Value, Mistake> {
        check_depth(depth, at)?;
        let anchor = event.anchor_id();
        let value = match event {
            Event::Scalar(text, style, _, tag) => {
                let value =
                    scalars::scalar(&text, style, tag.as_deref()).map_err(|wrong| Mistake::at(at, wrong))?;
                self.spend(value.as_str().map_or(0, string_bytes), at)?;
                value
            }
            Event::SequenceStart(..) => self.list(depth)?,
            Event::MappingStart(..) => self.mapping(depth)?,
            Event::Alias(id) => self.alias(id, at, depth)?,
            _ => return Err(Mistake::at(at, "a value is missing here")),
        };
        if let Some(id) = anchor {
            self.spend(Footprint::of(&value), at)?;
            let kept = copy(&value, &mut self.copied, 0, at)?;
            self.anchors.insert(id, kept);
        }
        Ok(value)
    }

    fn list(&mut self, depth: usize) -> Result<Value, Mistake> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(Value::Array(items)),
                (event, at) => {
                    self.spend(list_bytes(items.len() + 1) - list_bytes(items.len()), at)?;
                    items.push(self.value(event, at, depth + 1)?);
                }
            }
        }
    }

    fn alias(&mut self, id: usize, at: Marker, depth: usize) -> Result<Value, Mistake> {
        let Some(value) = self.anchors.get(&id) else {
            return Err(Mistake::at(at, "recursive YAML alias: replace it with a value"));
        };
        let value = copy(value, &mut self.copied, depth, at)?;
        self.spend(Footprint::of(&value), at)?;
        Ok(value)
    }

    fn spend(&mut self, bytes: usize, at: Marker) -> Result<(), Mistake> {
        self.budget = self.budget.checked_sub(bytes).ok_or_else(|| Mistake::at(at, payload_too_large()))?;
        Ok(())
    }

    /// The last of several equal keys wins.
    fn mapping(&mut self, depth: usize) -> Result<Value, Mistake> {
        let mut map = Map::new();
        let mut merged = BTreeSet::new();
        loop {
            let (event, at) = self.next()?;
            if event == Event::MappingEnd {
                return Ok(Value::Object(map));
            }
            if is_merge(&event) {
                let value = self.next_value(depth + 1)?;
                self.merge(value, at, &mut map, &mut merged)?;
                continue;
            }
            let key = self.key(event, at, depth)?;
            let value = self.next_value(depth + 1)?;
            // What `<<` brought is there to be changed.
            if map.contains_key(&key) && !merged.remove(&key) {
                let message = format!(
                    "duplicate key `{key}` (the last value wins, as with kubectl): remove one of them"
                );
                self.remark(at, message);
            }
            self.spend(map_bytes(map.len() + 1) - map_bytes(map.len()), at)?;
            map.insert(key, value);
        }
    }

    fn key(&mut self, event: Event<'a>, at: Marker, depth: usize) -> Result<String, Mistake> {
        let plain = match &event {
            Event::Scalar(text, ScalarStyle::Plain, _, None) => Some(text.clone()),
            _ => None,
        };
        if plain.as_ref().is_some_and(|written| written.starts_with('\u{a0}')) {
            let message = "the line is indented with non-breaking spaces, probably copied from a web page: use ordinary spaces";
            return Err(Mistake::at(at, message));
        }
        let value = self.value(event, at, depth + 1)?;
        let key = scalars::key(&value).ok_or_else(|| mistakes::no_key(&value, at, self.text))?;
        if let Some(written) = plain.filter(|written| *written != key) {
            let message = format!(
                "the key `{written}` is read as `{key}`, as with kubectl: quote it to keep it as written"
            );
            self.remark(at, message);
        }
        Ok(key)
    }

    /// Puts the keys of `<<` in as if they stood there, as kubectl does: what stood before them is replaced.
    fn merge(
        &mut self,
        value: Value,
        at: Marker,
        map: &mut Map<String, Value>,
        merged: &mut BTreeSet<String>,
    ) -> Result<(), Mistake> {
        let sources = match value {
            Value::Array(items) => items,
            value => vec![value],
        };
        // The first of several has the last word.
        for source in sources.into_iter().rev() {
            let Value::Object(source) = source else {
                return Err(Mistake::at(
                    at,
                    "the merge key `<<` needs a mapping or a list of mappings, as in `<<: *name`",
                ));
            };
            for (key, value) in source {
                if !merged.contains(&key) && map.get(&key).is_some_and(|before| *before != value) {
                    let message = format!(
                        "the merge key `<<` overrides the earlier key `{key}`, as with kubectl: put `<<` \
                         first to keep your value"
                    );
                    self.remark(at, message);
                }
                merged.insert(key.clone());
                map.insert(key, value);
            }
        }
        Ok(())
    }

    fn remark(&mut self, at: Marker, message: String) {
        if self.remarks.len() < MAX_REMARKS {
            self.remarks.push(Remark { line: at.line(), message });
        }
    }
}

fn is_merge(event: &Event<'_>) -> bool {
    matches!(event, Event::Scalar(text, ScalarStyle::Plain, _, None) if text == "<<")
}

fn check_depth(depth: usize, at: Marker) -> Result<(), Mistake> {
    match depth > MAX_DEPTH {
        true => {
            Err(Mistake::at(at, format!("mappings and lists are nested more than {MAX_DEPTH} levels deep")))
        }
        false => Ok(()),
    }
}

/// A copy of what an anchor names, as long as there is room for it.
fn copy(value: &Value, copied: &mut usize, depth: usize, at: Marker) -> Result<Value, Mistake> {
    check_depth(depth, at)?;
    *copied += VALUE_BYTES + value.as_str().map_or(0, str::len);
    if *copied > MAX_COPIED {
        return Err(Mistake::at(at, "YAML aliases expand to too much data: replace them with their values"));
    }
    Ok(match value {
        Value::Array(items) => {
            items.iter().map(|item| copy(item, copied, depth + 1, at)).collect::<Result<_, _>>()?
        }
        Value::Object(map) => {
            let copies = map.iter().map(|(key, value)| {
                *copied += key.len();
                Ok((key.clone(), copy(value, copied, depth + 1, at)?))
            });
            Value::Object(copies.collect::<Result<_, _>>()?)
        }
        value => value.clone(),
    })
}
