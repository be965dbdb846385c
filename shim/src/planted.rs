//! A deliberate bug that the fault tests must find: the plugin prints an address although the cluster did not answer.
//! Only builds with the feature `planted-bugs` contain it, and a release build with that feature does not compile.

use quorate_client::{CallError, Effect};
use quorate_proto::v1;

use crate::attachment::Attachment;

#[cfg(not(debug_assertions))]
compile_error!("the feature `planted-bugs` is for tests: no release has it");

/// An invented answer, if the bug is turned on and the cluster has not refused.
pub(crate) fn address_on_timeout(
    error: &CallError,
    attachment: &Attachment,
) -> Option<v1::AllocateResponse> {
    let is_on = std::env::var("QUORATE_PLANTED_BUG").is_ok_and(|bug| bug == "address-on-timeout");
    if !is_on || error.effect == Effect::Refused {
        return None;
    }
    let [.., low] = crc32fast::hash(attachment.container_id.as_bytes()).to_be_bytes();
    let address = v1::Address { cidr: format!("10.0.0.{}/16", low.max(1)), ..Default::default() };
    let allocation = v1::Allocation { addresses: vec![address], ..Default::default() };
    Some(v1::AllocateResponse { allocation: Some(allocation), fresh: true, ..Default::default() })
}
