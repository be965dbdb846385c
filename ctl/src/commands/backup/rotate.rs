//! `quoratectl backup rotate`

use clap::{Args, value_parser};
use quorate_client::Reason;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::session::Session;
use quorate_ctl_kube::connect;
use quorate_proto::v1;
use tonic::Code;

use super::file::{download, verified};
use super::place::Place;
use super::store::Store;
use super::stored::{is_in_future, list, name_of};
use crate::verb::Verb;

/// Store a new backup in a folder or in S3, and delete the oldest
///
/// The backup is read back and checked before any other is deleted. Backups of other clusters stay, also those
/// from before a restore. Then the cluster notes the time, for doctor and an alert.
///
/// For S3, set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION. A service other than Amazon's also needs
/// AWS_ENDPOINT_URL. The backup passes through TMPDIR.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl backup rotate s3://backups/quorate --keep 28")]
pub(crate) struct Rotate {
    /// A folder, or s3://BUCKET/PREFIX
    #[arg(value_parser = Place::parse)]
    place: Place,
    /// How many backups of this cluster stay
    #[arg(long, value_name = "COUNT", default_value_t = 28, value_parser = value_parser!(u16).range(1..=10_000))]
    keep: u16,
}

impl Verb for Rotate {
    async fn run(self, options: &Options) -> Result<()> {
        let session = &connect(options).await?;
        let (place, keep) = (&self.place, usize::from(self.keep));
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
        let ours = older
            .iter()
            .filter(|old| backup.cluster_id.starts_with(&old.cluster) && old.name != name);
        // These must not push out a good one. People decide about them.
        let ours = ours.filter(|old| old.bytes > 0 && !is_in_future(old));
        for old in ours.skip(keep.saturating_sub(1)) {
            store.delete(&old.name).await?;
            print_note(&format!("deleted {}", old.name));
        }
        output::write(session.output, &backup)?;
        recorded
    }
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
