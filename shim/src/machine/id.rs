//! The id that tells a machine from its clones.

use std::path::Path;

use quorate_proto::limits::MAX_NAME_BYTES;
use quorate_text::bounded;

use crate::host;

pub(crate) const MACHINE_ID: &str = "/etc/machine-id";

/// The id, if it identifies a machine: systemd writes `uninitialized` before there is one.
pub fn known(id: &str) -> Option<&str> {
    Some(id.trim()).filter(|id| !id.is_empty() && *id != "uninitialized")
}

/// The id of this machine, if it has a usable one.
pub fn read() -> Option<String> {
    if let Some(host) = host::simulated() {
        return Some(host.machine_id());
    }
    let bytes = bounded::read(Path::new(MACHINE_ID), MAX_NAME_BYTES).ok()?;
    known(&String::from_utf8_lossy(&bytes)).map(ToOwned::to_owned)
}

#[cfg(test)]
mod tests {
    use super::known;

    #[test]
    fn placeholder_ids_do_not_identify_a_machine() {
        assert_eq!(known(" 0123\n"), Some("0123"));
        assert_eq!([known(""), known(" \n"), known("uninitialized\n")], [None; 3]);
    }
}
