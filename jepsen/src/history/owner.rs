//! The owner of addresses in a history.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The only namespace beside `default`.
pub const TENANT: &str = "bank";

/// The owner of addresses, as `node/network/container/interface`. No name in a run contains a slash.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Owner(pub String);

impl Owner {
    /// The owner for an interface of a container.
    pub fn new(node: &str, network: &str, container: &str, ifname: &str) -> Owner {
        Owner(format!("{node}/{network}/{container}/{ifname}"))
    }

    /// The node.
    pub fn node(&self) -> &str {
        self.part(0)
    }

    /// The CNI network.
    pub fn network(&self) -> &str {
        self.part(1)
    }

    /// The container's id.
    pub fn container(&self) -> &str {
        self.part(2)
    }

    /// The interface.
    pub fn ifname(&self) -> &str {
        self.part(3)
    }

    /// The name that outlives its pod, if its container is called `NAME.NUMBER`.
    pub fn identity(&self) -> Option<&str> {
        self.container().split_once('.').map(|(name, _number)| name)
    }

    /// The name of its virtual machine: an identity that begins with `vm`.
    pub fn vm(&self) -> Option<&str> {
        self.identity().filter(|name| name.starts_with("vm"))
    }

    /// The namespace of its pod: [`TENANT`] if the container's id begins with that.
    pub fn namespace(&self) -> &'static str {
        if self.container().starts_with(TENANT) { TENANT } else { "default" }
    }

    /// Whether both count as one owner: they are equal, or launcher pods of one virtual machine.
    pub fn is_one_with(&self, other: &Owner) -> bool {
        self == other || self.vm().is_some() && self.vm() == other.vm()
    }

    fn part(&self, n: usize) -> &str {
        self.0.split('/').nth(n).unwrap_or_default()
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
