//! The disk as a [`Volume`], the interface that the storage of a replica uses.

use std::any::Any;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_server::storage::volume::{
    Batch, Database, DatabaseError, DatabaseOptions, Durability, File, Mode, Pairs, Volume,
};

use super::content::FileContent;
use super::database::DatabaseContent;
use super::names::{Inode, NameTarget, Store};
use super::{SimDisk, sync_failed, table};
use crate::runtime::world;

/// Free bytes of a disk that is not full.
const FREE: u64 = 1 << 30;

impl SimDisk {
    fn inode(&self, path: &Path) -> Option<Inode> {
        match self.lock_inner().names.get(path) {
            Some(NameTarget::File(inode)) => Some(inode.clone()),
            _ => None,
        }
    }
}

impl Volume for SimDisk {
    fn lock(&self, _folder: &Path) -> io::Result<Option<Box<dyn Any + Send + Sync>>> {
        let mut inner = self.lock_inner();
        inner.alive()?;
        // Released by `release_lock` when the process ends: the tasks of a killed process may drop their guard later.
        Ok((!std::mem::replace(&mut inner.locked, true)).then(|| Box::new(()) as _))
    }

    fn free(&self, _folder: &Path) -> io::Result<u64> {
        Ok(if self.lock_inner().faults.full { 0 } else { FREE })
    }

    fn make(&self, folder: &Path) -> io::Result<()> {
        let mut inner = self.lock_inner();
        if inner.names.get(folder).is_none() {
            inner.operate()?;
            inner.names.make(folder);
        }
        Ok(())
    }

    fn exists(&self, path: &Path) -> bool {
        let inner = self.lock_inner();
        let in_database = || {
            let folder = path.parent().and_then(|folder| inner.names.get(folder));
            matches!(folder, Some(NameTarget::Database(_))) && path.ends_with(table::CURRENT)
        };
        inner.names.get(path).is_some() || in_database()
    }

    fn folders(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        let inner = self.lock_inner();
        inner.alive()?;
        let folders = inner.names.within(folder).filter_map(|(path, entry)| match entry {
            NameTarget::Folder | NameTarget::Database(_) => Some(path.clone()),
            NameTarget::File(_) => None,
        });
        Ok(folders.collect())
    }

    fn files(&self, folder: &Path) -> io::Result<Vec<(String, u64)>> {
        let inner = self.lock_inner();
        inner.alive()?;
        let files = inner.names.within(folder).filter_map(|(path, entry)| match entry {
            NameTarget::File(inode) => {
                let name = path.file_name()?.to_str()?.to_owned();
                Some((name, inode.lock().bytes.len() as u64))
            }
            NameTarget::Folder | NameTarget::Database(_) => None,
        });
        Ok(files.collect())
    }

    fn remove(&self, folder: &Path) -> io::Result<()> {
        let mut inner = self.lock_inner();
        // The receiver of a snapshot may drop it after its sender was killed. The folder may then belong to the next
        // process.
        if self.1.is_some_and(|process| process < inner.processes) {
            return Ok(());
        }
        if inner.names.get(folder).is_some() {
            inner.operate()?;
            inner.names.remove(folder);
        }
        Ok(())
    }

    fn sync_folder(&self, folder: &Path) -> io::Result<()> {
        let mut inner = self.lock_inner();
        let fails = inner.sync()?;
        inner.names.sync(folder, fails);
        if fails { Err(sync_failed()) } else { Ok(()) }
    }

