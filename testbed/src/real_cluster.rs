//! The files that Multus and whereabouts wrote in a real cluster. They are not part of this repository.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::process::output_of;

/// Unpacks the archive that `QUORATE_REAL_CLUSTER` names into a folder, and returns the folder of its states.
///
/// # Errors
/// The variable is not set, or the archive cannot be read.
pub fn unpack(folder: &Path) -> Result<PathBuf> {
    let archive = std::env::var_os("QUORATE_REAL_CLUSTER")
        .context("set QUORATE_REAL_CLUSTER to the absolute path of real-cluster.tar.xz")?;
    output_of(Command::new("tar").arg("-C").arg(folder).arg("-xJf").arg(archive))?;
    Ok(folder.join("real-cluster"))
}
