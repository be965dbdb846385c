//! Backups.

use std::path::Path;

use quorate_proto::v1;
use serde::Serialize;

use crate::output::{Style, Value, View, fields};
use crate::text::escape;
use crate::time::rfc3339;

/// A backup that was read from beginning to end, and found undamaged.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Backup {
    file: String,
    bytes: u64,
    cluster_id: String,
    incarnation: String,
    /// Version of the cluster. Only a replica that supports it can restore the backup.
    version: u32,
    log_index: u64,
    made_at: Option<String>,
    allocations: u64,
    records: u64,
}

impl Backup {
    pub(crate) fn new(file: &Path, bytes: u64, head: v1::BackupHead, end: v1::BackupEnd) -> Backup {
        Backup {
            file: file.display().to_string(),
            bytes,
            cluster_id: head.cluster_id,
            incarnation: head.incarnation,
            version: head.version,
            log_index: head.revision.unwrap_or_default().index,
            made_at: rfc3339(head.made_wall_ms),
            allocations: end.allocations,
            records: end.records,
        }
    }
}

impl View for Backup {
    fn table(&self, style: Style) -> String {
        let made = self.made_at.as_deref().unwrap_or("-");
        fields(
            style,
            [
                ("Backup", escape(&self.file).into()),
                ("Check", Value::Good("the whole file was read; it is undamaged".to_owned())),
                ("Made", made.into()),
                ("Cluster", escape(&self.cluster_id).into()),
                ("Attachments", self.allocations.into()),
                ("Log index", self.log_index.into()),
                ("Version", self.version.into()),
                ("Bytes", self.bytes.into()),
            ],
        )
    }
}
