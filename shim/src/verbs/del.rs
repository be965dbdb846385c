//! DEL: releases the addresses of an attachment.
//!
//! For a runtime it always succeeds. After an error some runtimes keep the sandbox and others forget it, and neither kind
//! is sure to retry in time. What cannot be delivered goes to the spool. Only the agent gets an error if that fails too.

use std::time::Duration;

use quorate_netconf::cni::{Code, Failure};
use quorate_netconf::config::prev_result;
use quorate_netconf::config::settings::DEL_BUDGET;
use quorate_proto::v1;

use super::Invocation;
use super::call_summary::CallSummary;
use crate::attachment::{Attachment, Stamp};
use crate::clock::Instant;
use crate::deliver::{self, Bounds};
use crate::ledger::{self, End};
use crate::machine::{self, Changed, epoch, hardware, rewind};
use crate::node::NodeFile;
use crate::reclaim::Keep;
use crate::session::{EpochPolicy, Session, StampedError};
use crate::spool::{self, Entry, PendingCall};
use crate::statedir::StateDir;
use crate::{breaker, clusters, failure, kernel};

/// How many other spooled calls a DEL delivers.
const DELIVERY: Bounds = Bounds { entries: 32, time: Duration::from_millis(500) };

pub(super) async fn run(
    invocation: &mut Invocation,
    summary: &mut CallSummary,
) -> Result<(), Failure> {
    let Err(error) = release_or_spool(invocation, summary).await else { return Ok(()) };
    if !invocation.env.is_from_agent() {
        tracing::error!(
            %error,
            "cannot release or spool this DEL; the node's agent will release its addresses later"
        );
        return Ok(());
    }
    let remedy = "check the node's disk; `quoratectl leaks` later shows if the addresses stay";
    let claim = &invocation.env.container_id;
    let details = format!(
        "the release of claim {claim} has reached neither the servers nor the spool: {error}"
    );
    Err(failure::of_node_call(Code::TryAgain, "SPOOL", remedy, &details))
}

