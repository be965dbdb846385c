//! A backup of the settings in memory, compressed with gzip.

use std::io::{self, BufReader, Read};

use flate2::read::GzDecoder;
use quorate_ctl_recovery::Backup;
use quorate_proto::backup::Reader;
use quorate_proto::v1::BackupHead;

/// Most bytes of a backup before its compression.
pub(crate) const MAX_FILE_BYTES: usize = 64 << 20;

/// A backup that was read from beginning to end.
#[derive(Clone, Debug)]
pub struct SettingsBackup {
    head: BackupHead,
    compressed: Vec<u8>,
}

impl SettingsBackup {
    /// `None` unless these bytes are a complete backup.
    pub(crate) fn from_compressed(compressed: Vec<u8>) -> Option<SettingsBackup> {
        let head = checked_head(&compressed)?;
        Some(SettingsBackup { head, compressed })
    }

    pub(crate) fn compressed(&self) -> &[u8] {
        &self.compressed
    }
}

fn file_of(compressed: &[u8]) -> impl Read {
    BufReader::new(GzDecoder::new(compressed).take(MAX_FILE_BYTES as u64))
}

fn checked_head(compressed: &[u8]) -> Option<BackupHead> {
    let mut reader = Reader::open(file_of(compressed)).ok()?;
    while reader.next_records().ok()?.is_some() {}
    Some(reader.head().clone())
}

impl Backup for SettingsBackup {
    fn head(&self) -> &BackupHead {
        &self.head
    }

    fn open(&self) -> io::Result<Box<dyn Read + Send + '_>> {
        Ok(Box::new(file_of(&self.compressed)))
    }
}
