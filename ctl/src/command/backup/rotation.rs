//! Keeps the last backups of a cluster in one place.
//!
//! A name has the time and the cluster's id. Only backups of the same cluster are deleted, so a cluster that has lost its
//! data cannot push out the backups that would restore it.

use std::path::{Path, PathBuf};

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use quorate_client::Reason;
use quorate_proto::v1;
use tonic::Code;

use super::store::Store;
use super::{Partial, download, verified};
use crate::cli::Place;
use crate::command::print_note;
use crate::error::{Error, Result};
use crate::session::Session;
use crate::view::Backup;
use crate::view::backup::StoredBackup;
use crate::{output, time};

/// The time in a name, in UTC.
const TIME: &str = "%Y%m%dT%H%M%S%.3fZ";
/// How much of a cluster's id is in a name.
const ID_CHARS: usize = 8;
/// How far the clock of a replica may be ahead of ours.
const CLOCKS_DIFFER_MS: u64 = 3_600_000;

#[derive(Debug, thiserror::Error)]
enum FetchError {
    #[error("{} exists: choose another name", .0.display())]
    Exists(PathBuf),
    #[error("{0} has no backups of `quoratectl backup rotate`: check the place")]
    Empty(Place),
    #[error("{0} has no backup {1:?}: `quoratectl backup list` shows the names")]
    Unknown(Place, String),
    #[error(
        "{0} has backups of several clusters, and the newest may be of one that has lost its data: choose one from \
         `quoratectl backup list`, and name it with --name"
    )]
    SeveralClusters(Place),
}

fn name_of(backup: &Backup) -> String {
    let time = Timestamp::from_millisecond(backup.made_ms.cast_signed()).unwrap_or_default();
    let id: String =
        backup.cluster_id.chars().filter(char::is_ascii_alphanumeric).take(ID_CHARS).collect();
    format!("quorate-{}-{id}.backup", time.strftime(TIME))
}

/// `None` for a file that [`rotate`] has not written.
fn parse((name, bytes): (String, u64)) -> Option<StoredBackup> {
    let (time, id) = name.strip_prefix("quorate-")?.strip_suffix(".backup")?.split_once('-')?;
    let time = DateTime::strptime(TIME, time).ok()?.to_zoned(TimeZone::UTC).ok()?;
    let made_ms = time.timestamp().as_millisecond().try_into().ok()?;
    let is_id = id.len() == ID_CHARS && id.bytes().all(|byte| byte.is_ascii_alphanumeric());
    is_id.then(|| StoredBackup::new(&name, id, made_ms, bytes))
}

fn is_in_future(backup: &StoredBackup) -> bool {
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

pub(super) async fn rotate(session: &Session, place: &Place, keep: usize) -> Result<()> {
    let store = Store::open(place)?;
    // First, so that a wrong place costs the cluster nothing.
    let older = list(&store).await?;
    let partial = store.partial()?;
    download(session, &partial.0).await?;
    let mut backup = verified(&partial.0, &partial.0)?;
    let name = name_of(&backup);
    backup.file = format!("{place}/{name}");
    store.put(partial, &name).await?;
    let recorded = record(session, &backup.file).await;
    // The new one stays even if a clock went back.
    let ours =
        older.iter().filter(|old| backup.cluster_id.starts_with(&old.cluster) && old.name != name);
    // These must not push out a good one. People decide about them.
    let ours = ours.filter(|old| old.bytes > 0 && !is_in_future(old));
    for old in ours.skip(keep.saturating_sub(1)) {
        store.delete(&old.name).await?;
        print_note(&format!("deleted {}", old.name));
    }
    output::write(session.output, &backup)?;
    recorded
}

async fn record(session: &Session, place: &str) -> Result<()> {
    let request = v1::RecordBackupRequest { place: place.to_owned() };
    match session.client.record_backup(request, session.budget()).await {
        Err(error)
            if error.code == Code::Unimplemented
                || error.reason == Some(Reason::VersionUnsupported) =>
        {
            print_note(
                "note: doctor and the alert know the age of backups only after `quoratectl cluster upgrade`",
            );
            Ok(())
        }
        answer => answer
            .map(drop)
            .map_err(Error::call("the backup is stored, but its time was not noted")),
    }
}

pub(super) async fn fetch(place: &Place, name: Option<&str>, file: &Path) -> Result<Backup> {
    if file.is_file() {
        return Err(Error::command(FetchError::Exists(file.to_owned())));
    }
    let named = place.and_name().filter(|_| name.is_none());
    let (place, name) = named.as_ref().map_or((place, name), |(place, name)| (place, Some(*name)));
    let (partial, store) = (Partial::beside(file, false)?, Store::open(place)?);
    let all = list(&store).await?;
    let chosen = match (name.and_then(|path| path.trim().rsplit('/').next()), all.first()) {
        (_, None) => Err(FetchError::Empty(place.clone())),
        (Some(name), _) => all
            .iter()
            .find(|one| one.name == name)
            .ok_or_else(|| FetchError::Unknown(place.clone(), name.to_owned())),
        (None, Some(newest)) if all.iter().all(|one| one.cluster == newest.cluster) => Ok(newest),
        (None, Some(_)) => Err(FetchError::SeveralClusters(place.clone())),
    };
    let name = &chosen.map_err(Error::command)?.name;
    store.get(name, &partial.0).await?;
    let mut backup =
        verified(&partial.0, Path::new(&format!("{place}/{name}"))).inspect_err(|_| {
            print_note("note: to try another backup of `quoratectl backup list`, add --name");
        })?;
    partial.rename(file)?;
    backup.file = file.display().to_string();
    Ok(backup)
}
