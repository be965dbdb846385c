//! Finds the backups that a recovery needs.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use quorate_ctl_core::error::{PartError, Result};
use quorate_ctl_core::output::print_note;
use quorate_ctl_recovery::Backup;
use quorate_proto::v1::BackupHead;

use super::file::{Partial, verified};
use super::place::Place;
use super::store::Store;
use super::stored::list;

/// Of so many clusters, the latest backups are compared. The very latest can be of a cluster that had lost its data.
const CLUSTERS: usize = 3;
/// Most backups of one cluster and kind that are tried.
const TRIES: usize = 3;

/// A backup on this machine that was checked.
pub(crate) struct LocalBackup {
    /// Where it came from.
    pub(crate) name: String,
    pub(crate) content: Box<dyn Backup + Send + Sync>,
}

impl Backup for LocalBackup {
    fn head(&self) -> &BackupHead {
        self.content.head()
    }

    fn open(&self) -> io::Result<Box<dyn Read + Send + '_>> {
        self.content.open()
    }
}

struct CheckedFile {
    head: BackupHead,
    path: PathBuf,
    /// Deletes the file, if that is a copy.
    _copy: Option<Partial>,
}

impl Backup for CheckedFile {
    fn head(&self) -> &BackupHead {
        &self.head
    }

    fn open(&self) -> io::Result<Box<dyn Read + Send + '_>> {
        Ok(Box::new(File::open(&self.path)?))
    }
}

#[derive(Debug, thiserror::Error)]
#[error(
    "no backup of `quoratectl backup rotate` can be used in {0}. For a backup that you have made in another way, give the \
     path of its file"
)]
struct NoBackup(Place);

impl PartError for NoBackup {}

/// The backups in these places that may have the newest settings or allocations. A place can also be a single file.
pub(crate) async fn find(places: &[Place]) -> Result<Vec<LocalBackup>> {
    let mut all = Vec::new();
    for place in places {
        match (place, place.and_name()) {
            (Place::Folder(path), _) if path.is_file() => {
                all.push(checked(path.clone(), place.to_string(), None)?)
            }
            (_, Some((folder, name))) => {
                all.push(get(&Store::open(&folder)?, &folder, name).await?)
            }
            (_, None) => all.extend(latest_in(place).await?),
        }
    }
    // Of two whose order is unknown, the first is chosen.
    all.sort_by_key(|it| std::cmp::Reverse(it.head().made_wall_ms));
    Ok(all)
}

/// The latest good backup of each kind, for the latest clusters.
async fn latest_in(place: &Place) -> Result<Vec<LocalBackup>> {
    let store = Store::open(place)?;
    let (mut found, mut clusters, mut tries) = (Vec::new(), Vec::new(), BTreeMap::new());
    for stored in list(&store).await? {
        if clusters.len() < CLUSTERS && !clusters.contains(&stored.cluster) {
            clusters.push(stored.cluster.clone());
        }
        let tried = tries.entry((stored.cluster.clone(), stored.settings_only)).or_insert(0);
        if *tried < TRIES && clusters.contains(&stored.cluster) {
            *tried += 1;
            match get(&store, place, &stored.name).await {
                Ok(backup) => {
                    found.push(backup);
                    *tried = TRIES;
                }
                Err(error) => print_note(&format!("warning: {error}")),
            }
        }
    }
    if found.is_empty() { Err(NoBackup(place.clone()).into()) } else { Ok(found) }
}

pub(super) async fn get(store: &Store, place: &Place, name: &str) -> Result<LocalBackup> {
    let shown = format!("{place}/{name}");
    if let Store::Folder(folder) = store {
        return checked(folder.join(name), shown, None);
    }
    let copy = store.partial()?;
    store.get(name, &copy.0).await?;
    checked(copy.0.to_path_buf(), shown, Some(copy))
}

fn checked(path: PathBuf, name: String, copy: Option<Partial>) -> Result<LocalBackup> {
    let head = verified(&path, Path::new(&name))?.head;
    Ok(LocalBackup { name, content: Box::new(CheckedFile { head, path, _copy: copy }) })
}
