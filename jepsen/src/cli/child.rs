//! Starts runs as separate processes. Each has namespaces of its own, which the kernel removes when the process ends.

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, bail};
use tokio::process::Command;

use super::test::RunResult;
use crate::suite::Item;

/// Parameters of a run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run<'a> {
    pub(super) item: Item,
    pub(super) seed: u64,
    pub(super) planted: Option<&'a str>,
    pub(super) store: &'a Path,
}

/// Lines of a run's error output that are shown if it returned no result.
const LINES: usize = 12;

/// Starts a run and waits for its result. Dropping the future kills the run.
///
/// # Errors
/// The run returned no result.
pub(super) async fn run(run: Run<'_>) -> Result<RunResult> {
    // The run must end with this program, even if that is killed.
    let child = Command::new("setpriv")
        .args(["--pdeathsig", "KILL"])
        .arg(std::env::current_exe()?)
        .args(arguments(run))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .context("cannot start a run")?;
    let ended = child.wait_with_output().await?;
    match serde_json::from_slice(&ended.stdout) {
        Ok(result) => Ok(result),
        Err(_no_result) => {
            let errors = String::from_utf8_lossy(&ended.stderr).into_owned();
            let lines: Vec<&str> = errors.lines().collect();
            let last = lines[lines.len().saturating_sub(LINES)..].join("\n");
            bail!("the run ended with {} and no result:\n{last}", ended.status)
        }
    }
}

fn arguments(run: Run<'_>) -> Vec<String> {
    let Run { item, seed, planted, store } = run;
    let mut arguments = vec!["test".to_owned()];
    for (flag, value) in [
        ("--output", "json".to_owned()),
        ("--workload", item.workload.to_owned()),
        ("--nemesis", item.nemesis.join(",")),
        ("--time", item.seconds.to_string()),
        ("--seed", seed.to_string()),
        ("--replicas", item.replicas.to_string()),
        ("--store", store.display().to_string()),
    ] {
        arguments.extend([flag.to_owned(), value]);
    }
    for (name, value) in item.options {
        arguments.extend(["--option".to_owned(), format!("{name}={value}")]);
    }
    if let Some(bug) = planted {
        arguments.extend(["--planted".to_owned(), bug.to_owned()]);
    }
    arguments
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::super::{Arguments, Task};
    use super::*;

    #[test]
    fn the_command_line_accepts_every_run_of_the_suites() {
        let listed = crate::suite::FULL.iter().chain(&crate::suite::QUICK);
        for item in listed {
            let run = Run { item: *item, seed: 9, planted: Some("bug"), store: Path::new("s") };
            let line = [vec!["quorate-jepsen".to_owned()], arguments(run)].concat();
            let Task::Test(test) = Arguments::try_parse_from(line).unwrap().task else {
                panic!("no test")
            };
            let plan = test.plan().unwrap();
            assert_eq!((plan.workload.as_str(), plan.seed), (item.workload, 9));
            assert_eq!((plan.seconds, plan.replicas), (item.seconds, item.replicas));
            assert_eq!(plan.planted.as_deref(), Some("bug"));
        }
    }
}
