//! A pod, and one attempt to start it.

use std::time::Duration;

use super::node::Node;

/// Description of a pod.
#[derive(Clone, Copy)]
pub(super) struct Pod<'a> {
    pub(super) node: &'a Node,
    /// Name and UID.
    pub(super) name: &'a str,
    /// Whether its main plugin ignores DELs, as some plugins do when they do not find a file of their own.
    pub(super) swallows: bool,
    /// How long its container runtime waits for an ADD.
    pub(super) add_timeout: Duration,
}

/// A sandbox of a pod.
pub(super) struct Sandbox<'a> {
    pub(super) pod: Pod<'a>,
    /// Container id.
    pub(super) id: String,
}
