//! What a process has used.

use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;

/// The unit of times in /proc, on all supported architectures.
const TICK: Duration = Duration::from_millis(10);

/// The processor time of a process so far.
pub(crate) fn processor_time(pid: u32) -> Result<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let (_name, fields) = stat.rsplit_once(") ").context("the process has no name")?;
    // The fields 14 and 15. They are numbered from 1, and the first two were removed.
    fields.split(' ').skip(11).take(2).map(|ticks| Ok(TICK * ticks.parse()?)).sum()
}

/// The processor time of all child processes that have exited. The ticks of /proc are longer than a call of the plugin.
pub(crate) fn time_of_children() -> Result<Duration> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    Ok(Duration::from_micros(
        (usage.user_time() + usage.system_time()).num_microseconds().try_into()?,
    ))
}

/// A field of the status of a process, in MB.
pub(crate) fn memory_of(pid: u32, field: &str) -> Result<f64> {
    Ok(number(pid, "status", field)? * 1.024 / 1_000.0)
}

/// The bytes that a process has written to files on a disk.
pub(crate) fn bytes_written(pid: u32) -> Result<f64> {
    number(pid, "io", "write_bytes:")
}

fn number(pid: u32, file: &str, field: &str) -> Result<f64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/{file}"))?;
    let line = text.lines().find_map(|line| line.strip_prefix(field));
    Ok(line.and_then(|line| line.split_whitespace().next()).context("it has ended")?.parse()?)
}
