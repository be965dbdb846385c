//! Certificate, key and CA as PEM texts, from files or from the node file.

use std::fmt;
use std::fs::OpenOptions;
use std::io::{self, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;

use crate::error::Error;

/// Largest file. A few certificates need only some KiB.
pub const MAX_BYTES: u64 = 256 * 1024;

/// The paths of the three files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// The trusted CAs. There are several while one is being replaced.
    pub ca: PathBuf,
    /// Our certificate, followed by intermediate ones, if there are any.
    pub certificate: PathBuf,
    /// The private key of our certificate.
    pub key: PathBuf,
}

impl Source {
    /// Reads the files.
    ///
    /// # Errors
    /// As [`Pem::read`].
    pub fn read(&self) -> Result<Pem, Error> {
        Pem::read(&self.ca, &self.certificate, &self.key)
    }
}

/// CA, certificate and private key as PEM texts, with the names of their files for errors.
///
/// The texts have not been validated; [`crate::Client::new`] does that.
#[derive(Clone, PartialEq, Eq)]
pub struct Pem {
    pub(crate) ca: Text,
    pub(crate) certificate: Text,
    pub(crate) key: Text,
}

/// A text, with the name of its file for errors.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Text {
    pub(crate) text: String,
    pub(crate) origin: String,
}

impl Pem {
    /// Reads the three files.
    ///
    /// # Errors
    /// [`Error::Read`]. A pipe or a device is an error, too, and never blocks.
    pub fn read(ca: &Path, certificate: &Path, key: &Path) -> Result<Pem, Error> {
        Ok(Pem { ca: read(ca)?, certificate: read(certificate)?, key: read(key)? })
    }

    /// Takes texts that are all in one file, such as the node file. Errors name that file with the
    /// field `tls.ca`, `tls.certificate` or `tls.key`.
    pub fn inline(file: &Path, ca: &str, certificate: &str, key: &str) -> Pem {
        let part = |text: &str, name: &str| Text {
            text: text.to_owned(),
            origin: format!("{} (tls.{name})", file.display()),
        };
        Pem {
            ca: part(ca, "ca"),
            certificate: part(certificate, "certificate"),
            key: part(key, "key"),
        }
    }

    /// Reads the trusted CAs, for a certificate and a key that come from another `file`.
    ///
    /// # Errors
    /// [`Error::Read`].
    pub fn with_ca_file(
        ca: &Path,
        file: &Path,
        certificate: &str,
        key: &str,
    ) -> Result<Pem, Error> {
        let part = |text: &str| Text { text: text.to_owned(), origin: file.display().to_string() };
        Ok(Pem { ca: read(ca)?, certificate: part(certificate), key: part(key) })
    }

    /// The certificates of the trusted CAs.
    pub fn ca(&self) -> &str {
        &self.ca.text
    }

    /// Our certificate, followed by intermediate ones.
    pub fn certificate(&self) -> &str {
        &self.certificate.text
    }

    /// The private key.
    pub fn key(&self) -> &str {
        &self.key.text
    }
}

impl fmt::Debug for Pem {
    /// Shows only the names of the files: a key must not get into a log.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pem")
            .field("ca", &self.ca.origin)
            .field("certificate", &self.certificate.origin)
            .field("key", &self.key.origin)
            .finish()
    }
}

pub(crate) fn read(path: &Path) -> Result<Text, Error> {
    let origin = path.display().to_string();
    match read_text(path) {
        Ok(text) => Ok(Text { text, origin }),
        Err(source) => Err(Error::Read { file: origin, source }),
    }
}

/// Reads a short regular file, also with a byte-order mark, in UTF-16, or indented as in YAML.
///
/// # Errors
/// If it cannot be read, is too long, or is not a regular file. A pipe or a device never blocks.
pub fn read_text(path: &Path) -> io::Result<String> {
    let flags = OFlags::NONBLOCK.bits().cast_signed();
    let file = OpenOptions::new().read(true).custom_flags(flags).open(path)?;
    if !file.metadata()?.is_file() {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "not a regular file"));
    }
    let mut bytes = Vec::new();
    file.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_BYTES {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, "longer than 256 KiB"));
    }
    if let [0x30, 0x81 | 0x82, ..] = bytes[..] {
        return Err(io::Error::other("it is binary (DER): convert it to PEM with openssl"));
    }
    let text = quorate_text::encoding::text(&bytes).map_err(io::Error::other)?;
    Ok(text.split_inclusive('\n').map(|line| line.trim_start_matches([' ', '\t'])).collect())
}

#[cfg(test)]
mod tests {
    use super::{Error, Pem, Source};
    use std::path::Path;

    #[test]
    fn what_is_not_a_short_regular_file_ends_at_once_and_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let pipe = folder.path().join("pipe");
        assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        for path in [pipe.as_path(), Path::new("/dev/zero"), folder.path(), Path::new("/no/file")] {
            let error = Pem::read(path, path, path).unwrap_err();
            assert!(matches!(&error, Error::Read { file, .. } if Path::new(file) == path));
        }
    }

    #[test]
    fn a_file_is_read_as_people_save_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |bytes: &[u8]| {
            std::fs::write(&file, bytes).and_then(|()| super::read_text(file.path()))
        };
        for saved in [&b"  a\n\tb"[..], b"\xef\xbb\xbfa\nb", b"\xff\xfea\0\n\0b\0"] {
            assert_eq!(read(saved).unwrap(), "a\nb");
        }
        assert!(read(b"\x30\x82\x01").unwrap_err().to_string().contains("DER"));
    }

    #[test]
    fn a_key_is_not_shown() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("f");
        std::fs::write(&file, "SECRET").unwrap();
        let source = Source { ca: file.clone(), certificate: file.clone(), key: file };
        let read = source.read().unwrap();
        assert_eq!(read.key(), "SECRET");
        assert!(!format!("{read:?}").contains("SECRET"));
        let inline = Pem::inline(Path::new("/n"), "a", "b", "SECRET");
        assert!(!format!("{inline:?}").contains("SECRET"));
    }
}
