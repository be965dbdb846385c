//! Converts handovers, imports and their confirmations.

use std::fmt::Display;

use prost::Message as _;
use quorate_proto::limits::{MAX_IMPORTS, MAX_NODES, MAX_PARTS, MAX_PROGRESS_BYTES, MAX_SLOTS};
use quorate_proto::storage::v1::AgentChecked;
use quorate_proto::v1::{self, ImportOutcome};
use quorate_state::command::{
    CheckedBy, Command, Confirm, Confirmation, Foreign, HandoverSpec, ReportedAddress,
};
use quorate_state::record::Handover;
use quorate_state::types::{ClusterTime, NodeKey};
use quorate_state::{ImportConflict, ImportResult, Service};

use super::command::{self, own_attachment};
use super::parse::{self, Malformed, each, required};
use super::view;

/// Most bytes of other owners in the response to an import. Further conflicts have only a reason.
const MAX_OWNER_BYTES: usize = 2 << 20;

/// The command that begins, changes or ends a handover.
pub fn set(request: &v1::SetHandoverRequest) -> Result<Command, Malformed> {
    let message = required("handover", &request.handover)?;
    let if_revision = parse::revision(&message.revision);
    let checked_by = request.checked_by.as_ref().map(checked_by).transpose()?;
    Ok(Command::SetHandover { spec: spec(message)?, if_revision, end: request.end, checked_by })
}

fn checked_by(message: &v1::CheckedBy) -> Result<CheckedBy, Malformed> {
    let skipped = each("checked_by.skipped", &message.skipped, MAX_NODES, |field, name| {
        parse::name(field, name)
    })?;
    Ok(CheckedBy {
        cluster: parse::name("checked_by.cluster", &message.cluster)?,
        since: *required("checked_by.since", &parse::revision(&message.since))?,
        skipped: skipped.into_iter().collect(),
    })
}

/// The command that records the check of an agent.
pub fn agent_checked(message: &AgentChecked) -> Result<Command, Malformed> {
    let revision = parse::revision(&message.revision).unwrap_or_default();
    Ok(Command::AgentChecked { node: parse::node("node", &message.node)?, revision })
}

/// The addresses about which a node asks.
pub fn foreign_addresses(all: &[v1::ForeignAddress]) -> Result<Vec<ReportedAddress>, Malformed> {
    each("foreign", all, MAX_IMPORTS, |field, one| command::placed(field, &one.space, &one.cidr))
}

/// The answer for one of them.
pub fn service(service: Service) -> i32 {
    match service {
        Service::Unserved => v1::Service::Unspecified,
        Service::Served => v1::Service::Served,
        Service::Returned => v1::Service::Returned,
    }
    .into()
}

/// The definition of a handover.
pub fn spec(message: &v1::Handover) -> Result<HandoverSpec, Malformed> {
    let cidr = parse::network("handover.cidr", &message.cidr)?;
    if message.progress.len() > MAX_PROGRESS_BYTES {
        let problem = format!(
            "has {} bytes; at most {MAX_PROGRESS_BYTES} are allowed",
            message.progress.len()
        );
        return Err(Malformed::new("handover.progress", "", problem));
    }
    let part = each("handover.part", &message.part, MAX_PARTS, |field, text| {
        let net = Some(parse::network(field, text)?).filter(|net| cidr.contains(net));
        net.ok_or_else(|| Malformed::new(field, text, format!("must be inside {cidr}")))
    })?;
    Ok(HandoverSpec {
        space: parse::space("handover.space", &message.space)?,
        cidr,
        part,
        importing: message.importing,
        progress: message.progress.clone(),
        returned: message.returned,
    })
}

/// The attachments of an import.
pub fn import(request: &v1::ImportRequest) -> Result<Vec<Foreign>, Malformed> {
    each("attachments", &request.attachments, MAX_IMPORTS, foreign)
}

