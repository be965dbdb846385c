//! Backups.

use std::path::Path;

use quorate_ctl_core::output::{Cell, Column, Row};
use quorate_ctl_core::time::rfc3339;
use quorate_proto::v1;
use quorate_text::view::{Style, Value, View, fields};
use quorate_text::words::escape;
use serde::Serialize;

/// A backup that was read from beginning to end, and found undamaged.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Backup {
    pub(crate) file: String,
    bytes: u64,
    pub(crate) cluster_id: String,
    incarnation: String,
    /// Version of the cluster. Only a replica that supports it can restore the backup.
    version: u32,
    log_index: u64,
    made_at: Option<String>,
    #[serde(skip)]
    pub(crate) made_ms: u64,
    allocations: u64,
    records: u64,
    /// It has no allocations and no history.
    pub(crate) settings_only: bool,
    /// That of its settings, if it has nothing else.
    #[serde(skip)]
    pub(crate) fingerprint: String,
    #[serde(skip)]
    pub(crate) head: v1::BackupHead,
}

impl Backup {
    pub(crate) fn new(file: &Path, bytes: u64, head: v1::BackupHead, end: v1::BackupEnd) -> Backup {
        Backup {
            head: head.clone(),
            file: file.display().to_string(),
            bytes,
            cluster_id: head.cluster_id,
            incarnation: head.incarnation,
            version: head.version,
            log_index: head.revision.unwrap_or_default().index,
            made_at: rfc3339(head.made_wall_ms),
            made_ms: head.made_wall_ms,
            allocations: end.allocations,
            records: end.records,
            settings_only: head.settings.is_some(),
            fingerprint: head.settings.unwrap_or_default().fingerprint,
        }
    }
}

impl View for Backup {
    fn table(&self, style: Style) -> String {
        let made = self.made_at.as_deref().unwrap_or("-");
        let attachments = match self.settings_only {
            true => "none: it has only the settings".into(),
            false => self.allocations.into(),
        };
        fields(
            style,
            [
                ("Backup", escape(&self.file).into()),
                ("Check", Value::Good("the whole file was read; it is undamaged".to_owned())),
                ("Made", made.into()),
                ("Cluster", escape(&self.cluster_id).into()),
                ("Attachments", attachments),
                ("Log index", self.log_index.into()),
                ("Version", self.version.into()),
                ("Bytes", self.bytes.into()),
            ],
        )
    }
}

/// A backup in a folder or bucket, as its name describes it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct StoredBackup {
    pub(crate) name: String,
    /// The beginning of its cluster's id.
    pub(crate) cluster: String,
    made_at: Option<String>,
    #[serde(skip)]
    pub(crate) made_ms: u64,
    pub(crate) bytes: u64,
    pub(crate) settings_only: bool,
}

impl StoredBackup {
    pub(crate) fn new(
        name: &str,
        cluster: &str,
        made_ms: u64,
        bytes: u64,
        settings_only: bool,
    ) -> StoredBackup {
        let (name, cluster) = (name.to_owned(), cluster.to_owned());
        StoredBackup { name, cluster, made_at: rfc3339(made_ms), made_ms, bytes, settings_only }
    }
}

impl Row for StoredBackup {
    const KEY: &'static str = "backups";
    const EMPTY: &'static str = "no backups";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::new("NAME", |backup| Cell::whole(&backup.name)),
        Column::narrow("AGE", |backup| Cell::age(backup.made_ms)),
        Column::wide("MADE", |backup| Cell::Time(backup.made_ms)),
        Column::new("CLUSTER", |backup| Cell::whole(&backup.cluster)),
        Column::new("BYTES", |backup| Cell::whole(backup.bytes)),
    ];

    fn name(&self) -> String {
        self.name.clone()
    }
}
