//! Bytes to text, however people save a manifest: UTF-8, UTF-16 with its byte-order mark, and either packed with gzip.

use std::io::Read;

use flate2::read::MultiGzDecoder;

use crate::manifest::SourceText;

/// What every gzip file begins with.
const GZIP: [u8; 2] = [0x1f, 0x8b];

/// Why bytes are no part of a payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoText {
    /// No encoding fits, or the gzip file is damaged.
    #[error("is neither text nor an intact gzip file: save it as UTF-8, or as UTF-16 with a byte-order mark")]
    Unreadable,
    /// It is longer than is allowed, unpacked.
    #[error("exceeds {} MiB uncompressed: split the payload across several MultiClusters", MAX_TOTAL_BYTES >> 20)]
    TooLong,
}

impl SourceText {
    /// The most bytes of one part, and of all parts of a payload together, unpacked.
    pub const MAX_BYTES: usize = MAX_TOTAL_BYTES;

    /// A part of a payload from the bytes of a Secret, a ConfigMap or a file.
    pub fn from_bytes(origin: impl Into<String>, bytes: Vec<u8>) -> Result<Self, NoText> {
        Ok(Self { origin: origin.into(), text: text_of(bytes, MAX_TOTAL_BYTES)? })
    }
}

/// The text in the bytes. Nothing is unpacked beyond `most` bytes, whatever a file promises.
pub(crate) fn text_of(bytes: Vec<u8>, most: usize) -> Result<String, NoText> {
    let bytes = match bytes.starts_with(&GZIP) {
        true => unpack(&bytes, most)?,
        false => bytes,
    };
    if bytes.len() > most {
        return Err(NoText::TooLong);
    }
    match bytes.as_slice() {
        [0xff, 0xfe, units @ ..] => utf16(units, u16::from_le_bytes),
        [0xfe, 0xff, units @ ..] => utf16(units, u16::from_be_bytes),
        _ => String::from_utf8(bytes).map_err(|_| NoText::Unreadable),
    }
}

fn unpack(bytes: &[u8], most: usize) -> Result<Vec<u8>, NoText> {
    let mut unpacked = Vec::new();
    // One byte more tells a text that is too long from one that just fits.
    let limit = u64::try_from(most).unwrap_or(u64::MAX).saturating_add(1);
    MultiGzDecoder::new(bytes).take(limit).read_to_end(&mut unpacked).map_err(|_| NoText::Unreadable)?;
    Ok(unpacked)
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, NoText> {
    let (units, rest) = bytes.as_chunks::<2>();
    if !rest.is_empty() {
        return Err(NoText::Unreadable);
    }
    char::decode_utf16(units.iter().copied().map(unit))
        .collect::<Result<_, _>>()
        .map_err(|_| NoText::Unreadable)
}

/// The most bytes of payload from all sources together: far above any payload of [`crate::MAX_OBJECTS`] people wrote.
pub(crate) const MAX_TOTAL_BYTES: usize = 8 << 20;

#[cfg(test)]
#[path = "text_tests.rs"]
mod tests;
