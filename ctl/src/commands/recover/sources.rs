//! The surviving states and the backups, with names for the operator.

use quorate_ctl_core::time;
use quorate_ctl_recovery::{Backup as _, Look};
use quorate_proto::sources;
use quorate_proto::v1::BackupHead;

use super::super::backup::newest::LocalBackup;
use super::say;

/// What a new cluster can be formed from. Both lists have the order of [`Look::sources`].
pub(super) struct Sources<'a> {
    names: Vec<String>,
    heads: Vec<&'a BackupHead>,
}

impl<'a> Sources<'a> {
    pub(super) fn of(look: &'a Look, backups: &'a [LocalBackup]) -> Sources<'a> {
        let survivors = look.survivors().map(|(name, _)| format!("the data of {name}"));
        let files = backups
            .iter()
            .map(|it| format!("{}, made {}", it.name, time::local(it.head().made_wall_ms)));
        let heads = look.sources(&Vec::from_iter(backups.iter().map(LocalBackup::head)));
        Sources { names: survivors.chain(files).collect(), heads }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.heads.is_empty()
    }

    /// Name of the source with the newest settings.
    pub(super) fn of_settings(&self) -> Option<&str> {
        let at = sources::newest_settings(&self.heads)?;
        sources::basis_of(self.heads[at]).settings.map(|_| self.names[at].as_str())
    }

    /// Name of the source with the newest allocations.
    pub(super) fn of_addresses(&self) -> Option<&str> {
        sources::newest_addresses(&self.heads).map(|at| self.names[at].as_str())
    }

    /// Prints the names of these sources, with one group for each cluster.
    pub(super) fn show_origins(&self, origins: &[Vec<usize>]) {
        for (at, sources) in origins.iter().enumerate() {
            say("Found", if at == 0 { "data of one cluster:" } else { "data of another cluster:" });
            sources.iter().for_each(|at| say("", &format!("- {}", self.names[*at])));
        }
    }
}
