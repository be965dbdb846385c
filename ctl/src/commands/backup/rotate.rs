//! `quoratectl backup rotate`

use std::time::Duration;

use clap::{Args, value_parser};
use quorate_client::Reason;
use quorate_ctl_core::error::{Error, PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::session::Session;
use quorate_ctl_kube::connect;
use quorate_ctl_recovery::Backup as _;
use quorate_proto::{sources, v1};
use quorate_text::words::escape;

use super::file::{Content, download, verified};
use super::newest;
use super::place::Place;
use super::store::Store;
use super::stored::{is_in_future, list, name_of};
use super::view::{Backup, StoredBackup};
use crate::verb::Verb;

/// Pause between two looks at the settings.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(5);

/// Store a new backup in a folder or in S3, and delete the oldest
///
/// The backup is read back and checked before any other is deleted. Backups of other clusters stay, also those
/// from before a restore. Then the cluster notes the time, for doctor and an alert.
///
/// For S3, set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION. A service other than Amazon's also needs
/// AWS_ENDPOINT_URL. The backup passes through TMPDIR.
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  quoratectl backup rotate s3://backups/quorate --keep 28
  quoratectl backup rotate backups --settings --follow")]
pub(crate) struct Rotate {
    /// A folder, or s3://BUCKET/PREFIX
    #[arg(value_parser = Place::parse)]
    place: Place,
    /// How many backups of this cluster stay
    #[arg(long, value_name = "COUNT", default_value_t = 28, value_parser = value_parser!(u16).range(1..=10_000))]
    keep: u16,
    /// Leave out allocations and history. Such backups are counted apart from whole ones
    #[arg(long)]
    settings: bool,
    /// Keep running, and store the settings within seconds after each change
    #[arg(long, requires = "settings")]
    follow: bool,
}

/// The cluster is behind this stored backup of its settings.
#[derive(Debug, thiserror::Error)]
#[error(
    "the settings were not stored, because the cluster is behind its backup {0}: it runs on old copies of its volumes. \
     `quoratectl recover --backups` loads the newer settings. If it finds nothing to recover, start all replicas with \
     empty data folders first"
)]
struct WentBack(String);

impl PartError for WentBack {}

impl Verb for Rotate {
    async fn run(self, options: &Options) -> Result<()> {
        if self.follow {
            return self.follow(options).await;
        }
        let session = &connect(options).await?;
        let store = Store::open(&self.place)?;
        // First, so that a wrong place costs the cluster nothing.
        let older = list(&store).await?;
        let backup = self.store_new(session, &store, Content::of(self.settings)).await?;
        let backup = backup.ok_or(Error::Incomplete("backup"))?;
        // The alert is about whole backups.
        let recorded = if self.settings { Ok(()) } else { record(session, &backup.file).await };
        self.delete_oldest(&store, &older, &backup).await?;
        output::write(session.output, &backup)?;
        recorded
    }
}

impl Rotate {
    /// `None` if the settings have not changed.
    async fn store_new(
        &self,
        session: &Session,
        store: &Store,
        content: Content<'_>,
    ) -> Result<Option<Backup>> {
        let partial = store.partial()?;
        if !download(session, content, &partial.0).await? {
            return Ok(None);
        }
        let mut backup = verified(&partial.0, &partial.0)?;
        if backup.settings_only {
            self.check_not_behind(store, &backup).await?;
        }
        let name = name_of(&backup);
        backup.file = format!("{}/{name}", self.place);
        store.put(partial, &name).await?;
        Ok(Some(backup))
    }

    /// A recovery reads only the latest settings of a cluster, so those of old volumes must not follow better ones.
    async fn check_not_behind(&self, store: &Store, new: &Backup) -> Result<()> {
        let last = list(store).await?.into_iter().find(|old| {
            old.settings_only
                && new.cluster_id.starts_with(&old.cluster)
                && old.made_ms < new.made_ms
        });
        let Some(last) = last else { return Ok(()) };
        match newest::get(store, &self.place, &last.name).await {
            Ok(last) if sources::is_behind(&new.head, last.head()) => {
                Err(WentBack(last.name).into())
            }
            // A damaged backup must not stop all further ones.
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Deletes the oldest backups of the same cluster and kind. The new one stays even if a clock went back.
    async fn delete_oldest(&self, store: &Store, all: &[StoredBackup], new: &Backup) -> Result<()> {
        let name = name_of(new);
        let ours = all.iter().filter(|old| {
            new.cluster_id.starts_with(&old.cluster)
                && old.settings_only == new.settings_only
                && old.name != name
        });
        // These must not push out a good one. People decide about them.
        let ours = ours.filter(|old| old.bytes > 0 && !is_in_future(old));
        for old in ours.skip(usize::from(self.keep).saturating_sub(1)) {
            store.delete(&old.name).await?;
            print_note(&format!("deleted {}", old.name));
        }
        Ok(())
    }

    /// Stores the settings after each change. Once it has stored them, no error ends it.
    async fn follow(&self, options: &Options) -> Result<()> {
        let store = Store::open(&self.place)?;
        list(&store).await?;
        let (mut session, mut known, mut last_problem) = (None, String::new(), None);
        loop {
            let problem = match self.store_change(options, &mut session, &store, &mut known).await {
                Ok(()) => None,
                Err(error) if known.is_empty() && !may_pass(&error) => return Err(error),
                Err(error) => {
                    Some(format!("warning: {}. Trying again", escape(&error.to_string())))
                }
            };
            if problem != last_problem {
                print_note(
                    problem.as_deref().unwrap_or("the stored settings are up to date again"),
                );
                last_problem = problem;
            }
            tokio::time::sleep(FOLLOW_INTERVAL).await;
        }
    }

    /// Stores the settings unless they have the `known` fingerprint. After an error it connects again, with renewed certificates.
    async fn store_change(
        &self,
        options: &Options,
        last_session: &mut Option<Session>,
        store: &Store,
        known: &mut String,
    ) -> Result<()> {
        let session = match last_session.take() {
            Some(session) => session,
            None => connect(options).await?,
        };
        if let Some(backup) = self.store_new(&session, store, Content::Settings { known }).await? {
            print_note(&format!("stored {}", name_of(&backup)));
            known.clone_from(&backup.fingerprint);
            self.delete_oldest(store, &list(store).await?, &backup).await?;
        }
        *last_session = Some(session);
        Ok(())
    }
}

/// Whether an error ends with an outage or a recovery of the cluster.
fn may_pass(error: &Error) -> bool {
    error.is_unreachable()
        || error.of_part::<WentBack>().is_some()
        || matches!(error, Error::Call { source, .. } if source.reason == Some(Reason::Recovering))
}

async fn record(session: &Session, place: &str) -> Result<()> {
    let request = v1::RecordBackupRequest { place: place.to_owned() };
    let answer = session.client.record_backup(request, session.budget()).await;
    answer.map(drop).map_err(Error::call("the backup is stored, but its time was not noted"))
}
