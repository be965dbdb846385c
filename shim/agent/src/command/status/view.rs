//! The output of `status`: stable JSON keys, and a table for people.

use quorate_text::view::{self, Style, Value, View};
use serde::Serialize;

use crate::health::HealthReport;

/// The whole output.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Overview {
    pub(super) node_file: NodeFileView,
    pub(super) plugin: PluginView,
    /// `None` if the plugin has never run here, or the file was lost.
    pub(super) epoch: Option<EpochView>,
    pub(super) breaker: BreakerView,
    pub(super) ledger: LedgerView,
    pub(super) spool: SpoolView,
    /// `None` if the agent does not answer.
    pub(super) agent: Option<HealthReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) agent_problem: Option<String>,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct NodeFileView {
    pub(super) path: String,
    /// Why the file cannot be used. The other fields are empty then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) problem: Option<String>,
    pub(super) cluster: String,
    pub(super) node: String,
    pub(super) machine_id: String,
    pub(super) incarnation: String,
    pub(super) endpoints: Vec<String>,
    pub(super) insecure: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PluginView {
    pub(super) path: String,
    pub(super) installed: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct EpochView {
    pub(super) epoch: u64,
    pub(super) of_this_boot: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BreakerView {
    /// While it is open, calls of the plugin fail early.
    pub(super) open: bool,
    /// Time since this node first got no answer from a majority.
    pub(super) outage_seconds: u64,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LedgerView {
    pub(super) attachments: usize,
    pub(super) addresses: usize,
    /// Names of files that cannot be read.
    pub(super) damaged: Vec<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SpoolView {
    /// In the order in which they are delivered.
    pub(super) entries: Vec<EntryView>,
    /// Names of files that cannot be delivered.
    pub(super) set_aside: Vec<String>,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct EntryView {
    pub(super) name: String,
    pub(super) age_seconds: u64,
    pub(super) errand: &'static str,
    pub(super) container_id: String,
    pub(super) ifname: String,
    pub(super) network: String,
    /// Why the entry cannot be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) problem: Option<String>,
}

impl View for Overview {
    fn table(&self, style: Style) -> String {
        let rows = self.rows().into_iter().map(|(name, value)| (name, value.into()));
        let mut parts = vec![view::fields(style, rows)];
        if !self.spool.entries.is_empty() {
            let header = ["CALL", "CONTAINER", "IFNAME", "NETWORK", "AGE", "FILE"];
            let rows = self.spool.entries.iter().map(|entry| entry.row().map(Value::from));
            parts.push(view::grid(style, header, rows, ""));
        }
        if !self.spool.set_aside.is_empty() {
            let names = self.spool.set_aside.join("\n  ");
            parts.push(format!(
                "set aside, because the cluster refuses them or they are damaged. Check each file, then delete it:\n  \
                 {names}"
            ));
        }
        match (&self.agent, &self.agent_problem) {
            (Some(report), _) => parts.push(format!("agent: {}", report.to_string().trim_end())),
            (None, Some(problem)) => parts.push(format!(
                "agent: does not answer at {problem}. Check that it is running on this node with this --http-listen"
            )),
            (None, None) => {}
        }
        parts.join("\n\n")
    }
}

impl Overview {
    fn rows(&self) -> Vec<(&'static str, String)> {
        let node = &self.node_file;
        let mut rows = match &node.problem {
            Some(problem) => vec![("node file", format!("{}: {problem}", node.path))],
            None => vec![
                ("node file", node.path.clone()),
                ("node", format!("{} of cluster {}", node.node, node.cluster)),
                ("machine id", or(&node.machine_id, "none")),
                ("incarnation", or(&node.incarnation, "none pinned yet")),
                ("endpoints", node.endpoints.join(", ")),
                ("tls", if node.insecure { "no (insecure)" } else { "yes" }.to_owned()),
            ],
        };
        let installed = if self.plugin.installed { "" } else { " is MISSING" };
        rows.push(("plugin", format!("{}{installed}", self.plugin.path)));
        rows.push((
            "epoch",
            match &self.epoch {
                Some(epoch) if epoch.of_this_boot => epoch.epoch.to_string(),
                Some(epoch) => format!("{} (from an earlier boot)", epoch.epoch),
                None => "none yet".to_owned(),
            },
        ));
        rows.push((
            "breaker",
            match (self.breaker.open, self.breaker.outage_seconds) {
                (false, 0) => "closed".to_owned(),
                (false, seconds) => format!("closed; no majority has answered for {seconds} s"),
                (true, seconds) => format!(
                    "open: no majority has answered for {seconds} s, so ADDs fail early and DELs go to the spool"
                ),
            },
        ));
        let ledger = &self.ledger;
        let mut held =
            format!("{} attachments, {} addresses", ledger.attachments, ledger.addresses);
        if !ledger.damaged.is_empty() {
            held.push_str(&format!(", DAMAGED: {}", ledger.damaged.join(", ")));
        }
        rows.push(("ledger", held));
        let spool = &self.spool;
        rows.push((
            "spool",
            format!("{} waiting, {} set aside", spool.entries.len(), spool.set_aside.len()),
        ));
        rows
    }
}

impl EntryView {
    fn row(&self) -> [String; 6] {
        let call = self.problem.as_ref().map_or(self.errand, String::as_str);
        [
            call.to_owned(),
            self.container_id.chars().take(13).collect(),
            self.ifname.clone(),
            self.network.clone(),
            format!("{} s", self.age_seconds),
            self.name.clone(),
        ]
    }
}

fn or(text: &str, otherwise: &str) -> String {
    if text.is_empty() { otherwise.to_owned() } else { text.to_owned() }
}
