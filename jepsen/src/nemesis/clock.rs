//! Wrong wall clocks on the hosts of replicas, plugins and agents. Nothing may depend on these
//! clocks (docs/develop/semantics.md#time).
//!
//! A clock with another rate also changes the sleeps and timeouts of programs. Its time jumps when the rate changes,
//! since it counts from the start of each program.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use quorate_testbed::certificates::replace;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;

use super::fault::{Evidence, Fault, Kind};
use crate::lab::host::Host;
use crate::lab::tool;
use crate::lab::world::World;

/// The group of these faults.
pub const GROUP: &str = "clock";
/// The largest jump, in seconds. A clock that is ahead jumps back as far when the fault ends.
const FARTHEST_S: f64 = 6.0 * 3_600.0;
/// How far a clock may be behind, in seconds. New certificates are valid from one hour ago, and a replica that rejects them
/// rightly accepts no connection.
const MOST_BEHIND_S: f64 = 3_000.0;
/// The highest rate of a clock. The lowest is its reciprocal.
const FASTEST: f64 = 2.0;
/// The smallest wrong rate, which can still be measured in half a second.
const SLIGHTEST: f64 = 1.2;
/// The contents of a right clock's file.
const RIGHT: &str = "+0\n";
/// Prints the wall clock, which is wrong, and the uptime, which is right, twice.
const MEASURE: &str = "read up rest </proc/uptime; date +%s.%N; echo $up; sleep 0.5; \
                    read up rest </proc/uptime; date +%s.%N; echo $up";
/// A program that has loaded this library uses the clock.
const LIBRARY: &str = "libfaketime";

/// The kinds of faults in this file.
pub fn kinds() -> Vec<Kind> {
    let kind =
        |name, about, new| Kind { name, groups: &[GROUP], about, lasts_ms: (1_000, 8_000), new };
    vec![
        kind("clock-jump", "Wall clocks jump up to six hours ahead or 50 minutes back.", || {
            Box::new(Clocks::of(Manner::Jump))
        }),
        kind(
            "clock-drift",
            "The wall clocks of some hosts run at half to double the rate.",
            || Box::new(Clocks::of(Manner::Drift)),
        ),
    ]
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Manner {
    Jump,
    Drift,
}

struct Clocks {
    manner: Manner,
    wrong: Vec<Wrong>,
}

/// A host whose clock is wrong.
struct Wrong {
    host: Host,
    file: PathBuf,
    by: Error,
}

/// How wrong a clock is.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Error {
    /// How far it is ahead at the start of a program, in seconds.
    ahead_s: f64,
    /// Its rate: seconds in a real second.
    rate: f64,
}

impl Clocks {
    fn of(manner: Manner) -> Clocks {
        Clocks { manner, wrong: Vec::new() }
    }
}

#[tonic::async_trait(?Send)]
impl Fault for Clocks {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        let hosts = some(&world.stage.replicas, rng)?.into_iter();
        let clients = with_programs(&world.stage.clients)?;
        let hosts: Vec<Host> = hosts.chain(some(&clients, rng)?).collect();
        let mut targets = Vec::new();
        for host in hosts {
            let by = Error::draw(self.manner, rng);
            let file = host.clock_file().context("the clocks of this run cannot be changed")?;
            replace(&file, &by.to_string())?;
            targets.push(format!("{} {by}", host.name()));
            self.wrong.push(Wrong { host, file, by });
        }
        Ok(targets)
    }

    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        if self.wrong.is_empty() {
            let text = "no host was free".to_owned();
            return Ok(Evidence { in_force: false, text });
        }
        let mut evidence = Evidence { in_force: true, text: String::new() };
        for wrong in &self.wrong {
            let seen = measure(wrong.host.clone()).await?;
            evidence.in_force &= seen.shows(wrong.by);
            write!(evidence.text, "a program on {} saw {seen}; ", wrong.host.name())?;
        }
        for wrong in &self.wrong {
            replace(&wrong.file, RIGHT)?;
        }
        for wrong in &self.wrong {
            if world.stage.clients.iter().any(|host| host.name() == wrong.host.name()) {
                let programs = count_programs(&wrong.host)?;
                evidence.in_force &= programs > 0;
                write!(evidence.text, "{programs} programs on {} use it; ", wrong.host.name())?;
            }
        }
        let pids = (0..world.cluster.size()).filter_map(|replica| world.cluster.pid(replica));
        let affected =
            pids.map(|pid| Ok(maps(pid)?.contains(LIBRARY))).collect::<Result<Vec<bool>>>()?;
        evidence.in_force &= affected.iter().all(|uses| *uses);
        let count = affected.iter().filter(|uses| **uses).count();
        write!(evidence.text, "{count} of {} running replicas use it", affected.len())?;
        Ok(evidence)
    }
}

/// The hosts with programs that use the clock of the host. Clients that are threads of this program always use the
/// clock of this program.
fn with_programs(hosts: &[Host]) -> Result<Vec<Host>> {
    let mut found = Vec::new();
    for host in hosts {
        if count_programs(host)? > 0 {
            found.push(host.clone());
        }
    }
    Ok(found)
}

/// The number of programs on a host that use its clock.
fn count_programs(host: &Host) -> Result<usize> {
    let file = host.clock_file().context("the clocks of this run cannot be changed")?;
    let setting = format!("FAKETIME_TIMESTAMP_FILE={}", file.display()).into_bytes();
    let mut programs = 0;
    for entry in std::fs::read_dir("/proc")? {
        let Some(pid) = entry?.file_name().to_str().and_then(|name| name.parse().ok()) else {
            continue;
        };
        // The process may have exited.
        let Ok(environment) = std::fs::read(format!("/proc/{pid}/environ")) else { continue };
        let is_set = environment.split(|byte| *byte == 0).any(|variable| variable == setting);
        programs += usize::from(is_set && maps(pid).is_ok_and(|maps| maps.contains(LIBRARY)));
    }
    Ok(programs)
}

