//! The result of `audit-whereabouts` and `audit-host-local`.

use std::net::IpAddr;

use quorate_ctl_core::doctor::diagnosis::Severity;
use quorate_text::view::{Style, Value, View, grid};
use quorate_text::words::{escape, wrap};
use serde::Serialize;

use super::problem::Problem;

/// Most findings of one kind, and most ranges, in the narrow table.
const FINDINGS_SHOWN: usize = 5;
const RANGES_SHOWN: usize = 20;

/// One thing that is wrong.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct AuditFinding {
    kind: Problem,
    severity: Severity,
    pub(crate) address: Option<IpAddr>,
    /// The pods, containers or definitions that it is about.
    subjects: Vec<String>,
    detail: String,
    /// Commands that show it again, and change nothing.
    commands: Vec<String>,
}

impl AuditFinding {
    pub(crate) fn new(kind: Problem, detail: String) -> AuditFinding {
        let (subjects, commands) = (Vec::new(), Vec::new());
        AuditFinding { kind, severity: kind.severity(), address: None, subjects, detail, commands }
    }

    /// A finding about one address, which is the first word of `detail`.
    pub(crate) fn at(kind: Problem, address: IpAddr, detail: &str) -> AuditFinding {
        AuditFinding { address: Some(address), ..Self::new(kind, format!("{address} {detail}")) }
    }

    pub(crate) fn about(mut self, subjects: impl IntoIterator<Item: ToString>) -> AuditFinding {
        self.subjects.extend(subjects.into_iter().map(|subject| subject.to_string()));
        self
    }

    pub(crate) fn shown_by(mut self, commands: impl IntoIterator<Item = String>) -> AuditFinding {
        self.commands.extend(commands);
        self
    }

    /// What stays the same between two readings if the problem lasts.
    pub(crate) fn identity(&self) -> (Option<IpAddr>, Problem, &[String]) {
        (self.address, self.kind, &self.subjects)
    }
}

/// How full a range is.
#[derive(Debug, Serialize)]
pub(crate) struct RangeUsage {
    /// The definitions that give exactly these addresses, or else the pool or folder.
    pub(crate) networks: Vec<String>,
    pub(crate) range: Option<String>,
    pub(crate) used: u64,
    /// At most 2^64 - 1.
    pub(crate) capacity: Option<u64>,
}

impl RangeUsage {
    fn percent(&self) -> Option<u64> {
        Some(self.used.saturating_mul(100).checked_div(self.capacity?).unwrap_or(100))
    }

    fn name(&self) -> String {
        match &self.networks[..] {
            [first, others @ ..] if !others.is_empty() => format!("{first} +{}", others.len()),
            one => one.concat(),
        }
    }

    /// The finding, if at least 90% are taken.
    pub(crate) fn finding(&self) -> Option<AuditFinding> {
        let kind = match self.percent()? {
            // A range of one address is the usual way to give a pod a fixed address.
            _ if self.capacity == Some(1) => return None,
            ..90 => return None,
            90..100 => Problem::NearlyFull,
            100.. => Problem::Full,
        };
        let (range, used, capacity) = (self.range.as_ref()?, self.used, self.capacity?);
        let detail = format!("{range} of {}: {used} of {capacity} are taken", self.name());
        Some(AuditFinding::new(kind, detail).about(&self.networks))
    }

    fn row(&self) -> [Value; 5] {
        let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
        let size = |size: u64| if size > 1 << 32 { ">2^32".to_owned() } else { size.to_string() };
        let coloured = if self.finding().is_some() { Value::Bad } else { Value::Plain };
        [
            escape(&self.name()).into(),
            or_dash(self.range.clone()).into(),
            self.used.into(),
            or_dash(self.capacity.map(size)).into(),
            coloured(or_dash(self.percent().map(|percent| format!("{percent}%")))),
        ]
    }
}

/// The result of an audit.
#[derive(Debug, Serialize)]
pub(crate) struct AuditReport {
    /// There are no warnings and no critical findings.
    pub(crate) healthy: bool,
    /// What was read.
    summary: String,
    /// The fullest first.
    ranges: Vec<RangeUsage>,
    findings: Vec<AuditFinding>,
}

impl AuditReport {
    pub(crate) fn new(
        summary: String,
        mut ranges: Vec<RangeUsage>,
        mut findings: Vec<AuditFinding>,
    ) -> AuditReport {
        ranges.sort_by_key(|range| std::cmp::Reverse(range.percent()));
        findings.sort();
        findings.dedup();
        let healthy = findings.iter().all(|finding| finding.severity < Severity::Warning);
        AuditReport { healthy, summary, ranges, findings }
    }
}

impl View for AuditReport {
    fn table(&self, style: Style) -> String {
        let (ranges, more) = shorten(&self.ranges, RANGES_SHOWN, style);
        let titles = ["NETWORK", "RANGE", "TAKEN", "SIZE", "FULL"];
        let table = grid(style, titles, ranges.iter().map(RangeUsage::row), "No range is in use.");
        let mut paragraphs = vec![wrap("", &self.summary, style.width), table + &more];
        let kinds = self.findings.chunk_by(|a, b| a.kind == b.kind);
        paragraphs.extend(kinds.filter_map(|findings| paragraph(findings, style)));
        if self.healthy {
            let is_whole = self.findings.iter().all(|one| one.kind != Problem::Unchecked);
            let limit = if is_whole { "" } else { " in what could be checked" };
            paragraphs.push(format!("No problem was found{limit}."));
        }
        paragraphs.join("\n\n")
    }
}

/// The findings of one kind.
fn paragraph(findings: &[AuditFinding], style: Style) -> Option<String> {
    let first = findings.first()?;
    let (heading, remedy) = first.kind.texts();
    let severity = format!("{:?}", first.severity).to_lowercase();
    let heading = format!("{severity}: {heading} ({})", findings.len());
    let mut lines = vec![heading, wrap("  ", remedy, style.width)];
    let (shown, more) = shorten(findings, FINDINGS_SHOWN, style);
    for finding in shown {
        lines.push(wrap("  - ", &finding.detail, style.width));
        lines.extend(finding.commands.iter().map(|command| format!("      {}", escape(command))));
    }
    Some(lines.join("\n") + &more)
}

/// The part of a list that is shown, and a line about the rest.
fn shorten<T>(all: &[T], most: usize, style: Style) -> (&[T], String) {
    match all.split_at_checked(most) {
        Some((shown, rest)) if !style.wide && !rest.is_empty() => {
            (shown, format!("\n  and {} more; -o wide shows all", rest.len()))
        }
        _ => (all, String::new()),
    }
}
