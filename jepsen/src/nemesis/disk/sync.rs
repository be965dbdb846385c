//! Syncs that fail or are slow. strace changes the system calls: a failing sync is not executed, and a slow one is
//! executed later.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use quorate_testbed::process::{Process, Signal, tail};
use quorate_testbed::wait::until;
use rand::RngExt;
use rand::rngs::StdRng;

use crate::lab::world::World;
use crate::nemesis::fault::{Evidence, Fault};
use crate::nemesis::replicas::{CRASH, Mark, STOPPED, Victims, names, none_free, restore};

const CALLS: &str = "fsync,fdatasync";
/// How long strace may take to attach to all threads.
const ATTACHES: Duration = Duration::from_secs(15);
const ENDS: Duration = Duration::from_secs(15);

/// What happens to a sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Manner {
    Fails,
    /// The delay is random for each fault.
    TakesLong,
}

pub(super) struct Sync {
    manner: Manner,
    /// The delay of each sync.
    delay: Duration,
    traced: Vec<Traced>,
}

/// A replica that strace has attached to.
struct Traced {
    replica: usize,
    mark: Mark,
    tracer: Tracer,
}

impl Sync {
    pub(super) fn failing() -> Sync {
        Sync { manner: Manner::Fails, delay: Duration::ZERO, traced: Vec::new() }
    }

    pub(super) fn slow() -> Sync {
        Sync { manner: Manner::TakesLong, delay: Duration::ZERO, traced: Vec::new() }
    }
}

#[tonic::async_trait(?Send)]
impl Fault for Sync {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        let (name, victims, effect) = match self.manner {
            Manner::Fails => ("fsync-error", Victims::One, "error=EIO".to_owned()),
            Manner::TakesLong => {
                self.delay = Duration::from_millis(rng.random_range(20..400));
                let effect = format!("delay_enter={}", self.delay.as_micros());
                ("fsync-slow", Victims::Minority, effect)
            }
        };
        let taken = victims.reserve(world, name, rng).await;
        for replica in &taken {
            let pid = world.cluster.pid(*replica).context("it does not run")?;
            let mark = Mark::end_of(world, *replica)?;
            let number: u32 = rng.random();
            let output = world.stage.folder.join(format!("{name}-{number}.trace"));
            let tracer = Tracer::attach(pid, &effect, output).await?;
            self.traced.push(Traced { replica: *replica, mark, tracer });
        }
        Ok(names(world, &taken))
    }

    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        if self.traced.is_empty() {
            return Ok(none_free());
        }
        let mut evidence = Evidence { in_force: true, text: String::new() };
        let mut replicas = Vec::new();
        for traced in std::mem::take(&mut self.traced) {
            let Traced { replica, mark, tracer } = traced;
            let changed = tracer.detach().await?;
            let (count, took) = (changed.len(), changed.iter().sum::<Duration>());
            let mean = took.checked_div(u32::try_from(count)?).unwrap_or_default();
            evidence.in_force &= count > 0 && mean >= self.delay;
            let name = names(world, &[replica]).join("");
            evidence.text += &match self.manner {
                Manner::Fails if count > 0 => {
                    let stopped = stopped(world, replica, &mark).await?;
                    format!("{name}: {count} syncs failed, {stopped}; ")
                }
                Manner::Fails => format!("{name} made no sync; "),
                Manner::TakesLong => {
                    format!("{name}: {count} syncs were delayed, and took {mean:.0?} on average; ")
                }
            };
            replicas.push(replica);
        }
        restore(world, &replicas).await?;
        Ok(evidence)
    }
}

/// Checks that a replica stops with an error after a failed sync, and describes what it did.
async fn stopped(world: &mut World, replica: usize, mark: &Mark) -> Result<String> {
    let ended = until("a replica to stop after a failed sync", ENDS, async || {
        world.cluster.exit_status(replica)?.context("it still runs")
    });
    let ended = ended.await;
    let name = names(world, &[replica]).join("");
    let error = mark.error(world)?.unwrap_or_default();
    let Ok(status) = ended else {
        // After a failed sync the next one may succeed although the data is lost.
        world.incidents.add("G9", format!("{name} still runs after a failed sync: {error}"));
        world.cluster.kill(replica)?;
        return Ok("it still ran".to_owned());
    };
    if status.code() != Some(STOPPED) {
        let what =
            format!("after a failed sync, {name} must exit with code {STOPPED}: {status}: {error}");
        world.incidents.add(CRASH, what);
    }
    Ok(format!("it stopped: {error}"))
}

/// strace, which changes system calls of a running process.
struct Tracer {
    process: Process,
    output: PathBuf,
}

impl Tracer {
    async fn attach(pid: u32, effect: &str, output: PathBuf) -> Result<Tracer> {
        let log = output.with_extension("log");
        let mut command = Command::new("strace");
        command.args(["--follow-forks", "--syscall-times=us", "--output"]).arg(&output);
        command.args(["-e", &format!("trace={CALLS}"), "-e", &format!("inject={CALLS}:{effect}")]);
        command.args(["--attach", &pid.to_string()]);
        let mut process = Process::start(command, &log)?;
        until("strace to attach", ATTACHES, async || {
            let all = tail(&log, 20);
            if let Some(status) = process.exit_status()? {
                // The replica may have exited already because of the fault.
                ensure!(all.contains(" attached"), "it exited: {status}: {all}");
            }
            ensure!(all.contains(" attached"), "its output is {all:?}");
            anyhow::Ok(())
        })
        .await?;
        Ok(Tracer { process, output })
    }

    /// Detaches from the process, and returns the duration of each changed call.
    async fn detach(mut self) -> Result<Vec<Duration>> {
        if self.process.exit_status()?.is_none() {
            self.process.signal(Signal::TERM)?;
            self.process.wait_for_exit(ENDS).await?;
        }
        changed(&self.output)
    }
}

/// The durations of the calls that strace marks as changed.
fn changed(output: &Path) -> Result<Vec<Duration>> {
    let text = std::fs::read(output).with_context(|| output.display().to_string())?;
    let text = String::from_utf8_lossy(&text);
    let marked = |line: &&str| line.contains("(INJECTED)") || line.contains("(DELAYED)");
    text.lines().filter(marked).map(|line| took(line).with_context(|| line.to_owned())).collect()
}

/// The duration at the end of a line, in seconds: `<0.123456>`.
fn took(line: &str) -> Result<Duration> {
    let (_, time) = line.rsplit_once('<').context("a line without a duration")?;
    let seconds = time.trim_end_matches('>').parse()?;
    Ok(Duration::try_from_secs_f64(seconds)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changed_calls_are_counted() {
        let folder = tempfile::tempdir().unwrap();
        let output = folder.path().join("trace");
        let lines = "1 fdatasync(9) = -1 EIO (Input/output error) (INJECTED) <0.000011>\n\
                     1 fdatasync(9 <unfinished ...>\n\
                     1 <... fdatasync resumed>) = 0 (DELAYED) <0.250000>\n\
                     2 fsync(7) = 0 <0.000500>\n";
        std::fs::write(&output, lines).unwrap();
        let took = [Duration::from_micros(11), Duration::from_millis(250)];
        assert_eq!(changed(&output).unwrap(), took);
    }
}
