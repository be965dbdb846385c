//! What the kernel tells: boot id, boot time, whether a caller is still there, and the state of network namespaces.

use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use quorate_proto::v1;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Signal, set_parent_process_death_signal};
use rustix::time::{ClockId, clock_gettime};

use crate::host;

/// `NSFS_MAGIC` of `linux/magic.h`.
const NSFS_MAGIC: i64 = 0x6e73_6673;
/// `PROC_SUPER_MAGIC` of `linux/magic.h`.
const PROC_MAGIC: i64 = 0x9fa0;
/// `PROC_PID_INIT_INO` of the kernel's `proc_ns.h`: the PID namespace of the host.
const HOST_PID_NAMESPACE: u64 = 0xEFFF_FFFC;
/// Most symbolic links that are followed; the kernel has the same limit.
const MAX_LINKS: usize = 40;

/// The kernel boot id.
///
/// # Errors
/// If `/proc` is not mounted.
pub fn boot_id() -> io::Result<String> {
    if let Some(host) = host::simulated() {
        return Ok(host.boot_id());
    }
    Ok(fs::read_to_string("/proc/sys/kernel/random/boot_id")?.trim().to_owned())
}

/// `CLOCK_BOOTTIME` in nanoseconds. It is monotonic, includes suspended time, and starts at zero with each boot.
pub fn boot_ns() -> u64 {
    if let Some(host) = host::simulated() {
        return host.boot_ns();
    }
    let time = clock_gettime(ClockId::Boottime);
    let seconds = u64::try_from(time.tv_sec).unwrap_or(0);
    let nanoseconds = u64::try_from(time.tv_nsec).unwrap_or(0);
    seconds.saturating_mul(1_000_000_000).saturating_add(nanoseconds)
}

/// Whether the other end of a pipe or a connection is closed.
pub fn is_closed(own_end: impl AsFd) -> bool {
    let mut polled = [PollFd::new(&own_end, PollFlags::empty())];
    poll(&mut polled, Some(&Timespec::default())).is_err() || !polled[0].revents().is_empty()
}

/// Lets the kernel kill this process when the thread that has started it ends. Returns false if the parent has ended
/// already, and so no longer reads the output.
pub fn end_with_parent() -> bool {
    if let Some(host) = host::simulated() {
        return host.end_with_parent();
    }
    if let Err(error) = set_parent_process_death_signal(Some(Signal::KILL)) {
        tracing::warn!(%error, "this run cannot be made to end with its parent");
    }
    !is_closed(io::stdout())
}

/// The network namespace at a path, as this process sees it. Device and inode are 0 if it cannot be read: the path
/// may only exist in another mount namespace.
pub fn netns(path: &str) -> v1::Netns {
    if let Some(host) = host::simulated() {
        return host.netns(path);
    }
    let seen = if path.is_empty() { None } else { fs::metadata(path).ok() };
    v1::Netns {
        path: path.to_owned(),
        device: seen.as_ref().map_or(0, MetadataExt::dev),
        inode: seen.as_ref().map_or(0, MetadataExt::ino),
    }
}

/// Whether this process runs in the namespace.
pub fn is_own(netns: &v1::Netns) -> bool {
    netns.inode != 0
        && host::simulated().is_none()
        && fs::metadata("/proc/self/ns/net")
            .is_ok_and(|own| own.dev() == netns.device && own.ino() == netns.inode)
}

/// The state of a recorded network namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetnsState {
    /// It exists.
    Alive,
    /// Nothing is at its path, or another namespace.
    Gone,
    /// There is a plain file at its path, such as the empty ones on which namespaces are mounted. It is gone, or
    /// mounted in another mount namespace only.
    PlainFile,
    /// Unknown: the plugin could not read it at its ADD, or its folder is not visible to this process.
    Unknown,
    /// Unknown: its path contains a process id or a link that may resolve differently for this process.
    Ambiguous,
    /// Unknown: the caller of ADD passed no container's namespace, but a placeholder such as `/dev/null`, or a path
    /// that exists only as long as one of its own threads or open files.
    Placeholder,
}

/// The state of a namespace that was recorded on this node in this boot.
pub fn netns_state(recorded: &v1::Netns) -> NetnsState {
    if let Some(host) = host::simulated() {
        return host.netns_state(recorded);
    }
    let path = Path::new(&recorded.path);
    if is_placeholder(recorded) {
        return NetnsState::Placeholder;
    }
    if recorded.path.is_empty() || recorded.inode == 0 {
        return NetnsState::Unknown;
    }
    let state = found(path, recorded);
    if !matches!(state, NetnsState::Gone | NetnsState::PlainFile) {
        return state;
    }
    match path_kind(path) {
        PathKind::Plain => state,
        PathKind::OfCaller => NetnsState::Placeholder,
        PathKind::ByProcess if sees_all_processes() => state,
        PathKind::ByProcess | PathKind::Linked => NetnsState::Ambiguous,
    }
}

