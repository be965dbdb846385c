//! Files that no other user can read, and that are complete even after a power cut.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use super::error::Error;

/// A folder of certificates.
pub struct Folder {
    path: PathBuf,
}

impl Folder {
    /// Creates the folder with mode 0700, if it does not exist.
    pub fn make(path: &Path) -> Result<Folder, Error> {
        let made = DirBuilder::new().recursive(true).mode(0o700).create(path);
        made.map_err(failed("create the folder", path))?;
        Ok(Folder::at(path))
    }

    /// A folder that exists.
    pub fn at(path: &Path) -> Folder {
        Folder { path: path.to_owned() }
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path of a file in it.
    pub fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Whether other users can read it, so that the operator should be warned.
    pub fn is_open(&self) -> Result<bool, Error> {
        let metadata = fs::metadata(&self.path).map_err(failed("read", &self.path))?;
        Ok(metadata.mode() & 0o077 != 0)
    }

    /// Fails if any of these files exists.
    pub fn must_not_have(&self, names: &[String]) -> Result<(), Error> {
        for name in names {
            let path = self.file(name);
            match fs::symlink_metadata(&path) {
                Ok(_) => return Err(Error::Exists(path)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(source) => return Err(failed("read", &path)(source)),
            }
        }
        Ok(())
    }

    /// Writes a file with mode 0600. Fails if it exists, unless `replace` is set.
    pub fn write(&self, name: &str, text: &str, replace: bool) -> Result<(), Error> {
        let path = self.file(name);
        let new = self.file(&format!(".{name}.{}.tmp", std::process::id()));
        let result = self.put(&new, &path, text, replace);
        if result.is_err() {
            // The incomplete file may have a part of a key.
            drop(fs::remove_file(&new));
        }
        result
    }

    fn put(&self, new: &Path, path: &Path, text: &str, replace: bool) -> Result<(), Error> {
        let mut options = OpenOptions::new();
        let opened = options.write(true).create_new(true).mode(0o600).open(new);
        let mut file = opened.map_err(failed("create", new))?;
        file.write_all(text.as_bytes()).map_err(failed("write", new))?;
        file.sync_all().map_err(failed("write", new))?;
        if replace {
            fs::rename(new, path).map_err(failed("write", path))?;
        } else {
            // A link fails if the file exists; a rename would replace it.
            match fs::hard_link(new, path) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                    return Err(Error::Exists(path.to_owned()));
                }
                linked => linked.map_err(failed("write", path))?,
            }
            fs::remove_file(new).map_err(failed("remove", new))?;
        }
        let folder = File::open(&self.path).and_then(|folder| folder.sync_all());
        folder.map_err(failed("write", &self.path))
    }
}

pub(super) fn failed(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = path.to_owned();
    move |source| Error::Io { what, path, source }
}

#[cfg(test)]
mod tests {
    use super::{Error, Folder, fs};
    use std::os::unix::fs::MetadataExt as _;

    #[test]
    fn files_are_private_and_only_replaced_on_request() {
        let parent = tempfile::tempdir().unwrap();
        let folder = Folder::make(&parent.path().join("a/b")).unwrap();
        assert!(!folder.is_open().unwrap());
        folder.write("x.key", "one", false).unwrap();
        assert!(matches!(folder.write("x.key", "two", false), Err(Error::Exists(_))));
        assert_eq!(fs::read_to_string(folder.file("x.key")).unwrap(), "one");
        folder.write("x.key", "three", true).unwrap();
        assert_eq!(fs::read_to_string(folder.file("x.key")).unwrap(), "three");
        assert_eq!(fs::metadata(folder.file("x.key")).unwrap().mode() & 0o7777, 0o600);
        // No temporary files are left.
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }
}
