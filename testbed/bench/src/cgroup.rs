//! A control group that limits processor time and memory.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

const ROOT: &str = "/sys/fs/cgroup";

/// What a control group may use.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Processor time in each period, in microseconds.
    pub(crate) quota_us: u32,
    /// The length of that period.
    pub(crate) period_us: u32,
    /// Memory, in bytes.
    pub(crate) memory: u64,
}

/// A control group, which is one folder with cgroup v2 and two with v1. Dropping it removes the folders; its processes
/// must have exited.
#[derive(Debug)]
pub(crate) struct Cgroup {
    folders: Vec<PathBuf>,
}

impl Cgroup {
    /// Creates a control group; `None` if this system does not allow it.
    ///
    /// # Errors
    /// It could be created, but not limited.
    pub(crate) fn create(name: &str, limits: Limits) -> Result<Option<Cgroup>> {
        let name = format!("{name}-{}", std::process::id());
        let Limits { quota_us, period_us, memory } = limits;
        let root = Path::new(ROOT);
        let limits: Vec<(PathBuf, &str, String)> = if root.join("cgroup.controllers").exists() {
            let folder = root.join(&name);
            vec![
                (folder.clone(), "cpu.max", format!("{quota_us} {period_us}")),
                (folder, "memory.max", memory.to_string()),
            ]
        } else {
            let (cpu, mem) = (root.join("cpu").join(&name), root.join("memory").join(&name));
            vec![
                (cpu.clone(), "cpu.cfs_period_us", period_us.to_string()),
                (cpu, "cpu.cfs_quota_us", quota_us.to_string()),
                (mem, "memory.limit_in_bytes", memory.to_string()),
            ]
        };
        let mut folders: Vec<PathBuf> = limits.iter().map(|(folder, ..)| folder.clone()).collect();
        folders.dedup();
        let mut group = Cgroup { folders: Vec::new() };
        for folder in folders {
            match fs::create_dir(&folder) {
                Ok(()) => group.folders.push(folder),
                Err(error) if is_refused(&error) => return Ok(None),
                Err(error) => return Err(error).context(folder.display().to_string()),
            }
        }
        for (folder, file, value) in limits {
            let file = folder.join(file);
            fs::write(&file, value).with_context(|| file.display().to_string())?;
        }
        Ok(Some(group))
    }

    /// Moves a running process into the group.
    ///
    /// # Errors
    /// It has ended.
    pub(crate) fn take(&self, pid: u32) -> Result<()> {
        self.folders.iter().try_for_each(|folder| {
            let file = folder.join("cgroup.procs");
            fs::write(&file, pid.to_string()).with_context(|| file.display().to_string())
        })
    }

    /// A command that moves itself into the group, and then executes the program that its next arguments name.
    pub(crate) fn enter(&self) -> Command {
        let mut command = Command::new("/bin/sh");
        let enter =
            r#"while [ "$1" != -- ]; do echo $$ >"$1/cgroup.procs"; shift; done; shift; exec "$@""#;
        command.args(["-ec", enter, "sh"]).args(&self.folders).arg("--");
        command
    }
}

fn is_refused(error: &io::Error) -> bool {
    use io::ErrorKind::{NotFound, PermissionDenied, ReadOnlyFilesystem};
    matches!(error.kind(), NotFound | PermissionDenied | ReadOnlyFilesystem)
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        for folder in &self.folders {
            // If this fails, an empty group remains, which does no harm.
            drop(fs::remove_dir(folder));
        }
    }
}
