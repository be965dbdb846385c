//! Reads a file that an operator names, up to a limit. It may be a pipe, and `-` is standard input.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use crate::encoding;

/// A source that fails once it has given more than its limit.
pub struct Limited<R> {
    source: io::Take<R>,
    max_mib: u64,
}

impl<R: Read> Limited<R> {
    /// Limits a source to `max_mib` MiB.
    pub fn new(source: R, max_mib: u64) -> Limited<R> {
        Limited { source: source.take((max_mib << 20) + 1), max_mib }
    }

    /// All its bytes.
    ///
    /// # Errors
    /// If it cannot be read, or is too long.
    pub fn into_bytes(mut self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// Its text, from UTF-8 or UTF-16.
    ///
    /// # Errors
    /// If it cannot be read, is too long, or is not text.
    pub fn into_text(self) -> io::Result<String> {
        Ok(encoding::text(&self.into_bytes()?).map_err(io::Error::other)?.into_owned())
    }
}

impl<R: Read> Read for Limited<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(buffer)?;
        if self.source.limit() == 0 { Err(too_large(self.max_mib)) } else { Ok(count) }
    }
}

/// Opens a file of at most `max_mib` MiB.
///
/// # Errors
/// If it cannot be opened, or its size is known and too large.
pub fn open(path: &Path, max_mib: u64) -> io::Result<Limited<Box<dyn Read>>> {
    if path == Path::new("-") {
        return Ok(Limited::new(Box::new(io::stdin()), max_mib));
    }
    let file = File::open(path)?;
    if file.metadata()?.len() > max_mib << 20 {
        return Err(too_large(max_mib));
    }
    Ok(Limited::new(Box::new(file), max_mib))
}

fn too_large(max_mib: u64) -> io::Error {
    io::Error::new(io::ErrorKind::FileTooLarge, format!("it has more than {max_mib} MiB"))
}

#[cfg(test)]
mod tests {
    use std::io::{ErrorKind, Read as _, repeat};

    use super::{Limited, open};

    #[test]
    fn one_byte_too_many_is_refused() {
        let whole = Limited::new(repeat(b'a').take(1 << 20), 1).into_text().unwrap();
        assert_eq!(whole.len(), 1 << 20);
        let endless = Limited::new(repeat(b'a'), 1).into_bytes().unwrap_err();
        assert_eq!(endless.to_string(), "it has more than 1 MiB");

        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len((1 << 20) + 1).unwrap();
        assert_eq!(open(file.path(), 1).err().unwrap().kind(), ErrorKind::FileTooLarge);
    }
}
