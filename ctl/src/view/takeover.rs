//! The results of `import`, `takeover` and `export-whereabouts`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_text::view::{self, Style, Value, View, fields, grid};
use quorate_text::words::{NAMED, escape, or_dash, some_of, wrap};
use serde::Serialize;

/// The plan or the result of an import.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ImportSummary {
    pub(crate) dry_run: bool,
    pub(crate) networks: Vec<String>,
    /// The addresses of pods, once for each pod: `imported`, `known` and `conflicts` together.
    pub(crate) found: usize,
    pub(crate) imported: usize,
    /// Those of `imported` that a deleted pod had before.
    pub(crate) reused: usize,
    pub(crate) known: usize,
    pub(crate) conflicts: Vec<ImportRemark>,
    pub(crate) left_out: Vec<ImportRemark>,
}

/// An address that is not simply taken over.
#[derive(Debug, Serialize)]
pub(crate) struct ImportRemark {
    pub(crate) address: IpAddr,
    pub(crate) space: String,
    pub(crate) pod: String,
    pub(crate) reason: String,
}

impl View for ImportSummary {
    fn table(&self, style: Style) -> String {
        let mut lines = vec![fields(
            style,
            [
                ("Networks", escape(&some_of(&self.networks)).into()),
                ("Addresses of pods", self.found.into()),
                (if self.dry_run { "  To import" } else { "  Imported now" }, self.imported.into()),
                ("    of those, reused", self.reused.into()),
                ("  Known already", self.known.into()),
                ("  Conflicts", self.conflicts.len().into()),
                ("Left out", self.left_out.len().into()),
            ],
        )];
        for (title, remarks) in [
            (
                "Conflicts. Where two running pods have one address, restart one of the pods:",
                &self.conflicts,
            ),
            (
                "Left out. If a container still has such an address, its agent imports it:",
                &self.left_out,
            ),
        ] {
            let shown = if style.wide { remarks.len() } else { NAMED };
            lines.extend(remarks.first().map(|_| format!("\n{title}")));
            for ImportRemark { address, pod, reason, .. } in remarks.iter().take(shown) {
                lines.push(wrap(
                    &format!("  {address}  "),
                    &format!("{}: {reason}", or_dash(pod)),
                    style.width,
                ));
            }
            if remarks.len() > shown {
                lines.push(format!("  and {} more, which -o wide shows", remarks.len() - shown));
            }
        }
        lines.join("\n")
    }
}

/// Where a takeover stands.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TakeoverStatus {
    pub(crate) networks: Vec<String>,
    /// The IPAM type at the end.
    pub(crate) to: &'static str,
    pub(crate) done: bool,
    /// From 1 to 6.
    pub(crate) step: u8,
    pub(crate) ranges: Vec<DividedRange>,
    /// What the operator has to run before it can go on.
    pub(crate) commands: Vec<String>,
}

/// A range, and Quorate's part of it during the move.
#[derive(Debug, Serialize)]
pub(crate) struct DividedRange {
    pub(crate) space: String,
    pub(crate) cidr: IpNet,
    pub(crate) part: Vec<IpNet>,
}

impl View for TakeoverStatus {
    fn table(&self, style: Style) -> String {
        let (networks, to) = (escape(&some_of(&self.networks)), self.to);
        if self.done {
            return format!("Done: {to} gives the addresses of {networks}.");
        }
        if !self.commands.is_empty() {
            return self.commands.iter().map(|line| escape(line) + "\n").collect();
        }
        let rows = self.ranges.iter().map(|range| {
            [range.cidr.to_string(), escape(&range.space), some_of(&range.part)].map(Value::from)
        });
        let ranges = grid(style, ["RANGE", "SPACE", "QUORATE'S PART DURING THE MOVE"], rows, "");
        format!("Move to {to}, at step {} of 6: {networks}\n{ranges}", self.step)
    }
}

/// Objects for kubectl.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ObjectList {
    api_version: &'static str,
    kind: &'static str,
    items: Vec<serde_json::Value>,
}

impl ObjectList {
    pub(crate) fn new(items: Vec<serde_json::Value>) -> ObjectList {
        ObjectList { api_version: "v1", kind: "List", items }
    }
}

impl View for ObjectList {
    fn table(&self, _style: Style) -> String {
        view::json(self).unwrap_or_default()
    }
}

/// What still needs whereabouts.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Remainder {
    pub(crate) can_be_removed: bool,
    /// The definitions that use it.
    pub(crate) definitions: BTreeSet<String>,
    /// Those whose `spec.config` is missing or cannot be read.
    pub(crate) unknown_definitions: BTreeSet<String>,
    /// The ranges that are being moved.
    pub(crate) handovers: BTreeSet<String>,
    /// The pods whose DEL goes to it.
    pub(crate) pods: BTreeSet<String>,
}

impl View for Remainder {
    fn table(&self, style: Style) -> String {
        if self.can_be_removed {
            return "whereabouts can be removed: no definition uses it, and no pod has an address from it.".to_owned();
        }
        let lists = [
            ("Definitions that use whereabouts. Take them over, or delete them", &self.definitions),
            (
                "Definitions without a readable spec.config. Check on the nodes what they use",
                &self.unknown_definitions,
            ),
            ("Ranges that are being moved. Finish their takeover", &self.handovers),
            (
                "Pods with addresses from whereabouts. Restart them, or wait until they end",
                &self.pods,
            ),
        ];
        let paragraphs =
            lists.into_iter().filter(|(_, all)| !all.is_empty()).map(|(title, all)| {
                let names = if style.wide {
                    Vec::from_iter(all.iter().cloned()).join(", ")
                } else {
                    some_of(all)
                };
                format!("{title} ({}):\n{}", all.len(), wrap("  ", &names, style.width))
            });
        paragraphs.collect::<Vec<_>>().join("\n\n")
    }
}
