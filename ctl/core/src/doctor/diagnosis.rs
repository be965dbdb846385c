//! The findings of `doctor`.

use quorate_text::view::{Style, Value, View, grid};
use quorate_text::words::{escape, wrap};
use serde::Serialize;

use super::problems::Problem;

/// Most subjects of a finding in the narrow table.
const NAMED: usize = 5;

/// How urgent something is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Severity {
    /// All is well.
    Ok,
    /// It could not be checked.
    Unknown,
    /// Good to know.
    Note,
    /// A person has to act, and has time.
    Warning,
    /// New pods get no address, or two may have the same.
    Critical,
}

impl Severity {
    /// As a word of a table.
    pub fn word(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// One problem, with everything that has it.
#[derive(Debug, Serialize)]
pub struct Finding {
    /// How bad it is.
    pub severity: Severity,
    /// Without names, so that an anonymized bundle can keep it.
    pub problem: &'static str,
    /// The replicas, nodes or pools that it is about.
    pub subjects: Vec<String>,
    /// The page of the manual that helps.
    pub page: &'static str,
    /// The command to run. Without one, the page says what to do.
    pub command: Option<String>,
}

/// The findings about one part of the system.
#[derive(Debug, Serialize)]
pub struct Check {
    /// Its name.
    pub check: &'static str,
    /// The worst of its findings.
    pub status: Severity,
    /// Its most urgent finding in a few words, or else what was looked at. Without names, too.
    pub summary: String,
    findings: Vec<Finding>,
}

impl Check {
    /// A check without findings. Without a summary, there was nothing to look at.
    pub fn new(check: &'static str, summary: Option<String>) -> Check {
        match summary {
            Some(summary) => Check { check, status: Severity::Ok, summary, findings: Vec::new() },
            None => Check::unknown(check, "not checked"),
        }
    }

    /// A check whose result is not known, and why.
    pub fn unknown(check: &'static str, why: &str) -> Check {
        Check { check, status: Severity::Unknown, summary: why.to_owned(), findings: Vec::new() }
    }

    /// In the order in which they were found.
    pub fn findings(&self) -> &[Finding] {
        &self.findings
    }

    /// Adds a finding, if it has subjects.
    pub fn find(self, problem: &Problem, subjects: impl IntoIterator<Item = String>) -> Check {
        self.find_with_command(problem, subjects, problem.command.map(str::to_owned))
    }

    /// The same with a command that depends on the subjects.
    pub fn find_with_command(
        mut self,
        problem: &Problem,
        subjects: impl IntoIterator<Item = String>,
        command: Option<String>,
    ) -> Check {
        let Problem { severity, summary, text, page, .. } = *problem;
        let subjects: Vec<String> = subjects.into_iter().collect();
        if subjects.is_empty() {
            return self;
        }
        if severity > self.status {
            (self.status, self.summary) = (severity, summary.to_owned());
        }
        self.findings.push(Finding { severity, problem: text, subjects, page, command });
        self
    }
}

/// The result of `doctor`.
#[derive(Debug, Serialize)]
pub struct Diagnosis {
    /// There are no warnings and no critical findings.
    pub healthy: bool,
    /// In the order in which they ran.
    pub checks: Vec<Check>,
}

impl Diagnosis {
    /// Sums up the checks.
    pub fn new(checks: Vec<Check>) -> Diagnosis {
        Diagnosis { healthy: checks.iter().all(|check| check.status < Severity::Warning), checks }
    }

    /// All findings, the most urgent first.
    pub fn findings(&self) -> Vec<&Finding> {
        let mut findings: Vec<&Finding> =
            self.checks.iter().flat_map(|check| &check.findings).collect();
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
        findings
    }
}

impl Finding {
    /// Whether it is about this problem.
    pub fn is(&self, problem: &Problem) -> bool {
        self.problem == problem.text
    }

    fn paragraph(&self, style: Style) -> String {
        let shown = if style.wide { usize::MAX } else { NAMED };
        let mut lines =
            vec![wrap(&format!("{}: ", self.severity.word()), self.problem, style.width)];
        lines.extend(
            self.subjects.iter().take(shown).map(|subject| wrap("  - ", subject, style.width)),
        );
        if self.subjects.len() > shown {
            lines.push(format!("  - and {} more; -o wide shows all", self.subjects.len() - shown));
        }
        lines.push(match &self.command {
            Some(command) => format!("  run: {}", escape(command)),
            None => format!("  see: {}", self.page),
        });
        lines.join("\n")
    }
}

impl View for Diagnosis {
    fn table(&self, style: Style) -> String {
        let row = |check: &Check| {
            let coloured = match check.status {
                Severity::Ok => Value::Good,
                Severity::Unknown | Severity::Note => Value::Plain,
                Severity::Warning | Severity::Critical => Value::Bad,
            };
            [check.check.into(), coloured(check.status.word()), check.summary.as_str().into()]
        };
        let mut paragraphs =
            vec![grid(style, ["CHECK", "STATUS", "SUMMARY"], self.checks.iter().map(row), "")];
        paragraphs.extend(self.findings().iter().map(|finding| finding.paragraph(style)));
        if self.healthy {
            let has = |status| self.checks.iter().any(|check| check.status == status);
            paragraphs.push(String::from(match (has(Severity::Unknown), has(Severity::Note)) {
                (true, _) => "Nothing was found, but not everything could be checked.",
                (false, true) => "No problem was found.",
                (false, false) => "All is well.",
            }));
        }
        paragraphs.join("\n\n")
    }
}
