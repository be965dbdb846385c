//! One datagram to the node's agent for each call, so that the agent's metrics include calls that never reach a
//! server. Sending it never blocks, and a call succeeds whether or not it arrives.

use std::io;
use std::os::unix::net::UnixDatagram;

use serde::{Deserialize, Serialize};

use crate::host;
use crate::statedir::StateDir;

/// The agent's socket in the plugin's folder.
pub const SOCKET: &str = "agent.sock";
/// The format that this version writes.
pub const VERSION: u32 = 1;
/// The longest datagram.
pub const MAX_BYTES: usize = 2048;

/// The outcome of a call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Notice {
    /// See [`VERSION`].
    pub version: u32,
    /// The verb, as in `CNI_COMMAND`.
    pub verb: String,
    /// Name of the CNI network; empty if the configuration could not be read.
    pub network: String,
    /// Id of the container; empty for verbs without one.
    pub container_id: String,
    /// Interface in the container; empty for verbs without one.
    pub ifname: String,
    /// The CNI error code; 0 is success.
    pub code: u32,
    /// Reason code of an error, or of a problem that a successful call hit, such as `POOL_EXHAUSTED` in a STATUS.
    /// Empty if there was none.
    pub reason: String,
    /// Requests sent to the cluster.
    pub attempts: u32,
    /// How long the call took, in milliseconds.
    pub ms: u64,
    /// Whether a call was left in the spool.
    pub spooled: bool,
}

/// Sends a notice to the agent that uses this state folder. Returns at once.
///
/// # Errors
/// If no agent listens, or its queue is full. Callers only log that.
pub fn send(dir: &StateDir, notice: &Notice) -> io::Result<()> {
    if let Some(host) = host::simulated() {
        host.notify_agent(notice);
        return Ok(());
    }
    let bytes = serde_json::to_vec(notice)?;
    if bytes.len() > MAX_BYTES {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, "the notice is too long"));
    }
    let socket = UnixDatagram::unbound()?;
    socket.set_nonblocking(true)?;
    socket.send_to(&bytes, dir.path().join(SOCKET)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::{MAX_BYTES, Notice, SOCKET, StateDir, UnixDatagram, VERSION, send};

    fn notice() -> Notice {
        Notice { version: VERSION, verb: "ADD".into(), code: 11, ..Notice::default() }
    }

    #[test]
    fn it_arrives_as_one_object() {
        let folder = tempfile::tempdir().unwrap();
        let dir = StateDir::new(folder.path());
        let agent = UnixDatagram::bind(folder.path().join(SOCKET)).unwrap();
        send(&dir, &notice()).unwrap();
        let mut bytes = [0; MAX_BYTES];
        let length = agent.recv(&mut bytes).unwrap();
        let text = std::str::from_utf8(&bytes[..length]).unwrap();
        assert!(text.contains(r#""containerId":"""#), "{text}");
        assert_eq!(serde_json::from_str::<Notice>(text).unwrap(), notice());
    }

    #[test]
    fn the_longest_names_fit() {
        let longest = "x".repeat(253);
        let notice = Notice {
            network: longest.clone(),
            container_id: longest,
            ifname: "x".repeat(15),
            ms: u64::MAX,
            code: u32::MAX,
            attempts: u32::MAX,
            reason: "DEADLINE_BEFORE_PROPOSAL".into(),
            ..notice()
        };
        assert!(serde_json::to_vec(&notice).unwrap().len() < MAX_BYTES / 2);
    }

    #[test]
    fn sending_never_blocks() {
        let folder = tempfile::tempdir().unwrap();
        let dir = StateDir::new(folder.path());
        assert!(send(&dir, &notice()).is_err(), "no agent");
        let path = folder.path().join(SOCKET);
        std::fs::write(&path, "").unwrap();
        assert!(send(&dir, &notice()).is_err(), "not a socket");
        std::fs::remove_file(&path).unwrap();
        let deaf = UnixDatagram::bind(&path).unwrap();
        // The queue of a socket is bounded by the kernel, far below this.
        let sent = (0..10_000).take_while(|_| send(&dir, &notice()).is_ok()).count();
        assert!(sent > 0 && sent < 10_000, "{sent}");
        drop(deaf);
        assert!(send(&dir, &notice()).is_err(), "no agent any more");
    }
}
