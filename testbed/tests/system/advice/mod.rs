//! Advice works when it is followed. Each case of `cases.yaml` causes a trouble, takes a command out of the message, runs it in a
//! shell as it was printed, and checks that the trouble is over.

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use quorate_testbed::cluster::{Cluster, Config, PATIENCE};
use quorate_testbed::wait::until;
use serde::Deserialize;

use crate::replication::recover::lose;

const FOLDER: &str = "tests/system/advice";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct File {
    cases: BTreeMap<String, Vec<Case>>,
    /// For each command, a file and the test in it that runs the command.
    followed_by: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    replicas: Option<usize>,
    /// A script that prepares the trouble.
    #[serde(default)]
    given: String,
    /// The replicas that lose their disks after that.
    #[serde(default)]
    lose: Vec<usize>,
    /// A script that prints the advice.
    trouble: String,
    /// The beginning of each advised command, and the words that the message leaves to its reader.
    follow: Vec<(String, String)>,
    /// A script that succeeds only after the advice. The default is the trouble.
    then: Option<String>,
}

fn file() -> Result<File> {
    Ok(serde_saphyr::from_str(&std::fs::read_to_string(format!("{FOLDER}/cases.yaml"))?)?)
}

/// Runs a script in the cluster's folder. Returns whether it has succeeded, and all that it has printed.
fn run(cluster: &Cluster, script: &str) -> Result<(bool, String)> {
    let ctl = cluster.ctl_command();
    let mut shell = Command::new("bash");
    shell.arg("-ec").arg(std::fs::read_to_string(format!("{FOLDER}/prelude.sh"))? + script);
    shell.arg("advice").arg(ctl.get_program()).args(ctl.get_args());
    let output =
        shell.env("PLUGIN", cluster.binaries().plugin()).current_dir(cluster.folder()).output()?;
    Ok((output.status.success(), String::from_utf8(output.stdout)?))
}

fn succeed(cluster: &Cluster, script: &str) -> Result<()> {
    let (has_succeeded, printed) = run(cluster, script)?;
    ensure!(has_succeeded, "`{script}` has failed: {printed}");
    Ok(())
}

/// The command that begins so, in backticks or after the `run:` of `doctor`.
fn advised(message: &str, start: &str) -> Result<String> {
    let text =
        Vec::from_iter(message.lines().map(|line| line.trim().replace("run: ", "`"))).join("\n");
    let mut commands = text.split('`').skip(1).filter_map(|it| it.lines().next());
    let found = commands.find(|it| it.starts_with(start));
    Ok(found.with_context(|| format!("`{start}` is not advised: {message}"))?.to_owned())
}

async fn play(case: &Case) -> Result<()> {
    let config = Config { replicas: case.replicas.unwrap_or(1), tls: true, ..Config::default() };
    let mut cluster = Cluster::start(config).await?;
    cluster.node("a")?;
    succeed(&cluster, &case.given)?;
    lose(&mut cluster, &case.lose).await?;
    let commands = until("the advice", PATIENCE, async || {
        let (_, message) = run(&cluster, &case.trouble)?;
        let commands = case
            .follow
            .iter()
            .map(|(start, rest)| Ok(format!("{} {rest}", advised(&message, start)?)));
        commands.collect::<Result<Vec<_>>>()
    })
    .await?;
    let then = case.then.as_ref().unwrap_or(&case.trouble);
    ensure!(!run(&cluster, then)?.0, "`{then}` succeeds without the advice");
    commands.iter().try_for_each(|command| succeed(&cluster, command))?;
    until("the end of the trouble", PATIENCE, async || succeed(&cluster, then)).await
}

async fn play_all(subject: &str) -> Result<()> {
    let mut failures = Vec::new();
    for case in &file()?.cases[subject] {
        failures.extend(
            Box::pin(play(case)).await.err().map(|error| format!("{}: {error:#}", case.trouble)),
        );
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n\n"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_advice_to_pods_works() -> Result<()> {
    play_all("pods").await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_advice_about_pools_works() -> Result<()> {
    play_all("pools").await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_advice_about_certificates_and_backups_works() -> Result<()> {
    play_all("files").await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_advice_about_replicas_works() -> Result<()> {
    play_all("replicas").await
}

#[test]
fn the_tests_that_follow_other_advice_exist() -> Result<()> {
    for (command, test) in file()?.followed_by {
        let (path, name) = test.split_once(' ').context("write FILE NAME")?;
        let source = std::fs::read_to_string(format!("../{path}"))?;
        let forms = [format!("fn {name}("), format!("step \"{name}\"")];
        ensure!(forms.iter().any(|form| source.contains(form)), "{command}: no {test}");
    }
    Ok(())
}
