//! Commands and flags, from the help of the real programs.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use quorate_testbed::binaries::Binaries;
use quorate_testbed::manual::keep_generated;

fn help(folder: &Path, command: &str) -> Result<String> {
    let mut words = command.split(' ').chain(["--help"]);
    let program = folder.join(words.next().unwrap_or_default());
    let ended = Command::new(program).args(words).env_clear().env("COLUMNS", "100").output()?;
    ensure!(ended.status.success(), "{command}: {ended:?}");
    let text = String::from_utf8(ended.stdout)?;
    // Every command of `quoratectl` ends with this hint.
    let own = text.split("\nFor --endpoints, --timeout").next().unwrap_or_default();
    Ok(Vec::from_iter(own.trim_end().lines().map(str::trim_end)).join("\n"))
}

/// The commands that a help lists, between its usage and its options.
fn subcommands(help: &str) -> Vec<&str> {
    let paragraphs = help.split("\n\n").skip_while(|text| !text.starts_with("Usage:")).skip(1);
    let lists = paragraphs
        .take_while(|text| !text.starts_with("Options:") && !text.starts_with("Arguments:"))
        .filter(|text| text.lines().next().is_some_and(|title| title.ends_with(':')));
    // A line that goes on with a description is indented further.
    let names =
        lists.flat_map(str::lines).filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    names.filter(|name| !name.is_empty() && *name != "help").collect()
}

/// A section for a command, and one for each of its subcommands.
fn sections(folder: &Path, command: &str) -> Result<String> {
    let help = help(folder, command)?;
    let level = "#".repeat(command.split(' ').count().max(2));
    let mut text = format!("{level} `{command}`\n\n```text\n{help}\n```\n\n");
    for name in subcommands(help.split("\nExample").next().unwrap_or_default()) {
        text += &sections(folder, &format!("{command} {name}"))?;
    }
    Ok(text)
}

#[test]
fn the_manual_has_every_command_and_flag() -> Result<()> {
    let binaries = Binaries::find()?;
    // After each program, the commands that its help does not list.
    let pages: [(&str, &[&str]); 4] = [
        ("quoratectl", &["quoratectl", "quoratectl controller"]),
        ("quorate-agent", &["quorate-agent"]),
        (
            "quorate-server",
            &[
                "quorate-server",
                "quorate-server stop",
                "quorate-server restore",
                "quorate-server recover",
            ],
        ),
        ("plugin", &["quorate", "quorate validate"]),
    ];
    for (page, commands) in pages {
        let text = commands
            .iter()
            .map(|command| sections(binaries.folder(), command))
            .collect::<Result<String>>()?;
        keep_generated(&format!("reference/{page}.md"), "commands", &text)?;
    }
    Ok(())
}
