//! Configurations of CNI networks, with the stock plugins and `quorate` as their IPAM plugin.

use std::fmt;

use serde_json::{Value, json};

/// A network: a name, and a list of plugins.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    name: String,
    plugins: Vec<Value>,
}

impl Network {
    /// A network whose pods are on a bridge of the node.
    pub(crate) fn bridge(name: &str, ranges: &[&str]) -> Network {
        // The name of an interface has at most 15 characters.
        let bridge = format!("br-{name:.11}");
        let mut main = json!({"type": "bridge", "bridge": bridge, "ipam": ipam(ranges)});
        main["hairpinMode"] = json!(true);
        Network { name: name.to_owned(), plugins: vec![main] }
    }

    /// A network whose pods share the uplink of the node.
    pub(crate) fn macvlan(name: &str, ranges: &[&str]) -> Network {
        let main = json!({
            "type": "macvlan", "master": "uplink0", "mode": "bridge", "ipam": ipam(ranges),
        });
        Network { name: name.to_owned(), plugins: vec![main] }
    }

    /// A routed network without a range, whose pods cannot probe.
    pub(crate) fn ptp(name: &str) -> Network {
        Network { name: name.to_owned(), plugins: vec![json!({"type": "ptp", "ipam": ipam(&[])})] }
    }

    /// A network whose only pod gets the uplink of the node.
    pub(crate) fn host_device(name: &str, ranges: &[&str]) -> Network {
        let main = json!({"type": "host-device", "device": "uplink0", "ipam": ipam(ranges)});
        Network { name: name.to_owned(), plugins: vec![main] }
    }

    /// Adds a plugin after the others.
    #[must_use]
    pub(crate) fn with(mut self, plugin: Value) -> Network {
        self.plugins.push(plugin);
        self
    }

    /// Replaces the main plugin by another program.
    #[must_use]
    pub(crate) fn through(mut self, main: &str) -> Network {
        self.plugins[0]["type"] = json!(main);
        self
    }

    /// Adds a key to the `ipam` section.
    #[must_use]
    pub(crate) fn ipam_key(mut self, key: &str, value: Value) -> Network {
        self.plugins[0]["ipam"][key] = value;
        self
    }

    /// The configuration that a runtime passes to its main plugin.
    pub(crate) fn of_main_plugin(&self) -> Value {
        let mut config = self.plugins[0].clone();
        (config["cniVersion"], config["name"]) = (json!("1.0.0"), json!(self.name));
        config
    }

    /// Its name.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }
}

/// An `ipam` section that gives one address of each range.
fn ipam(ranges: &[&str]) -> Value {
    let ranges: Vec<Value> = ranges.iter().map(|range| json!({"range": range})).collect();
    json!({
        "type": "quorate", "ipRanges": ranges,
        "log_file": "/var/lib/cni/quorate.log", "log_level": "info",
    })
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = json!({"cniVersion": "1.0.0", "name": self.name, "plugins": self.plugins});
        write!(f, "{list}")
    }
}
