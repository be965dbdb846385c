//! Lists the attachments of a node in the cluster, and releases those of containers that are gone.

use quorate_client::CallError;
use quorate_proto::v1;

use crate::clock::Instant;
use crate::session::{EpochPolicy, Session, StampedError};

/// Most pages that are read for one node, with 1,000 attachments each. More cannot belong to one node.
const MAX_PAGES: usize = 100;

/// The attachments of a node.
#[derive(Clone, Debug, Default)]
pub struct Listed {
    /// The allocations, in the order of their attachments.
    pub allocations: Vec<v1::Allocation>,
    /// False if there were too many to read all.
    pub is_complete: bool,
    /// Header of the first page.
    pub header: v1::Header,
    /// The handovers at the time of the first page.
    pub handovers: Vec<v1::Handover>,
    /// Whether the cluster was recovering then.
    pub is_recovering: bool,
    /// The cluster's fingerprint of the allocations; may be empty.
    pub fingerprint: Vec<u8>,
}

/// Lists the attachments of a node in one network, or in all if `network` is empty. The cluster
/// does not send them again if they are those of the `known` list.
///
/// # Errors
/// If the cluster does not answer or refuses.
pub async fn list(
    session: &mut Session,
    node: &v1::Node,
    network: &str,
    known: &Listed,
    deadline: Instant,
) -> Result<Listed, CallError> {
    let mut request = v1::ListAttachmentsRequest {
        node: Some(node.clone()),
        network: network.to_owned(),
        known: known.fingerprint.clone(),
        ..v1::ListAttachmentsRequest::default()
    };
    let mut listed = Listed::default();
    for _page in 0..MAX_PAGES {
        let page = session
            .call(deadline, async |client, left| {
                client.list_attachments(request.clone(), left).await
            })
            .await?;
        if request.page_token.is_empty() {
            listed.header = page.header.unwrap_or_default();
            listed.handovers = page.handovers;
            listed.is_recovering = page.recovering;
            listed.fingerprint = page.fingerprint;
        }
        listed.allocations.extend(if page.unchanged {
            known.allocations.clone()
        } else {
            page.allocations
        });
        if page.next_page_token.is_empty() {
            listed.is_complete = true;
            break;
        }
        request.page_token = page.next_page_token;
    }
    Ok(listed)
}

/// Releases attachments of a node, at most [`quorate_proto::limits::MAX_VICTIMS`]. Those that have
/// changed since they were listed are kept. Returns the released ones.
///
/// # Errors
/// If the cluster does not answer or refuses.
pub async fn collect(
    session: &mut Session,
    node: &v1::Node,
    victims: &[v1::Victim],
    deadline: Instant,
) -> Result<Vec<v1::Attachment>, StampedError> {
    let request = v1::CollectRequest {
        caller: None,
        node: Some(node.clone()),
        stamp: None,
        machine_id: session.node.machine_id.clone(),
        victims: victims.to_vec(),
        boot_id: session.boot_id.clone(),
    };
    let response = session
        .stamped(EpochPolicy::Required, deadline, async |client, stamp, left| {
            let request = v1::CollectRequest { stamp: Some(stamp), ..request.clone() };
            client.collect(request, left).await
        })
        .await?;
    Ok(response.released)
}
