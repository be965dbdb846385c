//! Decodes text files: UTF-8, with or without a byte-order mark, and UTF-16 with one.

use std::borrow::Cow;

/// Why bytes cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// It is in another encoding, such as a Windows code page, or damaged.
    #[error("line {line} is not UTF-8: save the file as UTF-8")]
    NotUtf8 {
        /// Line number, from 1.
        line: usize,
    },
    /// It has zero bytes.
    #[error(
        "it has zero bytes, so it is not text, or is UTF-16 without a byte-order mark: save it as UTF-8"
    )]
    NotText,
    /// It is a gzip or zip file.
    #[error("it is compressed: unpack it, or if it is a workbook, save it as CSV")]
    Compressed,
}

/// Decodes text, without its byte-order mark.
///
/// # Errors
/// If it is neither UTF-8 nor UTF-16.
pub fn text(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    let (text, _encoding, has_errors) = encoding_rs::UTF_8.decode(bytes);
    match bytes {
        [0x1f, 0x8b, ..] | [b'P', b'K', 3, 4, ..] => Err(Error::Compressed),
        _ if text.contains('\0') => Err(Error::NotText),
        _ if has_errors => {
            let good = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
            Err(Error::NotUtf8 { line: good.split('\n').count() })
        }
        _ => Ok(text),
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
        ] {
            assert_eq!(text(&bytes).unwrap(), expected);
        }
        assert_eq!((text(&le), text(&be)), (Err(Error::NotText), Err(Error::NotText)));
        assert_eq!(text(b"\xff\xfe\x00\xd8"), Err(Error::NotUtf8 { line: 1 }));
        assert_eq!(text(b""), Ok("".into()));
        assert_eq!(text(b"PK\x03\x04\x14"), Err(Error::Compressed));
        assert_eq!(text(b"a\nb\nc\xe4"), Err(Error::NotUtf8 { line: 3 }));
    }
}
