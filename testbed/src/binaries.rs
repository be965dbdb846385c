//! The built binaries that tests run.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

/// This variable names the folder of the binaries, if they are not beside the running program.
pub const FOLDER_VARIABLE: &str = "QUORATE_BIN_DIR";

/// This variable names the folder with the binaries of the last release, as `scripts/released.sh` prints it.
pub const RELEASED_VARIABLE: &str = "QUORATE_RELEASED";

/// The commit of the last release, which is the only one whose programs must work beside this build.
const RELEASED_COMMIT: &str = "d6c5611";

/// The binaries in a folder, which are known to exist.
#[derive(Clone, Debug)]
pub struct Binaries {
    folder: PathBuf,
    planted: Option<String>,
}

/// This variable tells a binary with planted bugs which bug to activate.
const BUG_VARIABLE: &str = "QUORATE_PLANTED_BUG";

impl Binaries {
    /// The binaries in [`FOLDER_VARIABLE`]. Without that variable, those of the profile that built this program, so
    /// that no benchmark measures a debug build by accident.
    ///
    /// # Errors
    /// One of them is missing; the message contains the command that builds it.
    pub fn find() -> Result<Binaries> {
        match std::env::var_os(FOLDER_VARIABLE) {
            Some(folder) => Binaries::in_folder(Path::new(&folder)),
            None => Binaries::in_folder(&profile_folder(&std::env::current_exe()?)?),
        }
    }

    /// The binaries of the last release. A test that needs them is marked with `#[ignore]`, and `make test` runs it if they
    /// are there.
    ///
    /// # Errors
    /// They are not in [`RELEASED_VARIABLE`].
    pub fn released() -> Result<Binaries> {
        let advice = || {
            format!(
                "this test needs the released binaries: run `export {RELEASED_VARIABLE}=$(scripts/released.sh)`"
            )
        };
        let folder = std::env::var_os(RELEASED_VARIABLE).with_context(advice)?;
        Binaries::in_folder(&Path::new(&folder).join(RELEASED_COMMIT)).with_context(advice)
    }

    /// The binaries in that folder.
    ///
    /// # Errors
    /// As [`Binaries::find`].
    pub fn in_folder(folder: &Path) -> Result<Binaries> {
        for (binary, package) in [
            ("quorate-server", "quorate-server"),
            ("quorate", "quorate-shim"),
            ("quoratectl", "quorate-ctl"),
        ] {
            if !folder.join(binary).is_file() {
                let release = if folder.ends_with("release") { " --release" } else { "" };
                bail!(
                    "{} does not exist. Run `cargo build --locked{release} -p {package}`, \
                     or set {FOLDER_VARIABLE} to the folder of the binaries.",
                    folder.join(binary).display()
                );
            }
        }
        let folder = folder.canonicalize().with_context(|| folder.display().to_string())?;
        Ok(Binaries { folder, planted: None })
    }

    /// The same binaries, but with a replica and a plugin that have a planted bug.
    ///
    /// # Errors
    /// They are not built.
    pub fn planted(self, bug: &str) -> Result<Binaries> {
        let planted = Binaries { planted: Some(bug.to_owned()), ..self };
        for binary in [planted.server(), planted.plugin()] {
            if !binary.is_file() {
                bail!("{} does not exist: `make jepsen-planted` builds it", binary.display());
            }
        }
        Ok(planted)
    }

    /// Links to these binaries in a folder that has a replica and a plugin of its own.
    ///
    /// # Errors
    /// The folder cannot be written, or lacks one of the two.
    pub fn complete(&self, folder: &Path) -> Result<Binaries> {
        for name in ["quorate-agent", "quoratectl"] {
            std::os::unix::fs::symlink(self.folder.join(name), folder.join(name))?;
        }
        Binaries::in_folder(folder)
    }

    /// The variable that selects the planted bug, for callers that clear the environment.
    pub fn environment(&self) -> Option<(&'static str, &str)> {
        self.planted.as_deref().map(|bug| (BUG_VARIABLE, bug))
    }

    /// The folder of the binaries, for `CNI_PATH`.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// `quorate-server`
    pub fn server(&self) -> PathBuf {
        self.built("quorate-server")
    }

    /// `quorate`, the CNI plugin.
    pub fn plugin(&self) -> PathBuf {
        self.built("quorate")
    }

    fn built(&self, name: &str) -> PathBuf {
        match self.planted {
            None => self.folder.join(name),
            Some(_) => self.folder.join(format!("{name}-planted")),
        }
    }

    /// The command of an agent whose node is `folder`: see [`crate::agent`]. The binary may be missing, since few tests
    /// need it.
    ///
    /// # Errors
    /// The folder cannot be written.
    pub fn agent(&self, folder: &Path) -> Result<Command> {
        crate::agent::command(&self.unconfined_agent(), folder)
    }

    /// The path of `quorate-agent`, only for machines that have their own `/run`, `/etc`, `/opt` and `/var/lib`.
    pub fn unconfined_agent(&self) -> PathBuf {
        self.folder.join("quorate-agent")
    }

    /// `quoratectl`
    pub fn ctl(&self) -> PathBuf {
        self.folder.join("quoratectl")
    }
}

/// The folder `target/PROFILE` of a program, which is either there or, if it is a test, in `build/PACKAGE/HASH/out`.
fn profile_folder(program: &Path) -> Result<PathBuf> {
    let folder = program.parent().context("the running program has no folder")?;
    let build =
        folder.ancestors().nth(3).filter(|it| it.ends_with("build") && folder.ends_with("out"));
    Ok(build.and_then(Path::parent).unwrap_or(folder).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_and_programs_use_the_folder_of_their_profile() {
        for program in
            ["/t/release/build/quorate-bench/0a1b/out/burst-0a1b", "/t/release/quorate-jepsen"]
        {
            assert_eq!(profile_folder(Path::new(program)).unwrap(), Path::new("/t/release"));
        }
    }

    #[test]
    fn the_message_about_a_missing_binary_contains_the_command_that_builds_it() {
        let folder = tempfile::tempdir().unwrap();
        let release = folder.path().join("release");
        std::fs::create_dir(&release).unwrap();
        std::fs::write(release.join("quorate-server"), "").unwrap();
        let message = Binaries::in_folder(&release).unwrap_err().to_string();
        assert!(message.contains("cargo build --locked --release -p quorate-shim"), "{message}");
    }

    #[test]
    fn a_planted_bug_is_in_binaries_of_its_own() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["quorate-server", "quorate", "quoratectl", "quorate-server-planted"] {
            std::fs::write(folder.path().join(name), "").unwrap();
        }
        let sound = Binaries::in_folder(folder.path()).unwrap();
        assert_eq!(sound.environment(), None);
        let message = sound.clone().planted("read-stale").unwrap_err().to_string();
        assert!(message.contains("quorate-planted does not exist"), "{message}");
        std::fs::write(folder.path().join("quorate-planted"), "").unwrap();
        let planted = sound.clone().planted("read-stale").unwrap();
        assert_eq!(planted.environment(), Some((BUG_VARIABLE, "read-stale")));
        assert_eq!(planted.server(), sound.folder().join("quorate-server-planted"));
        assert_eq!(planted.ctl(), sound.ctl());
    }
}
