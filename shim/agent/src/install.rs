//! Installs the plugin's binary in the folder where the container runtime looks for it.
//!
//! A new binary is written under a temporary name, run once as a test (`trial`), synced, and
//! renamed over the old one. So a half-written file is never run, and the old plugin may be running
//! meanwhile.

mod program;
mod trial;

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate_shim::durable;

pub use self::trial::TrialError;

/// File name of the plugin, and its `type` in network configurations.
pub const NAME: &str = "quorate";
/// Prefix of temporary files.
const TEMPORARY_PREFIX: &str = ".quorate-install-";
/// Older temporary files are from an agent that was killed.
const STALE: Duration = Duration::from_secs(600);
const MODE: u32 = 0o755;

/// Why the plugin is not installed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The binary to install cannot be read.
    #[error("cannot read the plugin to install, {}: {source}. Set its path with --plugin", path.display())]
    Source {
        /// The binary.
        path: PathBuf,
        /// Error of the system.
        source: io::Error,
    },
    /// The binary failed its test.
    #[error("plugin {} does not work on this node: {fault}{}", path.display(), kept(*keeps))]
    Unusable {
        /// The binary.
        path: PathBuf,
        /// Why.
        fault: Arc<TrialError>,
        /// Another version is installed and stays.
        keeps: bool,
    },
    /// The plugin folder cannot be written.
    #[error(
        "cannot write plugin {}: {source}. --cni-bin-dir must be a writable folder with enough free space",
        path.display()
    )]
    Target {
        /// Path of the installed plugin.
        path: PathBuf,
        /// Error of the system.
        source: io::Error,
    },
}

fn kept(keeps: bool) -> &'static str {
    if keeps { ". The plugin that was installed before stays in place" } else { "" }
}

/// The binary to install, and where to install it.
#[derive(Debug)]
pub struct Plugin {
    source: PathBuf,
    target: PathBuf,
    /// Result of the last test run of this version of the binary. Errors that may pass, such as a
    /// timeout, are not kept, so the binary is tested again.
    tried: Option<(FileVersion, Result<(), Arc<TrialError>>)>,
    /// Versions of source and target that were found equal. While neither changes, nothing is read
    /// again.
    equal: Option<(FileVersion, FileVersion)>,
    version: String,
}

/// Metadata that changes with every write to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FileVersion {
    device: u64,
    inode: u64,
    size: u64,
    changed: (i64, i64),
}

impl FileVersion {
    fn of(metadata: &fs::Metadata) -> FileVersion {
        FileVersion {
            device: metadata.dev(),
            inode: metadata.ino(),
            size: metadata.size(),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
        }
    }
}

impl Plugin {
    /// Installs `source` into `folder`. Without `source`, takes `quorate` from the folder of this
    /// program.
    ///
    /// # Errors
    /// If the path of this program is unknown.
    pub fn new(source: Option<PathBuf>, folder: &Path) -> Result<Plugin, Error> {
        let source = match source {
            Some(path) => path,
            None => std::env::current_exe()
                .map(|own| own.with_file_name(NAME))
                .map_err(|source| Error::Source { path: PathBuf::from(NAME), source })?,
        };
        Ok(Plugin {
            source,
            target: folder.join(NAME),
            tried: None,
            equal: None,
            version: String::new(),
        })
    }

    /// Path of the installed plugin.
    pub fn target(&self) -> &Path {
        &self.target
    }

    /// The release of the last binary that passed its test; empty if it is unknown.
    pub fn version(&self) -> &str {
        &self.version
    }

    /// Installs the plugin unless it is already in place. True if it was written.
    ///
    /// # Errors
    /// If the plugin cannot be installed. A plugin that was installed before stays.
    pub fn ensure(&mut self) -> Result<bool, Error> {
        let of_source = |source| Error::Source { path: self.source.clone(), source };
        let mut from = File::open(&self.source).map_err(of_source)?;
        let metadata = from.metadata().map_err(of_source)?;
        if !metadata.is_file() {
            return Err(of_source(io::Error::new(io::ErrorKind::InvalidInput, "not a file")));
        }
        let source = FileVersion::of(&metadata);
        let of_target = |source| Error::Target { path: self.target.clone(), source };
        let target = installed_version(&self.target).map_err(of_target)?;
        if target.is_some() && self.equal == target.map(|target| (source, target)) {
            return Ok(false);
        }
        let is_equal = target.is_some_and(|target| target.size == source.size)
            && same_content(&mut from, &self.target).map_err(of_target)?;
        let unusable = |fault| Error::Unusable {
            path: self.source.clone(),
            fault,
            keeps: target.is_some() && !is_equal,
        };
        if let Some((seen, Err(fault))) = &self.tried
            && *seen == source
        {
            return Err(unusable(Arc::clone(fault)));
        }
        let mut try_once = |path: &Path| {
            if self.tried.as_ref().is_some_and(|(seen, _)| *seen == source) {
                return Ok(());
            }
            let tried = trial::run(path).map_err(Arc::new);
            if tried.is_ok() {
                self.version = trial::release(path).unwrap_or_default();
            }
            if tried.as_ref().err().is_none_or(|fault| fault.is_final()) {
                self.tried = Some((source, tried.clone()));
            }
            tried
        };
        if is_equal {
            // It may have been installed by an agent that did not test it.
            try_once(&self.target).map_err(unusable)?;
        } else {
            // Opened again, since the comparison has moved the read position.
            let mut from = File::open(&self.source).map_err(of_source)?;
            let written = TemporaryCopy::new(&mut from, &self.target).map_err(of_target)?;
            try_once(&written.path).map_err(unusable)?;
            written.rename_to(&self.target).map_err(of_target)?;
        }
        // These versions were taken before the comparison, so a later change is noticed next time.
        // A plugin that was just installed is compared next time too.
        self.equal = target.filter(|_| is_equal).map(|target| (source, target));
        Ok(!is_equal)
    }

