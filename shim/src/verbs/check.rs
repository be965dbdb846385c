//! CHECK: the container's addresses are still those that are recorded for it.
//!
//! The cluster's record is compared, or the node's ledger if the cluster does not answer: some runtimes treat every
//! error as a broken container, and an outage of the cluster breaks none. The check is one request, because some
//! runtimes make it right after each ADD.

use std::net::IpAddr;

use quorate_netconf::cni::args::Args;
use quorate_netconf::cni::{Code, Failure};
use quorate_netconf::config::address::parse_ip_of;
use quorate_netconf::config::{Addressing, prev_result};

use super::call_summary::CallSummary;
use super::{CHECK_BUDGET, Invocation};
use crate::attachment::Attachment;
use crate::statedir::StateDir;
use crate::{breaker, failure, ledger, log, machine};

pub(super) async fn run(
    invocation: &mut Invocation,
    summary: &mut CallSummary,
) -> Result<(), Failure> {
    let previous = prev_result::for_check(&mut invocation.network.top)?;
    let args = Args { ifname: invocation.env.ifname.clone(), ..Args::parse(&invocation.env.args)? };
    let addressing = Addressing::parse(&mut invocation.network, &args)?;
    log::warnings(&mut invocation.network);
    let fixed: Vec<IpAddr> = addressing.fixed.iter().map(|ip| ip.address.addr()).collect();
    missing(&previous, &fixed)?;
    if addressing.slots.is_empty() {
        return Ok(());
    }
    let compare = |recorded: &[String]| compare(&previous, &fixed, recorded);
    let mut session = match invocation.reading_session(CHECK_BUDGET) {
        Ok(session) => session,
        Err(failure) => {
            let dir = invocation.fallback_dir();
            return by_ledger(&dir, &invocation.attachment(), failure, summary, compare);
        }
    };
    let mut budget = CHECK_BUDGET;
    if session.breaker.is_open() {
        budget = budget.min(breaker::ADD_BUDGET);
    }
    let attachment = machine::name::owner_of(
        &session.dir,
        invocation.attachment(),
        session.node.identity(),
        &session.node.machine_id,
    );
    let answer = session.held(&attachment, invocation.deadline(budget)).await;
    summary.add_session(&session);
    let held = match answer.map_err(|error| failure::of_call(&error)) {
        Ok(held) => held,
        // The cluster gave no answer.
        Err(failure) if failure.code == Code::TryAgain => {
            return by_ledger(&session.dir, &attachment, failure, summary, compare);
        }
        Err(failure) => return Err(failure),
    };
    let Some(allocation) = held else {
        let msg = "the attachment has no addresses in Quorate: recreate the pod";
        return Err(Failure::new(Code::Mismatch, msg));
    };
    let recorded = allocation.addresses.into_iter().map(|address| address.cidr);
    compare(&recorded.collect::<Vec<_>>())
}

/// Succeeds if `prevResult` agrees with the node's ledger. Otherwise returns the given failure.
fn by_ledger(
    dir: &StateDir,
    attachment: &Attachment,
    failure: Failure,
    summary: &mut CallSummary,
    compare: impl Fn(&[String]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let Ok(Some(record)) = ledger::read(&dir.ledger().join(attachment.file_name())) else {
        return Err(failure);
    };
    let recorded: Vec<String> = record.addresses.into_iter().map(|held| held.cidr).collect();
    if compare(&recorded).is_err() {
        return Err(failure);
    }
    tracing::warn!(%failure, "the cluster did not answer; compared with the node's ledger instead");
    summary.degraded_reason = failure.reason;
    Ok(())
}

/// Every recorded address must be in `prevResult`. Every address in `prevResult` that is in a recorded network must
/// be recorded or static; others may come from other plugins of the chain.
fn compare(previous: &[IpAddr], fixed: &[IpAddr], recorded: &[String]) -> Result<(), Failure> {
    let cidrs = recorded.iter().map(String::as_str);
    let nets: Vec<ipnet::IpNet> =
        cidrs.clone().filter_map(quorate_netconf::config::address::parse_cidr).collect();
    let recorded: Vec<IpAddr> = cidrs.filter_map(parse_ip_of).collect();
    missing(previous, &recorded)?;
    let foreign = previous.iter().find(|ip| {
        let ours = nets.iter().any(|net| net.contains(*ip));
        ours && !recorded.contains(ip) && !fixed.contains(ip)
    });
    match foreign {
        None => Ok(()),
        Some(ip) => {
            let msg = format!(
                "prevResult has {ip}, which is not assigned to this attachment: recreate the pod"
            );
            Err(Failure::new(Code::Mismatch, msg).with_details(format!("recorded: {recorded:?}")))
        }
    }
}

fn missing(previous: &[IpAddr], expected: &[IpAddr]) -> Result<(), Failure> {
    match expected.iter().find(|ip| !previous.contains(ip)) {
        None => Ok(()),
        Some(ip) => {
            let msg = format!(
                "prevResult lacks {ip}, which is assigned to this attachment: recreate the pod"
            );
            Err(Failure::new(Code::Mismatch, msg).with_details(format!("prevResult: {previous:?}")))
        }
    }
}
