//! The planted bug `AddressOnTimeout`.

use quorate_proto::v1;

use crate::attachment::Attachment;

/// An invented answer.
pub(crate) fn guess(attachment: &Attachment) -> v1::AllocateResponse {
    let [.., low] = crc32fast::hash(attachment.container_id.as_bytes()).to_be_bytes();
    let address = v1::Address { cidr: format!("10.0.0.{}/16", low.max(1)), ..Default::default() };
    let allocation = v1::Allocation { addresses: vec![address], ..Default::default() };
    v1::AllocateResponse { allocation: Some(allocation), fresh: true, ..Default::default() }
}
