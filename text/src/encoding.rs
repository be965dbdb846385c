//! Decodes text files: UTF-8, with or without a byte-order mark, and UTF-16.

use std::borrow::Cow;

/// Why bytes cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// It is in another encoding, such as a Windows code page.
    #[error("line {line} is not UTF-8 (byte 0x{byte:02x}): save the file as UTF-8")]
    NotUtf8 {
        /// Line number, from 1.
        line: usize,
        /// The first invalid byte.
        byte: u8,
    },
    /// It ends within a character.
    #[error("the file looks like UTF-16, but is damaged: save it as UTF-8")]
    NotUtf16,
    /// It is a gzip or zip file.
    #[error("it is compressed: unpack it, or if it is a workbook, save it as CSV")]
    Compressed,
}

/// Decodes text, without its byte-order mark.
///
/// # Errors
/// If it is neither UTF-8 nor UTF-16.
pub fn text(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    // JSON and YAML begin with an ASCII character. If a zero byte is next to it, the text is UTF-16.
    match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [1..=0x7f, 0, ..] => utf16(bytes, u16::from_le_bytes),
        [0, 1..=0x7f, ..] => utf16(bytes, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] => utf8(rest),
        [0x1f, 0x8b, ..] | [b'P', b'K', 3, 4, ..] => Err(Error::Compressed),
        _ => utf8(bytes),
    }
}

fn utf8(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    std::str::from_utf8(bytes).map(Cow::Borrowed).map_err(|error| {
        let (before, after) = bytes.split_at(error.valid_up_to());
        let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
        Error::NotUtf8 { line, byte: after.first().copied().unwrap_or_default() }
    })
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Cow<'_, str>, Error> {
    let (units, rest) = bytes.as_chunks::<2>();
    let text: Result<String, _> =
        char::decode_utf16(units.iter().map(|pair| unit(*pair))).collect();
    match text {
        Ok(text) if rest.is_empty() => Ok(Cow::Owned(text)),
        _ => Err(Error::NotUtf16),
    }
}

#[cfg(test)]
mod tests {
    use super::{Error, text};

    #[test]
    fn every_encoding_gives_the_same_text() {
        let expected = "{\"a\": \"ä€😀\"}\r\n";
        let le: Vec<u8> = expected.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let be: Vec<u8> = expected.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [
            expected.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", expected.as_bytes()].concat(),
            [b"\xff\xfe", &le[..]].concat(),
            [b"\xfe\xff", &be[..]].concat(),
            le.clone(),
            be,
        ] {
            assert_eq!(text(&bytes).unwrap(), expected);
        }
        assert_eq!(text(&le[..le.len() - 1]), Err(Error::NotUtf16));
        assert_eq!(text(b"\xff\xfe\x00\xd8"), Err(Error::NotUtf16));
        assert_eq!(text(b""), Ok("".into()));
        assert_eq!(text(b"PK\x03\x04\x14"), Err(Error::Compressed));
        assert_eq!(text(b"a\nb\nc\xe4"), Err(Error::NotUtf8 { line: 3, byte: 0xe4 }));
    }
}
