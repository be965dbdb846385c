//! The reference pages are what their sources say. The agent's and the controller's metrics are checked beside their other tests.

mod commands;
mod errors;
mod kubernetes;
mod metrics;

use anyhow::Result;
use quorate_ctl_core::doctor::problems::{CHECKS, Problem};
use quorate_testbed::manual::{keep_generated, table};

/// A link from `docs/reference/` to a page or section that a program names, with the heading as its text.
fn link(target: &str) -> Result<String> {
    let (page, anchor) = target.split_once('#').unwrap_or((target, ""));
    let text = std::fs::read_to_string(super::architecture::root().join(page))?;
    let headings = super::architecture::headings(&text);
    let heading = headings.iter().find(|(name, _)| anchor.is_empty() || name == anchor);
    let (_, heading) = heading.ok_or_else(|| anyhow::anyhow!("there is no {target}"))?;
    Ok(format!("[{heading}]({})", target.replacen("docs/", "../", 1)))
}

#[test]
fn the_manual_has_every_check_of_doctor() -> Result<()> {
    let row = |Problem { severity, summary, text, page, command }: &Problem| {
        let run = command.map(|command| format!("Run `{command}`. ")).unwrap_or_default();
        Ok([
            severity.word(),
            (*summary).to_owned(),
            (*text).to_owned(),
            format!("{run}See {}", link(page)?),
        ])
    };
    let mut text = String::new();
    for check in CHECKS {
        let rows = check.problems.iter().map(|problem| row(problem)).collect::<Result<Vec<_>>>()?;
        let findings = table(["status", "summary", "finding", "what to do"], rows);
        text += &format!("## `{}`\n\n{}\n\n{findings}\n", check.name, check.looks_at);
    }
    keep_generated("reference/doctor.md", "checks", &text)
}
