//! The bytes of a file, and the writes that are not durable yet.

use rand::RngExt;
use rand::rngs::SmallRng;

use super::DiskCounters;

/// Bytes that a disk writes atomically.
const SECTOR: usize = 512;

/// The content of a file.
#[derive(Clone, Debug, Default)]
pub(super) struct FileContent {
    /// What a read returns.
    pub(super) bytes: Vec<u8>,
    /// What survives every power cut.
    durable: Vec<u8>,
    /// Writes since the last sync, with their offsets.
    unsynced: Vec<(usize, Vec<u8>)>,
}

impl FileContent {
    /// A file whose content is durable.
    pub(super) fn durable(bytes: Vec<u8>) -> FileContent {
        FileContent { durable: bytes.clone(), bytes, unsynced: Vec::new() }
    }

    pub(super) fn write(&mut self, offset: usize, bytes: &[u8]) {
        put(&mut self.bytes, offset, bytes);
        self.unsynced.push((offset, bytes.to_vec()));
    }

    pub(super) fn sync(&mut self, fails: bool) {
        for (offset, bytes) in std::mem::take(&mut self.unsynced) {
            // After a failed sync, Linux considers the pages clean, so no later sync writes them.
            if !fails {
                put(&mut self.durable, offset, &bytes);
            }
        }
    }

    /// Keeps all, a part or nothing of each write that was not synced.
    pub(super) fn cut_power(&mut self, rng: &mut SmallRng, counters: &mut DiskCounters) {
        for (offset, bytes) in std::mem::take(&mut self.unsynced) {
            let kept = match rng.random_range(0..3) {
                0 => 0,
                1 => bytes.len(),
                // Up to the end of a random sector.
                _ => {
                    let end = offset + rng.random_range(0..=bytes.len());
                    (end / SECTOR * SECTOR).saturating_sub(offset)
                }
            };
            counters.lost += u64::from(kept == 0);
            counters.torn += u64::from(kept > 0 && kept < bytes.len());
            put(&mut self.durable, offset, &bytes[..kept]);
        }
        self.bytes.clone_from(&self.durable);
    }
}

fn put(content: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    if bytes.is_empty() {
        return;
    }
    let end = offset + bytes.len();
    content.resize(content.len().max(end), 0);
    content[offset..end].copy_from_slice(bytes);
}