    fn open(&self, path: &Path) -> io::Result<Option<Box<dyn File>>> {
        self.lock_inner().alive()?;
        let inode = self.inode(path);
        Ok(inode.map(|inode| Box::new(OpenFile { disk: self.clone(), inode }) as _))
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn File>> {
        let mut inner = self.lock_inner();
        inner.write()?;
        let inode = Inode::default();
        inner.names.set(path, inode.clone(), false);
        Ok(Box::new(OpenFile { disk: self.clone(), inode }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut inner = self.lock_inner();
        inner.operate()?;
        inner.names.rename(from, to);
        Ok(())
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        let missing = || io::Error::new(io::ErrorKind::NotFound, from.display().to_string());
        let inode = self.inode(from).ok_or_else(missing)?;
        let mut inner = self.lock_inner();
        inner.operate()?;
        inner.names.set(to, inode, false);
        Ok(())
    }

    fn database(
        &self,
        folder: &Path,
        mode: Mode,
        _settings: DatabaseOptions,
    ) -> Result<Box<dyn Database>, DatabaseError> {
        let there = match self.lock_inner().names.get(folder) {
            Some(NameTarget::Database(store)) => Some(store.clone()),
            _ => None,
        };
        let store = match (there, mode) {
            (Some(store), Mode::ReadOnly) => store,
            (Some(store), Mode::Existing | Mode::Create) => {
                let fails = self.lock_inner().sync()?;
                if fails {
                    return Err(sync_failed().into());
                }
                store.lock().reopen();
                store
            }
            (None, Mode::Create) => self.make_database(folder, Store::default())?,
            (None, Mode::ReadOnly) => self.read_table(folder)?,
            (None, Mode::Existing) => self.make_database(folder, self.read_table(folder)?)?,
        };
        Ok(Box::new(OpenDatabase { disk: self.clone(), store }))
    }
}

impl SimDisk {
    fn make_database(&self, folder: &Path, store: Store) -> io::Result<Store> {
        let mut inner = self.lock_inner();
        inner.write()?;
        inner.names.make_database(folder, store.clone());
        Ok(store)
    }

    /// Reads the database from the files of a snapshot.
    fn read_table(&self, folder: &Path) -> io::Result<Store> {
        let missing =
            || io::Error::new(io::ErrorKind::NotFound, format!("no {}", folder.display()));
        let read = |name: &str| {
            let inode = self.inode(&folder.join(name)).ok_or_else(missing)?;
            let bytes = inode.lock().bytes.clone();
            io::Result::Ok(bytes)
        };
        read(table::CURRENT)?;
        read(table::MANIFEST)?;
        let pairs = table::decode(&read(table::TABLE)?)?;
        Ok(Arc::new(Mutex::new(DatabaseContent::durable(pairs))))
    }
}

/// An open file.
#[derive(Debug)]
struct OpenFile {
    disk: SimDisk,
    inode: Inode,
}

fn size(number: u64) -> io::Result<usize> {
    usize::try_from(number).map_err(io::Error::other)
}

impl File for OpenFile {
    fn length(&self) -> io::Result<u64> {
        self.disk.lock_inner().alive()?;
        Ok(self.inode.lock().bytes.len() as u64)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.disk.lock_inner().alive()?;
        let content = self.inode.lock();
        let from = content.bytes.get(size(offset)?..).unwrap_or_default();
        let count = from.len().min(buffer.len());
        buffer[..count].copy_from_slice(&from[..count]);
        Ok(count)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.disk.lock_inner().write()?;
        self.inode.lock().write(size(offset)?, bytes);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let fails = self.disk.lock_inner().sync()?;
        self.inode.lock().sync(fails);
        if fails { Err(sync_failed()) } else { Ok(()) }
    }
}

/// An open database.
struct OpenDatabase {
    disk: SimDisk,
    store: Store,
}

impl Database for OpenDatabase {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, DatabaseError> {
        self.disk.lock_inner().alive()?;
        Ok(self.store.lock().now.get(key).cloned())
    }

    fn scan<'a>(&'a self, from: &[u8]) -> Pairs<'a> {
        let records = self.store.lock();
        let pairs: BTreeMap<Vec<u8>, Vec<u8>> =
            records.now.range(from.to_vec()..).map(|(k, v)| (k.clone(), v.clone())).collect();
        Box::new(pairs.into_iter().map(|(key, value)| Ok((key.into(), value.into()))))
    }

    fn write(&self, batch: Batch, durability: Durability) -> Result<(), DatabaseError> {
        self.disk.lock_inner().write()?;
        let mut records = self.store.lock();
        match durability {
            Durability::Buffered => records.write(batch),
            Durability::Synced => {
                records.write(batch);
                drop(records);
                let fails = self.disk.lock_inner().sync()?;
                self.store.lock().sync(fails);
                if fails {
                    return Err(sync_failed().into());
                }
            }
            // Written to a table without the write-ahead log: durable at once, or not at all.
            Durability::Table => {
                drop(records);
                if self.disk.lock_inner().sync()? {
                    return Err(sync_failed().into());
                }
                let mut records = self.store.lock();
                records.write(batch);
                records.sync(false);
            }
        }
        Ok(())
    }

    fn wait(&self, durability: Durability) -> BoxFuture<'_, ()> {
        if durability == Durability::Buffered {
            return Box::pin(std::future::ready(()));
        }
        let latency = self.disk.lock_inner().latency();
        Box::pin(world::sleep(latency))
    }

    fn checkpoint(&self, folder: &Path) -> Result<(), DatabaseError> {
        let table = table::encode(&self.store.lock().now);
        let mut inner = self.disk.lock_inner();
        inner.write()?;
        inner.names.make(folder);
        let current = format!("{}\n", table::MANIFEST).into_bytes();
        for (name, bytes) in
            [(table::CURRENT, current), (table::MANIFEST, vec![1]), (table::TABLE, table)]
        {
            let inode = Arc::new(Mutex::new(FileContent::durable(bytes)));
            inner.names.set(&folder.join(name), inode, true);
        }
        Ok(())
    }
}
