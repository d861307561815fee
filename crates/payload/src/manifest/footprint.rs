//! Estimates the memory of parsed values. The length of a text does not bound it: `{a: 1}` takes 100 times its size.

use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

/// All objects of a payload, parsed. 8 MiB of the CRDs of large projects take about 50 MiB.
pub(super) const MAX_PAYLOAD_FOOTPRINT: usize = 64 << 20;
/// One object, parsed. A dry run holds about five copies of it.
pub(super) const MAX_OBJECT_FOOTPRINT: usize = 24 << 20;

/// One item of a list, without what it points to.
const ITEM_BYTES: usize = size_of::<Value>();
/// The allocator's overhead for one allocation.
const ALLOCATION_BYTES: usize = 24;
/// A B-tree node is allocated whole, and holds up to [`NODE_ENTRIES`].
const NODE_BYTES: usize = 640;
const NODE_ENTRIES: usize = 11;
/// One entry of a larger map, whose nodes are about half full.
const ENTRY_BYTES: usize = 128;

/// The heap bytes of a value. Deserializing it allocates nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Footprint(pub(crate) usize);

impl Footprint {
    /// Takes a `&Value` or a `&Map`.
    pub(crate) fn of<'a>(value: impl Deserializer<'a>) -> usize {
        // The visitor accepts everything that JSON has.
        Self::deserialize(value).map_or(usize::MAX, |footprint| footprint.0)
    }
}

pub(super) fn string_bytes(text: &str) -> usize {
    text.len() + ALLOCATION_BYTES
}

/// A map without its keys' and values' own allocations.
pub(super) fn map_bytes(entries: usize) -> usize {
    match entries {
        0 => 0,
        1..=NODE_ENTRIES => NODE_BYTES,
        _ => entries * ENTRY_BYTES,
    }
}

pub(super) fn payload_too_large() -> String {
    format!(
        "the payload needs more than {} MiB of memory when parsed: split it across several MultiClusters",
        MAX_PAYLOAD_FOOTPRINT >> 20
    )
}

impl<'de> Deserialize<'de> for Footprint {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Counter).map(Self)
    }
}

struct Counter;

impl<'de> Visitor<'de> for Counter {
    type Value = usize;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<usize, E> {
        Ok(0)
    }

    fn visit_bool<E>(self, _: bool) -> Result<usize, E> {
        Ok(0)
    }

    fn visit_i64<E>(self, _: i64) -> Result<usize, E> {
        Ok(0)
    }

    fn visit_u64<E>(self, _: u64) -> Result<usize, E> {
        Ok(0)
    }

    fn visit_f64<E>(self, _: f64) -> Result<usize, E> {
        Ok(0)
    }

    fn visit_str<E>(self, text: &str) -> Result<usize, E> {
        Ok(string_bytes(text))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<usize, A::Error> {
        let (mut count, mut bytes) = (0, 0);
        while let Some(Footprint(item)) = items.next_element()? {
            (count, bytes) = (count + 1, bytes + item);
        }
        Ok(bytes + list_bytes(count))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<usize, A::Error> {
        let (mut count, mut bytes) = (0, 0);
        while let Some((Footprint(key), Footprint(value))) = entries.next_entry()? {
            (count, bytes) = (count + 1, bytes + key + value);
        }
        Ok(bytes + map_bytes(count))
    }
}

/// A list without its items' own allocations. A `Vec` starts with room for four items and doubles.
pub(super) fn list_bytes(items: usize) -> usize {
    match items {
        0 => 0,
        _ => items.next_power_of_two().max(4) * ITEM_BYTES + ALLOCATION_BYTES,
    }
}

#[cfg(test)]
#[path = "footprint_tests.rs"]
mod tests;
