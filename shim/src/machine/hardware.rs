//! Detects a copy of a node's disk that has kept the machine id. The file `hardware` in the state folder names the hardware on
//! which the agent first ran with that id.
//!
//! Such a copy gets addresses, since the disk may just have moved. But it releases nothing of other boots, which may still run on
//! the original.

use std::io;
use std::path::Path;

use quorate_proto::limits::MAX_NAME_BYTES;
use quorate_text::bounded;
use serde::{Deserialize, Serialize};

use crate::attachment::Attachment;
use crate::durable::{self, Kind};
use crate::statedir::StateDir;
use crate::{host, kernel, ledger};

const FILE: &str = "hardware";
const ID: &str = "/sys/class/dmi/id/product_uuid";

/// The content of the file.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Hardware {
    id: String,
    machine_id: String,
}

/// The id that the firmware gives this machine, if it has one.
fn id() -> Option<String> {
    if let Some(host) = host::simulated() {
        return Some(host.hardware_id());
    }
    let bytes = bounded::read(Path::new(ID), MAX_NAME_BYTES).ok()?;
    // Kernels differ in the case of its letters.
    Some(String::from_utf8_lossy(&bytes).trim().to_lowercase()).filter(|id| !id.is_empty())
}

fn read(dir: &StateDir) -> Option<Hardware> {
    durable::read_single(dir.of_node().path(), FILE, Kind::Hardware).ok()?
}

/// Records this hardware, unless the file has some for this machine id.
///
/// # Errors
/// If the file cannot be written.
pub fn record(dir: &StateDir, machine_id: &str) -> io::Result<()> {
    if read(dir).is_some_and(|known| known.machine_id == machine_id) {
        return Ok(());
    }
    let Some(id) = id() else { return Ok(()) };
    durable::write_single(
        dir.path(),
        FILE,
        Kind::Hardware,
        &Hardware { id, machine_id: machine_id.to_owned() },
    )
}

/// Whether the state folder has come from other hardware. False if that is unknown.
pub fn has_changed(dir: &StateDir) -> bool {
    read(dir).is_some_and(|then| id().is_some_and(|now| now != then.id))
}

/// Whether an attachment may still run on the original of this disk: the hardware has changed, and it is not from this boot.
pub fn may_run_on_original(dir: &StateDir, attachment: &Attachment) -> bool {
    let record = ledger::read(&dir.ledger().join(attachment.file_name())).ok().flatten();
    let is_of_this_boot =
        record.is_some_and(|it| kernel::boot_id().is_ok_and(|id| id == it.boot_id));
    !is_of_this_boot && has_changed(dir)
}
