//! What a person has to settle before a cluster is replaced.

use std::collections::BTreeMap;

use quorate_bugs::planted;
use quorate_proto::sources;
use quorate_proto::v1::BackupHead;

use crate::look::Look;

/// Why a new cluster could be the wrong one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Doubt {
    /// The positions of the [sources](Look::sources), grouped by their origin. Origins have no order, so the later one can be
    /// of an unrelated cluster.
    SeveralOrigins(Vec<Vec<usize>>),
    /// These voters of the old cluster do not answer, and are a majority. The replicas count only the names in their `--peer`
    /// flags. If those are outdated, that cluster can still run.
    OldMajority(Vec<String>),
}

impl Look {
    /// What a cluster can be formed from: first the [survivors](Look::survivors), and then these backups.
    pub fn sources<'a>(&'a self, backups: &[&'a BackupHead]) -> Vec<&'a BackupHead> {
        self.survivors().map(|(_, head)| head).chain(backups.iter().copied()).collect()
    }

    /// The doubts about replacing the cluster, with these backups at hand.
    pub fn doubts(&self, backups: &[&BackupHead]) -> Vec<Doubt> {
        let heads = self.sources(backups);
        several_origins(&heads).into_iter().chain(self.old_majority(&heads)).collect()
    }

    fn old_majority(&self, heads: &[&BackupHead]) -> Option<Doubt> {
        planted!(IgnoresOldVoters => return None);
        self.silent_majority_of(heads[sources::newest_settings(heads)?]).map(Doubt::OldMajority)
    }

    /// The voters of a source that do not answer, if they are a majority.
    pub(crate) fn silent_majority_of(&self, head: &BackupHead) -> Option<Vec<String>> {
        let silent =
            Vec::from_iter(head.voters.iter().filter(|it| !self.has_answer_of(it)).cloned());
        (2 * silent.len() > head.voters.len()).then_some(silent)
    }
}

fn several_origins(heads: &[&BackupHead]) -> Option<Doubt> {
    planted!(MixesOrigins => return None);
    let mut by_origin = BTreeMap::<String, Vec<usize>>::new();
    for (at, head) in heads.iter().enumerate() {
        if let Some(point) = sources::basis_of(head).settings {
            by_origin.entry(sources::origin(&point.incarnation).to_owned()).or_default().push(at);
        }
    }
    (by_origin.len() > 1).then(|| Doubt::SeveralOrigins(by_origin.into_values().collect()))
}
