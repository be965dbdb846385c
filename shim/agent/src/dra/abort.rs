//! Aborts an ADD whose answer DRANET does not get. DRANET never releases what it has not recorded.
//!
//! An abort releases only what exactly this ADD has made. A DEL could also release an address in use whose record is lost.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use quorate_shim::attachment::{Attachment, Stamp};
use quorate_shim::ledger::{self, End};
use quorate_shim::spool::{self, Entry, PendingCall};
use quorate_shim::statedir::StateDir;
use quorate_shim::{epoch, kernel};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::request::Preparation;
use crate::agent::Agent;

/// How long a call waits for the disk here.
const DISK_TIME: Duration = Duration::from_millis(200);

/// The attachment of a request, if the ledger is known to have no record of it. The run that delivers an abort fills in the node.
pub(super) async fn new_attachment(dir: &StateDir, request: &Preparation) -> Option<Attachment> {
    let attachment = Attachment {
        network: request.profile.clone(),
        container_id: request.device.claim_uid.clone(),
        ifname: request.device.ifname.clone(),
        ..Attachment::default()
    };
    let path = dir.ledger().join(attachment.file_name());
    let record = timeout(DISK_TIME, spawn_blocking(move || ledger::read(&path))).await;
    matches!(record, Ok(Ok(Ok(None)))).then_some(attachment)
}

/// Spools the abort of the ADD that began at `boot_ns`. A slow disk may finish that later, since it affects no later ADD.
pub(super) async fn run(agent: &Arc<Agent>, attachment: Attachment, boot_ns: u64) {
    let agent = Arc::clone(agent);
    let writing = spawn_blocking(move || match write(&agent.dir, &attachment, boot_ns) {
        Ok(()) => agent.spooled.notify_one(),
        Err(error) => tracing::error!(
            %error,
            ?attachment,
            "cannot spool the abort of an ADD; `quoratectl leaks` shows if its addresses stay"
        ),
    });
    drop(timeout(DISK_TIME, writing).await);
}

fn write(dir: &StateDir, attachment: &Attachment, boot_ns: u64) -> Result<(), Box<dyn Error>> {
    let boot_id = kernel::boot_id()?;
    let stamp = Stamp { epoch: epoch::current(dir, &boot_id, DISK_TIME)?, boot_ns };
    // The record goes first: see `ledger::Record::must_go_before_release`.
    ledger::forget(dir, &End { attachment, stamp, boot_id: &boot_id, released: &[] }, &boot_id)?;
    let (call, attachment) = (PendingCall::Abort, attachment.clone());
    spool::put(dir, &Entry { call, attachment, stamp, boot_id, previous: Vec::new() })?;
    Ok(())
}