/// Some random hosts whose clock is right; none if there is none.
fn some(hosts: &[Host], rng: &mut StdRng) -> Result<Vec<Host>> {
    let mut right = Vec::new();
    for host in hosts {
        let file = host.clock_file().context("the clocks of this run cannot be changed")?;
        if std::fs::read_to_string(&file)? == RIGHT {
            right.push(host.clone());
        }
    }
    right.shuffle(rng);
    right.truncate(rng.random_range(1..=hosts.len().max(1)));
    Ok(right)
}

impl Error {
    fn draw(manner: Manner, rng: &mut StdRng) -> Error {
        match manner {
            Manner::Jump => {
                // Exponential, so that jumps by seconds are as frequent as jumps by hours.
                let far = FARTHEST_S.powf(rng.random_range(0.1..=1.0)).round();
                Error {
                    ahead_s: if rng.random() { far } else { -far.min(MOST_BEHIND_S) },
                    rate: 1.0,
                }
            }
            Manner::Drift => {
                let rate = rng.random_range(SLIGHTEST..=FASTEST);
                Error { ahead_s: 0.0, rate: if rng.random() { rate } else { 1.0 / rate } }
            }
        }
    }
}

/// The format of libfaketime.
impl std::fmt::Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:+.0}", self.ahead_s)?;
        if self.rate == 1.0 { Ok(()) } else { write!(f, " x{:.3}", self.rate) }
    }
}

/// What a program on a host measured.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Seen(Error);

impl Seen {
    /// Whether that matches the error of the clock. The tolerance allows for a busy machine.
    fn shows(self, expected: Error) -> bool {
        let Seen(seen) = self;
        let ahead = (seen.ahead_s - expected.ahead_s).abs() < 1.0 + expected.ahead_s.abs() / 4.0;
        let rate = (seen.rate - expected.rate).abs() < (expected.rate - 1.0).abs() / 2.0;
        ahead && (rate || expected.rate == 1.0)
    }
}

impl std::fmt::Display for Seen {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "its clock off by {:+.1} s, with rate {:.2}", self.0.ahead_s, self.0.rate)
    }
}

/// Measures the clock of a host with a program there.
async fn measure(host: Host) -> Result<Seen> {
    let measured = tokio::task::spawn_blocking(move || {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?;
        let mut command = host.command(Path::new("/bin/sh"));
        command.args(["-c", MEASURE]);
        seen_in(&tool::finish(command)?, now)
    });
    measured.await?
}

fn seen_in(output: &str, now: Duration) -> Result<Seen> {
    let numbers = output.lines().map(|line| line.trim().parse::<f64>().context(line.to_owned()));
    let numbers = numbers.collect::<Result<Vec<f64>>>()?;
    let [first, first_up, second, second_up] = numbers[..] else {
        anyhow::bail!("the clock program printed {output:?}")
    };
    ensure!(second_up > first_up, "no time passed between the measurements: {output:?}");
    let rate = (second - first) / (second_up - first_up);
    Ok(Seen(Error { ahead_s: first - now.as_secs_f64(), rate }))
}

/// The memory map of a process; empty if it has exited.
fn maps(pid: u32) -> Result<String> {
    match std::fs::read_to_string(format!("/proc/{pid}/maps")) {
        Ok(maps) => Ok(maps),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(String::new()),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn errors_are_written_in_the_format_of_the_library() {
        assert_eq!(Error { ahead_s: -7_200.0, rate: 1.0 }.to_string(), "-7200");
        assert_eq!(Error { ahead_s: 0.0, rate: 1.5 }.to_string(), "+0 x1.500");
    }

    #[test]
    fn clocks_jump_in_both_directions_and_run_faster_or_slower() {
        let mut rng = StdRng::seed_from_u64(1);
        let mut draw =
            |manner| -> Vec<Error> { (0..100).map(|_| Error::draw(manner, &mut rng)).collect() };
        let jumps = draw(Manner::Jump);
        assert!(jumps.iter().any(|jump| jump.ahead_s > 3_600.0));
        assert!(jumps.iter().any(|jump| jump.ahead_s < -1_800.0));
        assert!(jumps.iter().all(|jump| jump.ahead_s > -3_600.0), "certificates are not valid yet");
        assert!(jumps.iter().all(|jump| (1.0..=FARTHEST_S).contains(&jump.ahead_s.abs())));
        let drifts = draw(Manner::Drift);
        assert!(drifts.iter().any(|drift| drift.rate > 1.0));
        assert!(drifts.iter().any(|drift| drift.rate < 1.0));
        assert!(drifts.iter().all(|drift| (0.5..=2.0).contains(&drift.rate)));
    }

    #[test]
    fn a_right_clock_does_not_match_the_fault() {
        let now = Duration::from_secs(1_000);
        let right = seen_in("1000.1\n50.00\n1000.6\n50.50\n", now).unwrap();
        let ahead = seen_in("8200.1\n50.00\n8200.6\n50.50\n", now).unwrap();
        let fast = seen_in("1000.1\n50.00\n1001.1\n50.50\n", now).unwrap();
        let jump = Error { ahead_s: 7_200.0, rate: 1.0 };
        let drift = Error { ahead_s: 0.0, rate: 2.0 };
        assert!(ahead.shows(jump) && !right.shows(jump) && !fast.shows(jump));
        assert!(fast.shows(drift) && !right.shows(drift) && !ahead.shows(drift));
    }
}
