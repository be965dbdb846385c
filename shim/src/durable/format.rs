//! The format of the files. Each has a header line and a readable body:
//!
//! ```text
//! quorate-ledger 1 214 9f3c21aa
//! {"attachment": …
//! ```
//!
//! The header has the kind, the version, the length of the body in bytes, and its CRC-32 in hexadecimal. A file that
//! does not match is reported as [`Damage`].
//!
//! **Invariant:** a file with a higher version is not damaged ([`ReadError::Newer`]). A newer release wrote it before a
//! rollback, and it stays for that release. Only kind and version must keep their place in later formats.

use std::io;

use super::MAX_BYTES;

pub(super) const VERSION: u32 = 1;

/// The kind of a file, which is the first word of its header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The key and the certificate that the agent has got by enrolment.
    Certificate,
    /// [`crate::machine::epoch`].
    Epoch,
    /// [`crate::machine::hardware`].
    Hardware,
    /// [`crate::ledger`].
    Ledger,
    /// [`crate::machine`].
    Machine,
    /// [`crate::machine::seen`].
    Seen,
    /// [`crate::clusters`].
    Servers,
    /// [`crate::spool`].
    Spool,
}

impl Kind {
    const fn magic(self) -> &'static str {
        match self {
            Kind::Certificate => "quorate-certificate",
            Kind::Epoch => "quorate-epoch",
            Kind::Hardware => "quorate-hardware",
            Kind::Ledger => "quorate-ledger",
            Kind::Machine => "quorate-machine",
            Kind::Seen => "quorate-seen",
            Kind::Servers => "quorate-servers",
            Kind::Spool => "quorate-spool",
        }
    }
}

/// Why a file is not valid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// The header is missing, malformed or of another kind.
    #[error("it does not begin with a valid {0} header")]
    Header(&'static str),
    /// The body is cut off or has extra bytes.
    #[error("it has {found} bytes instead of {expected}")]
    Length {
        /// Length in the header.
        expected: u64,
        /// Actual length.
        found: u64,
    },
    /// The body was changed.
    #[error("its checksum does not match")]
    Checksum,
    /// The body is not valid for its kind.
    #[error("its content is invalid: {0}")]
    Body(String),
    /// It is a pipe or a device.
    #[error("it is not a regular file")]
    NotAFile,
    /// It is longer than `MAX_BYTES`.
    #[error("it is longer than {MAX_BYTES} bytes")]
    TooLong,
}

/// Why a file could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The system refused.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The file is damaged.
    #[error("the file is damaged: {0}")]
    Damage(#[from] Damage),
    /// The file has this format, which only a newer release can read.
    #[error("the file was written by a newer release (format {0}), and is left for that release")]
    Newer(u32),
}

/// Encodes the content of a file.
///
/// # Errors
/// If the value cannot be written as JSON.
pub fn encode<T: serde::Serialize>(kind: Kind, value: &T) -> io::Result<Vec<u8>> {
    let body = serde_json::to_vec(value)?;
    let crc = crc32fast::hash(&body);
    let header = format!("{} {VERSION} {} {crc:08x}\n", kind.magic(), body.len());
    Ok([header.as_bytes(), &body, b"\n"].concat())
}

/// Decodes the content of a file.
///
/// # Errors
/// If it is damaged, or of a newer format.
pub fn decode<T: serde::de::DeserializeOwned>(kind: Kind, bytes: &[u8]) -> Result<T, ReadError> {
    let mut words = bytes.split(u8::is_ascii_whitespace).map(String::from_utf8_lossy);
    if words.next().is_some_and(|magic| magic == kind.magic())
        && let Some(Ok(version)) = words.next().map(|version| version.parse::<u32>())
        && version > VERSION
    {
        return Err(ReadError::Newer(version));
    }
    Ok(decode_current(kind, bytes)?)
}

fn decode_current<T: serde::de::DeserializeOwned>(kind: Kind, bytes: &[u8]) -> Result<T, Damage> {
    let bad_header = || Damage::Header(kind.magic());
    let line_end = bytes.iter().take(128).position(|b| *b == b'\n').ok_or_else(bad_header)?;
    let header = std::str::from_utf8(&bytes[..line_end]).map_err(|_not_text| bad_header())?;
    let words: Vec<&str> = header.split(' ').collect();
    let [magic, version, length, crc] = words[..] else { return Err(bad_header()) };
    if magic != kind.magic() || version.parse() != Ok(VERSION) {
        return Err(bad_header());
    }
    let expected: u64 = length.parse().map_err(|_not_a_number| bad_header())?;
    let crc = u32::from_str_radix(crc, 16).map_err(|_not_a_number| bad_header())?;
    let rest = &bytes[line_end + 1..];
    let found = (rest.len() as u64).saturating_sub(1);
    let Some((b'\n', body)) = rest.split_last().filter(|_| found == expected) else {
        return Err(Damage::Length { expected, found });
    };
    if crc32fast::hash(body) != crc {
        return Err(Damage::Checksum);
    }
    serde_json::from_slice(body).map_err(|error| Damage::Body(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::{Damage, Kind, ReadError, decode, encode};

    #[test]
    fn truncation_and_flipped_bits_are_detected() {
        let bytes = encode(Kind::Spool, &"value").unwrap();
        assert_eq!(decode::<String>(Kind::Spool, &bytes).unwrap(), "value");
        for end in 0..bytes.len() {
            assert!(decode::<String>(Kind::Spool, &bytes[..end]).is_err(), "cut at {end}");
        }
        for position in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[position / 8] ^= 1 << (position % 8);
            // A flipped bit may only change the case of a checksum digit.
            if let Ok(value) = decode::<String>(Kind::Spool, &flipped) {
                assert_eq!(value, "value", "bit {position}");
            }
        }
        let other = decode::<String>(Kind::Epoch, &bytes);
        assert!(matches!(other, Err(ReadError::Damage(Damage::Header("quorate-epoch")))));
    }

    #[test]
    fn a_newer_format_is_known_by_its_first_two_words() {
        let is_newer =
            |bytes| matches!(decode::<String>(Kind::Spool, bytes), Err(ReadError::Newer(2)));
        assert!(
            is_newer(b"quorate-spool 2 1 0 more words\n\xff") && is_newer(b"quorate-spool 2\n")
        );
        assert!(!is_newer(b"quorate-spool 0 1 0\n") && !is_newer(b"quorate-epoch 2 1 0\n"));
    }
}
