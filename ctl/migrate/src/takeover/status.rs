//! Where a takeover stands.

use ipnet::IpNet;
use quorate_text::view::{Style, Value, View, grid};
use quorate_text::words::{escape, some_of};
use serde::Serialize;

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
            return format!("Done: {to} assigns the addresses of {networks}.");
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
