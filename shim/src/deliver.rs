//! Delivers spooled calls to the cluster, within a limit of entries and time. If another run is already delivering,
//! this one does not wait for it.

use std::fs::File;
use std::io;
use std::time::Duration;

use quorate_bugs::planted;
use quorate_client::{CallError, Effect};
use quorate_proto::reason::Reason;
use quorate_proto::v1;
use tonic::Code;

use crate::attachment::Attachment;
use crate::clock::Instant;
use crate::durable::ReadError;
use crate::ledger::End;
use crate::lock;
use crate::session::{Reached, Session, reached};
use crate::spool::{self, Entry, PendingCall};

/// How much one run delivers.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Most entries.
    pub entries: usize,
    /// Most time; less if the deadline of the whole run is nearer.
    pub time: Duration,
}

/// Refused entries after which a run stops: the cluster may refuse all of them.
const MAX_REFUSED: usize = 256;

/// Time limit of one entry, so that one which no replica can answer leaves time for the next.
const EACH: Duration = Duration::from_secs(3);
/// Unanswered entries in a row after which the cluster counts as unreachable.
const MAX_UNANSWERED: usize = 3;

/// The result of a delivery.
#[derive(Debug, Default)]
pub struct Delivered {
    /// Entries that were removed: delivered, or no longer needed.
    pub done: usize,
    /// Entries that can never be delivered, by name, and why. They are renamed for an operator to look at.
    pub set_aside: Vec<(String, String)>,
    /// Entries that remain for a later run.
    pub kept: usize,
    /// How many of those only a newer release can read.
    pub newer: usize,
    /// Whether this run held the delivery lock.
    pub is_alone: bool,
    /// Why the delivery ended before every entry was tried.
    pub stopped: Option<Stopped>,
}

