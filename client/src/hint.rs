//! Remembers the last known leader, in memory and in a file for the next process.
//!
//! The file only saves time. It is not synced, it may be older than the configured endpoints and
//! can only select one of them, and an error with it never fails a call.

use std::fs;
use std::io::Read as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use quorate_proto::v1::Header;
use rustix::fs::OFlags;

use crate::endpoint::Endpoint;

/// A longer file is not a hint.
const MAX_FILE_BYTES: u64 = 1024;

#[derive(Debug)]
pub(crate) struct Hint {
    file: Option<PathBuf>,
    /// Connections use TLS, so the leader may be on another machine.
    secured: bool,
    leader: Mutex<Option<Endpoint>>,
}

impl Hint {
    /// Reads the file. Ignores it if it is missing or damaged, or names an endpoint that is not
    /// configured.
    pub(crate) fn load(file: Option<PathBuf>, endpoints: &[Endpoint], secured: bool) -> Hint {
        let written = file.as_deref().and_then(read);
        let leader = written.and_then(|hint| listed(endpoints, &hint.name, &hint.address).cloned());
        Hint { file, secured, leader: Mutex::new(leader) }
    }

    pub(crate) fn leader(&self) -> Option<Endpoint> {
        self.lock().clone()
    }

    /// Takes the leader from a response's header, if it names one.
    pub(crate) fn learn(&self, header: Option<&Header>, endpoints: &[Endpoint]) {
        let Some(leader) = header.and_then(|header| named(header, endpoints)) else { return };
        // Plain text must not leave this machine.
        if !self.secured && !leader.is_loopback() {
            return;
        }
        let mut known = self.lock();
        if known.as_ref() == Some(&leader) {
            return;
        }
        if let Some(file) = &self.file
            && let Err(error) = write(file, &leader)
        {
            tracing::debug!(file = %file.display(), %error, "leader hint not written");
        }
        *known = Some(leader);
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Option<Endpoint>> {
        // No code panics while it holds the lock, so the value is always complete.
        self.leader.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn named(header: &Header, endpoints: &[Endpoint]) -> Option<Endpoint> {
    if header.leader.is_empty() {
        return None;
    }
    if let Some(endpoint) = listed(endpoints, &header.leader, &header.leader_address) {
        return Some(endpoint.clone());
    }
    let leader = Endpoint { name: header.leader.clone(), address: header.leader_address.clone() };
    // If all endpoints are IP addresses, there may be no name service to resolve a host name.
    let resolves = endpoints.iter().any(|endpoint| !endpoint.is_numeric());
    (leader.check().is_ok() && (leader.is_numeric() || resolves)).then_some(leader)
}

/// Finds the endpoint by name first, since the address that a replica advertises may not be
/// reachable from here.
fn listed<'a>(endpoints: &'a [Endpoint], name: &str, address: &str) -> Option<&'a Endpoint> {
    let by_name = endpoints.iter().find(|endpoint| endpoint.name == name);
    by_name.or_else(|| endpoints.iter().find(|endpoint| endpoint.address == address))
}

fn read(file: &Path) -> Option<Endpoint> {
    let mut text = String::new();
    // If the file is a pipe, neither open nor read may block.
    let flags = OFlags::NONBLOCK.bits().cast_signed();
    let opened = fs::OpenOptions::new().read(true).custom_flags(flags).open(file).ok()?;
    if !opened.metadata().ok()?.is_file() {
        return None;
    }
    opened.take(MAX_FILE_BYTES).read_to_string(&mut text).ok()?;
    // Without the line end, the file is incomplete.
    text.strip_suffix('\n')?.parse().ok()
}

fn write(file: &Path, leader: &Endpoint) -> std::io::Result<()> {
    let folder = file.parent().unwrap_or(Path::new("."));
    let temporary = tempfile::Builder::new().prefix(".tmp-").tempfile_in(folder)?;
    fs::write(&temporary, format!("{leader}\n"))?;
    Ok(temporary.into_temp_path().persist(file)?)
}

#[cfg(test)]
mod tests {
    use super::{Endpoint, Header, Hint, fs};

    fn endpoints() -> Vec<Endpoint> {
        ["a=h:1", "b=h:2"].map(|text| text.parse().unwrap()).to_vec()
    }

    fn header(leader: &str, leader_address: &str) -> Header {
        Header { leader: leader.into(), leader_address: leader_address.into(), ..Header::default() }
    }

    #[test]
    fn a_leader_is_matched_by_name_then_by_address_then_taken_as_named() {
        let hint = Hint::load(None, &endpoints(), true);
        assert_eq!(hint.leader(), None);
        for (name, address, expected) in [
            ("b", "pod:9", "b=h:2"),
            ("quorate-9", "h:1", "a=h:1"),
            ("c", "h:3", "c=h:3"),
            ("", "h:1", "c=h:3"),
            ("d", "nonsense", "c=h:3"),
        ] {
            hint.learn(Some(&header(name, address)), &endpoints());
            assert_eq!(hint.leader().unwrap().to_string(), expected, "{name} {address}");
        }
    }

    #[test]
    fn a_host_name_is_used_only_if_others_are_configured() {
        let numeric: Vec<Endpoint> = vec!["a=10.0.0.1:1".parse().unwrap()];
        let hint = Hint::load(None, &numeric, true);
        hint.learn(Some(&header("b", "replica-b:1")), &numeric);
        assert_eq!(hint.leader(), None);
        hint.learn(Some(&header("b", "[fd00::2]:1")), &numeric);
        assert_eq!(hint.leader().unwrap().to_string(), "b=[fd00::2]:1");
    }

    #[test]
    fn without_tls_the_leader_must_be_on_loopback() {
        let local: Vec<Endpoint> = vec!["a=127.0.0.1:1".parse().unwrap()];
        let hint = Hint::load(None, &local, false);
        hint.learn(Some(&header("b", "10.0.0.1:1")), &local);
        assert_eq!(hint.leader(), None);
        hint.learn(Some(&header("b", "127.0.0.1:2")), &local);
        assert_eq!(hint.leader().unwrap().to_string(), "b=127.0.0.1:2");
    }

    #[test]
    fn the_next_process_reads_what_this_one_wrote() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("leader");
        Hint::load(Some(file.clone()), &endpoints(), true)
            .learn(Some(&header("b", "")), &endpoints());
        let next = Hint::load(Some(file.clone()), &endpoints(), true);
        assert_eq!(next.leader().unwrap().to_string(), "b=h:2");
        // Only the file itself is left.
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
        // An unchanged leader is not written again.
        fs::remove_file(&file).unwrap();
        next.learn(Some(&header("b", "")), &endpoints());
        assert!(!file.exists());
    }

    #[test]
    fn a_bad_file_is_no_hint_and_an_unwritable_one_no_error() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("leader");
        for bytes in [&b""[..], b"b=h:2", b"\xff\xfe\n", b"b\n", b"stranger=h:9\n", &[b'x'; 4096]] {
            fs::write(&file, bytes).unwrap();
            assert_eq!(Hint::load(Some(file.clone()), &endpoints(), true).leader(), None);
        }
        fs::remove_file(&file).unwrap();
        // A pipe without a writer: opening it would block.
        let made = std::process::Command::new("mkfifo").arg(&file).status().unwrap();
        assert!(made.success());
        assert_eq!(Hint::load(Some(file.clone()), &endpoints(), true).leader(), None);
        let nowhere = Hint::load(Some(folder.path().join("no/such/leader")), &endpoints(), true);
        nowhere.learn(Some(&header("a", "")), &endpoints());
        assert_eq!(nowhere.leader().unwrap().name, "a");
    }
}
