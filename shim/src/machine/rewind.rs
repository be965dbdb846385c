//! Handles a boot clock that went back, because the virtual machine was restored from a snapshot with memory.
//!
//! The cluster has seen later stamps of this boot, so it refuses every new ADD as outdated until the uptime has
//! caught up. A stamp of this boot that lies in the future proves this case. An ADD that really is late, because its
//! DEL came first, meets a fence in the past.
//!
//! The node then acts as if it had booted twice. It sends one request with an invented boot id, and the next one with
//! its own again, which gives it a higher epoch. All later stamps are newer than those from before the restore.
//! Running containers keep their addresses and their boot id.

use quorate_client::CallError;
use quorate_proto::reason::Reason;
use quorate_proto::v1;

use crate::attachment::Attachment;
use crate::clock::Instant;
use crate::kernel;
use crate::machine::epoch;
use crate::session::{EpochPolicy, Session, StampedError};

/// Whether this refusal of an ADD proves that the boot clock went back.
///
/// # Errors
/// If the cluster has to be asked for the proof, and does not answer.
pub async fn is_proved(
    session: &mut Session,
    refusal: &CallError,
    attachment: &Attachment,
    deadline: Instant,
) -> Result<bool, CallError> {
    match refusal.reason {
        Some(Reason::Fenced) => Ok(fence_ns(refusal).is_some_and(is_ahead)),
        Some(Reason::Superseded) => {
            let Some(container_id) = refusal.metadata.get("container_id") else { return Ok(false) };
            let newer = Attachment { container_id: container_id.clone(), ..attachment.clone() };
            // The agent may have noticed the clock too, and released the attachments from before the restore.
            Ok(match session.held(&newer, deadline).await? {
                Some(held) => is_from_the_future(session, &held),
                None => is_begun_elsewhere(session),
            })
        }
        _ => Ok(false),
    }
}

/// Whether the cluster has a stamp for this attachment that lies in the future of this boot. A DEL releases nothing
/// then.
pub async fn has_future_stamp(
    session: &mut Session,
    attachment: &Attachment,
    deadline: Instant,
) -> bool {
    let held = session.held(attachment, deadline).await;
    held.ok().flatten().is_some_and(|held| is_from_the_future(session, &held))
}

fn is_from_the_future(session: &Session, held: &v1::Allocation) -> bool {
    held.boot_id == session.boot_id
        && held.latest.as_ref().is_some_and(|latest| is_ahead(latest.boot_ns))
}

/// The time in a fence, which reads `EPOCH:BOOT_NS`.
fn fence_ns(refusal: &CallError) -> Option<u64> {
    let (_epoch, boot_ns) = refusal.metadata.get("fence")?.split_once(':')?;
    boot_ns.parse().ok()
}

/// Compares with the current time instead of the ADD's stamp, because a DEL may be newer than the ADD that it stops.
fn is_ahead(boot_ns: u64) -> bool {
    boot_ns > kernel::boot_ns()
}

/// Makes the stamps of this boot newer than all that the cluster has seen, unless another run has done so already.
///
/// # Errors
/// If the cluster does not answer, or the epoch cannot be kept.
pub async fn start_over(session: &mut Session, deadline: Instant) -> Result<(), StampedError> {
    if session.follow_epoch() {
        return Ok(());
    }
    let before = epoch_of(session)?;
    tracing::warn!(
        epoch = before,
        "this machine's boot clock went back (it was probably restored from a snapshot); starting a new epoch"
    );
    // This releases nothing. It only tells the cluster of the invented boot.
    let request = v1::CollectRequest {
        caller: None,
        node: Some(session.node.identity()),
        stamp: None,
        machine_id: session.node.machine_id.clone(),
        victims: Vec::new(),
        boot_id: format!("{}-put-back-{before}", session.boot_id),
    };
    session
        .stamped(EpochPolicy::Required, deadline, async |client, stamp, left| {
            let request = v1::CollectRequest { stamp: Some(stamp), ..request.clone() };
            client.collect(request, left).await
        })
        .await?;
    Ok(())
}

/// Whether another run has started a higher epoch in this boot.
fn is_begun_elsewhere(session: &mut Session) -> bool {
    let recorded = epoch::recorded(&session.dir).ok().flatten();
    let own = epoch_of(session).ok();
    recorded.is_some_and(|(epoch, boot_id)| boot_id == session.boot_id && Some(epoch) > own)
}

fn epoch_of(session: &mut Session) -> Result<u64, epoch::Error> {
    Ok(session.stamp(EpochPolicy::Required)?.epoch)
}
