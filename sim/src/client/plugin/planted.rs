//! The planted bug `AddressOnTimeout`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::PluginProcess;
use crate::event::{Answer, Attachment, CallId, Revision};

/// Ends an ADD that has no answer with an invented address.
pub(super) fn guess(
    process: &PluginProcess,
    call: CallId,
    attachment: &Attachment,
) -> Option<BTreeSet<IpAddr>> {
    let last = attachment.container.bytes().fold(1u8, u8::wrapping_add);
    let address = IpAddr::from([10, 7, 0, last.max(1)]);
    let revision = Revision::default();
    process.end(call, Answer::Allocated { addresses: vec![address], revision, fresh: true });
    Some(BTreeSet::from([address]))
}
