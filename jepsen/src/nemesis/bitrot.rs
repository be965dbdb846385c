//! Damaged disks: some bits of a file change while a replica is stopped. The replica must stop with an error when it
//! reads them. If it never needs them it may run, but it must never return wrong data.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use quorate_testbed::cluster::PATIENCE;
use quorate_testbed::wait::until;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::fault::{Evidence, Fault, Kind};
use super::replicas::{CRASH, Mark, names, none_free, restore};
use crate::lab::tool;
use crate::lab::world::World;

/// The most bytes that are changed at a time.
const MOST: usize = 4;
/// The message of a replica that has started.
const UP: &str = "replica is up";
/// The message of a replica that is about to stop.
const ENDS: &str = "this replica has to stop";
/// The folder of snapshots for other replicas.
const SNAPSHOTS: &str = "snapshots";

/// The kinds of faults in this file.
pub fn kinds() -> Vec<Kind> {
    let kind =
        |name, about, new| Kind { name, groups: &["bitrot"], about, lasts_ms: (500, 3_000), new };
    vec![
        kind(
            "bitrot-wal",
            "Bytes of a replica's write-ahead log change while it is stopped.",
            || Box::new(Rot::of("bitrot-wal", FileType::Wal)),
        ),
        kind("bitrot-sst", "Bytes of a replica's table file change while it is stopped.", || {
            Box::new(Rot::of("bitrot-sst", FileType::Table))
        }),
        kind(
            "bitrot-manifest",
            "Bytes of a replica's list of table files change while it is stopped.",
            || Box::new(Rot::of("bitrot-manifest", FileType::Manifest)),
        ),
    ]
}

/// The types of files in a RocksDB database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FileType {
    Wal,
    Table,
    Manifest,
}

struct Rot {
    name: &'static str,
    file_type: FileType,
    damaged: Option<Damaged>,
}

/// A replica on a damaged disk.
struct Damaged {
    replica: usize,
    mark: Mark,
    /// A copy of its data from before the damage.
    copy: PathBuf,
    file: PathBuf,
    flips: Vec<Flip>,
}

/// A changed byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Flip {
    at: u64,
    was: u8,
    is: u8,
}

impl Rot {
    fn of(name: &'static str, file_type: FileType) -> Rot {
        Rot { name, file_type, damaged: None }
    }
}

#[tonic::async_trait(?Send)]
impl Fault for Rot {
    async fn begin(&mut self, world: &mut World, rng: &mut StdRng) -> Result<Vec<String>> {
        let minority = (world.cluster.size() - 1) / 2;
        // Lost disks count too, since only a minority may be damaged.
        let bad = |fault: &&&str| fault.starts_with("bitrot") || fault.starts_with("wipe");
        let rotten = world.reserved.values().filter(bad).count();
        if rotten >= minority {
            return Ok(Vec::new());
        }
        let taken = world.reserve(self.name, 1, rng);
        let [replica] = taken[..] else { return Ok(Vec::new()) };
        world.cluster.kill(replica)?;
        let data = world.cluster.data(replica).to_owned();
        let Some(file) = self.file_type.files(&data)?.choose(rng).cloned() else {
            restore(world, &taken).await?;
            return Ok(Vec::new());
        };
        let copy = world.stage.folder.join(format!("{}-{:08x}", self.name, rng.random::<u32>()));
        // This keeps hard links between the files.
        tool::run("cp", [Path::new("-a"), &data, &copy])?;
        let flips = flip(&file, rng)?;
        let mark = Mark::end_of(world, replica)?;
        self.damaged = Some(Damaged { replica, mark, copy, file, flips });
        world.rotted = true;
        world.cluster.restart(replica)?;
        answers_or_exits(world, replica).await?;
        Ok(names(world, &taken))
    }

    async fn end(&mut self, world: &mut World) -> Result<Evidence> {
        let Some(damaged) = self.damaged.take() else {
            return Ok(Evidence { text: "there was no such file".to_owned(), ..none_free() });
        };
        let what = damaged.describe(world)?;
        let (noticed, text) = damaged.heal(world).await?;
        restore(world, &[damaged.replica]).await?;
        fs::remove_dir_all(&damaged.copy)?;
        Ok(Evidence { in_force: noticed, text: format!("{what}: {text}") })
    }
}

impl Damaged {
    /// Describes the damage.
    fn describe(&self, world: &World) -> Result<String> {
        let file = self.file.strip_prefix(world.cluster.data(self.replica))?;
        let at: Vec<u64> = self.flips.iter().map(|flip| flip.at).collect();
        Ok(format!("bytes {at:?} of {}", file.display()))
    }

