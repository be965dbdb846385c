//! The commands about how long an address waits.

use std::fmt::Display;

use quorate_proto::limits::{MAX_LIST, MAX_NAME_BYTES};
use quorate_proto::v1;
use quorate_state::command::Command;
use quorate_state::types::AddressKey;

use super::parse::{self, Malformed};

/// Longest `CLUSTER/NAMESPACE/NAME`.
const MAX_IDENTITY_BYTES: usize = 3 * MAX_NAME_BYTES + 2;

pub(super) fn end_wait(request: &v1::ReleaseAddressRequest) -> Result<Command, Malformed> {
    Ok(Command::EndWait {
        place: AddressKey {
            space: parse::space("space", &request.space)?,
            address: parse::address("address", &request.address)?,
        },
        identity: parse::printable("waits_for", &request.waits_for, MAX_IDENTITY_BYTES)?,
    })
}

pub(super) fn set_workloads(request: &v1::SetWorkloadsRequest) -> Result<Command, Malformed> {
    let cluster = parse::name("cluster", &request.cluster)?;
    let whole = |field: &dyn Display, name: &String| {
        Ok(format!("{cluster}/{}", parse::printable(field, name, MAX_IDENTITY_BYTES)?))
    };
    Ok(Command::SetWorkloads {
        existing: parse::each("existing", &request.existing, MAX_LIST, whole)?,
        deleted: parse::each("deleted", &request.deleted, MAX_LIST, whole)?,
        deleted_at: parse::revision(&request.deleted_at).unwrap_or_default(),
    })
}
