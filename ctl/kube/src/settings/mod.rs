//! The newest backup of the settings, in Secrets beside the marker (docs/develop/storage.md#settings-in-secrets).
//!
//! The compressed backup is cut into parts. There are two sets of Secrets for these, and an index that names the set in use. A writer
//! fills the other set and then changes the index, so a crash leaves the last backup whole.
//!
//! **Invariant:** no writer changes a set that the index names. It reads the parts, then claims the index, and each write fails if
//! the Secret has changed since. So a claim makes the last step of every earlier writer fail.

mod backup;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use quorate_ctl_core::error::{PartError, Result};
use serde::{Deserialize, Serialize};

use crate::{Kubernetes, metadata};
pub(crate) use backup::MAX_FILE_BYTES;
pub use backup::SettingsBackup;

/// Name of the Secret with the index. Those of the parts add `-0` to `-7`.
const INDEX: &str = "quorate-settings";
/// Number of Secrets in a set.
const PARTS: usize = 4;
/// Most bytes of a part. A Secret takes 1 MiB.
const PART_BYTES: usize = 1_000_000;
/// Most bytes of a compressed backup.
pub(crate) const CAPACITY: usize = PARTS * PART_BYTES;

/// Key of the [`Location`] in the index.
const LOCATION: &str = "location";
/// Key of a part's bytes.
const BYTES: &str = "part";
/// Key of the id of the last write. Kubernetes would not count a write that changes nothing.
const WRITE_ID: &str = "write";

/// Where the newest backup is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Location {
    /// Number of its first Secret.
    first: usize,
    parts: usize,
    write: String,
}

impl Location {
    fn names(&self) -> impl Iterator<Item = String> {
        (self.first..2 * PARTS).take(self.parts.min(PARTS)).map(name_of_part)
    }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum SettingsError {
    #[error("the Secret {0} for the settings is missing: run `helm upgrade`, which creates it")]
    Missing(String),
    #[error("the Secrets with the settings have changed while they were read: try again")]
    Changed,
}

impl PartError for SettingsError {}

/// The Secrets, as they were last read or written.
pub(crate) struct SettingsSecrets {
    home: Kubernetes,
    index: Option<Secret>,
    newest: Option<(Location, SettingsBackup)>,
}

impl SettingsSecrets {
    pub(crate) fn new(kubernetes: &Kubernetes, namespace: &str) -> SettingsSecrets {
        SettingsSecrets { home: kubernetes.in_namespace(namespace), index: None, newest: None }
    }

    /// Their name in messages.
    pub(crate) fn name(&self) -> String {
        format!("the Secrets {}/{INDEX}*", self.home.namespace)
    }

    /// Creates those that are missing.
    pub(crate) async fn create(&self) -> Result<()> {
        for name in (0..2 * PARTS).map(name_of_part).chain([INDEX.to_owned()]) {
            if self.home.get::<Secret>(&name).await?.is_none() {
                self.home.put(&Secret { metadata: metadata(&name), ..Secret::default() }).await?;
            }
        }
        Ok(())
    }

    /// Empties the index, so that no recovery loads the backup.
    pub(crate) async fn forget(&self) -> Result<()> {
        if let Some(index) = self.home.get::<Secret>(INDEX).await?.filter(|it| it.data.is_some()) {
            self.home.put(&Secret { data: None, ..index }).await?;
        }
        Ok(())
    }

    /// The newest backup; `None` if there is none, or it is damaged. While it stays the same, only the index is read.
    pub(crate) async fn read(&mut self) -> Result<Option<&SettingsBackup>> {
        self.index = self.home.get(INDEX).await?;
        let location = self.index.as_ref().and_then(location_in);
        self.newest.take_if(|(known, _)| Some(&*known) != location.as_ref());
        if let Some(location) = location.filter(|_| self.newest.is_none()) {
            self.newest = self.read_parts(&location).await?.map(|backup| (location, backup));
            if self.newest.is_none() && self.home.get(INDEX).await? != self.index {
                return Err(SettingsError::Changed.into());
            }
        }
        Ok(self.newest.as_ref().map(|(_, backup)| backup))
    }

    async fn read_parts(&self, location: &Location) -> Result<Option<SettingsBackup>> {
        let mut compressed = Vec::new();
        for name in location.names() {
            let part = self.home.get::<Secret>(&name).await?.unwrap_or_default();
            if value(&part, WRITE_ID) != location.write.as_bytes() {
                return Ok(None);
            }
            compressed.extend(value(&part, BYTES));
        }
        Ok(SettingsBackup::from_compressed(compressed))
    }

    /// Stores a backup that fits. Fails if another program has written since the last [`SettingsSecrets::read`], so a backup
    /// that was made after that read never replaces a newer one.
    pub(crate) async fn write(&mut self, backup: SettingsBackup) -> Result<()> {
        let mut index = self.index.take().ok_or_else(|| self.missing(INDEX))?;
        let chunks = backup.compressed().chunks(PART_BYTES);
        let is_first_set_in_use = location_in(&index).is_some_and(|it| it.first == 0);
        let location = Location {
            first: if is_first_set_in_use { PARTS } else { 0 },
            parts: chunks.len(),
            write: index.metadata.resource_version.clone().unwrap_or_default(),
        };
        let mut parts = Vec::new();
        for name in location.names() {
            parts.push(self.home.get::<Secret>(&name).await?.ok_or_else(|| self.missing(&name))?);
        }
        set(&mut index, WRITE_ID, location.write.as_bytes());
        let mut index = self.home.put(&index).await?;
        for (mut part, bytes) in parts.into_iter().zip(chunks) {
            set(&mut part, WRITE_ID, location.write.as_bytes());
            set(&mut part, BYTES, bytes);
            self.home.put(&part).await?;
        }
        set(&mut index, LOCATION, &serde_json::to_vec(&location)?);
        self.home.put(&index).await?;
        self.newest = Some((location, backup));
        Ok(())
    }

    fn missing(&self, name: &str) -> SettingsError {
        SettingsError::Missing(format!("{}/{name}", self.home.namespace))
    }
}

fn name_of_part(number: usize) -> String {
    format!("{INDEX}-{number}")
}

fn location_in(index: &Secret) -> Option<Location> {
    serde_json::from_slice(value(index, LOCATION)).ok()
}

fn value<'a>(secret: &'a Secret, key: &str) -> &'a [u8] {
    secret.data.as_ref().and_then(|data| data.get(key)).map_or(&[], |bytes| &bytes.0)
}

fn set(secret: &mut Secret, key: &str, bytes: &[u8]) {
    secret.data.get_or_insert_default().insert(key.to_owned(), ByteString(bytes.to_vec()));
}
