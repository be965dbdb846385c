//! STATUS: whether this node could serve an ADD.
//!
//! A runtime may take the node out of service if STATUS fails. So it fails (code 50) only for a problem on this node,
//! or if the cluster has been unreachable for a minute.

use std::time::Duration;

use quorate_client::Reason;
use quorate_netconf::cni::args::Args;
use quorate_netconf::cni::{Code, Failure};
use quorate_netconf::config::Addressing;
use quorate_netconf::config::error::cut;
use quorate_proto::v1;

use super::call_summary::CallSummary;
use super::{Invocation, STATUS_BUDGET};
use crate::breaker::STATUS_AFTER;
use crate::clock::Instant;
use crate::deliver::{self, Bounds};
use crate::machine::{self, Changed};
use crate::session::{EpochPolicy, Reached, Session, reached};
use crate::{durable, failure, log};

/// How many spooled calls a STATUS delivers. Runtimes call it every few seconds, and no pod waits for it.
const DELIVERY: Bounds = Bounds { entries: 32, time: Duration::from_millis(300) };

pub(super) async fn run(
    invocation: &mut Invocation,
    summary: &mut CallSummary,
) -> Result<(), Failure> {
    let check = PoolCheck::of(invocation);
    let node =
        invocation.node().map_err(|error| unusable("NODE_FILE", error.problem.remedy(), &error))?;
    summary.dir = Some(node.state());
    machine::check(&node, &invocation.node_file())
        .map_err(|changed| unusable(Changed::REASON, Changed::REMEDY, &changed))?;
    let mut session = Session::open(node, invocation.context(STATUS_BUDGET))
        .map_err(|error| unusable("NODE_FILE", error.remedy(), &error))?;
    let deadline = invocation.started + STATUS_BUDGET - Duration::from_millis(100);
    let outcome = match check_writable(&mut session) {
        Ok(()) => ask(&mut session, deadline, check, summary).await,
        Err(failure) => Err(failure),
    };
    summary.add_session(&session);
    outcome
}

/// Something on this node makes every ADD fail.
fn unusable(reason: &'static str, remedy: &str, error: &dyn std::fmt::Display) -> Failure {
    failure::of_node_call(Code::NotAvailable, reason, remedy, error)
}

/// Checks that every folder in which an ADD writes is writable.
fn check_writable(session: &mut Session) -> Result<(), Failure> {
    let dir = &session.dir;
    for (reason, folder) in [("LEDGER", dir.ledger()), ("SPOOL", dir.spool())] {
        durable::probe(&folder).map_err(|error| {
            let error = format!("{}: {error}", folder.display());
            unusable(reason, "make the state folder writable", &error)
        })?;
    }
    let stamp = session.stamp(EpochPolicy::Required);
    stamp.map(drop).map_err(|error| unusable("EPOCH", error.remedy(), &error))
}

/// The pools whose free space is checked.
struct PoolCheck {
    space: String,
    slots: Vec<v1::Slot>,
    /// Whether a full pool makes STATUS fail.
    fails_if_full: bool,
}

impl PoolCheck {
    /// If the configuration is invalid, no pools are checked. That is not a problem of the node, and reporting it
    /// could take the node out of service for all networks.
    fn of(invocation: &mut Invocation) -> PoolCheck {
        let nothing = PoolCheck { space: String::new(), slots: Vec::new(), fails_if_full: false };
        let fails_if_full = invocation.network.status_on_exhaustion;
        let addressing = match Addressing::parse(&mut invocation.network, &Args::default()) {
            Ok(addressing) => addressing,
            Err(error) => {
                tracing::warn!(
                    %error,
                    "not checking for full pools, because this configuration is invalid"
                );
                return nothing;
            }
        };
        log::warnings(&mut invocation.network);
        PoolCheck { space: addressing.space, slots: addressing.slots, fails_if_full }
    }
}

async fn ask(
    session: &mut Session,
    deadline: Instant,
    check: PoolCheck,
    summary: &mut CallSummary,
) -> Result<(), Failure> {
    // This call has too little time to prove that the cluster is unreachable.
    session.has_full_time = false;
    let node = (!check.slots.is_empty()).then(|| session.node.identity());
    let request =
        v1::PingRequest { space: check.space, slots: check.slots, node, ..Default::default() };
    let answer =
        session.call(deadline, async |client, left| client.ping(request.clone(), left).await).await;
    match answer {
        Ok(response) => {
            deliver::all(session, DELIVERY).await;
            full(response.full, check.fails_if_full, summary)
        }
        Err(error) if reached(&error) == Reached::NoMajority => {
            summary.degraded_reason = failure::reason(&error);
            let outage = session.breaker.outage();
            if outage < STATUS_AFTER {
                return Ok(());
            }
            let reason = summary.degraded_reason;
            let msg = format!(
                "{reason}: check that the servers run and are reachable from this node (unreachable for {} s)",
                outage.as_secs()
            );
            let failure = Failure::new(Code::NotAvailable, msg).because(reason);
            Err(failure.with_details(error.to_string()))
        }
        // The cluster answered with something else: it is busy, was re-initialized, or refuses the certificate. That
        // affects every node, so taking them out of service would not help.
        Err(error) => {
            summary.degraded_reason = failure::reason(&error);
            Ok(())
        }
    }
}

/// A full pool fails only if the configuration asks for that, because it is not a problem of the node.
fn full(
    full: Vec<v1::FullSlot>,
    fails_if_full: bool,
    summary: &mut CallSummary,
) -> Result<(), Failure> {
    if full.is_empty() {
        return Ok(());
    }
    summary.degraded_reason = Reason::PoolExhausted.as_str();
    summary.addresses = full.iter().map(describe).collect();
    if !fails_if_full {
        return Ok(());
    }
    let reason = summary.degraded_reason;
    let msg = format!(
        "{reason} {}: release addresses, or add a pool or range",
        summary.addresses.join(" + ")
    );
    Err(Failure::new(Code::NotAvailable, msg).because(reason))
}

fn describe(slot: &v1::FullSlot) -> String {
    let pools = cut(&slot.pools.join(","));
    format!("pool {pools} ({}/{} used)", slot.allocated, slot.capacity)
}
