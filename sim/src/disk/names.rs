//! Files and folders of a disk, and the changes of names that are not durable yet.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rand::RngExt;
use rand::rngs::SmallRng;

use super::DiskCounters;
use super::content::FileContent;
use super::database::DatabaseContent;

/// A file. It may have several names.
pub(super) type Inode = Arc<Mutex<FileContent>>;
/// A database. Its name is that of its folder.
pub(super) type Store = Arc<Mutex<DatabaseContent>>;

/// What a name refers to.
#[derive(Clone, Debug)]
pub(super) enum NameTarget {
    /// A folder. It is durable at once, since nothing depends on when it becomes durable.
    Folder,
    File(Inode),
    /// A folder with a database in it.
    Database(Store),
}

impl NameTarget {
    /// An independent copy, whose content is durable.
    fn copy(&self) -> NameTarget {
        match self {
            NameTarget::Folder => NameTarget::Folder,
            NameTarget::File(inode) => {
                let content = FileContent::durable(inode.lock().bytes.clone());
                NameTarget::File(Arc::new(Mutex::new(content)))
            }
            NameTarget::Database(store) => {
                let records = DatabaseContent::durable(store.lock().now.clone());
                NameTarget::Database(Arc::new(Mutex::new(records)))
            }
        }
    }
}

/// A change of a name in a folder.
#[derive(Clone, Debug)]
enum NameChange {
    Set(PathBuf, NameTarget),
    Rename(PathBuf, PathBuf),
    /// Removes the name and all names below it.
    Remove(PathBuf),
}

/// All names on a disk.
#[derive(Debug, Default)]
pub(super) struct Names {
    now: BTreeMap<PathBuf, NameTarget>,
    durable: BTreeMap<PathBuf, NameTarget>,
    /// Changes since the last sync of each folder, in their order.
    unsynced: BTreeMap<PathBuf, Vec<NameChange>>,
}

impl Names {
    pub(super) fn get(&self, path: &Path) -> Option<&NameTarget> {
        self.now.get(path)
    }

    /// Names directly in a folder.
    pub(super) fn within(&self, folder: &Path) -> impl Iterator<Item = (&PathBuf, &NameTarget)> {
        let below = self.now.range(folder.to_owned()..);
        let below = below.take_while(move |(path, _)| path.starts_with(folder));
        below.filter(move |(path, _)| path.parent() == Some(folder))
    }

    /// Creates a folder and its parents.
    pub(super) fn make(&mut self, folder: &Path) {
        for path in folder.ancestors() {
            for names in [&mut self.now, &mut self.durable] {
                names.entry(path.to_owned()).or_insert(NameTarget::Folder);
            }
        }
    }

    /// Creates a database in a folder, durably.
    pub(super) fn make_database(&mut self, folder: &Path, store: Store) {
        self.finish_removal(folder);
        self.make(folder);
        for names in [&mut self.now, &mut self.durable] {
            names.insert(folder.to_owned(), NameTarget::Database(store.clone()));
        }
    }

    /// Gives a file a name.
    pub(super) fn set(&mut self, path: &Path, inode: Inode, durably: bool) {
        let target = NameTarget::File(inode);
        if durably {
            self.finish_removal(path);
            self.durable.insert(path.to_owned(), target.clone());
        } else {
            self.later(path, NameChange::Set(path.to_owned(), target.clone()));
        }
        self.now.insert(path.to_owned(), target);
    }

    /// Gives a file or folder another name in the same folder.
    pub(super) fn rename(&mut self, from: &Path, to: &Path) {
        let change = NameChange::Rename(from.to_owned(), to.to_owned());
        apply(&mut self.now, &change);
        self.later(to, change);
    }

    /// Removes a name and all names below it.
    pub(super) fn remove(&mut self, path: &Path) {
        let change = NameChange::Remove(path.to_owned());
        apply(&mut self.now, &change);
        self.later(path, change);
    }

    /// Makes the changes of names in a folder durable. If the sync fails, they never become durable.
    pub(super) fn sync(&mut self, folder: &Path, fails: bool) {
        for change in self.unsynced.remove(folder).unwrap_or_default() {
            if !fails {
                apply(&mut self.durable, &change);
            }
        }
    }

    /// An independent copy, all of it durable.
    pub(super) fn copy(&self) -> Names {
        let now = self.now.iter().map(|(path, target)| (path.clone(), target.copy()));
        let now: BTreeMap<PathBuf, NameTarget> = now.collect();
        Names { durable: now.clone(), now, unsynced: BTreeMap::new() }
    }

    /// Keeps the first few unsynced changes of each folder, or none, and cuts the power of each file and database.
    pub(super) fn cut_power(&mut self, rng: &mut SmallRng, counters: &mut DiskCounters) {
        for changes in std::mem::take(&mut self.unsynced).into_values() {
            let kept = rng.random_range(0..=changes.len());
            counters.lost += (changes.len() - kept) as u64;
            for change in &changes[..kept] {
                apply(&mut self.durable, change);
            }
        }
        self.now.clone_from(&self.durable);
        for target in self.now.values() {
            match target {
                NameTarget::Folder => {}
                NameTarget::File(inode) => inode.lock().cut_power(rng, counters),
                NameTarget::Database(store) => store.lock().cut_power(rng, counters),
            }
        }
    }

    /// Makes the removal of a name durable, because something durable takes its place. Otherwise the next sync of the
    /// folder would remove the new one.
    fn finish_removal(&mut self, path: &Path) {
        for changes in self.unsynced.values_mut() {
            let removes_it = |change: &mut NameChange| match change {
                NameChange::Remove(removed) => path.starts_with(removed),
                NameChange::Set(..) | NameChange::Rename(..) => false,
            };
            for removal in changes.extract_if(.., removes_it) {
                apply(&mut self.durable, &removal);
            }
        }
    }

    fn later(&mut self, path: &Path, change: NameChange) {
        let folder = path.parent().unwrap_or(Path::new("/")).to_owned();
        self.unsynced.entry(folder).or_default().push(change);
    }
}

fn apply(names: &mut BTreeMap<PathBuf, NameTarget>, change: &NameChange) {
    match change {
        NameChange::Set(path, target) => drop(names.insert(path.clone(), target.clone())),
        NameChange::Rename(from, to) => {
            let moved = |name: &PathBuf| name.strip_prefix(from).ok().map(|below| to.join(below));
            let names_below: Vec<PathBuf> =
                names.keys().filter(|name| name.starts_with(from)).cloned().collect();
            for name in names_below {
                if let (Some(target), Some(to)) = (names.remove(&name), moved(&name)) {
                    names.insert(to, target);
                }
            }
        }
        NameChange::Remove(path) => names.retain(|name, _| !name.starts_with(path)),
    }
}
