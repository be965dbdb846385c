//! The binaries of a build, as a benchmark runs them.

use std::os::unix::fs::symlink;
use std::path::Path;

use anyhow::{Context as _, Result};
use quorate_testbed::binaries::Binaries;
use quorate_testbed::cluster::{Cluster, Config};

use crate::zones::Setting;

/// A build in a setting.
pub(crate) struct Build {
    binaries: Binaries,
    _folder: tempfile::TempDir,
}

impl Build {
    /// The binaries beside this program, with another plugin if there is one.
    pub(crate) fn this(plugin: Option<&Path>, setting: Setting) -> Result<Build> {
        Build::of(&Binaries::find()?, plugin, setting)
    }

    /// The binaries in the folder of `--before`.
    pub(crate) fn before(folder: &Path, setting: Setting) -> Result<Build> {
        let binaries = Binaries::in_folder(folder).ok().with_context(|| {
            format!(
                "--before: {} lacks the binaries. Give the folder of a release, or target/release of another build",
                folder.display()
            )
        })?;
        Build::of(&binaries, None, setting)
    }

    fn of(real: &Binaries, plugin: Option<&Path>, setting: Setting) -> Result<Build> {
        let folder = tempfile::Builder::new().prefix("quorate-build-").tempdir()?;
        setting.replica(&real.server(), folder.path())?;
        let plugin = plugin.map_or(Ok(real.plugin()), Path::canonicalize).context("--plugin")?;
        symlink(plugin, folder.path().join("quorate"))?;
        Ok(Build { binaries: real.complete(folder.path())?, _folder: folder })
    }

    /// Starts three replicas.
    pub(crate) async fn cluster(&self, tls: bool) -> Result<Cluster> {
        let binaries = Some(self.binaries.clone());
        Cluster::start(Config { tls, binaries, ..Config::as_deployed() }).await
    }
}
