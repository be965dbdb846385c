//! The surviving states and the backups, and the doubts about them that only the operator can settle.

use std::collections::BTreeMap;

use quorate_ctl_core::error::Result;
use quorate_ctl_core::time;
use quorate_ctl_recovery::{Backup as _, Look};
use quorate_proto::sources;
use quorate_proto::v1::BackupHead;
use quorate_text::words::escape;

use super::super::backup::newest::LocalBackup;
use super::{RecoverError, say};

/// What a new cluster can be formed from. Both lists have the same order.
pub(super) struct Sources<'a> {
    names: Vec<String>,
    heads: Vec<&'a BackupHead>,
}

impl<'a> Sources<'a> {
    pub(super) fn of(look: &'a Look, backups: &'a [LocalBackup]) -> Sources<'a> {
        let survivors = look.survivors().map(|(name, head)| (format!("the data of {name}"), head));
        let files = backups.iter().map(|it| {
            (format!("{}, made {}", it.name, time::local(it.head().made_wall_ms)), it.head())
        });
        let (names, heads) = survivors.chain(files).unzip();
        Sources { names, heads }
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

    /// Sources of different origins have no order: the later one can be of an unrelated cluster.
    pub(super) fn check_one_origin(&self) -> Result<()> {
        let mut by_origin = BTreeMap::<_, Vec<_>>::new();
        for (head, name) in self.heads.iter().zip(&self.names) {
            if let Some(point) = sources::basis_of(head).settings {
                by_origin
                    .entry(sources::origin(&point.incarnation).to_owned())
                    .or_default()
                    .push(name);
            }
        }
        if by_origin.len() <= 1 {
            return Ok(());
        }
        for (at, names) in by_origin.values().enumerate() {
            say("Found", if at == 0 { "data of one cluster:" } else { "data of another cluster:" });
            names.iter().for_each(|name| say("", &format!("- {name}")));
        }
        Err(RecoverError::SeveralOrigins.into())
    }

    /// The replicas count only the names in their `--peer` flags. If those are outdated, the old cluster can still have a majority.
    pub(super) fn check_old_voters(&self, look: &Look) -> Result<()> {
        let Some(at) = sources::newest_settings(&self.heads) else { return Ok(()) };
        let voters = &self.heads[at].voters;
        let silent = Vec::from_iter(voters.iter().filter(|it| !look.has_answer_of(it)).cloned());
        if 2 * silent.len() > voters.len() {
            return Err(RecoverError::OldMajority(escape(&silent.join(", ")).to_string()).into());
        }
        Ok(())
    }
}
