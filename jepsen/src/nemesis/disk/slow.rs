//! A slow disk, which allows only some writes a second. A control group (version 1) throttles the writes of the
//! replica, but not those of the file system's journal.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use rand::RngExt;
use rand::rngs::StdRng;

use crate::lab::tool;
use crate::lab::world::World;
use crate::nemesis::fault::{Evidence, Fault};
use crate::nemesis::replicas::{Victims, names, none_free};

const ROOT: &str = "/sys/fs/cgroup/blkio";
/// Joins the group `$1`, and then writes and syncs `$3` blocks, one after the other, to the file `$2`.
const PROBE: &str = r#"echo $$ >"$1/cgroup.procs"
                       exec dd if=/dev/zero of="$2" bs=4096 count="$3" oflag=dsync status=none"#;
/// The time that the writes of a probe should take with the limit.
const PROBE_TAKES_MS: u32 = 800;
/// The time that they take at least, since some writes pass at once.
const SLOW: Duration = Duration::from_millis(400);

#[derive(Default)]
pub(super) struct Slow {
    slowed: Vec<(usize, Throttle)>,
    writes: u32,
}

#[tonic::async_trait(?Send)]
impl Fault for Slow {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        let taken = Victims::Minority.reserve(world, "disk-slow", rng).await;
        self.writes = rng.random_range(5..40);
        for replica in &taken {
            let pid = world.cluster.pid(*replica).context("it does not run")?;
            let device = world.disks[*replica].device()?;
            self.slowed.push((*replica, Throttle::begin(pid, &device, self.writes)?));
        }
        Ok(names(world, &taken))
    }

    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        if self.slowed.is_empty() {
            return Ok(none_free());
        }
        let text = format!("at most {} writes a second; ", self.writes);
        let mut evidence = Evidence { in_force: true, text };
        for (replica, throttle) in std::mem::take(&mut self.slowed) {
            let count = (self.writes * PROBE_TAKES_MS).div_ceil(1_000);
            let file = world.disks[replica].mounted_at().join("probe");
            let written = throttle.written()?;
            let took = throttle.probe(&file, count).await?;
            drop(throttle);
            evidence.in_force &= written > 0 && took >= SLOW;
            let name = names(world, &[replica]).join("");
            evidence.text += &format!(
                "{name} made {written} writes with the limit, and {count} more took {took:.0?}; "
            );
            world.free(&[replica]);
        }
        Ok(evidence)
    }
}

/// A control group with one process. Dropping it removes the group.
struct Throttle {
    folder: PathBuf,
    pid: u32,
    /// `MAJOR:MINOR` of the disk.
    number: String,
    /// The previous group of the process.
    before: PathBuf,
}

impl Throttle {
    fn begin(pid: u32, device: &Path, writes: u32) -> Result<Throttle> {
        let device = device.file_name().context("a device has a name")?;
        let number = fs::read_to_string(Path::new("/sys/block").join(device).join("dev"))?;
        let number = number.trim().to_owned();
        let groups = fs::read_to_string(format!("/proc/{pid}/cgroup"))?;
        let group = group_in(&groups)
            .context("this machine has no control groups of version 1 for disks")?;
        let before = Path::new(ROOT).join(group.trim_start_matches('/'));
        // Named after the disk, whose number is unique on the machine. Process ids are those of the run's namespace.
        let folder = Path::new(ROOT).join(format!("quorate-{}", number.replace(':', "-")));
        // A run that was killed may have left one behind, which is empty.
        drop(fs::remove_dir(&folder));
        fs::create_dir(&folder).with_context(|| folder.display().to_string())?;
        let throttle = Throttle { folder, pid, number, before };
        let limit = format!("{} {writes}", throttle.number);
        fs::write(throttle.folder.join("blkio.throttle.write_iops_device"), limit)?;
        fs::write(throttle.folder.join("cgroup.procs"), pid.to_string())?;
        Ok(throttle)
    }

    /// The number of writes with this limit.
    fn written(&self) -> Result<u64> {
        let counts = fs::read_to_string(self.folder.join("blkio.throttle.io_serviced"))?;
        writes_in(&counts, &self.number)
    }

    /// Measures how long it takes to write so many blocks to a file with the same limit. Removes the file.
    async fn probe(&self, file: &Path, count: u32) -> Result<Duration> {
        let mut command = Command::new("sh");
        command.args(["-ec", PROBE, "sh"]).arg(&self.folder).arg(file).arg(count.to_string());
        let before = Instant::now();
        tokio::task::spawn_blocking(move || tool::finish(command)).await??;
        let took = before.elapsed();
        fs::remove_file(file)?;
        Ok(took)
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        // This fails if the process has exited.
        drop(fs::write(self.before.join("cgroup.procs"), self.pid.to_string()));
        drop(fs::remove_dir(&self.folder));
    }
}

/// The group for disks in `/proc/PID/cgroup`.
fn group_in(groups: &str) -> Option<&str> {
    let lines = groups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
    let mut of_disks = lines.filter(|(kinds, _)| kinds.split(',').any(|kind| kind == "blkio"));
    Some(of_disks.next()?.1)
}

/// The number of writes to a device, as `MAJOR:MINOR`; 0 if the device is not listed yet.
fn writes_in(counts: &str, number: &str) -> Result<u64> {
    for line in counts.lines() {
        if let Some(count) = line.strip_prefix(&format!("{number} Write ")) {
            return count.parse().context("a count of writes");
        }
    }
    Ok(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_group_for_disks_is_found() {
        let groups = "9:name=systemd:/\n7:cpu,blkio:/a/b\n4:memory:/c\n0::/\n";
        assert_eq!(group_in(groups), Some("/a/b"));
        assert_eq!(group_in("0::/\n"), None);
    }

    #[test]
    fn only_writes_to_the_disk_count() {
        let counts = "7:0 Read 3\n7:0 Write 41\n7:0 Total 44\n7:1 Write 9\nTotal 53\n";
        assert_eq!(writes_in(counts, "7:1").unwrap(), 9);
        assert_eq!(writes_in(counts, "7:2").unwrap(), 0);
    }
}
