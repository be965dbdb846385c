//! `probe`: when the plugin asks the wire before a pod gets an address, and what it must know of the main plugin for that.

use std::ops::RangeInclusive;
use std::time::Duration;

use serde_json::Value;

use super::error::Error;
use super::fields::Fields;
use super::remark::Remark;

/// How long a probe waits for an answer, unless `probe` is a number.
const DEFAULT_WAIT: Duration = Duration::from_millis(100);
/// The range of `probe` as a number. Twice the longest wait fits into the default time limit of an ADD.
const WAITS_MS: RangeInclusive<u64> = 50..=4_000;

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Probe {
    /// Which addresses are probed.
    pub when: When,
    /// The plugin that makes the interface.
    pub main_plugin: MainPlugin,
}

/// Which addresses a network probes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum When {
    /// None.
    Never,
    /// Those that the cluster does not know to be free on the wire.
    #[default]
    Unknown,
    /// All, and each probe waits this long.
    Always(Duration),
}

impl When {
    /// How long to wait for an answer; `None` if the addresses are not probed.
    pub fn wait(self, is_vacated: bool) -> Option<Duration> {
        match self {
            When::Never => None,
            When::Unknown => (!is_vacated).then_some(DEFAULT_WAIT),
            When::Always(wait) => Some(wait),
        }
    }
}

/// The main plugins that need more than a probe on the pod's interface.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum MainPlugin {
    /// Nobody hears what the kernel announces, because the port does not forward yet.
    Bridge,
    /// `vlan` or `host-device`, which announce nothing.
    Silent,
    /// The node never answers such a pod.
    Macvlan {
        /// The node's interface; empty if the configuration does not name it.
        master: String,
    },
    /// The node does not answer either, and its interface gets the ARP replies of others.
    Ipvlan {
        /// As for `Macvlan`.
        master: String,
    },
    /// Any other, also one whose master is in the pod. It may still change the interface's MAC address, as `ovs` does.
    #[default]
    Other,
}

impl MainPlugin {
    /// Whether neighbours keep the MAC address of an earlier pod, unless this plugin announces the new one.
    pub fn needs_announcement(&self) -> bool {
        matches!(self, MainPlugin::Bridge | MainPlugin::Silent)
    }
}

impl Probe {
    /// The time that an ADD must have left for a probe that waits this long. It also has to abort after an answer.
    pub fn time_needed(wait: Duration) -> Duration {
        wait * 2
    }

    /// Reads `ipam.probe`, and the keys of the main plugin beside `ipam`.
    pub(super) fn read(ipam: &mut Fields, top: &Fields) -> Result<Probe, Error> {
        let when = match ipam.take("probe") {
            None => When::Unknown,
            Some(Value::Bool(false)) => When::Never,
            Some(Value::Bool(true)) => When::Always(DEFAULT_WAIT),
            Some(other) => {
                let (least, most) = (WAITS_MS.start(), WAITS_MS.end());
                let quotes = if other.is_string() { ", without quotes" } else { "" };
                let problem =
                    format!("write true, false, or {least} to {most} milliseconds{quotes}");
                let text = other.as_str().map_or_else(|| other.to_string(), str::to_owned);
                let ms = other.as_u64().filter(|ms| WAITS_MS.contains(ms));
                When::Always(Duration::from_millis(
                    ms.ok_or_else(|| Error::invalid(ipam.name("probe"), text, problem))?,
                ))
            }
        };
        let master = text(top, "master").to_owned();
        let main_plugin = match text(top, "type") {
            _ if top.get("linkInContainer") == Some(&Value::Bool(true)) => MainPlugin::Other,
            "bridge" => MainPlugin::Bridge,
            "vlan" | "host-device" => MainPlugin::Silent,
            "macvlan" => MainPlugin::Macvlan { master },
            "ipvlan" => MainPlugin::Ipvlan { master },
            _ => MainPlugin::Other,
        };
        Ok(Probe { when, main_plugin })
    }

