//! The mark of an attachment that belongs to a ResourceClaim of Kubernetes, and not to a sandbox.
//!
//! The mark takes the place of the network namespace's path. Agents of all releases take a relative path for a placeholder,
//! and keep such an address. It is stored in the replicated state and in ledgers, and must never change.

use crate::v1;

const PREFIX: &str = "claim:";

/// The mark for the claim with this name. The name is empty if the driver did not send it.
pub fn mark(name: &str) -> String {
    format!("{PREFIX}{name}")
}

/// The name of the claim, which may be empty. `None` if the path is not a claim's mark.
pub fn name(netns: &v1::Netns) -> Option<&str> {
    netns.path.strip_prefix(PREFIX)
}
