//! The files of a place for backups.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use quorate_ctl_core::error::{Error, Result};

use super::bucket::Bucket;
use super::file::{self, PARTIAL, Partial, check_folder, failed};
use super::place::Place;

/// An older one was left by a run that was killed.
const ABANDONED: Duration = Duration::from_secs(3_600);

pub(super) enum Store {
    Folder(PathBuf),
    Bucket(Bucket),
}

impl Store {
    pub(super) fn open(place: &Place) -> Result<Store> {
        match place {
            _ if place.and_name().is_some()
                || matches!(place, Place::Folder(path) if path.is_file()) =>
            {
                Err(Error::Usage(
                    "that is a file: name the folder or s3://BUCKET/PREFIX that has the backups",
                ))
            }
            Place::Folder(path) => check_folder(path).map(|()| Store::Folder(path.clone())),
            Place::Bucket { name, prefix } => Ok(Store::Bucket(Bucket::open(name, prefix)?)),
        }
    }

    /// Name and size of each file.
    pub(super) async fn files(&self) -> Result<Vec<(String, u64)>> {
        match self {
            Store::Folder(folder) => {
                let entries =
                    fs::read_dir(folder).and_then(Iterator::collect::<io::Result<Vec<_>>>);
                let file = |entry: fs::DirEntry| {
                    let size = fs::metadata(entry.path()).ok().filter(fs::Metadata::is_file)?.len();
                    Some((entry.file_name().into_string().ok()?, size))
                };
                Ok(entries.map_err(failed(folder))?.into_iter().filter_map(file).collect())
            }
            Store::Bucket(bucket) => bucket.files().await,
        }
    }

    /// A local file for a new backup. Deletes those that killed runs have left.
    pub(super) fn partial(&self) -> Result<Partial> {
        let folder = match self {
            Store::Folder(folder) => folder.clone(),
            Store::Bucket(_) => std::env::temp_dir(),
        };
        for entry in fs::read_dir(&folder).map_err(failed(&folder))?.flatten() {
            let age = || entry.metadata().ok()?.modified().ok()?.elapsed().ok();
            if entry.file_name().to_string_lossy().starts_with(PARTIAL) && age() > Some(ABANDONED) {
                drop(fs::remove_file(entry.path()));
            }
        }
        Partial::in_folder(&folder)
    }

    /// Stores a backup that was checked. A copy in a bucket is read back and checked too.
    pub(super) async fn put(&self, partial: Partial, name: &str) -> Result<()> {
        match self {
            Store::Folder(folder) => partial.rename(&folder.join(name)),
            Store::Bucket(bucket) => {
                bucket.put(&partial.0, name).await?;
                bucket.get(name, &partial.0).await?;
                let checked = file::verified(&partial.0, Path::new(name));
                if checked.is_err() {
                    // It must not pass for the newest backup. The first error is the one to report.
                    drop(bucket.delete(name).await);
                }
                checked.map(drop)
            }
        }
    }

    /// Copies a file to a local one.
    pub(super) async fn get(&self, name: &str, to: &Path) -> Result<()> {
        match self {
            Store::Folder(folder) => {
                let from = folder.join(name);
                let mut source = fs::File::open(&from).map_err(failed(&from))?;
                let copied = file::create(to).and_then(|mut copy| io::copy(&mut source, &mut copy));
                copied.map(drop).map_err(failed(to))
            }
            Store::Bucket(bucket) => bucket.get(name, to).await,
        }
    }

    pub(super) async fn delete(&self, name: &str) -> Result<()> {
        match self {
            Store::Folder(folder) => match fs::remove_file(folder.join(name)) {
                // Another run was faster.
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                removed => removed.map_err(failed(&folder.join(name))),
            },
            Store::Bucket(bucket) => bucket.delete(name).await,
        }
    }
}
