//! Lists, confirms and releases this node's attachments in the cluster.

use quorate_client::CallError;
use quorate_proto::limits::{MAX_IMPORTS, MAX_VICTIMS};
use quorate_proto::v1;
use quorate_shim::reclaim::cluster::{self, Listed};
use quorate_shim::session::{EpochPolicy, Session, StampedError};

/// Lists all allocations of a node.
///
/// # Errors
/// If the cluster refuses or does not answer.
pub async fn list(session: &mut Session, node: &v1::Node) -> Result<Listed, CallError> {
    list_again(session, node, &mut Listed::default()).await
}

/// The same, but they are fetched only if they differ from the `last` ones, which they then replace.
///
/// # Errors
/// If the cluster refuses or does not answer.
pub async fn list_again(
    session: &mut Session,
    node: &v1::Node,
    last: &mut Listed,
) -> Result<Listed, CallError> {
    let deadline = session.deadline;
    let listed = cluster::list(session, node, "", last, deadline).await?;
    last.clone_from(&listed);
    if !listed.is_complete {
        tracing::error!(
            allocations = listed.allocations.len(),
            "this node holds more attachments than a node can have. The rest is ignored"
        );
    }
    Ok(listed)
}

/// Completes imported allocations of the session's node.
///
/// # Errors
/// If the cluster refuses or does not answer. Some may have been confirmed before the error.
pub async fn confirm(
    session: &mut Session,
    confirmations: &[v1::Confirmation],
) -> Result<(), StampedError> {
    for chunk in confirmations.chunks(MAX_IMPORTS) {
        let request = v1::ConfirmImportsRequest {
            node: Some(session.node.identity()),
            machine_id: session.node.machine_id.clone(),
            boot_id: session.boot_id.clone(),
            confirmations: chunk.to_vec(),
            ..v1::ConfirmImportsRequest::default()
        };
        let response = session
            .stamped(EpochPolicy::Required, session.deadline, async |client, stamp, left| {
                let request = v1::ConfirmImportsRequest { stamp: Some(stamp), ..request.clone() };
                client.confirm_imports(request, left).await
            })
            .await?;
        tracing::info!(attachments = response.allocations.len(), "confirmed imported addresses");
    }
    Ok(())
}

/// Releases attachments of a node, each only if its revision has not changed. Returns the released
/// ones.
///
/// # Errors
/// If the cluster refuses or does not answer. Some attachments may have been released before the
/// error.
pub async fn collect(
    session: &mut Session,
    node: &v1::Node,
    victims: &[v1::Victim],
) -> Result<Vec<v1::Attachment>, StampedError> {
    let deadline = session.deadline;
    let mut released = Vec::new();
    for chunk in victims.chunks(MAX_VICTIMS) {
        released.extend(cluster::collect(session, node, chunk, deadline).await?);
    }
    Ok(released)
}
