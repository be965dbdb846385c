//! The wall clock of a host, which libfaketime changes for the programs on it. The clock of this machine is not
//! changed.
//!
//! A clock rate other than 1 has a side effect: `poll`, `epoll_wait` and `nanosleep` take shorter or longer by that
//! rate, as if timers were wrong as well. The time that programs measure is right.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::certificates::replace;

/// The path of the library on Debian, below the folder of an architecture's libraries. This variant is for programs
/// with threads.
const LIBRARY: &str = "faketime/libfaketimeMT.so.1";

/// A wall clock. It affects only dynamically linked programs.
#[derive(Clone, Debug)]
pub struct Clock {
    library: PathBuf,
    file: PathBuf,
}

impl Clock {
    /// Creates a clock that shows the right time until its file is changed.
    ///
    /// # Errors
    /// libfaketime is not installed, or the file cannot be written.
    pub fn create(file: PathBuf) -> Result<Clock> {
        let library = library(Path::new("/usr/lib"))
            .context("libfaketime is not installed: run `scripts/setup.sh jepsen`")?;
        replace(&file, "+0\n")?;
        Ok(Clock { library, file })
    }

    /// The file that controls the clock.
    pub fn file(&self) -> &Path {
        &self.file
    }

    /// The environment variables for programs that use this clock. `CLOCK_MONOTONIC` and `CLOCK_BOOTTIME` do not
    /// change, since they cannot be set on a real machine either.
    pub fn environment(&self) -> Vec<(String, String)> {
        [
            ("LD_PRELOAD", self.library.display().to_string()),
            ("FAKETIME_TIMESTAMP_FILE", self.file.display().to_string()),
            ("FAKETIME_NO_CACHE", "1".to_owned()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ]
        .map(|(name, value)| (name.to_owned(), value))
        .to_vec()
    }
}

fn library(libraries: &Path) -> Option<PathBuf> {
    let folders = std::fs::read_dir(libraries).ok()?;
    let files = folders.filter_map(|folder| Some(folder.ok()?.path().join(LIBRARY)));
    files.filter(|file| file.is_file()).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_library_is_found_for_any_architecture() {
        let libraries = tempfile::tempdir().unwrap();
        assert_eq!(library(libraries.path()), None);
        let file = libraries.path().join("aarch64-linux-gnu").join(LIBRARY);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(&file, "").unwrap();
        assert_eq!(library(libraries.path()), Some(file));
    }
}
