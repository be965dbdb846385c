//! Nodes.

use quorate_proto::v1;
use quorate_text::view::Value;
use quorate_text::words::{counted, or_dash};
use serde::Serialize;

use super::parts::some;
use crate::output::{Cell, Column, Row};
use crate::time::rfc3339;

/// A machine that is named in allocations of a node.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Machine {
    /// Empty if it has no id.
    pub machine_id: String,
    attachments: u64,
}

impl Machine {
    /// An indented line about it, with the line end before it.
    pub fn line(&self) -> String {
        format!(
            "\n  machine {}: {}",
            or_dash(&self.machine_id),
            counted(self.attachments, "attachment")
        )
    }
}

/// A node that holds addresses or has called the cluster.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Node {
    cluster: String,
    name: String,
    /// The highest epoch of the node that the cluster knows.
    pub epoch: u64,
    /// Number of interfaces that have addresses.
    pub attachments: u64,
    /// The machines that its allocations name.
    pub machines: Vec<Machine>,
    /// Machines that were retired: they get no address until they are accepted.
    retired_machines: Vec<String>,
    /// State of its report in a recovery: `done`, `waits`, `missing`, `skipped` or `nothing`. Null if there is no recovery, unless
    /// the node is still `skipped`.
    report: Option<&'static str>,
    /// It is `skipped` by force, so pods can get addresses that it uses.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_risk_accepted: bool,
    /// Version of the plugin or agent that called last. Null if it has not called since the leader was elected.
    pub version: Option<String>,
    last_contact: Option<String>,
    /// The certificate of that call: `shared`, `provided`, `enrolled`, `revoked` or `ended`. Null if it is unknown.
    pub certificate: Option<&'static str>,
    #[serde(skip)]
    last_contact_ms: u64,
    /// It had addresses at the time of a restored settings backup, and has not reported them.
    #[serde(skip)]
    had_addresses: bool,
}

impl From<v1::NodeInfo> for Node {
    fn from(info: v1::NodeInfo) -> Node {
        let certificate = match info.certificate() {
            v1::CertificateKind::Unspecified => None,
            v1::CertificateKind::Shared => Some("shared"),
            v1::CertificateKind::Provided => Some("provided"),
            v1::CertificateKind::Enrolled => Some("enrolled"),
            v1::CertificateKind::Revoked => Some("revoked"),
            v1::CertificateKind::Ended => Some("ended"),
        };
        let node = info.node.unwrap_or_default();
        let machine = |machine: v1::NodeMachine| Machine {
            machine_id: machine.machine_id,
            attachments: machine.attachments,
        };
        Node {
            cluster: node.cluster,
            name: node.name,
            epoch: info.epoch,
            certificate,
            attachments: info.attachments,
            report: match v1::ReportStanding::try_from(info.standing) {
                Ok(v1::ReportStanding::Reported | v1::ReportStanding::Unspecified)
                    if info.unreported =>
                {
                    Some("skipped")
                }
                Ok(v1::ReportStanding::Reported) => Some("done"),
                Ok(v1::ReportStanding::Waits) => Some("waits"),
                Ok(v1::ReportStanding::Silent) => Some("missing"),
                Ok(v1::ReportStanding::Over) => Some("nothing"),
                Ok(v1::ReportStanding::Unspecified) | Err(_) => None,
            },
            machines: info.machines.into_iter().map(machine).collect(),
            retired_machines: info.retired_machines,
            version: some(info.version),
            last_contact: rfc3339(info.last_contact_wall_ms),
            last_contact_ms: info.last_contact_wall_ms,
            had_addresses: info.had_addresses,
            is_risk_accepted: info.is_risk_accepted,
        }
    }
}

impl Node {
    /// Whether it is the node of this name.
    pub fn is(&self, cluster: &str, name: &str) -> bool {
        self.cluster == cluster && self.name == name
    }

    /// Name of its Kubernetes cluster.
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    /// `CLUSTER/NODE`, escaped.
    pub fn full_name(&self) -> String {
        full_name(&self.cluster, &self.name)
    }

    /// Time of its last call, if it is known.
    pub fn last_contact(&self) -> Option<&str> {
        self.last_contact.as_deref()
    }

    /// State of its report in a recovery.
    pub fn report(&self) -> Value {
        match self.report {
            Some("done") => Value::Good("done".to_owned()),
            Some("missing") => Value::Bad("missing".to_owned()),
            other => other.unwrap_or("-").into(),
        }
    }

