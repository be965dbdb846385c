//! Aborts an ADD whose answer DRANET does not get. DRANET never releases what it has not recorded.
//!
//! An abort releases only what exactly this ADD has made. A DEL could also release an address in use whose record is lost.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use quorate_shim::attachment::{Attachment, Stamp};
use quorate_shim::clock::timeout;
use quorate_shim::kernel;
use quorate_shim::ledger::{self, End};
use quorate_shim::machine::epoch;
use quorate_shim::node::NodeFile;
use quorate_shim::spool::{self, Entry, PendingCall};
use quorate_shim::statedir::StateDir;

use super::request::Preparation;
use super::turns::Turn;
use crate::agent::Agent;
use crate::host;

/// How long a call waits for the disk here.
const DISK_TIME: Duration = Duration::from_millis(200);

/// Spools the abort of the ADD that began at `boot_ns`, unless an earlier one may have been answered. A slow disk keeps the
/// turn after the call has ended, since the next ADD must find the abort.
pub(super) async fn run(agent: &Arc<Agent>, request: &Preparation, boot_ns: u64, turn: Turn) {
    let agent = Arc::clone(agent);
    let attachment = Attachment {
        network: request.profile.clone(),
        container_id: request.device.claim_uid.clone(),
        ifname: request.device.ifname.clone(),
        ..Attachment::default()
    };
    let writing = host::blocking(move || {
        // Without a name, the run that delivers the abort fills in its own. That can be another one if the node is renamed.
        let node = NodeFile::read(agent.node_file()).map(|file| file.identity());
        let attachment = attachment.on(node.unwrap_or_default());
        match write(&agent.dir, &attachment, boot_ns) {
            Ok(()) => agent.spooled.notify_one(),
            Err(error) => tracing::error!(
                %error,
                ?attachment,
                "cannot spool the abort of an ADD; `quoratectl leaks` shows if its addresses stay"
            ),
        }
        drop(turn);
    });
    drop(timeout(DISK_TIME, writing).await);
}

fn write(dir: &StateDir, attachment: &Attachment, boot_ns: u64) -> Result<(), Box<dyn Error>> {
    let boot_id = kernel::boot_id()?;
    let stamp = Stamp { epoch: epoch::current(dir, &boot_id, DISK_TIME)?, boot_ns };
    // The record goes first: see `ledger::Record::must_go_before_release`.
    if ledger::forget_unanswered(dir, &End { attachment, stamp, boot_id: &boot_id, released: &[] })?
    {
        let (call, attachment) = (PendingCall::Abort, attachment.clone());
        spool::put(dir, &Entry { call, attachment, stamp, boot_id, previous: Vec::new() })?;
    }
    Ok(())
}