/// Whether the recorded path was not a namespace. All namespaces of a boot have the same device number.
fn is_placeholder(recorded: &v1::Netns) -> bool {
    let is_relative = !recorded.path.is_empty() && !recorded.path.starts_with('/');
    let device = || fs::metadata("/proc/self/ns/net").ok().map(|own| own.dev());
    is_relative || recorded.device != 0 && device().is_some_and(|device| device != recorded.device)
}

fn found(path: &Path, recorded: &v1::Netns) -> NetnsState {
    match fs::metadata(path) {
        Ok(seen) => match rustix::fs::statfs(path) {
            Ok(system) if system.f_type != NSFS_MAGIC => NetnsState::PlainFile,
            Ok(_) if seen.ino() == recorded.inode && seen.dev() == recorded.device => {
                NetnsState::Alive
            }
            Ok(_another) => NetnsState::Gone,
            Err(_error) => NetnsState::Unknown,
        },
        Err(error) if error.kind() == io::ErrorKind::NotFound && parent_is_visible(path) => {
            NetnsState::Gone
        }
        Err(_error) => NetnsState::Unknown,
    }
}

/// How a path names a namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PathKind {
    /// A file in a folder.
    Plain,
    /// `/proc/PID/ns/net`, or a link to it.
    ByProcess,
    /// A path through a thread or an open file of the plugin's caller, which ends before the container does.
    OfCaller,
    /// A link to another path, which may be something else for this process.
    Linked,
}

/// Follows links by their text, because their targets may not exist for this process.
fn path_kind(path: &Path) -> PathKind {
    let mut path = path.to_owned();
    for followed in 0..MAX_LINKS {
        if is_in_processes(&path) {
            return if is_of_a_process(&path) { PathKind::ByProcess } else { PathKind::OfCaller };
        }
        let Ok(link) = fs::read_link(&path) else {
            return if followed == 0 { PathKind::Plain } else { PathKind::Linked };
        };
        // An absolute target replaces the whole path.
        path = path.parent().unwrap_or(Path::new("/")).join(link);
    }
    PathKind::Linked
}

/// Whether it is `/proc/PID/ns/net`, and not `/proc/PID/task/TID/ns/net`, `/proc/PID/fd/N` or `/proc/self/ns/net`.
fn is_of_a_process(path: &Path) -> bool {
    let folder = path.parent().unwrap_or(path);
    // Canonicalizing a link turns `self` into a process id. Directly under `/proc` it must stay recognizable.
    let folder = if path.starts_with("/proc") { None } else { fs::canonicalize(folder).ok() }
        .unwrap_or_else(|| folder.to_owned());
    let above: Vec<&str> =
        folder.components().rev().take(3).filter_map(|part| part.as_os_str().to_str()).collect();
    let is_number = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    path.ends_with("net")
        && matches!(above[..], ["ns", of, over] if is_number(of) && over != "task")
}

fn is_in_processes(path: &Path) -> bool {
    if path.starts_with("/proc") {
        return true;
    }
    let Some(Ok(folder)) = path.parent().map(fs::canonicalize) else { return false };
    folder.starts_with("/proc")
        || rustix::fs::statfs(&folder).is_ok_and(|system| system.f_type == PROC_MAGIC)
}

/// Whether a path is in `/proc`. A link elsewhere that leads there does not count, because its existence still proves
/// that its own folder is visible.
pub fn is_by_process(path: &str) -> bool {
    host::simulated().is_none() && is_in_processes(Path::new(path))
}

/// Whether `/proc` shows all processes of the host. In a container it shows only the container's own, with other ids,
/// and some mount options hide processes of other users. A missing process proves nothing then.
pub fn sees_all_processes() -> bool {
    let own = Path::new("/proc/self/ns/pid");
    fs::metadata(own).is_ok_and(|seen| seen.ino() == HOST_PID_NAMESPACE)
        && rustix::fs::statfs(own).is_ok_and(|system| system.f_type == NSFS_MAGIC)
        && Path::new("/proc/1").is_dir()
}

/// The folder of a namespace's path, as this process sees it. Two paths with the same location are in the same mount.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NetnsLocation {
    /// `/proc`.
    Processes,
    /// A folder.
    Folder {
        /// `st_dev` of the folder.
        device: u64,
        /// `st_ino` of the folder.
        inode: u64,
    },
}

/// The location of a path. `None` if its folder is not visible, or if it is in `/proc` and that does not show the
/// host's processes.
pub fn netns_location(path: &str) -> Option<NetnsLocation> {
    if let Some(host) = host::simulated() {
        return host.netns_location(path);
    }
    let path = Path::new(path);
    if is_in_processes(path) {
        return sees_all_processes().then_some(NetnsLocation::Processes);
    }
    let folder = fs::metadata(path.parent()?).ok()?;
    Some(NetnsLocation::Folder { device: folder.dev(), inode: folder.ino() })
}

