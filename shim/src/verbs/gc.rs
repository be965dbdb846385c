//! GC: releases attachments of this node and network that the runtime no longer lists.
//!
//! Their network namespace must be gone too, because two users of one network name keep separate lists.
//! [`reclaim`] decides, as it does for the node's agent (`docs/develop/agent.md`).

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_netconf::cni::{Code, Failure};
use quorate_netconf::config::Error;
use quorate_netconf::config::fields::objects;
use quorate_proto::limits::MAX_VICTIMS;
use quorate_proto::v1;

use super::call_summary::CallSummary;
use super::{GC_BUDGET, Invocation, gc_decisions};
use crate::attachment::{Attachment, Stamp};
use crate::clock::Instant;
use crate::deliver::{self, Bounds};
use crate::ledger::{End, Record};
use crate::machine::epoch;
use crate::reclaim::cluster::{self, Listed};
use crate::reclaim::{self, Release, Verdict, records};
use crate::session::{EpochPolicy, Session, StampedError};
use crate::statedir::StateDir;
use crate::{breaker, failure};

/// Most elements in the runtime's list.
const MAX_VALID: usize = 100_000;
/// How many spooled calls a GC delivers. No pod waits for it, so there is time for many.
const DELIVERY: Bounds = Bounds { entries: 1_000, time: Duration::from_secs(2) };

pub(super) async fn run(
    invocation: &mut Invocation,
    summary: &mut CallSummary,
) -> Result<(), Failure> {
    let valid = valid(invocation)?;
    let mut session = invocation.session(GC_BUDGET)?;
    let mut budget = GC_BUDGET;
    if session.breaker.is_open() {
        budget = budget.min(breaker::ADD_BUDGET);
    }
    let deadline = invocation.deadline(budget);
    let outcome = match valid {
        Some(valid) => collect(invocation, &mut session, &valid, deadline).await,
        None => Ok(()),
    };
    if outcome.is_ok() {
        deliver::all(&mut session, DELIVERY).await;
    }
    summary.add_session(&session);
    outcome
}

/// The containers that the runtime lists as valid, under either of two keys. `Ok(None)` if both keys are missing,
/// which does not mean an empty list.
fn valid(invocation: &mut Invocation) -> Result<Option<BTreeSet<String>>, Error> {
    let top = &mut invocation.network.top;
    let mut valid: Option<BTreeSet<String>> = None;
    for key in ["cni.dev/valid-attachments", "cni.dev/attachments"] {
        let Some(value) = top.take(key) else { continue };
        let serde_json::Value::Array(list) = value else {
            return Err(Error::of_type(key, "a list", &value));
        };
        if list.len() > MAX_VALID {
            let field = key.to_owned();
            return Err(Error::TooMany { field, count: list.len(), limit: MAX_VALID });
        }
        let valid = valid.get_or_insert_default();
        for mut fields in objects(key, list)? {
            let remedy = "every element needs a containerID and an ifname";
            let mut part = |name: &str| {
                let field = fields.name(name);
                fields.string(name)?.ok_or(Error::Missing { field, remedy })
            };
            let container = part("containerID")?;
            part("ifname")?;
            valid.insert(container);
        }
    }
    Ok(valid)
}

async fn collect(
    invocation: &Invocation,
    session: &mut Session,
    valid: &BTreeSet<String>,
    deadline: Instant,
) -> Result<(), Failure> {
    let stamp = session.stamp(EpochPolicy::Required).map_err(|error| epoch_failure(&error))?;
    let ledger = ledger(&session.dir)?;
    let (node, network) = (session.node.identity(), &invocation.network.name);
    let listed = cluster::list(session, &node, network, &Listed::default(), deadline).await;
    let Listed { allocations, is_complete, .. } =
        listed.map_err(|error| failure::of_call(&error))?;
    if !is_complete {
        let msg = "TRY_AGAIN: the cluster lists more attachments than one node can have, so nothing was \
                   released: check the node with `quoratectl node list`";
        return Err(Failure::new(Code::TryAgain, msg));
    }
    let decisions = gc_decisions::decide(session, &allocations, &ledger, valid);
    let ends =
        |why| decisions.verdicts.iter().filter(move |verdict| **verdict == Verdict::Release(why));
    let gone = ends(Release::Gone).count();
    let victims: Vec<v1::Victim> = allocations
        .iter()
        .zip(&decisions.verdicts)
        .filter(|(_, verdict)| matches!(verdict, Verdict::Release(_)))
        .filter_map(|(allocation, _)| victim(allocation))
        .collect();
    tracing::info!(held = allocations.len(), victims = victims.len(), ?stamp, "GC");
    if victims.is_empty() {
        return Ok(());
    }
    // Attachments of earlier boots are certainly gone, so they do not count here.
    if reclaim::is_too_much_at_once(gone, decisions.of_this_boot) {
        tracing::error!(
            held = decisions.of_this_boot,
            victims = gone,
            "this GC would release more than half of the node's attachments of this network, so it releases none. If \
             they are really gone, the node's agent releases them later"
        );
        return Ok(());
    }
    for chunk in victims.chunks(MAX_VICTIMS) {
        let released = cluster::collect(session, &node, chunk, deadline).await;
        let released = released.map_err(|error| match error {
            StampedError::Epoch(error) => epoch_failure(&error),
            StampedError::Call(error) => failure::of_call(&error),
        })?;
        for attachment in released {
            forget(session, attachment, stamp);
        }
    }
    Ok(())
}

/// The ledger records of the node.
fn ledger(dir: &StateDir) -> Result<Vec<Record>, Failure> {
    let read = |dir: &StateDir| {
        records::read(dir).map_err(|error| {
            let error = format!("cannot read {}: {error}", dir.ledger().display());
            failure::of_node_call(Code::TryAgain, "LEDGER", "make the ledger readable", &error)
        })
    };
    let mut records = read(dir)?.records;
    if dir.is_of_another_cluster() {
        // This may be the node's own cluster with other endpoints. Its records are in the main ledger.
        records.extend(read(&dir.of_node())?.records);
    }
    Ok(records)
}

fn epoch_failure(error: &epoch::Error) -> Failure {
    failure::of_node_call(Code::TryAgain, "EPOCH", error.remedy(), error)
}

fn victim(allocation: &v1::Allocation) -> Option<v1::Victim> {
    let attachment = allocation.attachment.clone()?;
    Some(v1::Victim {
        network: attachment.network,
        container_id: attachment.container_id,
        ifname: attachment.ifname,
        revision: allocation.revision,
    })
}

fn forget(session: &Session, released: v1::Attachment, stamp: Stamp) {
    let attachment = Attachment::from(released);
    tracing::info!(?attachment, "collected");
    let boot_id = &session.boot_id;
    session.forget(&End { attachment: &attachment, stamp, boot_id, released: &[] });
}
