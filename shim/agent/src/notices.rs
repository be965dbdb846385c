//! Receives the notification (a datagram) that each run of the plugin sends, for metrics and
//! wake-ups.
//!
//! Any process that can open the socket can send anything. So sizes are limited, invalid messages
//! are only counted, and metric labels take a limited set of values.

use std::io;
use std::path::{Path, PathBuf};

use quorate_netconf::cni;
use quorate_shim::notice::{self, Notice};
use quorate_shim::statedir::StateDir;
use tokio::net::UnixDatagram;

use crate::socket_file::SocketFile;

/// The socket cannot be opened.
#[derive(Debug, thiserror::Error)]
#[error("cannot use socket {}: {source}. Calls of the plugin are not counted", path.display())]
pub struct Error {
    /// The socket.
    pub path: PathBuf,
    /// Error of the system.
    #[source]
    pub source: io::Error,
}

/// The open socket.
#[derive(Debug)]
pub struct Listener {
    socket: UnixDatagram,
    file: SocketFile,
}

impl Listener {
    /// Opens the socket in this folder, and replaces an existing one. The caller must hold the
    /// agent's lock, so that an existing socket can only be from an agent that no longer runs.
    ///
    /// # Errors
    /// If the path is not a socket, or the socket cannot be created.
    pub fn open(dir: &StateDir) -> Result<Listener, Error> {
        let path = dir.path().join(notice::SOCKET);
        match SocketFile::bind(&path, |path| UnixDatagram::bind(path)) {
            Ok((socket, file)) => Ok(Listener { socket, file }),
            Err(source) => Err(Error { path, source }),
        }
    }

    /// Path of the socket.
    pub fn path(&self) -> &Path {
        self.file.path()
    }

    /// True if the path still leads to this socket.
    pub fn is_in_place(&self) -> bool {
        self.file.is_in_place()
    }

    /// Waits for the next notification. `None` if it is invalid.
    ///
    /// # Errors
    /// If the socket fails.
    pub async fn next(&self) -> io::Result<Option<Notice>> {
        // One more byte, to recognize messages that are too long.
        let mut bytes = [0; notice::MAX_BYTES + 1];
        let length = self.socket.recv(&mut bytes).await?;
        if length > notice::MAX_BYTES {
            return Ok(None);
        }
        Ok(serde_json::from_slice(&bytes[..length]).ok())
    }
}

/// The verb as a metric label; `other` if it is not a CNI verb.
pub fn verb(notice: &Notice) -> &'static str {
    notice.verb.parse().map_or("other", cni::Verb::as_str)
}

/// The reason as a metric label; `OTHER` if it is too long or not in capitals.
pub fn reason(notice: &Notice) -> &str {
    let fits = |b: u8| b.is_ascii_uppercase() || b.is_ascii_digit() || b == b'_';
    let reason = notice.reason.as_str();
    if reason.len() <= 40 && reason.bytes().all(fits) { reason } else { "OTHER" }
}

#[cfg(test)]
mod tests {
    use super::{Listener, Notice, StateDir, notice, reason, verb};
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;
    use std::os::unix::net::UnixDatagram;

    fn notice_of(text: &str) -> Notice {
        Notice { verb: text.into(), reason: text.into(), ..Notice::default() }
    }

    #[tokio::test]
    async fn valid_notices_are_received_and_the_socket_of_a_dead_agent_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let dir = StateDir::new(folder.path().join("state"));
        let dead = Listener::open(&dir).unwrap();
        let listener = Listener::open(&dir).unwrap();
        assert!(!dead.is_in_place() && listener.is_in_place());
        let mode = fs::metadata(listener.path()).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);

        notice::send(&dir, &notice_of("ADD")).unwrap();
        assert_eq!(listener.next().await.unwrap(), Some(notice_of("ADD")));
        let sender = UnixDatagram::unbound().unwrap();
        for garbage in [&b""[..], b"{}", b"\xff", &[b' '; notice::MAX_BYTES + 1]] {
            sender.send_to(garbage, listener.path()).unwrap();
            assert_eq!(listener.next().await.unwrap(), None);
        }
        fs::remove_file(listener.path()).unwrap();
        assert!(!listener.is_in_place());
    }

    #[tokio::test]
    async fn a_file_that_is_not_a_socket_is_not_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let dir = StateDir::new(folder.path());
        fs::write(folder.path().join(notice::SOCKET), "precious").unwrap();
        let error = Listener::open(&dir).unwrap_err().to_string();
        assert!(error.contains("not a socket"), "{error}");
        assert_eq!(fs::read_to_string(folder.path().join(notice::SOCKET)).unwrap(), "precious");
    }

    #[test]
    fn labels_take_a_limited_set_of_values() {
        assert_eq!((verb(&notice_of("DEL")), verb(&notice_of("X"))), ("DEL", "other"));
        assert_eq!(reason(&notice_of("POOL_EXHAUSTED")), "POOL_EXHAUSTED");
        assert_eq!((reason(&notice_of("")), reason(&notice_of("a\"b"))), ("", "OTHER"));
    }
}