/// Whether the folder of a missing path exists. If not, the path may belong to another mount namespace, which proves
/// nothing. In `/proc` the folder disappears together with the process.
fn parent_is_visible(path: &Path) -> bool {
    path.starts_with("/proc") || path.parent().is_some_and(Path::is_dir)
}

#[cfg(test)]
mod tests {
    use super::{
        NetnsLocation, NetnsState, boot_id, boot_ns, is_by_process, is_own, netns, netns_location,
        netns_state,
    };
    use super::{PathKind, path_kind, sees_all_processes};
    use std::os::unix::fs::symlink;

    #[test]
    fn the_clock_runs_and_the_boot_has_an_id() {
        let before = boot_ns();
        assert!(before > 0 && boot_ns() >= before);
        assert_eq!(boot_id().unwrap().len(), 36);
    }

    #[test]
    fn a_namespace_is_alive_gone_or_unknown() {
        let own = netns("/proc/self/ns/net");
        assert!(is_own(&own));
        assert_eq!(netns_state(&own), NetnsState::Alive);
        let own = netns(&format!("/proc/{}/ns/net", std::process::id()));
        let mut other = own.clone();
        other.inode += 1;
        // Tests may run without privileges or in a container.
        let by_number = if sees_all_processes() { NetnsState::Gone } else { NetnsState::Ambiguous };
        assert_eq!(netns_state(&other), by_number);
        assert!(!is_own(&other));
        let folder = tempfile::tempdir().unwrap();
        let at = |path: std::path::PathBuf| {
            let mut moved = own.clone();
            moved.path = path.to_str().unwrap().to_owned();
            netns_state(&moved)
        };
        assert_eq!(at(folder.path().join("absent")), NetnsState::Gone);
        assert_eq!(at(folder.path().join("no/folder")), NetnsState::Unknown);
        assert_eq!(at("/proc/4294967295/ns/net".into()), by_number);
        assert_eq!(
            netns_location(&own.path),
            sees_all_processes().then_some(NetnsLocation::Processes)
        );
        let in_folder = |path: &str| netns_location(folder.path().join(path).to_str().unwrap());
        assert!(in_folder("a").is_some() && in_folder("a") == in_folder("./b"));
        assert_eq!(in_folder("no/folder"), None);
        let file = folder.path().join("file");
        std::fs::write(&file, "").unwrap();
        assert_eq!(at(file.clone()), NetnsState::PlainFile, "no longer a namespace");
        assert_eq!(
            netns_state(&netns(file.to_str().unwrap())),
            NetnsState::Placeholder,
            "it never was one"
        );
        assert_eq!(netns_state(&netns("")), NetnsState::Unknown);
        assert_eq!(netns_state(&netns("/no/such/path")), NetnsState::Unknown, "never seen");
    }

    #[test]
    fn paths_of_callers_without_a_sandbox_prove_nothing() {
        let own = netns("/proc/self/ns/net");
        let absent = |path: &str| {
            netns_state(&super::v1::Netns {
                path: path.into(),
                inode: own.inode + 1,
                ..own.clone()
            })
        };
        for path in [
            "/proc/self/ns/net",
            "/proc/thread-self/ns/net",
            "/proc/4294967295/fd/7",
            "/proc/4294967295/task/4294967295/ns/net",
        ] {
            assert_eq!(absent(path), NetnsState::Placeholder, "{path}");
        }
        for path in ["/dev/null", "host", "none"] {
            assert_eq!(netns_state(&netns(path)), NetnsState::Placeholder, "{path}");
        }
        assert_eq!(netns_state(&own), NetnsState::Alive, "it exists");
    }

    #[test]
    fn links_and_paths_by_process_id_are_recognized() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let link = |target: &str, name: &str| symlink(target, path(name)).unwrap();
        std::fs::create_dir(path("real")).unwrap();
        link("/proc/4294967295/ns/net", "dangling");
        link("dangling", "twice");
        link("/proc/self/ns", "inside");
        link("real", "folder");
        link("real/absent", "away");
        link("round", "round");
        for (name, expected) in [
            ("dangling", PathKind::ByProcess),
            ("twice", PathKind::ByProcess),
            ("inside/net", PathKind::ByProcess),
            ("real/absent", PathKind::Plain),
            ("folder/absent", PathKind::Plain),
            ("away", PathKind::Linked),
            ("round", PathKind::Linked),
        ] {
            assert_eq!(path_kind(&path(name)), expected, "{name}");
        }
        for text in ["/proc/1/ns/net", "//proc/1/ns/net", "/./proc/1/ns/net", "/proc/../run/x"] {
            assert!(is_by_process(text), "{text}");
        }
        let own = netns("/proc/self/ns/net");
        let of = |name: &str| {
            netns_state(&super::v1::Netns { path: path(name).display().to_string(), ..own.clone() })
        };
        assert_eq!(of("inside/net"), NetnsState::Alive, "the same namespace, whatever led there");
        assert_eq!(of("away"), NetnsState::Ambiguous);
        assert_eq!(of("real/absent"), NetnsState::Gone);
    }
}