    /// Whether it was retired, so that a recovery waits for it only if the operator lists it.
    pub fn is_retired(&self) -> bool {
        self.report == Some("nothing")
    }

    /// Whether a recovery has skipped it, and it has neither reported nor been retired since.
    pub fn is_skipped(&self) -> bool {
        self.report == Some("skipped")
    }

    /// Whether a recovery waits for it.
    pub fn is_awaited(&self) -> bool {
        matches!(self.report, Some("missing" | "waits"))
    }

    /// Whether a recovery stops waiting for it if `all` are all nodes: it has not reported, holds nothing, and is not among
    /// the nodes of its cluster.
    pub fn is_gone(&self, all: &[v1::Node]) -> bool {
        let mut of_its_cluster = all.iter().filter(|one| one.cluster == self.cluster).peekable();
        self.report == Some("missing")
            && self.attachments == 0
            && !self.had_addresses
            && of_its_cluster.peek().is_some()
            && of_its_cluster.all(|one| one.name != self.name)
    }

    /// What it holds, for an operator who has to confirm a command.
    pub fn summary(&self) -> String {
        let machines: String = self.machines.iter().map(Machine::line).collect();
        let lost = if self.had_addresses {
            ", and has not reported those that it had before the restore"
        } else {
            ""
        };
        format!(
            "{} holds {}{lost}{machines}",
            self.full_name(),
            counted(self.attachments, "attachment")
        )
    }

    /// Whether one of its allocations names that machine.
    pub fn names(&self, machine_id: &str) -> bool {
        self.machines.iter().any(|machine| machine.machine_id == machine_id)
    }

    /// Whether that machine of the node was retired.
    pub fn has_retired(&self, machine_id: &str) -> bool {
        self.retired_machines.iter().any(|id| id == machine_id)
    }

    /// Whether any machine of the node is retired.
    pub fn was_retired(&self) -> bool {
        !self.retired_machines.is_empty()
    }

    /// The machines that its allocations name, as a part of a sentence.
    pub fn machines_in_words(&self) -> String {
        match self.machines.as_slice() {
            [] => "the node holds no addresses".to_owned(),
            machines => {
                let id = |machine: &Machine| or_dash(&machine.machine_id);
                format!("they name {}", machines.iter().map(id).collect::<Vec<_>>().join(", "))
            }
        }
    }

    fn machine_lines(&self) -> Vec<String> {
        let machine = |machine: &Machine| {
            format!("{}: {}", or_dash(&machine.machine_id), machine.attachments)
        };
        let retired = self.retired_machines.iter().map(|id| format!("{}: retired", or_dash(id)));
        self.machines.iter().map(machine).chain(retired).collect()
    }

    fn machine_count(&self) -> String {
        match (self.machines.len(), self.retired_machines.len()) {
            (count, 0) => count.to_string(),
            (0, retired) => format!("{retired} retired"),
            (count, retired) => format!("{count} + {retired} retired"),
        }
    }

    /// Marks a node with several machines: the operator has to accept or retire some.
    /// The machines that its allocations name, for a table.
    pub fn machines(&self) -> Value {
        let text = self.machine_lines().join("\n");
        match self.machines.len() {
            0 if text.is_empty() => Value::Plain("-".to_owned()),
            0 | 1 => Value::Plain(text),
            _ => Value::Bad(text),
        }
    }
}

/// `CLUSTER/NODE`, escaped.
pub fn full_name(cluster: &str, name: &str) -> String {
    format!("{}/{}", or_dash(cluster), or_dash(name))
}

impl Row for Node {
    const KEY: &'static str = "nodes";
    const EMPTY: &'static str = "no nodes";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::new("NODE", |node| Cell::Name(node.name())),
        Column::new("ATTACHMENTS", |node| Cell::whole(node.attachments)),
        Column::wide("EPOCH", |node| Cell::whole(node.epoch)),
        Column::new("VERSION", |node| Cell::Text(node.version.clone().unwrap_or_default())),
        Column::narrow("SEEN", |node| Cell::age(node.last_contact_ms)),
        Column::wide("LAST CONTACT", |node| Cell::Time(node.last_contact_ms)),
        Column::narrow("MACHINES", |node| Cell::Whole(node.machine_count())),
        Column::wide("MACHINES", |node| Cell::Whole(node.machine_lines().join(", "))),
        Column::wide("CERTIFICATE", |node| Cell::whole(node.certificate.unwrap_or_default())),
    ];

    fn name(&self) -> String {
        format!("{}/{}", self.cluster, self.name)
    }
}