    /// Restores the data if the replica has exited. Returns whether it noticed the damage, and what it did.
    async fn heal(&self, world: &mut World) -> Result<(bool, String)> {
        // If the log says that it stops, wait for the exit. Otherwise it would count as running.
        let stops = self.mark.text(world)?.contains(ENDS);
        let ended = match world.cluster.exit_status(self.replica)? {
            None if stops => Some(world.cluster.wait_for_exit(self.replica).await?),
            ended => ended,
        };
        let Some(status) = ended else {
            // The bytes of a table file can still be restored, since such files never change. Logs and lists of tables
            // are read at the start, and may have been replaced since.
            self.restore_bytes()?;
            return Ok((false, "not noticed, the replica served".to_owned()));
        };
        let log = self.mark.text(world)?;
        let error = self.mark.error(world)?.unwrap_or_default();
        if status.code().is_none() || error.is_empty() {
            let name = &world.cluster.endpoint(self.replica).name;
            let what =
                format!("on a damaged disk, {name} must stop with an error: {status}: {log}");
            world.incidents.add(CRASH, what);
        }
        if log.contains(UP) {
            // It has accepted entries since then, which the copy lacks.
            self.restore_bytes()?;
            return Ok((
                true,
                format!("the replica served, and stopped when it read them: {error}"),
            ));
        }
        let data = world.cluster.data(self.replica);
        fs::remove_dir_all(data)?;
        tool::run("cp", [Path::new("-a"), &self.copy, data])?;
        // The data was synced before, and has to be synced again because of later power cuts.
        tool::run("sync", [Path::new("--file-system"), data])?;
        Ok((true, format!("the replica refused to start: {error}")))
    }

    /// Restores the changed bytes of a table file, if it still exists.
    fn restore_bytes(&self) -> Result<()> {
        if FileType::of(&self.file) != Some(FileType::Table) || !self.file.exists() {
            return Ok(());
        }
        let file = fs::File::options().write(true).open(&self.file)?;
        for flip in &self.flips {
            file.write_all_at(&[flip.was], flip.at)?;
        }
        Ok(file.sync_data()?)
    }
}

impl FileType {
    fn of(file: &Path) -> Option<FileType> {
        let name = file.file_name()?.to_str()?;
        match file.extension().and_then(|extension| extension.to_str()) {
            Some("log") => Some(FileType::Wal),
            Some("sst") => Some(FileType::Table),
            _ if name.starts_with("MANIFEST-") => Some(FileType::Manifest),
            _ => None,
        }
    }

    /// All files of this type that are not empty, in a folder and its subfolders. Snapshots are left out, since a
    /// replica deletes them when it starts.
    fn files(self, folder: &Path) -> Result<Vec<PathBuf>> {
        let mut found = Vec::new();
        let mut folders = vec![folder.to_owned()];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(&folder)? {
                let entry = entry?;
                if entry.file_type()?.is_dir() {
                    if entry.file_name() != SNAPSHOTS {
                        folders.push(entry.path());
                    }
                } else if FileType::of(&entry.path()) == Some(self) && entry.metadata()?.len() > 0 {
                    found.push(entry.path());
                }
            }
        }
        // Sorted, so that the random choice does not depend on the order in the folder.
        found.sort();
        Ok(found)
    }
}

/// Changes one bit in each of some random bytes of a file.
fn flip(path: &Path, rng: &mut StdRng) -> Result<Vec<Flip>> {
    let file = fs::File::options().read(true).write(true).open(path)?;
    let length = usize::try_from(file.metadata()?.len())?;
    ensure!(length > 0, "{} is empty", path.display());
    let count = rng.random_range(1..=MOST).min(length);
    let mut flips = Vec::new();
    for at in rand::seq::index::sample(rng, length, count) {
        let at = u64::try_from(at)?;
        let mut byte = [0];
        file.read_exact_at(&mut byte, at)?;
        let [was] = byte;
        let is = was ^ (1 << rng.random_range(0..8));
        file.write_all_at(&[is], at)?;
        flips.push(Flip { at, was, is });
    }
    file.sync_data().with_context(|| path.display().to_string())?;
    Ok(flips)
}

/// Waits until a replica that was just started answers or has exited.
async fn answers_or_exits(world: &mut World, replica: usize) -> Result<()> {
    let cluster = &mut world.cluster;
    until("a replica to answer or to exit", PATIENCE, async || {
        if cluster.exit_status(replica)?.is_some() {
            return Ok(());
        }
        cluster.status(replica).await.map(drop)
    })
    .await
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn only_files_of_the_type_that_are_not_empty_are_chosen() {
        let folder = tempfile::tempdir().unwrap();
        let below = folder.path().join("state").join("db-1");
        let snapshot = folder.path().join("state").join("snapshots").join("1");
        fs::create_dir_all(&below).unwrap();
        fs::create_dir_all(&snapshot).unwrap();
        fs::write(snapshot.join("000005.sst"), "b").unwrap();
        for (name, text) in [
            ("000003.log", ""),
            ("000004.log", "a"),
            ("000005.sst", "b"),
            ("MANIFEST-000006", "c"),
            ("CURRENT", "d"),
        ] {
            fs::write(below.join(name), text).unwrap();
        }
        for (file_type, name) in [
            (FileType::Wal, "000004.log"),
            (FileType::Table, "000005.sst"),
            (FileType::Manifest, "MANIFEST-000006"),
        ] {
            assert_eq!(file_type.files(folder.path()).unwrap(), [below.join(name)]);
        }
    }

    #[test]
    fn each_changed_byte_is_known_and_differs_in_one_bit() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("000001.sst");
        let whole: Vec<u8> = (0..=255).collect();
        fs::write(&file, &whole).unwrap();
        let mut rng = StdRng::seed_from_u64(5);
        let flips = flip(&file, &mut rng).unwrap();
        let mut now = fs::read(&file).unwrap();
        assert_ne!(now, whole);
        for flip in flips {
            let at = usize::try_from(flip.at).unwrap();
            assert_eq!((flip.is, (flip.is ^ flip.was).count_ones()), (now[at], 1));
            now[at] = flip.was;
        }
        assert_eq!(now, whole);
    }
}
