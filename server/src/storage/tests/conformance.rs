//! openraft's conformance suite for storage.

use std::sync::Arc;

use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft_rt_tokio::TokioRuntime;
use tempfile::TempDir;

use super::super::{Disk, Limits, LogStore, Options, StateMachine, open_with};
use crate::storage::volume::real::LocalDisk;
use crate::types::TypeConfig;

struct OnDisk;

impl StoreBuilder<TypeConfig, LogStore, StateMachine, (TempDir, Disk)> for OnDisk {
    async fn build(
        &self,
    ) -> Result<((TempDir, Disk), LogStore, StateMachine), StorageError<TypeConfig>> {
        let folder = tempfile::tempdir().unwrap();
        let disk = Disk::open(Arc::new(LocalDisk), folder.path(), "quorate-1", 1).unwrap();
        // The suite applies entries that are not in the log, skips others, and purges entries that are not applied.
        let options = Options { applies_in_any_order: true, ..Options::default() };
        let (log, state) = open_with::<TokioRuntime>(&disk, options, Limits::Nothing).unwrap();
        Ok(((folder, disk), log, state))
    }
}

#[tokio::test]
async fn the_conformance_suite_passes() {
    Suite::test_all(OnDisk).await.unwrap();
}
