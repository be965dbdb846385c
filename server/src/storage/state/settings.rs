//! Makes a backup of the settings alone, from memory. It has the same keys as a whole one, so it is restored in the same way.

use prost::Message;
use quorate_proto::storage::v1::{ChangesHead, Checkpoint};
use quorate_proto::v1::backup_part::Part;
use quorate_proto::v1::{
    BackupEnd, BackupHead, BackupPart, BackupRecord, BackupRecords, BackupSettingsRequest,
    SettingsHead,
};
use quorate_state::Settings;

use super::super::keys::{self, EventLog};
use super::StateMachine;
use super::export::{PART, head_of, voters_of};
use crate::codec::{raft as codec, record};
use crate::types::{LogId, StoredMembership};

/// The settings at one place in the log.
#[derive(Debug)]
pub struct SettingsExport {
    settings: Settings,
    applied: Option<LogId>,
    membership: StoredMembership,
}

impl StateMachine {
    /// A copy of the present settings.
    pub fn export_settings(&self) -> SettingsExport {
        let memory = self.shared.memory.read();
        SettingsExport {
            settings: memory.state.settings(),
            applied: memory.applied,
            membership: memory.membership.clone(),
        }
    }
}

impl SettingsExport {
    /// The settings.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The parts of a backup that is made at that time. There are none if the settings have the request's fingerprint.
    pub fn into_parts(
        mut self,
        request: &BackupSettingsRequest,
        replaced: Vec<String>,
        wall_ms: u64,
    ) -> Vec<BackupPart> {
        let all_waiting = self.settings.waiting() as u64;
        let waiting = all_waiting.min(request.max_waiting.unwrap_or(u64::MAX));
        self.settings.limit_waiting(usize::try_from(waiting).unwrap_or(usize::MAX));
        let fingerprint = format!("{:032x}", self.settings.fingerprint());
        if fingerprint == request.known_fingerprint {
            return Vec::new();
        }
        let voters = voters_of(&self.membership);
        let head = BackupHead { replaced, voters, ..head_of(self.settings.cluster(), wall_ms) };
        let records = self.into_records(&head);
        let size = |record: &BackupRecord| record.key.len() + record.value.len();
        let bytes = records.iter().map(size).sum::<usize>() as u64;
        let end = BackupEnd { records: records.len() as u64, allocations: 0 };
        let mut parts = vec![Part::Head(BackupHead {
            bytes,
            settings: Some(SettingsHead { fingerprint, waiting, left_out: all_waiting - waiting }),
            ..head
        })];
        let mut filled = 0;
        for record in records {
            let bytes = size(&record);
            match parts.last_mut() {
                Some(Part::Records(part)) if filled < PART => part.records.push(record),
                _ => {
                    parts.push(Part::Records(BackupRecords { records: vec![record] }));
                    filled = 0;
                }
            }
            filled += bytes;
        }
        parts
            .into_iter()
            .chain([Part::End(end)])
            .map(|part| BackupPart { part: Some(part) })
            .collect()
    }

    fn into_records(self, head: &BackupHead) -> Vec<BackupRecord> {
        let checkpoint = Checkpoint {
            last_applied: self.applied.as_ref().map(codec::log_id),
            membership: Some(codec::stored_membership(&self.membership)),
            digest: self.settings.digest().to_be_bytes().to_vec(),
        };
        // A restored cluster must know that its history lacks all events up to now.
        let no_events = ChangesHead {
            dropped: head.revision,
            dropped_wall_ms: head.made_wall_ms,
            ..ChangesHead::default()
        };
        let meta = [
            (keys::META_FORMAT, keys::FORMAT.to_be_bytes().to_vec()),
            (keys::STATE_CHECKPOINT, checkpoint.encode_to_vec()),
            (EventLog::Changes.head(), no_events.encode_to_vec()),
            (EventLog::Calls.head(), no_events.encode_to_vec()),
        ];
        let meta = meta.map(|(key, value)| BackupRecord { key: key.to_vec(), value });
        let settings = self.settings.into_records();
        let settings = settings
            .map(|(key, it)| BackupRecord { key: keys::record(&key), value: record::encode(&it) });
        meta.into_iter().chain(settings).collect()
    }
}
