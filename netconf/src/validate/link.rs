//! The link that a network's interfaces are on.

use serde_json::{Map, Value};

use super::source::{get, text};

/// Keys of main plugins that determine the link of an interface.
const LINK: [&str; 9] =
    ["master", "bridge", "device", "network", "resourceName", "vlan", "vlanId", "vni", "deviceID"];

/// The link of a network's interfaces, as far as the configuration shows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Link {
    /// VLAN tag; empty if there is none.
    pub(super) tag: String,
    /// The values of all `LINK` keys.
    keys: String,
}

impl Link {
    /// The link in a main plugin's configuration.
    pub(super) fn of(config: &Map<String, Value>) -> Link {
        let written = |key: &&str| get(config, key).is_some_and(|value| !value.is_null());
        let named = |key: &str| get(config, key).map(ToString::to_string).unwrap_or_default();
        let keys: Vec<String> = LINK.iter().copied().filter(written).map(named).collect();
        let by_key = ["vlan", "vlanId"].map(named).concat();
        let master = text(config, "master");
        let by_name = master.rsplit_once('.').map_or("", |(_, tag)| tag);
        let tag = if by_key.is_empty() { by_name.to_owned() } else { by_key };
        Link { tag, keys: keys.join(" ") }
    }
}
