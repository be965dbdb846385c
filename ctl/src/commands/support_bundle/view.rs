//! The support bundle, and those of its parts that no other command shows.

use quorate_ctl_core::view::findings::node_of;
use quorate_ctl_core::view::parts::Allocation;
use quorate_proto::v1;
use quorate_text::view::{Style, View};
use quorate_text::words::escape;
use serde::Serialize;
use serde_json::{Value, json};

/// A bundle that was written.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Bundle {
    pub(crate) file: String,
    pub(crate) parts: Vec<&'static str>,
    /// The file with the real names, if they were replaced.
    pub(crate) names_file: Option<String>,
}

impl View for Bundle {
    fn table(&self, _style: Style) -> String {
        let names = match &self.names_file {
            Some(file) => {
                format!("Names are replaced. Do not send {}: it has the real ones.", escape(file))
            }
            None => "It has the names of pods, nodes and operators; --anonymize replaces them."
                .to_owned(),
        };
        format!("wrote {}\n{names}", escape(&self.file))
    }
}

/// What `cluster status` leaves out of a replica's status.
pub(crate) fn replica(status: &v1::GetStatusResponse) -> Value {
    let member = |one: &v1::Member| json!({"name": one.name, "voter": one.voter, "matched": one.matched, "answers": one.answers});
    json!({
        "name": status.name,
        "clusterVersion": status.cluster_version,
        "supports": status.supports,
        "members": status.members.iter().map(member).collect::<Value>(),
        "disk": status.disk.map(|disk| json!({"freeBytes": disk.free_bytes, "minFreeBytes": disk.min_free_bytes})),
        "certificateExpiresS": status.certificate_expires_s,
        "authorityExpiresS": status.authority_expires_s,
        "wallMs": status.wall_ms,
        "leadsSinceWallMs": status.leads_since_wall_ms,
    })
}

pub(crate) fn agent(agent: &v1::AgentInfo) -> Value {
    let spool = |spool: v1::SpoolStatus| json!({"entries": spool.entries, "oldestAgeS": spool.oldest_age_s, "setAside": spool.set_aside});
    let report = agent.status.as_ref().map(|status| {
        json!({
            "version": status.version,
            "plugin": {"version": status.plugin_version, "installed": status.plugin_installed},
            "ready": status.ready,
            "spool": status.spool.map(spool),
            "kept": status.kept.iter().map(|kept| json!({"reason": kept.reason, "count": kept.count})).collect::<Value>(),
            "ledgerDifferences": status.ledger_differences,
            "ledgerUnchecked": status.ledger_unchecked,
            "incarnationMismatch": status.incarnation_mismatch,
            "replicasKnown": status.replicas_known,
            "replicasExpected": status.replicas_expected,
            "earlierNameAttachments": status.earlier_name_attachments,
            "certificateExpiresS": status.certificate_expires_s,
            "enrolment": {"enrolled": status.enrolled, "error": status.certificate_problem},
            "draError": status.dra_problem,
            "lastContactS": status.last_contact_s,
        })
    });
    json!({"node": node_of(agent), "ageMs": agent.age_ms, "hasAddresses": agent.has_addresses, "report": report})
}

pub(crate) fn address(info: v1::AddressInfo) -> Value {
    json!({"address": info.address, "space": info.space, "allocation": info.allocation.map(Allocation::from)})
}
