//! Runs `quoratectl`.

use std::fs;
use std::fs::File;
use std::io::Write as _;
use std::process::Stdio;
use std::time::Duration;

use anyhow::Result;

use super::site::{Site, Task};
use crate::history::call::Answer;
use crate::history::site::{Act, Job};

/// After this time, the operator interrupts a command.
pub(super) const PATIENCE: Duration = Duration::from_secs(30);

/// Whether a command succeeded, or its error.
pub(super) type Ended = Result<(), String>;

pub(super) async fn ctl(site: &Site, arguments: &[&str]) -> Result<Ended> {
    let mut command = site.stage.ctl();
    site.kubectl.offer_to(&mut command);
    command.args(arguments).current_dir(site.folder.path());
    let output = tempfile::NamedTempFile::new_in(site.folder.path())?;
    let file = output.as_file();
    command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file.try_clone()?);
    let mut child = tokio::process::Command::from(command).kill_on_drop(true).spawn()?;
    let status = tokio::select! {
        status = child.wait() => Some(status?),
        _ = site.wait(PATIENCE) => None,
    };
    if status.is_none() {
        child.kill().await?;
    }
    let text = fs::read_to_string(output.path())?;
    let log = site.stage.logs.join("quoratectl.log");
    let mut log = File::options().create(true).append(true).open(log)?;
    writeln!(log, "$ quoratectl {}\n{text}", arguments.join(" "))?;
    Ok(match status {
        Some(status) if status.success() => Ok(()),
        Some(_) => Err(text.rsplit("\nerror: ").next().unwrap_or_default().trim_end().to_owned()),
        None => Err("interrupted".to_owned()),
    })
}

/// Runs a command once, and records it.
pub(super) async fn operate(
    site: &Site,
    task: &mut Task,
    (job, target): (Job, &str),
    arguments: &[&str],
) -> Result<Ended> {
    task.begin(Act::Operate { job, target: target.to_owned() });
    let ended = ctl(site, arguments).await?;
    match &ended {
        Ok(()) => task.succeed(Answer::Done),
        Err(message) => task.give_up(message.clone()),
    }
    Ok(ended)
}
