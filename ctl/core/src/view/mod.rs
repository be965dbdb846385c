//! Results that several verbs show. Their serde form is the JSON and YAML output, which scripts use: keys are added, never renamed
//! or removed, whatever happens to the messages of the service.

pub mod cluster;
pub mod duplicate;
pub mod event;
pub mod findings;
pub mod member;
pub mod node;
pub mod parts;
pub mod placement;

use quorate_text::view::{Style, View};
use quorate_text::words::escape;
use serde::Serialize;

use parts::Revision;

/// A pool or reservation that was deleted.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Deleted {
    /// Its kind and name, for people.
    pub deleted: String,
    /// Of the deletion.
    pub revision: Option<Revision>,
}

impl View for Deleted {
    fn table(&self, _style: Style) -> String {
        format!("{} deleted", escape(&self.deleted))
    }
}

/// A sentence that says what was done.
#[derive(Debug, Serialize)]
pub struct Message(pub String);

impl View for Message {
    fn table(&self, _style: Style) -> String {
        escape(&self.0)
    }
}

/// The key that makes a result a file for `quoratectl apply`.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct FileVersion {
    version: u32,
}

impl FileVersion {
    /// The one that this release writes.
    pub const CURRENT: FileVersion = FileVersion { version: 1 };
}
