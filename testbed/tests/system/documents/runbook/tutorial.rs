//! The tutorial, as one shell session. It has its own network, processes and `/run`, so its ports and names are free.

use std::fmt::Write as _;
use std::os::unix::fs::symlink;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_testbed::binaries::Binaries;
use quorate_testbed::{agent, manual};

use super::output;
use super::page::{self, Step};

const PAGE: &str = "start/tutorial.md";
/// Printed before each block of commands.
const NEXT: &str = "--- next block ---";

/// The steps as a script. After `<!-- test: until COMMAND -->`, the next block waits for that command to succeed, because a
/// reader types slowly enough. After `<!-- test: fails -->`, the next block must end with an error.
fn script(steps: &[Step]) -> Result<String> {
    let mut script =
        String::from("set -eu\nexec 2>&1\nmount -t tmpfs none /run\nip link set lo up\n");
    let mut must_fail = false;
    for step in steps {
        match step {
            Step::Commands(commands) if std::mem::take(&mut must_fail) => {
                writeln!(script, "echo '{NEXT}'\nif {commands}then exit 1; fi")?;
            }
            Step::Commands(commands) => write!(script, "echo '{NEXT}'\n{commands}")?,
            Step::Event(words) if words == &["fails"] => must_fail = true,
            Step::Event(words) => {
                let command = words.join(" ");
                let command = command
                    .strip_prefix("until ")
                    .with_context(|| format!("unknown event {step}"))?;
                writeln!(script, "until {{ {command}; }} >/dev/null 2>&1; do sleep 0.1; done")?;
            }
            Step::File { .. } | Step::Output(_) => {}
        }
    }
    Ok(script)
}

#[test]
#[ignore = "needs root"]
fn the_tutorial_ends_with_pods_that_talk() -> Result<()> {
    let steps = page::steps(&std::fs::read_to_string(manual::file(PAGE))?)?;
    // In place of the checkout, after `make build`.
    let checkout = tempfile::tempdir()?;
    std::fs::create_dir(checkout.path().join("target"))?;
    symlink(Binaries::find()?.folder(), checkout.path().join("target/debug"))?;
    let ended = Command::new("timeout")
        .args([
            "--signal=KILL",
            "120",
            "unshare",
            "--net",
            "--pid",
            "--mount-proc",
            "--kill-child",
            "bash",
            "-c",
        ])
        .arg(script(&steps)?)
        .current_dir(checkout.path())
        .env_clear()
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
        .env("HOME", checkout.path())
        .envs(agent::variables(checkout.path())?)
        .output()?;
    let all =
        String::from_utf8(ended.stdout)?.replace(&checkout.path().display().to_string(), "/root");
    ensure!(
        ended.status.success(),
        "{}: {all}{}",
        ended.status,
        String::from_utf8_lossy(&ended.stderr)
    );
    ensure!(all.contains(" 0% packet loss"), "{all}");

    let mut blocks = all.split(NEXT).skip(1).map(|block| block.trim_start_matches('\n'));
    let (mut printed, mut outdated) = ("", Vec::new());
    for step in &steps {
        match step {
            Step::Commands(_) => printed = blocks.next().context("a block did not run")?,
            Step::Output(shown) if manual::is_rewritten() && shown.check(printed).is_err() => {
                outdated.push((shown, printed.to_owned()));
            }
            Step::Output(shown) => shown.check(printed).with_context(|| step.to_string())?,
            Step::Event(_) | Step::File { .. } => {}
        }
    }
    output::rewrite(PAGE, &outdated)
}
