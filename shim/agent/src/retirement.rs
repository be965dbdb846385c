//! The file `retired` in the state folder: this machine was retired, or another one has enrolled
//! under its name.
//!
//! A recovery waits for one report of each node name. If the cluster has lost the retirement, this
//! machine's report would count for its successor, whose addresses could then be assigned again.
//!
//! The file has the incarnation that knew of the retirement. If that one no longer refuses the
//! machine, an operator has accepted it. For a replaced certificate, the file is empty, and stays
//! so until the node's own certificate works outside a recovery: the shared one works for a replaced
//! machine too.

use std::io;

use quorate_client::{CallError, Reason};
use quorate_proto::limits::MAX_NAME_BYTES;
use quorate_proto::v1;
use quorate_shim::durable;
use quorate_shim::session::Session;
use quorate_shim::statedir::StateDir;
use quorate_text::bounded;

const FILE: &str = "retired";
/// The content for a replaced certificate.
const REPLACED: &str = "";

/// True unless the file is certainly missing.
pub(crate) fn is_marked(dir: &StateDir) -> bool {
    dir.path().join(FILE).try_exists().unwrap_or(true)
}

/// Handles the first answer to a report. True if the report must not count for the node's name.
pub(crate) fn on_answer(session: &Session, answer: &v1::ReportResponse) -> bool {
    let dir = &session.dir;
    let incarnation = answer.header.as_ref().map_or("", |header| &header.incarnation);
    match answer.retired {
        Some(true) => mark(dir, incarnation),
        Some(false) if is_marked_by(dir, REPLACED) && !session.node.is_enrolled() => return true,
        Some(false) if is_marked(dir) => {
            log_failure(durable::remove(&dir.path().join(FILE)).map(drop))
        }
        None if is_marked(dir) && !is_marked_by(dir, incarnation) => {
            tracing::warn!(
                "this machine was retired or replaced, so a recovery waits for its successor. If no other machine has \
                 this node's name, run `quoratectl recovery skip-node`"
            );
            return true;
        }
        _ => {}
    }
    answer.retired == Some(true)
}

/// Handles a refused check of the node's newest certificate. Only that shows a successor: during
/// any other call, this agent itself may have got a new one.
pub(crate) fn on_refused_certificate(dir: &StateDir, error: &CallError) {
    if error.metadata.get("certificate").is_some_and(|why| why == "replaced") {
        mark(dir, REPLACED);
    } else {
        on_refusal(dir, error);
    }
}

/// Handles a refused report.
pub(crate) fn on_refusal(dir: &StateDir, error: &CallError) {
    if error.reason == Some(Reason::NodeRetired)
        && let Some(incarnation) = error.metadata.get("incarnation")
    {
        mark(dir, incarnation);
    }
}

fn is_marked_by(dir: &StateDir, incarnation: &str) -> bool {
    bounded::read(&dir.path().join(FILE), MAX_NAME_BYTES)
        .is_ok_and(|found| found == incarnation.as_bytes())
}

fn mark(dir: &StateDir, incarnation: &str) {
    if !is_marked_by(dir, incarnation) && !is_marked_by(dir, REPLACED) {
        log_failure(durable::write_bytes(dir.path(), FILE.as_ref(), incarnation.as_bytes()));
    }
}

/// The next answer of the cluster repeats the change.
fn log_failure(changed: io::Result<()>) {
    if let Err(error) = changed {
        tracing::warn!(%error, "cannot change the file `{FILE}` in the state folder");
    }
}
