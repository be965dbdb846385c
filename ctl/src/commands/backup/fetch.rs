//! `quoratectl backup fetch`

use std::path::{Path, PathBuf};

use clap::Args;
use quorate_ctl_core::error::{PartError, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::{self, print_note};

use super::file::{Partial, verified};
use super::place::Place;
use super::store::Store;
use super::stored::list;
use super::view::Backup;
use crate::verb::Verb;

/// Copy a stored backup to a new file, and check it; needs no cluster
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl backup fetch s3://backups/quorate quorate.backup")]
pub(crate) struct Fetch {
    /// A folder, s3://BUCKET/PREFIX, or a backup in one of them
    #[arg(value_parser = Place::parse)]
    place: Place,
    /// The new file
    file: PathBuf,
    /// Its name in the list [default: the newest]
    #[arg(long)]
    name: Option<String>,
    /// Take the newest backup of the settings, and not the newest whole one
    #[arg(long, conflicts_with = "name")]
    settings: bool,
}

impl Verb for Fetch {
    async fn run(self, options: &Options) -> Result<()> {
        let backup = fetch(&self.place, self.name.as_deref(), self.settings, &self.file).await?;
        output::write(options.output(), &backup)
    }
}

#[derive(Debug, thiserror::Error)]
enum FetchError {
    #[error("{} exists: choose another name", .0.display())]
    Exists(PathBuf),
    #[error("{0} has no backups of `quoratectl backup rotate`: check the place")]
    Empty(Place),
    #[error("{0} has no backup of the settings alone: leave out --settings")]
    OnlyWhole(Place),
    #[error("{0} has only backups of the settings: add --settings")]
    OnlySettings(Place),
    #[error("{0} has no backup {1:?}: `quoratectl backup list` shows the names")]
    Unknown(Place, String),
    #[error(
        "{0} has backups of several clusters, and the newest may be of one that has lost its data: choose one from \
         `quoratectl backup list`, and name it with --name"
    )]
    SeveralClusters(Place),
}

impl PartError for FetchError {}

async fn fetch(place: &Place, name: Option<&str>, settings: bool, file: &Path) -> Result<Backup> {
    if file.is_file() {
        return Err(FetchError::Exists(file.to_owned()).into());
    }
    let named = place.and_name().filter(|_| name.is_none());
    let (place, name) = named.as_ref().map_or((place, name), |(place, name)| (place, Some(*name)));
    let (partial, store) = (Partial::beside(file, false)?, Store::open(place)?);
    let all = list(&store).await?;
    let newest = all.iter().find(|one| one.settings_only == settings);
    let chosen = match (name.and_then(|path| path.trim().rsplit('/').next()), newest) {
        _ if all.is_empty() => Err(FetchError::Empty(place.clone())),
        (None, None) if settings => Err(FetchError::OnlyWhole(place.clone())),
        (None, None) => Err(FetchError::OnlySettings(place.clone())),
        (Some(name), _) => all
            .iter()
            .find(|one| one.name == name)
            .ok_or_else(|| FetchError::Unknown(place.clone(), name.to_owned())),
        (None, Some(newest)) if all.iter().all(|one| one.cluster == newest.cluster) => Ok(newest),
        (None, Some(_)) => Err(FetchError::SeveralClusters(place.clone())),
    };
    let name = &chosen?.name;
    store.get(name, &partial.0).await?;
    let mut backup =
        verified(&partial.0, Path::new(&format!("{place}/{name}"))).inspect_err(|_| {
            print_note("note: to try another backup of `quoratectl backup list`, add --name");
        })?;
    partial.rename(file)?;
    backup.file = file.display().to_string();
    Ok(backup)
}
