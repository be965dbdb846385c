//! The plan or the result of an import.

use std::net::IpAddr;

use quorate_text::view::{Style, View, fields};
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

/// An address that is not simply taken over.
#[derive(Debug, Serialize)]
pub(crate) struct ImportRemark {
    pub(crate) address: IpAddr,
    pub(crate) space: String,
    pub(crate) pod: String,
    pub(crate) reason: String,
}
