use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;

use super::*;

const TEXT: &str = "name: Zürich 🚢\n";

fn packed(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(unit).collect()
}

#[test]
fn every_encoding_gives_the_text() {
    let forms = [TEXT.as_bytes().to_vec(), utf16(TEXT, u16::to_le_bytes), utf16(TEXT, u16::to_be_bytes)];
    for bytes in forms {
        assert_eq!(text_of(packed(&bytes), 100).as_deref(), Ok(TEXT));
        assert_eq!(text_of(bytes, 100).as_deref(), Ok(TEXT));
    }
    let parts = [packed(b"a: 1\n"), packed(b"b: 2\n")].concat();
    assert_eq!(text_of(parts, 100).as_deref(), Ok("a: 1\nb: 2\n"), "files that were joined");
}

#[test]
fn what_is_no_text_is_refused() {
    let cut = |mut bytes: Vec<u8>| {
        bytes.pop();
        bytes
    };
    let half_a_pair = vec![0xff, 0xfe, 0x3d, 0xd8];
    for bytes in [vec![0xc3, 0x28], cut(packed(b"a: 1")), cut(utf16("a", u16::to_le_bytes)), half_a_pair] {
        assert_eq!(text_of(bytes, 100), Err(NoText::Unreadable));
    }
}

#[test]
fn nothing_is_unpacked_beyond_the_limit() {
    assert_eq!(text_of(packed(&[b'x'; 100]), 100).map(|text| text.len()), Ok(100));
    assert_eq!(text_of(packed(&[b'x'; 101]), 100), Err(NoText::TooLong));
    // A damaged end shows that nobody reads as far.
    let mut bomb = packed(&vec![b'x'; 1 << 20]);
    bomb.truncate(bomb.len() - 8);
    assert_eq!(text_of(bomb.clone(), 100), Err(NoText::TooLong));
    assert_eq!(text_of(bomb, 2 << 20), Err(NoText::Unreadable));
}
