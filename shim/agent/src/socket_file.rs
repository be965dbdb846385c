//! The file of a Unix socket that the agent listens on. Only its owner, root, can use it.

use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::{fs, io};

use quorate_shim::durable;

const MODE: u32 = 0o600;
/// Longest path of a socket on Linux, in bytes.
const MAX_PATH: usize = 107;

/// See the module.
#[derive(Debug)]
pub(crate) struct SocketFile {
    path: PathBuf,
    inode: u64,
}

impl SocketFile {
    /// Creates a socket with `bind`, and replaces an existing one. The caller must hold the agent's lock, so that an
    /// existing socket can only be from an agent that no longer runs.
    ///
    /// # Errors
    /// If the path is too long or not a socket, or the socket cannot be created.
    pub(crate) fn bind<S>(
        path: &Path,
        bind: impl FnOnce(&Path) -> io::Result<S>,
    ) -> io::Result<(S, SocketFile)> {
        let length = path.as_os_str().len();
        if length > MAX_PATH {
            let problem = format!(
                "the path has {length} bytes, but a socket allows only {MAX_PATH}. Use a folder with a shorter path"
            );
            return Err(io::Error::new(io::ErrorKind::InvalidInput, problem));
        }
        match fs::symlink_metadata(path) {
            Ok(metadata) if metadata.file_type().is_socket() => fs::remove_file(path)?,
            Ok(_other) => {
                return Err(io::Error::new(
                    io::ErrorKind::AlreadyExists,
                    "not a socket. Remove it",
                ));
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
                folder.map_or(Ok(()), durable::make_folder)?;
            }
            Err(error) => return Err(error),
        }
        let socket = bind(path)?;
        fs::set_permissions(path, fs::Permissions::from_mode(MODE))?;
        Ok((socket, SocketFile { path: path.to_owned(), inode: fs::symlink_metadata(path)?.ino() }))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// True if the path still leads to this socket.
    pub(crate) fn is_in_place(&self) -> bool {
        fs::symlink_metadata(&self.path).is_ok_and(|metadata| metadata.ino() == self.inode)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn a_path_that_is_too_long_is_refused_with_advice() {
        let folder = tempfile::tempdir().unwrap();
        let bind = |length: usize| {
            let name = "s".repeat(length - folder.path().as_os_str().len() - 1);
            SocketFile::bind(&folder.path().join(name), |path| UnixListener::bind(path))
        };
        bind(107).unwrap();
        assert_eq!(
            bind(108).unwrap_err().to_string(),
            "the path has 108 bytes, but a socket allows only 107. Use a folder with a shorter path"
        );
    }
}
