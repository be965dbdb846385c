//! What a process has used, from proc(5).

use std::time::Duration;

use anyhow::{Context, Result};

/// The unit of times in /proc, on all supported architectures.
const TICK: Duration = Duration::from_millis(10);

/// The processor time of a process so far.
pub(crate) fn processor_time(pid: u32) -> Result<Duration> {
    user_and_system_time(pid, 14)
}

/// The processor time of all child processes that have exited.
pub(crate) fn time_of_children() -> Result<Duration> {
    user_and_system_time(std::process::id(), 16)
}

/// The sum of that field of `stat` and the next one.
fn user_and_system_time(pid: u32, field: usize) -> Result<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let (_name, fields) = stat.rsplit_once(") ").context("the process has no name")?;
    // Fields are numbered from 1, and the first two were removed.
    fields.split(' ').skip(field - 3).take(2).map(|ticks| Ok(TICK * ticks.parse()?)).sum()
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