/// Why a release that the cluster has not confirmed is not in the spool.
#[derive(Debug, thiserror::Error)]
enum NotSpooled {
    #[error(transparent)]
    Epoch(#[from] epoch::Error),
    #[error(transparent)]
    Spool(#[from] spool::Error),
}

async fn release_or_spool(
    invocation: &mut Invocation,
    summary: &mut CallSummary,
) -> Result<(), NotSpooled> {
    let previous = prev_result::for_del(&mut invocation.network.top);
    let invocation = &*invocation;
    let node = match NodeFile::read(&invocation.node_file()) {
        Ok(node) => node,
        Err(error) => {
            tracing::error!(
                %error,
                "cannot read the node file; spooling this DEL until there is one"
            );
            let dir = invocation.fallback_dir();
            if let Err(changed) = machine::check_without_node_file(&dir) {
                leave_alone(summary, dir, &changed);
                return Ok(());
            }
            let (own, servers) = (invocation.attachment(), &invocation.network.servers);
            let dir = clusters::folder_without_node_file(dir, &own, servers);
            let attachment = machine::name::owner_of(&dir, own, v1::Node::default(), "");
            if is_of_another(invocation, summary, &dir, &attachment)
                || is_of_original(summary, &dir, &attachment)
            {
                return Ok(());
            }
            summary.dir = Some(dir);
            return spool_without_session(invocation, summary, attachment, previous);
        }
    };
    let configured = invocation.network.del_timeout.or(node.del_timeout());
    let budget = configured.unwrap_or(DEL_BUDGET);
    if let Err(changed) = machine::check(&node, &invocation.node_file()) {
        leave_alone(summary, node.state(), &changed);
        return Ok(());
    }
    let attachment = invocation.attachment();
    let servers = clusters::holding(&node, &attachment, &invocation.network.servers);
    let dir = clusters::folder(&node, &servers).unwrap_or_else(|| node.state());
    clusters::record_servers(&dir, &servers);
    let attachment = machine::name::owner_of(&dir, attachment, node.identity(), &node.machine_id);
    if is_of_another(invocation, summary, &dir, &attachment)
        || is_of_original(summary, &dir, &attachment)
    {
        return Ok(());
    }
    let overridden = node.with(&servers, &invocation.node_file());
    let session = overridden.map_err(|error| error.to_string()).and_then(|node| {
        Session::open(node, invocation.context(budget)).map_err(|error| error.to_string())
    });
    match session {
        Ok(mut session) => {
            let outcome = release(&mut session, attachment, previous, summary).await;
            summary.add_session(&session);
            outcome
        }
        Err(error) => {
            tracing::error!(error, "cannot call the cluster; spooling this DEL");
            summary.dir = Some(dir);
            spool_without_session(invocation, summary, attachment, previous)
        }
    }
}

/// This machine is a copy, and the original one still uses the addresses.
fn leave_alone(summary: &mut CallSummary, dir: StateDir, changed: &Changed) {
    tracing::error!(%changed, "not releasing any addresses. To fix this, {}", Changed::REMEDY);
    summary.dir = Some(dir);
    summary.degraded_reason = Changed::REASON;
}

/// Whether this disk has come from other hardware, and the attachment is not from this boot. It may still run there.
fn is_of_original(summary: &mut CallSummary, dir: &StateDir, attachment: &Attachment) -> bool {
    if !hardware::may_run_on_original(dir, attachment) {
        return false;
    }
    tracing::warn!("not releasing any addresses: {}", Keep::OtherHardware.text());
    summary.dir = Some(dir.clone());
    summary.degraded_reason = Changed::REASON;
    true
}

/// Whether this DEL is for a second sandbox with the same container id and interface. Its ADD was refused, and the
/// addresses belong to the first one, which still exists.
fn is_of_another(
    invocation: &Invocation,
    summary: &mut CallSummary,
    dir: &StateDir,
    attachment: &Attachment,
) -> bool {
    let ended = kernel::netns(&invocation.env.netns);
    let Some(living) = ledger::other_netns(dir, attachment, &ended) else { return false };
    tracing::warn!(
        ended = ended.path,
        living = living.path,
        "not releasing any addresses: those of this container are in another network namespace, which still exists"
    );
    summary.dir = Some(dir.clone());
    summary.degraded_reason = "CONTAINER_IN_USE";
    true
}

async fn release(
    session: &mut Session,
    attachment: Attachment,
    previous: Vec<String>,
    summary: &mut CallSummary,
) -> Result<(), NotSpooled> {
    let mut deadline = session.deadline;
    if session.breaker.is_open() {
        deadline = deadline.min(Instant::now() + breaker::DEL_BUDGET);
    }
    let path = session.dir.ledger().join(attachment.file_name());
    let record = ledger::read(&path).ok().flatten();
    let request = v1::ReleaseRequest {
        was_alone: record.as_ref().is_some_and(|record| record.was_alone),
        caller: None,
        attachment: Some(attachment.to_wire()),
        stamp: None,
        spooled: false,
        boot_id: session.boot_id.clone(),
        previous,
    };
    let mut is_recorded = path.exists();
    let must_go_first = record.as_ref().is_some_and(ledger::Record::must_go_before_release);
    let mut spooled =
        must_go_first.then(|| spool_in_advance(session, &attachment, &request.previous)).flatten();
    let (stamp, error) = loop {
        let answer = session
            .stamped(EpochPolicy::BestEffort, deadline, async |client, stamp, left| {
                let request = v1::ReleaseRequest { stamp: Some(stamp), ..request.clone() };
                client.release(request, left).await
            })
            .await;
        let stamp = session.stamp(EpochPolicy::BestEffort);
        let stamp = stamp.inspect_err(|_| summary.degraded_reason = "EPOCH")?;
        let released = match answer {
            Ok(response) => response.released,
            Err(error) => break (stamp, error),
        };
        if let Some(name) = spooled.take() {
            spool::remove(&session.dir, &name);
        }
        // The node has a record, so there should have been something to release.
        let is_unexpected = std::mem::take(&mut is_recorded) && released.is_empty();
        summary.addresses.extend(released);
        let (boot_id, released) = (&session.boot_id, &summary.addresses);
        session.forget(&End { attachment: &attachment, stamp, boot_id, released });
        if is_unexpected && rewind::has_future_stamp(session, &attachment, deadline).await {
            match rewind::start_over(session, deadline).await {
                Ok(()) => continue,
                Err(error) => break (stamp, error),
            }
        }
        // If an ADD of this container has begun a new epoch meanwhile (see `rewind`), only a DEL in that epoch ends
        // it.
        if !session.follow_epoch() {
            deliver::all(session, DELIVERY).await;
            return Ok(());
        }
    };
    tracing::warn!(%error, "cannot deliver this release; spooling it");
    summary.degraded_reason = match &error {
        StampedError::Call(error) => failure::reason(error),
        StampedError::Epoch(_) => "EPOCH",
    };
    let (call, boot_id) = (PendingCall::Release, request.boot_id);
    let entry = Entry { call, attachment, stamp, boot_id, previous: request.previous };
    spool_and_forget(&session.dir, &entry).or_else(|error| spooled.ok_or(error))?;
    summary.spooled = true;
    Ok(())
}

/// Spools the release before it is sent if [the record must go first](ledger::Record::must_go_before_release), since
/// this run may be killed before the answer. Returns the name of the entry.
fn spool_in_advance(
    session: &mut Session,
    attachment: &Attachment,
    previous: &[String],
) -> Option<String> {
    let entry = Entry {
        call: PendingCall::Release,
        attachment: attachment.clone(),
        stamp: session.stamp(EpochPolicy::BestEffort).ok()?,
        boot_id: session.boot_id.clone(),
        previous: previous.to_vec(),
    };
    let name = spool::put(&session.dir, &entry).ok();
    session.forget(&End { attachment, stamp: entry.stamp, boot_id: &entry.boot_id, released: &[] });
    name
}

/// Spools the release without a usable node file. The node's name is filled in by the run that delivers the entry:
/// the next one with a node file that uses the same state folder, which is the default.
///
/// If the epoch cannot be stored, the boot id alone orders the entry.
fn spool_without_session(
    invocation: &Invocation,
    summary: &mut CallSummary,
    attachment: Attachment,
    previous: Vec<String>,
) -> Result<(), NotSpooled> {
    summary.degraded_reason = "NODE_FILE";
    let dir = summary.dir.clone().unwrap_or_else(|| invocation.fallback_dir());
    let budget = invocation.network.del_timeout.unwrap_or(DEL_BUDGET);
    let left = invocation.deadline(budget).saturating_duration_since(Instant::now());
    let boot_id = kernel::boot_id();
    let epoch = boot_id
        .as_ref()
        .map_err(ToString::to_string)
        .and_then(|boot_id| epoch::current(&dir, boot_id, left).map_err(|error| error.to_string()));
    let epoch = epoch.unwrap_or_else(|error| {
        tracing::warn!(error, "cannot store the node's epoch; continuing with epoch 1");
        1
    });
    let boot_id = boot_id.unwrap_or_default();
    let stamp = Stamp { epoch, boot_ns: invocation.boot_ns };
    let call = PendingCall::Release;
    let entry = Entry { call, attachment, stamp, boot_id, previous };
    spool_and_forget(&dir, &entry)?;
    summary.spooled = true;
    Ok(())
}

/// Spools a release and removes its ledger record. Returns the name of the entry.
fn spool_and_forget(dir: &StateDir, entry: &Entry) -> Result<String, spool::Error> {
    let Entry { attachment, stamp, boot_id, .. } = entry;
    let name = spool::put(dir, entry)?;
    let end = End { attachment, stamp: *stamp, boot_id, released: &[] };
    if let Err(error) = ledger::forget(dir, &end, boot_id) {
        tracing::warn!(
            %error,
            ?attachment,
            "could not remove a ledger record; the agent will remove it later"
        );
    }
    Ok(name)
}