    /// Removes the plugin. True if it was there.
    ///
    /// # Errors
    /// If the file cannot be removed.
    pub fn remove(folder: &Path) -> Result<bool, Error> {
        let path = folder.join(NAME);
        durable::remove(&path).map_err(|source| Error::Target { path, source })
    }
}

/// The installed file, if it is a regular file with the right mode. The agent never installs links.
fn installed_version(path: &Path) -> io::Result<Option<FileVersion>> {
    match fs::symlink_metadata(path) {
        Ok(metadata) if metadata.is_file() && metadata.mode() & 0o777 == MODE => {
            Ok(Some(FileVersion::of(&metadata)))
        }
        Ok(_other) => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

fn same_content(one: &mut File, other: &Path) -> io::Result<bool> {
    let mut other = File::open(other)?;
    let (mut left, mut right) = (vec![0; 1 << 16], vec![0; 1 << 16]);
    loop {
        let read = one.read(&mut left)?;
        if read == 0 {
            // Equal only if the other file ends here too.
            return Ok(other.read(&mut right[..1])? == 0);
        }
        match other.read_exact(&mut right[..read]) {
            Ok(()) if left[..read] == right[..read] => {}
            Ok(()) => return Ok(false),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(false),
            Err(error) => return Err(error),
        }
    }
}

/// A copy of the plugin under a temporary name, in the target folder. Removed on drop unless it was
/// renamed.
struct TemporaryCopy {
    path: PathBuf,
    file: File,
}

impl TemporaryCopy {
    fn new(from: &mut File, target: &Path) -> io::Result<TemporaryCopy> {
        let folder = target.parent().unwrap_or(Path::new("/"));
        DirBuilder::new().recursive(true).mode(MODE).create(folder)?;
        sweep(folder);
        let path = folder.join(format!("{TEMPORARY_PREFIX}{}", std::process::id()));
        let file =
            OpenOptions::new().write(true).create(true).truncate(true).mode(MODE).open(&path)?;
        let mut written = TemporaryCopy { path, file };
        io::copy(from, &mut written.file)?;
        // The umask may have removed bits.
        written.file.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(MODE))?;
        // A file that is open for writing cannot be executed.
        written.file = File::open(&written.path)?;
        Ok(written)
    }

    fn rename_to(self, target: &Path) -> io::Result<()> {
        self.file.sync_all()?;
        fs::rename(&self.path, target)?;
        durable::sync_folder(target.parent().unwrap_or(Path::new("/")))
    }
}

impl Drop for TemporaryCopy {
    fn drop(&mut self) {
        // Fails if the file was renamed, which is fine. Anything else is removed by a later
        // `sweep`.
        drop(fs::remove_file(&self.path));
    }
}

/// Removes temporary files of killed agents.
fn sweep(folder: &Path) {
    let Ok(listing) = fs::read_dir(folder) else { return };
    for entry in listing.flatten() {
        let ours =
            entry.file_name().to_str().is_some_and(|name| name.starts_with(TEMPORARY_PREFIX));
        let age = || entry.metadata().ok()?.modified().ok()?.elapsed().ok();
        if ours
            && age().is_some_and(|age| age > STALE)
            && let Err(error) = fs::remove_file(entry.path())
        {
            tracing::debug!(path = %entry.path().display(), %error, "stale file not removed");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Error, NAME, Plugin, fs};
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};

    /// A plugin that answers VERSION, and contains this comment.
    fn script(comment: &str) -> String {
        format!("#!/bin/sh\n# {comment}\necho '{{\"supportedVersions\": [\"1.1.0\"]}}'\n")
    }

    /// Such a plugin, and a target folder that does not exist yet.
    fn plugin(comment: &str) -> (tempfile::TempDir, Plugin) {
        let folder = tempfile::tempdir().unwrap();
        let source = folder.path().join("built");
        fs::write(&source, script(comment)).unwrap();
        let plugin = Plugin::new(Some(source), &folder.path().join("cni/bin")).unwrap();
        (folder, plugin)
    }

    #[test]
    fn it_is_installed_once_and_again_after_every_change_to_the_installed_file() {
        let (_folder, mut plugin) = plugin("one");
        assert!(plugin.ensure().unwrap());
        assert!(!plugin.ensure().unwrap());
        let target = plugin.target().to_owned();
        let metadata = fs::metadata(&target).unwrap();
        assert_eq!(metadata.mode() & 0o7777, 0o755);
        type Spoil = fn(&std::path::Path);
        let spoils: [Spoil; 6] = [
            |path| fs::remove_file(path).unwrap(),
            |path| fs::remove_dir_all(path.parent().unwrap()).unwrap(),
            |path| fs::write(path, "two").unwrap(),
            |path| fs::write(path, "longer").unwrap(),
            |path| fs::set_permissions(path, fs::Permissions::from_mode(0o644)).unwrap(),
            |path| {
                fs::remove_file(path).unwrap();
                symlink("/bin/true", path).unwrap();
            },
        ];
        for (position, spoil) in spoils.into_iter().enumerate() {
            spoil(&target);
            assert!(plugin.ensure().unwrap(), "spoil {position}");
            assert!(!plugin.ensure().unwrap(), "spoil {position}");
            assert_eq!(fs::read_to_string(&target).unwrap(), script("one"), "spoil {position}");
            assert!(fs::symlink_metadata(&target).unwrap().is_file(), "spoil {position}");
        }
        assert_eq!(
            fs::read_dir(target.parent().unwrap()).unwrap().count(),
            1,
            "no temporary files"
        );
    }

    #[test]
    fn a_new_agent_keeps_an_equal_plugin_and_replaces_a_different_one() {
        let (folder, mut first) = plugin("one");
        assert!(first.ensure().unwrap());
        let source = Some(folder.path().join("built"));
        let mut second = Plugin::new(source, &folder.path().join("cni/bin")).unwrap();
        assert!(!second.ensure().unwrap());
        let before = fs::metadata(second.target()).unwrap().ino();
        fs::write(folder.path().join("built"), script("two")).unwrap();
        assert!(second.ensure().unwrap());
        assert_ne!(fs::metadata(second.target()).unwrap().ino(), before, "not written in place");
        assert_eq!(fs::read_to_string(second.target()).unwrap(), script("two"));
    }

    #[test]
    fn errors_name_the_flag_to_change_and_the_old_plugin_stays() {
        let (folder, mut plugin) = plugin("one");
        assert!(plugin.ensure().unwrap());
        fs::remove_file(folder.path().join("built")).unwrap();
        let error = plugin.ensure().unwrap_err();
        assert!(matches!(error, Error::Source { .. }), "{error}");
        assert!(error.to_string().contains("--plugin"), "{error}");
        assert!(plugin.target().is_file());
        fs::write(folder.path().join("built"), script("one")).unwrap();
        fs::remove_file(plugin.target()).unwrap();
        fs::create_dir(plugin.target()).unwrap();
        let error = plugin.ensure().unwrap_err();
        assert!(error.to_string().contains("--cni-bin-dir"), "{error}");
        let left = fs::read_dir(plugin.target().parent().unwrap()).unwrap().count();
        assert_eq!(left, 1, "no temporary files");
    }

    #[test]
    fn a_broken_plugin_is_reported_even_if_it_is_already_installed() {
        let (folder, mut plugin) = plugin("one");
        plugin.ensure().unwrap();
        for path in [folder.path().join("built"), plugin.target().to_owned()] {
            fs::write(path, "#!/bin/sh\n").unwrap();
        }
        let source = Some(folder.path().join("built"));
        let mut second = Plugin::new(source, &folder.path().join("cni/bin")).unwrap();
        for _ in 0..2 {
            let error = second.ensure().unwrap_err();
            assert!(matches!(error, Error::Unusable { keeps: false, .. }), "{error}");
        }
        fs::write(folder.path().join("built"), script("one")).unwrap();
        assert!(second.ensure().unwrap());
    }

    #[test]
    fn removing_it_twice_is_not_an_error() {
        let (folder, mut plugin) = plugin("one");
        plugin.ensure().unwrap();
        let bin = folder.path().join("cni/bin");
        assert!(Plugin::remove(&bin).unwrap());
        assert!(!Plugin::remove(&bin).unwrap());
        assert!(!bin.join(NAME).exists());
    }
}
