//! The file `retired` in the state folder: this machine was retired, or another one has enrolled
//! under its name.
//!
//! A recovery waits for one report of each node name. If the cluster has lost the retirement, this
//! machine's report would count for its successor, whose addresses could then be assigned again.

use quorate_client::{CallError, Reason};
use quorate_shim::durable;
use quorate_shim::statedir::StateDir;

const FILE: &str = "retired";

/// True unless the file is certainly missing.
pub(crate) fn is_marked(dir: &StateDir) -> bool {
    dir.path().join(FILE).try_exists().unwrap_or(true)
}

/// Creates or removes the file. After a failure, the next answer of the cluster does that.
pub(crate) fn mark(dir: &StateDir, is_retired: bool) {
    let path = dir.path().join(FILE);
    let changed = match (is_marked(dir), is_retired) {
        (false, true) => durable::write_bytes(dir.path(), FILE.as_ref(), &[]),
        (true, false) => durable::remove(&path).map(drop),
        _ => return,
    };
    if let Err(error) = changed {
        tracing::warn!(path = %path.display(), %error, "cannot record whether this machine is retired");
    }
}

/// Handles a refused report. If a recovering cluster knows of the retirement, the file is not needed,
/// and would keep `quoratectl node accept` from having its effect.
pub(crate) fn on_refused_report(dir: &StateDir, error: &CallError) {
    if error.reason == Some(Reason::NodeRetired) {
        mark(dir, false);
    }
}
