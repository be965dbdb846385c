//! The backups that `rotate` has stored, and their names.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::output::print_note;
use quorate_ctl_core::time;

use super::store::Store;
use super::view::{Backup, StoredBackup};

/// The time in a name, in UTC.
const TIME: &str = "%Y%m%dT%H%M%S%.3fZ";
/// How much of a cluster's id is in a name.
const ID_CHARS: usize = 8;
/// Follows the id in the name of a settings backup.
const SETTINGS: &str = ".settings";
/// How far the clock of a replica may be ahead of ours.
const CLOCKS_DIFFER_MS: u64 = 3_600_000;

pub(super) fn name_of(backup: &Backup) -> String {
    let time = Timestamp::from_millisecond(backup.made_ms.cast_signed()).unwrap_or_default();
    let id: String =
        backup.cluster_id.chars().filter(char::is_ascii_alphanumeric).take(ID_CHARS).collect();
    let kind = if backup.settings_only { SETTINGS } else { "" };
    format!("quorate-{}-{id}{kind}.backup", time.strftime(TIME))
}

/// `None` for a file that `rotate` has not written.
fn parse((name, bytes): (String, u64)) -> Option<StoredBackup> {
    let (time, id) = name.strip_prefix("quorate-")?.strip_suffix(".backup")?.split_once('-')?;
    let (id, settings_only) = id.strip_suffix(SETTINGS).map_or((id, false), |id| (id, true));
    let time = DateTime::strptime(TIME, time).ok()?.to_zoned_datetime(TimeZone::UTC).ok()?;
    let made_ms = time.timestamp().as_millisecond().try_into().ok()?;
    let is_id = id.len() == ID_CHARS && id.bytes().all(|byte| byte.is_ascii_alphanumeric());
    is_id.then(|| StoredBackup::new(&name, id, made_ms, bytes, settings_only))
}

pub(super) fn is_in_future(backup: &StoredBackup) -> bool {
    backup.made_ms > time::now_ms() + CLOCKS_DIFFER_MS
}

/// The newest first.
pub(super) async fn list(store: &Store) -> Result<Vec<StoredBackup>> {
    let mut all: Vec<_> = store.files().await?.into_iter().filter_map(parse).collect();
    all.sort_by(|one, other| other.name.cmp(&one.name));
    if let Some(StoredBackup { name, .. }) = all.first().filter(|one| is_in_future(one)) {
        print_note(&format!(
            "note: {name} is dated in the future, so it may not be the newest. `backup fetch --name` takes another"
        ));
    }
    Ok(all)
}
