//! The plugin's state folder on the node, by default `/var/lib/cni/quorate`:
//!
//! | path | written | content |
//! | --- | --- | --- |
//! | `epoch` | durably | the node's epoch and the boot it belongs to: [`crate::machine::epoch`] |
//! | `epoch.lock` | once | locked (flock) while the epoch changes |
//! | `machine` | durably | the machine that the folder belongs to: [`crate::machine`] |
//! | `hardware` | by the agent | the hardware that it belongs to: [`crate::machine::hardware`] |
//! | `node-file/` | by the agent | a copy of the node file for this boot: [`crate::node_copy`] |
//! | `ledger/` | durably | one file for each attachment that holds addresses: [`crate::ledger`] |
//! | `users/` | | links from addresses to their ledger records |
//! | `seen` | in place | the cluster's newest answer: [`crate::machine::seen`] |
//! | `spool/` | durably | one file for each release or abort that is not delivered yet: [`crate::spool`] |
//! | `spool/.lock` | once | locked (flock) by the run that delivers |
//! | `spool/*.bad` | renamed | entries that can never be delivered, for an operator to look at |
//! | `imported/` | by the agent | one file for each running pod with addresses of another plugin: [`crate::imported`] |
//! | `certificate`, `retired`, `retirements` | by the agent | the node's own certificate; a mark that this machine was retired; other retired machines |
//! | `breaker` | atomically | since when the cluster is unreachable: [`crate::breaker`] |
//! | `leader` | atomically | the last known leader, written by `quorate-client` |
//! | `other-clusters/*/` | | the same files for other clusters, and their `servers`: [`crate::clusters`] |
//! | `agent.sock` | | where the agent receives [`crate::notice`]s |
//! | `relay.sock` | | where the agent takes calls for the cluster: [`crate::relay`] |
//! | `agent.lock` | once | locked (flock) while an agent runs: one for each node |
//! | `tables.lock` | once | locked (flock) while an ADD chooses the routing tables of a claim |
//! | `*.format-1` | durably | in place of `epoch`, `machine` or `servers` while that file is of a newer release |
//! | `*/.tmp-*` | | files that are being written, or were when a plugin was killed |
//!
//! A node that loses the folder goes on working: the cluster knows its highest epoch, and the agent releases what the spool
//! had, and writes the records of running pods again.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use crate::durable::Kind;
use crate::{kernel, sweep, users};

/// The default path.
pub const DEFAULT: &str = "/var/lib/cni/quorate";

const CLUSTERS: &str = "other-clusters";

/// A state folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateDir(PathBuf);

impl StateDir {
    /// The folder at this path. It need not exist yet.
    pub fn new(path: impl Into<PathBuf>) -> StateDir {
        StateDir(path.into())
    }

    /// Its path.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// The folder that contains those of other clusters.
    pub fn clusters(&self) -> PathBuf {
        self.0.join(CLUSTERS)
    }

    /// The state folder of another cluster, by its name in [`StateDir::clusters`].
    pub fn of_cluster(&self, name: impl AsRef<Path>) -> StateDir {
        StateDir(self.clusters().join(name))
    }

    /// Whether this is the state folder of another cluster.
    pub fn is_of_another_cluster(&self) -> bool {
        self.0.parent().is_some_and(|parent| parent.ends_with(CLUSTERS))
    }

    /// The main state folder of the node. The agent listens there.
    pub fn of_node(&self) -> StateDir {
        let parent = self.0.parent().and_then(Path::parent);
        match parent.filter(|_| self.is_of_another_cluster()) {
            Some(parent) => StateDir::new(parent),
            None => self.clone(),
        }
    }

    /// The folder of [`crate::ledger`].
    pub fn ledger(&self) -> PathBuf {
        self.0.join("ledger")
    }

    /// The folder of [`crate::imported`].
    pub fn imported(&self) -> PathBuf {
        self.0.join("imported")
    }

    /// The folder of [`crate::spool`].
    pub fn spool(&self) -> PathBuf {
        self.0.join("spool")
    }

    /// Removes half-written files that killed plugins and power cuts left.
    pub fn sweep(&self) {
        for folder in [self.path(), &self.ledger(), &self.spool()] {
            sweep::temporary(folder);
        }
        let up = Duration::from_nanos(kernel::boot_ns());
        let booted = SystemTime::now().checked_sub(up).unwrap_or(SystemTime::UNIX_EPOCH);
        sweep::begun(&self.ledger(), Kind::Ledger, booted);
    }

    /// Removes the links to ledger records that are gone.
    pub fn sweep_links(&self) {
        users::sweep(self);
    }

    /// The file in which `quorate-client` remembers the leader.
    pub fn leader_hint(&self) -> PathBuf {
        self.0.join("leader")
    }
}

#[cfg(test)]
mod tests {
    use super::StateDir;
    use std::fs::{self, File};
    use std::time::{Duration, SystemTime};

    /// A lock file that is removed while it is locked no longer keeps others out.
    #[test]
    fn sweeping_removes_unfinished_records_but_no_lock_files() {
        let folder = tempfile::tempdir().unwrap();
        let dir = StateDir::new(folder.path());
        let paths = ["agent.lock", "epoch.lock", "spool/.lock", "ledger/c1:eth0:net"];
        for path in paths.map(|path| dir.path().join(path)) {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            let hour_ago = SystemTime::now() - Duration::from_secs(3_600);
            File::create(path).unwrap().set_modified(hour_ago).unwrap();
        }
        dir.sweep();
        let left = paths.map(|path| dir.path().join(path).exists());
        assert_eq!(left, [true, true, true, false]);
    }
}
