//! What a page tells its reader to do.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::{Result, bail, ensure};

use super::output::Shown;

/// One thing that happens, in the order of the page.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Something besides commands, such as a lost disk: the words of a comment.
    Event(Vec<String>),
    /// The reader writes a file.
    File { name: String, text: String },
    /// The reader types a block of commands.
    Commands(String),
    /// The page shows what the last block of commands prints.
    Output(Shown),
}

/// Shown if the step fails.
impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Event(words) => f.write_str(&words.join(" ")),
            Step::File { name, .. } => write!(f, "the file {name}"),
            Step::Commands(commands) => f.write_str(commands.trim_end()),
            Step::Output(shown) => write!(f, "the output in line {}", shown.lines.start),
        }
    }
}

/// What commands may begin with. Anything else would not be tested, or would change the machine of the test.
const PROGRAMS: &[&str] = &[
    "quoratectl",
    "quorate-server",
    "quorate-agent",
    "quorate",
    "kubectl",
    "helm",
    "export",
    "[",
    "echo",
    "cat",
    "cp",
    "mkdir",
    "tar",
    "for",
    "done",
];

/// The steps of a page.
///
/// # Errors
/// A block does not end.
pub(crate) fn steps(page: &str) -> Result<Vec<Step>> {
    let (mut steps, mut file, mut is_skipped, mut is_output) = (Vec::new(), None, false, false);
    let mut lines = page.lines().enumerate();
    while let Some((number, line)) = lines.next() {
        if let Some(event) = line.strip_prefix("<!-- test: ") {
            let event = event.trim_end_matches("-->").trim_end();
            match event.strip_prefix("file ") {
                Some(name) => file = Some(name.to_owned()),
                // The next block needs a server that only `make e2e` starts.
                None if event == "only in e2e" => is_skipped = true,
                None if event == "output" => is_output = true,
                None => steps.push(Step::Event(words(event))),
            }
        } else if let Some(language) = line.strip_prefix("```") {
            let text = block(&mut lines.by_ref().map(|(_, line)| line))?;
            if let Some(name) = file.take() {
                steps.push(Step::File { name, text });
            } else if std::mem::take(&mut is_output) {
                steps.push(Step::Output(Shown {
                    lines: number + 1..number + 1 + text.lines().count(),
                    text,
                }));
            } else if !std::mem::take(&mut is_skipped) && language == "sh" {
                steps.push(Step::Commands(text));
            }
        }
    }
    Ok(steps)
}

fn words(line: &str) -> Vec<String> {
    line.split_whitespace().map(ToOwned::to_owned).collect()
}

/// The lines up to the end of a fenced block.
fn block<'a>(lines: &mut impl Iterator<Item = &'a str>) -> Result<String> {
    let mut text = String::new();
    for line in lines {
        if line == "```" {
            return Ok(text);
        }
        text.push_str(line);
        text.push('\n');
    }
    bail!("a block does not end")
}

/// Fails if a command is not one that the test can run.
pub(crate) fn check(commands: &str) -> Result<()> {
    let joined = commands.replace("\\\n", "");
    let lines =
        joined.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    for line in lines {
        let program = line.split([' ', ';']).next().unwrap_or_default();
        ensure!(PROGRAMS.contains(&program), "the test cannot run this command: {line}");
    }
    Ok(())
}

/// Metrics that a page names.
pub(crate) fn metrics(page: &str) -> BTreeSet<String> {
    let of_name = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    let names = page.split(|c| !of_name(c)).filter(|word| word.starts_with("quorate_"));
    names.map(ToOwned::to_owned).collect()
}

#[test]
fn events_files_and_commands_are_found_in_their_order() {
    let page = "a\n<!-- test: wipe quorate-1 -->\n```sh\nquoratectl member list\n```\n\
                <!-- test: file a.yaml -->\n```yaml\na: b\n```\n```yaml\nan: example\n```\n";
    let there = [
        Step::Event(vec!["wipe".into(), "quorate-1".into()]),
        Step::Commands("quoratectl member list\n".into()),
        Step::File { name: "a.yaml".into(), text: "a: b\n".into() },
    ];
    assert_eq!(steps(page).unwrap(), there);
}

#[test]
fn a_command_that_the_test_cannot_run_is_refused() {
    assert!(check("quoratectl doctor\nrm -r /var/lib/quorate\n").is_err());
    assert!(steps("```sh\nquoratectl x\n").is_err());
}