/// See [`Delivered::stopped`].
#[derive(Debug, thiserror::Error)]
pub enum Stopped {
    /// Another run holds the lock; its process id, if known.
    #[error("another run is already delivering the spool")]
    Busy(Option<u32>),
    /// See [`crate::breaker`].
    #[error("the cluster was unreachable a moment ago")]
    Breaker,
    /// The folder cannot be read.
    #[error("cannot list the spool: {0}")]
    Unlisted(#[source] io::Error),
    /// The lock file cannot be opened.
    #[error("cannot lock the spool: {0}")]
    Unlockable(#[source] io::Error),
    /// There was no time left.
    #[error("no time left in this run")]
    Time,
    /// The cluster refused an entry, and would refuse the next ones too.
    #[error(transparent)]
    Refused(CallError),
}

/// Delivers the entries of one attachment before its ADD. At least half of the remaining time is left for the ADD
/// itself.
pub async fn for_attachment(
    session: &mut Session,
    attachment: &Attachment,
    bounds: Bounds,
) -> Delivered {
    let bounds = Bounds { time: bounds.time.min(session.left() / 2), ..bounds };
    logged(run(session, Some(attachment), bounds, Lock::Required).await)
}

/// Delivers the entries of a claim before its ADD, despite the breaker and the lock. Unlike a sandbox, a claim keeps its id
/// from one attempt and one pod to the next. An ADD that came first would get the addresses that these entries release.
///
/// # Errors
/// If the cluster does not answer one of them. One that it refuses does not keep the pod from starting.
pub async fn for_claim(
    session: &mut Session,
    attachment: &Attachment,
    deadline: Instant,
) -> Result<(), CallError> {
    planted!(OvertakesAbort => return Ok(()));
    let (names, _) = spool::first(spool::pending(&session.dir).unwrap_or_default(), attachment);
    let mut delivered = Delivered { kept: names.len(), ..Delivered::default() };
    for name in &names {
        if let Err(error) = attempt(&mut delivered, session, name, deadline).await
            && error.effect != Effect::Refused
        {
            session.record_failure(&error);
            return Err(error);
        }
    }
    Ok(())
}

/// Delivers all entries, oldest first.
pub async fn all(session: &mut Session, bounds: Bounds) -> Delivered {
    logged(run(session, None, bounds, Lock::Required).await)
}

/// Like [`all`], but without the lock. For use when another run has held it for longer than any run takes: that
/// process may be frozen.
pub async fn despite_lock(session: &mut Session, bounds: Bounds) -> Delivered {
    logged(run(session, None, bounds, Lock::Ignored).await)
}

/// Whether a run may deliver without the lock.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lock {
    Required,
    Ignored,
}

fn logged(delivered: Delivered) -> Delivered {
    if delivered.newer > 0 {
        tracing::warn!(
            entries = delivered.newer,
            "a newer release of Quorate spooled these calls, and this one cannot read them. They are delivered when \
             that release runs on this node again"
        );
    }
    match &delivered.stopped {
        None | Some(Stopped::Busy(_) | Stopped::Breaker | Stopped::Time) => {}
        Some(stopped) => {
            tracing::warn!(%stopped, kept = delivered.kept, "some spooled releases could not be delivered")
        }
    }
    delivered
}

async fn run(
    session: &mut Session,
    only: Option<&Attachment>,
    bounds: Bounds,
    lock: Lock,
) -> Delivered {
    let deadline = session.deadline.min(Instant::now() + bounds.time);
    let mut delivered = Delivered::default();
    let mut names = match spool::pending(&session.dir) {
        Ok(names) => names,
        Err(error) => return Delivered { stopped: Some(Stopped::Unlisted(error)), ..delivered },
    };
    if let Some(attachment) = only {
        (names, _) = spool::first(names, attachment);
    }
    delivered.kept = names.len();
    if names.is_empty() {
        return delivered;
    }
    // Held until the file is dropped.
    let held = match take_lock(session, deadline, lock) {
        Ok(held) => held,
        Err(stopped) => return Delivered { stopped: Some(stopped), ..delivered },
    };
    delivered.is_alone = held.is_some();
    session.dir.sweep();
    let (mut refused, mut unanswered) = (0, 0);
    for (position, name) in names.iter().enumerate() {
        // Entries of a newer release stay at the front, and must not use up the limit of every run.
        if position - delivered.newer >= bounds.entries {
            break;
        }
        if Instant::now() >= deadline {
            delivered.stopped = Some(Stopped::Time);
            break;
        }
        let deadline = deadline.min(Instant::now() + EACH);
        let Err(error) = attempt(&mut delivered, session, name, deadline).await else {
            unanswered = 0;
            continue;
        };
        refused += 1;
        unanswered = if error.reason.is_none() { unanswered + 1 } else { 0 };
        if refused >= MAX_REFUSED || unanswered >= MAX_UNANSWERED || !is_about_one_entry(&error) {
            delivered.stopped = Some(Stopped::Refused(error));
            break;
        }
    }
    delivered
}

/// Reads and sends one entry. Fails if it has to be sent again.
async fn attempt(
    delivered: &mut Delivered,
    session: &mut Session,
    name: &str,
    deadline: Instant,
) -> Result<(), CallError> {
    let Some(entry) = read(delivered, session, name) else { return Ok(()) };
    let mut sent = send(session, entry.clone(), deadline).await;
    // An enrolled node cannot act under an earlier name, so `node retire` has to end what that name holds. But the agent may have
    // reported the attachment under the present one.
    let present =
        Entry { attachment: entry.attachment.clone().on(session.node.identity()), ..entry.clone() };
    if present.attachment != entry.attachment
        && sent.as_ref().is_err_and(|it| it.reason == Some(Reason::PermissionDenied))
    {
        sent = send(session, present, deadline).await;
    }
    match sent.map_err(|error| (after_failure(&error), error)) {
        Ok(()) | Err((AfterFailure::Done, _)) => done(delivered, session, name),
        Err((AfterFailure::SetAside, error)) => set_aside(delivered, session, name, &error),
        Err((AfterFailure::Retry, error)) => return Err(error),
    }
    Ok(())
}

/// Whether the next entries may succeed although this one failed.
fn is_about_one_entry(error: &CallError) -> bool {
    match error.reason {
        None => error.code != Code::ResourceExhausted,
        Some(Reason::PermissionDenied) => true,
        Some(_) => reached(error) == Reached::Majority,
    }
}

/// Takes the lock that plugins and the agent share. It only saves work: every pending call may be repeated, and a
/// late one does not affect a newer attachment.
fn take_lock(session: &Session, deadline: Instant, lock: Lock) -> Result<Option<File>, Stopped> {
    if session.breaker.is_open() {
        return Err(Stopped::Breaker);
    }
    if Instant::now() >= deadline {
        return Err(Stopped::Time);
    }
    let path = session.dir.spool().join(".lock");
    match lock::take(&path, Duration::ZERO) {
        Ok(None) if lock == Lock::Required => Err(Stopped::Busy(lock::holder(&path))),
        Ok(lock) => Ok(lock),
        Err(error) => Err(Stopped::Unlockable(error)),
    }
}

/// Reads an entry, or else decides what becomes of it.
fn read(delivered: &mut Delivered, session: &Session, name: &str) -> Option<Entry> {
    match spool::read(&session.dir, name) {
        Ok(Some(entry)) => return Some(entry),
        Ok(None) => delivered.kept -= 1,
        Err(ReadError::Newer(_)) => delivered.newer += 1,
        Err(ReadError::Io(error)) if error.kind() != io::ErrorKind::IsADirectory => {
            tracing::warn!(name, %error, "cannot read a spool entry; trying again later");
        }
        Err(error @ (ReadError::Io(_) | ReadError::Damage(_))) => {
            set_aside(delivered, session, name, &error);
        }
    }
    None
}

fn done(delivered: &mut Delivered, session: &Session, name: &str) {
    spool::remove(&session.dir, name);
    delivered.done += 1;
    delivered.kept -= 1;
}

fn set_aside(
    delivered: &mut Delivered,
    session: &Session,
    name: &str,
    reason: &dyn std::fmt::Display,
) {
    spool::set_aside(&session.dir, name, reason);
    delivered.set_aside.push((name.to_owned(), reason.to_string()));
    delivered.kept -= 1;
}

/// Sends one entry. If it may be the first call of this boot, it is not marked as spooled: were the node's epoch file
/// lost, the cluster would attribute a spooled call to an earlier boot and ignore it.
async fn send(session: &mut Session, entry: Entry, deadline: Instant) -> Result<(), CallError> {
    let owner = if entry.attachment.node.is_empty() {
        entry.attachment.on(session.node.identity())
    } else {
        entry.attachment
    };
    let attachment = Some(owner.to_wire());
    let first = entry.boot_id == session.boot_id && !session.boot_is_known;
    let (boot_id, spooled, stamp) = (entry.boot_id.clone(), !first, None);
    let released = match entry.call {
        PendingCall::Release => {
            let previous = entry.previous;
            let request = v1::ReleaseRequest {
                caller: None,
                attachment,
                stamp,
                spooled,
                boot_id,
                previous,
                was_alone: false,
            };
            session
                .deliver_spooled(entry.stamp, first, deadline, async |client, stamp, left| {
                    let request = v1::ReleaseRequest { stamp: Some(stamp), ..request.clone() };
                    client.release(request, left).await
                })
                .await?
                .released
        }
        PendingCall::Abort => {
            let request =
                v1::AbortRequest { attachment, stamp, spooled, boot_id, ..Default::default() };
            session
                .deliver_spooled(entry.stamp, first, deadline, async |client, stamp, left| {
                    let request = v1::AbortRequest { stamp: Some(stamp), ..request.clone() };
                    client.abort(request, left).await
                })
                .await?
                .released
        }
    };
    tracing::info!(errand = ?entry.call, attachment = ?owner, addresses = ?released, "delivered");
    // The run that spooled the call removed its own ledger record. One is left if the network was renamed since, or
    // if that run was killed first.
    if !released.is_empty() {
        let (stamp, boot_id) = (entry.stamp, entry.boot_id.as_str());
        session.forget(&End { attachment: &owner, stamp, boot_id, released: &released });
    }
    Ok(())
}

/// What to do with an entry whose delivery failed.
enum AfterFailure {
    /// Remove it: there is nothing left to do.
    Done,
    /// Set it aside: the cluster will never accept it.
    SetAside,
    /// Keep it for a later run.
    Retry,
}

fn after_failure(error: &CallError) -> AfterFailure {
    let Some(reason) = error.reason else { return AfterFailure::Retry };
    match reason {
        // The attachment was already ended by this call or a newer one.
        Reason::Fenced | Reason::Superseded => AfterFailure::Done,
        // The service cannot have an allocation under an invalid name.
        Reason::InvalidArgument => AfterFailure::SetAside,
        // The agent has not pinned the new incarnation yet. The release is still due there.
        Reason::WrongIncarnation => AfterFailure::Retry,
        // An operator will replace the certificate, and the release is still due then.
        Reason::PermissionDenied => AfterFailure::Retry,
        // The first call of a boot was stale, and the epoch could not be raised.
        Reason::StaleEpoch => AfterFailure::Retry,
        Reason::NotInitialized
        | Reason::NoLeader
        | Reason::Overloaded
        | Reason::DeadlineBeforeProposal
        | Reason::ShuttingDown
        | Reason::NoMajority
        | Reason::WrongReplica
        | Reason::DiskFull
        | Reason::VersionUnsupported
        | Reason::StorageFailed => AfterFailure::Retry,
        // No release or abort gets these answers, so an operator should look at it.
        Reason::PoolExhausted
        | Reason::PoolNotFound
        | Reason::PoolExists
        | Reason::PoolInUse
        | Reason::RevisionMismatch
        | Reason::AddressTaken
        | Reason::AddressIsGateway
        | Reason::AddressOutsidePools
        | Reason::NodeRetired
        | Reason::Recovering
        | Reason::NodesSilent
        | Reason::ReservationExists
        | Reason::LogTrimmed
        | Reason::ReservationNotFound
        | Reason::GatewayInUse
        | Reason::MemberNotFound
        | Reason::WouldLoseMajority
        | Reason::MembersChanging
        | Reason::AlreadyInitialized => AfterFailure::SetAside,
    }
}
