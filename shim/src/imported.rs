//! Lets a pod that is made again wait for the address that its predecessor had from another plugin.
//!
//! The DEL of such a pod goes to that plugin. The agent notices it and releases the address a moment later, which can
//! be after the ADD of the next pod of that name has begun. So the agent keeps a small file for each pod that it
//! watches, and an ADD waits while there is one for its name. These files are only hints, and are not synced.

use std::collections::BTreeMap;
use std::time::Duration;
use std::{fs, io};

use quorate_proto::limits::MAX_NAME_BYTES;
use quorate_proto::v1;
use quorate_text::bounded;

use crate::clock::{Instant, sleep};
use crate::statedir::StateDir;

/// Longest wait of an ADD. It lasts that long if the predecessor still runs, or the agent does not.
const MAX_WAIT: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(20);

/// Namespace and name together can be too long for a file name. A collision costs one wait.
fn file_name(pod: &v1::Pod) -> String {
    format!("{:08x}", crc32fast::hash(format!("{}/{}", pod.namespace, pod.name).as_bytes()))
}

/// Makes the files those of exactly these pods.
///
/// # Errors
/// If the state folder cannot be changed.
pub fn mark<'a>(dir: &StateDir, pods: impl Iterator<Item = &'a v1::Pod>) -> io::Result<()> {
    let folder = dir.imported();
    let named = pods.filter(|pod| !pod.name.is_empty());
    let wanted: BTreeMap<_, _> = named.map(|pod| (folder.join(file_name(pod)), &pod.uid)).collect();
    if wanted.is_empty() {
        return if folder.exists() { fs::remove_dir_all(folder) } else { Ok(()) };
    }
    fs::create_dir_all(&folder)?;
    for entry in fs::read_dir(&folder)? {
        let path = entry?.path();
        if !wanted.contains_key(&path) {
            fs::remove_file(path)?;
        }
    }
    let is_current = |path, uid: &str| {
        bounded::read(path, MAX_NAME_BYTES).is_ok_and(|old| old == uid.as_bytes())
    };
    wanted
        .iter()
        .filter(|(path, uid)| !is_current(path, uid))
        .try_for_each(|(path, uid)| fs::write(path, uid))
}

/// Waits while the agent watches another pod of this name, but for no more than a quarter of the time that is left.
pub(crate) async fn wait_for_predecessor(dir: &StateDir, pod: &v1::Pod, deadline: Instant) {
    let (path, now) = (dir.imported().join(file_name(pod)), Instant::now());
    let until = now + MAX_WAIT.min(deadline.saturating_duration_since(now) / 4);
    let is_other = |uid: Vec<u8>| uid != pod.uid.as_bytes();
    while bounded::read(&path, MAX_NAME_BYTES).is_ok_and(is_other) && Instant::now() < until {
        sleep(POLL).await;
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    #[tokio::test]
    async fn only_the_successor_of_a_marked_pod_waits_and_only_until_the_mark_is_gone() {
        let folder = tempfile::tempdir().unwrap();
        let (dir, deadline) =
            (StateDir::new(folder.path()), Instant::now() + Duration::from_secs(60));
        let pod = |name: &str, uid: &str| v1::Pod {
            name: name.into(),
            uid: uid.into(),
            ..Default::default()
        };
        let waits = |pod: v1::Pod| {
            pin!(wait_for_predecessor(&dir, &pod, deadline))
                .poll(&mut Context::from_waker(Waker::noop()))
                .is_pending()
        };
        mark(&dir, [pod("db-0", "old"), pod("db-1", "old")].iter()).unwrap();
        assert_eq!(
            [pod("db-0", "new"), pod("db-0", "old"), pod("db-2", "new")].map(waits),
            [true, false, false]
        );
        mark(&dir, [pod("db-1", "old")].iter()).unwrap();
        assert_eq!([pod("db-0", "new"), pod("db-1", "new")].map(waits), [false, true]);
        mark(&dir, [].iter()).unwrap();
        assert!(!dir.imported().exists());
    }
}
