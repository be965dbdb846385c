//! Reads the whole state, including the log of changes, as the parts of a backup.
//!
//! Keys and values are copied unchanged. The head of the backup names their disk format.

use quorate_proto::v1::backup_part::Part;
use quorate_proto::v1::{BackupEnd, BackupHead, BackupPart, BackupRecord, BackupRecords};
use quorate_state::record::Cluster;

use super::super::keys;
use super::super::volume::Database;
use super::LoadError;
use super::database;
use super::snapshot::Snapshot;
use crate::codec::view;
use crate::types::StoredMembership;

/// Size at which a part ends, in bytes. It must be below gRPC's default limit.
pub(super) const PART: usize = 1 << 20;

/// The head of a backup of this cluster that is made at that time, without its size.
pub fn head_of(cluster: &Cluster, wall_ms: u64) -> BackupHead {
    BackupHead {
        cluster_id: cluster.cluster_id.clone(),
        incarnation: cluster.incarnation.clone(),
        version: cluster.version,
        format: keys::FORMAT,
        revision: Some(view::revision(cluster.revision)),
        clock_ns: cluster.clock.0,
        settings_kept: cluster.settings_kept.map(view::revision),
        made_wall_ms: wall_ms,
        basis: cluster.basis.as_deref().map(view::basis),
        ..BackupHead::default()
    }
}

/// The names of the voters, for the head of a backup.
pub(super) fn voters_of(stored: &StoredMembership) -> Vec<String> {
    let members = stored.membership();
    members.voter_ids().filter_map(|id| Some(members.get_node(&id)?.name.clone())).collect()
}

/// Reads the parts of a backup one by one.
pub struct Export {
    /// Keeps the files from being deleted.
    snapshot: Snapshot,
    db: Box<dyn Database>,
    head: Option<BackupHead>,
    /// First key of the next part; `None` after the last one.
    next: Option<Vec<u8>>,
    records: u64,
    allocations: u64,
}

impl Export {
    /// Exports a snapshot that was made now.
    pub(super) fn of(snapshot: Snapshot, wall_ms: u64) -> Result<Export, LoadError> {
        let db = snapshot.open()?;
        let head = BackupHead {
            bytes: snapshot.length(),
            voters: voters_of(&snapshot.meta().last_membership),
            ..head_of(&database::cluster(&*db)?, wall_ms)
        };
        Ok(Export {
            snapshot,
            db,
            head: Some(head),
            next: Some(Vec::new()),
            records: 0,
            allocations: 0,
        })
    }

    /// The same with the clusters that this one has replaced, and with the term of a survivor's log or 0.
    #[must_use]
    pub fn with_past(mut self, replaced: Vec<String>, term: u64) -> Export {
        self.head = self.head.map(|head| BackupHead { replaced, term, ..head });
        self
    }

    /// The next part; `None` after the last one. Blocks.
    pub fn next_part(&mut self) -> Result<Option<BackupPart>, LoadError> {
        if let Some(head) = self.head.take() {
            return Ok(Some(BackupPart { part: Some(Part::Head(head)) }));
        }
        let Some(from) = self.next.take() else { return Ok(None) };
        let (mut records, mut bytes) = (Vec::new(), 0);
        for stored in self.db.scan(&from) {
            let (key, value) = stored?;
            if bytes >= PART {
                self.next = Some(key.into());
                break;
            }
            bytes += key.len() + value.len();
            self.allocations += u64::from(keys::of_allocation(&key).is_some());
            records.push(BackupRecord { key: key.into(), value: value.into() });
        }
        if records.is_empty() {
            tracing::debug!(
                files = self.snapshot.manifest().files.len(),
                "read all records of a backup"
            );
            let end = BackupEnd { records: self.records, allocations: self.allocations };
            return Ok(Some(BackupPart { part: Some(Part::End(end)) }));
        }
        self.records += records.len() as u64;
        // After the last records, the next call finds none and returns the end of the backup.
        let last = records.last().map(|record| [&record.key[..], &[0]].concat());
        self.next = self.next.take().or(last);
        Ok(Some(BackupPart { part: Some(Part::Records(BackupRecords { records })) }))
    }
}