    /// A warning if the configuration asks for probes, and shows that each will be skipped.
    pub(super) fn warning(&self, top: &Fields, add_timeout: Option<Duration>) -> Option<Remark> {
        let When::Always(wait) = self.when else { return None };
        let needed = Probe::time_needed(wait);
        let why = match (text(top, "type"), text(top, "mode")) {
            ("ptp", _) => "ptp makes the interface only after the pod has its address".to_owned(),
            ("ipvlan", "l3" | "l3s") => "ipvlan sends no ARP in this mode".to_owned(),
            // The plugin keeps up to a fifth of its time for the ledger.
            _ if add_timeout.is_some_and(|limit| limit * 4 / 5 <= needed) => {
                format!("it needs {} ms, which addTimeoutMs does not leave", needed.as_millis())
            }
            _ => return None,
        };
        Some(Remark::warning("ipam.probe", format!("has no effect: {why}")))
    }
}

fn text<'a>(top: &'a Fields, key: &str) -> &'a str {
    top.get(key).and_then(Value::as_str).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cni::Verb;
    use crate::cni::args::Args;
    use crate::config::{Addressing, Network};

    /// The settings, and all errors and remarks.
    fn read(mut config: Value, mut ipam: Value) -> (Probe, String) {
        ipam["range"] = json!("10.0.0.0/24");
        (config["cniVersion"], config["name"], config["ipam"]) = (json!("1.0.0"), json!("n"), ipam);
        let mut network = Network::parse(Verb::Add, config.to_string().as_bytes()).unwrap();
        let (addressing, errors) = Addressing::read(&mut network, &Args::default());
        let remarks = network.remarks.iter().map(ToString::to_string);
        (addressing.probe, errors.iter().map(ToString::to_string).chain(remarks).collect())
    }

    #[test]
    fn the_key_is_a_flag_or_a_time() {
        for (value, of_unknown, of_vacated) in [
            (json!(null), Some(100), None),
            (json!(false), None, None),
            (json!(true), Some(100), Some(100)),
            (json!(500), Some(500), Some(500)),
        ] {
            let (probe, problems) = read(json!({}), json!({"probe": value}));
            let waits = [false, true].map(|it| probe.when.wait(it).map(|wait| wait.as_millis()));
            assert_eq!((waits, problems.as_str()), ([of_unknown, of_vacated], ""));
        }
        for value in [
            json!("true"),
            json!("500ms"),
            json!(0),
            json!(1),
            json!(-5),
            json!(0.5),
            json!(4_001),
            json!({}),
        ] {
            let (_, problems) = read(json!({}), json!({"probe": value}));
            assert!(
                problems.starts_with("ipam.probe") && problems.contains("50 to 4000"),
                "{problems}"
            );
        }
    }

    #[test]
    fn a_probe_that_cannot_work_is_a_warning() {
        for (top, ipam, expected) in [
            (json!({"type": "ptp"}), json!({"probe": true}), "has no effect: ptp"),
            (
                json!({"type": "ipvlan", "mode": "l3s"}),
                json!({"probe": true}),
                "has no effect: ipvlan",
            ),
            (json!({}), json!({"probe": 500, "addTimeoutMs": 1_200}), "it needs 1000 ms"),
            (json!({"probe": true}), json!({}), "move it into ipam"),
        ] {
            let (_, problems) = read(top, ipam);
            assert!(problems.contains(expected), "{problems}");
        }
    }

    #[test]
    fn a_master_in_the_pod_is_not_an_interface_of_the_node() {
        let of = |in_pod: bool| {
            read(json!({"type": "ipvlan", "master": "eth1", "linkInContainer": in_pod}), json!({}))
                .0
        };
        assert_eq!(of(false).main_plugin, MainPlugin::Ipvlan { master: "eth1".into() });
        assert_eq!(of(true).main_plugin, MainPlugin::Other);
    }
}
