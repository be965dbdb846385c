//! How plugin and agent handle a boot clock that went back, as after a return to a snapshot of the machine. The model
//! of `shim/src/rewind.rs`.

use quorate_proto::reason::Reason;
use quorate_proto::v1;
use quorate_proto::v1::ipam_client::IpamClient;

use super::call::{self, CallError};
use super::node::Node;
use super::plugin::{MOST_RAISES, to_wire};
use crate::event::{Attachment, Moment, Stamp};

/// Does this refusal of an ADD prove that the boot clock went back? Sometimes the cluster must be asked for more; an
/// error if it does not answer.
pub(super) async fn clock_went_back(
    node: &Node,
    refused: &CallError,
    (attachment, stamp): (&Attachment, Stamp),
    deadline: Moment,
) -> Result<bool, CallError> {
    let text = |key: &str| refused.metadata.get(key).cloned().unwrap_or_default();
    match refused.reason {
        Some(Reason::Fenced) => {
            let fence = text("fence");
            let ns = fence.split_once(':').and_then(|(_epoch, ns)| ns.parse().ok());
            Ok(ns.is_some_and(|ns: u64| ns > node.boot_ns()))
        }
        Some(Reason::Superseded) => {
            let newer = Attachment { container: text("container_id"), ..attachment.clone() };
            let request =
                v1::GetAttachmentRequest { caller: None, attachment: Some(to_wire(&newer)) };
            let answer = call::call(node, request, deadline, IpamClient::get_attachment).await?;
            // It was released meanwhile. If the agent did that because of the clock, it has raised the epoch.
            let Some(newer) = answer.allocation else {
                return Ok(node.stamp(stamp.ns).epoch > stamp.epoch);
            };
            let latest = newer.latest.unwrap_or_default();
            Ok(newer.boot_id == node.boot_id() && latest.boot_ns > node.boot_ns())
        }
        _ => Ok(false),
    }
}

/// Starts an epoch that is newer than any that the cluster has seen of this boot. An error if the cluster does not
/// answer.
pub(super) async fn start_over(node: &Node, deadline: Moment) -> Result<(), CallError> {
    let (boot_id, ns) = (node.boot_id(), node.boot_ns());
    let before = node.stamp(ns).epoch;
    let mut raises = 0;
    loop {
        // Releases nothing. The unique boot id makes the cluster compare the epoch instead of the boot clock.
        let request = v1::CollectRequest {
            node: Some(node.identity()),
            stamp: Some(node.stamp(ns).into()),
            machine_id: node.machine_id(),
            boot_id: format!("{boot_id}-put-back-{before}"),
            ..v1::CollectRequest::default()
        };
        let answer = call::call(node, request, deadline, IpamClient::collect).await;
        let Err(failed) = answer else { return Ok(()) };
        let Some(highest) = failed.stale_epoch().filter(|_| raises < MOST_RAISES) else {
            return Err(failed);
        };
        node.raise_epoch(highest);
        raises += 1;
    }
}