/// The confirmations of a node. All attachments in them must be its own.
pub fn confirm(request: &v1::ConfirmImportsRequest) -> Result<Confirm, Malformed> {
    let node = parse::node("node", &request.node)?;
    Ok(Confirm {
        stamp: parse::stamp("stamp", &request.stamp)?,
        boot_id: parse::optional_name("boot_id", &request.boot_id)?,
        machine_id: parse::optional_name("machine_id", &request.machine_id)?,
        confirmations: each("confirmations", &request.confirmations, MAX_IMPORTS, |field, one| {
            confirmation(&node, field, one)
        })?,
        node,
    })
}

fn confirmation(
    node: &NodeKey,
    field: &dyn Display,
    message: &v1::Confirmation,
) -> Result<Confirmation, Malformed> {
    let replaces =
        each(format_args!("{field}.replaces"), &message.replaces, MAX_SLOTS, |field, old| {
            let revision =
                *required(format_args!("{field}.revision"), &parse::revision(&old.revision))?;
            Ok((own_attachment(node, field, &old.attachment)?, revision))
        })?;
    let field = format_args!("{field}.attachment");
    let new = required(field, &message.attachment)?;
    own_attachment(node, field, &new.attachment)?;
    Ok(Confirmation { replaces, foreign: foreign(&field, new)? })
}

fn foreign(field: &dyn Display, message: &v1::ForeignAttachment) -> Result<Foreign, Malformed> {
    let addresses = command::reported_addresses(field, &message.addresses, &message.spaces)?;
    // The network of each address becomes a pool.
    for (i, (text, one)) in message.addresses.iter().zip(&addresses).enumerate() {
        let field = format_args!("{field}.addresses[{i}]");
        if !text.contains('/') {
            return Err(Malformed::new(field, text, "needs a prefix length, as in 10.0.0.7/24"));
        }
        parse::network(field, &one.address.trunc().to_string())?;
    }
    Ok(Foreign {
        attachment: parse::attachment(format_args!("{field}.attachment"), &message.attachment)?,
        pod: command::pod(message.pod.as_ref())?,
        netns: command::netns(message.netns.as_ref())?,
        addresses,
        routers: command::routers(format_args!("{field}.routers"), &message.routers)?,
    })
}

/// What nodes need to know about a handover.
pub fn brief(handover: &Handover) -> v1::Handover {
    v1::Handover {
        space: handover.spec.space.clone(),
        cidr: handover.spec.cidr.to_string(),
        revision: Some(view::revision(handover.revision)),
        ..v1::Handover::default()
    }
}

/// A handover at the time `now`.
pub fn message(handover: &Handover, now: ClusterTime) -> v1::Handover {
    v1::Handover {
        part: handover.spec.part.iter().map(ToString::to_string).collect(),
        importing: handover.spec.importing,
        progress: handover.spec.progress.clone(),
        returned: handover.spec.returned,
        age_ms: now.0.saturating_sub(handover.changed.0) / 1_000_000,
        ..brief(handover)
    }
}

fn outcome(result: &ImportResult) -> ImportOutcome {
    match result.conflict {
        Some(_) => ImportOutcome::Conflict,
        None if result.is_added => ImportOutcome::Imported,
        None => ImportOutcome::Known,
    }
}

/// The results of an import.
pub fn results(results: &[ImportResult]) -> Vec<v1::ImportResult> {
    let mut bytes = 0;
    let one = |result: &ImportResult| {
        let other = match &result.conflict {
            Some(ImportConflict::Shared(other) | ImportConflict::Replaced(other))
                if bytes < MAX_OWNER_BYTES =>
            {
                Some(view::allocation(other))
            }
            _ => None,
        };
        bytes += other.as_ref().map_or(0, v1::Allocation::encoded_len);
        let reason = result.conflict.as_ref().map(ToString::to_string).unwrap_or_default();
        v1::ImportResult { outcome: outcome(result).into(), reason, other }
    };
    results.iter().map(one).collect()
}

/// The results of an import, counted for the log of changes.
pub fn summary(results: &[ImportResult]) -> String {
    let [imported, known, conflicts] =
        [ImportOutcome::Imported, ImportOutcome::Known, ImportOutcome::Conflict]
            .map(|wanted| results.iter().filter(|result| outcome(result) == wanted).count());
    format!("addresses imported: {imported}, known: {known}, in conflict: {conflicts}")
}
