//! Finds networks in objects of Kubernetes: NetworkAttachmentDefinitions of Multus, and objects from which operators
//! generate them.

use serde_json::{Map, Value, json};

use super::source::{Source, get, short, text};
use super::{profiles, syntax};
use crate::config::fields::spelling_in;

/// The `cniVersion` that operators write into the definitions that they generate.
const OPERATORS_VERSION: &str = "0.3.1";

impl Source {
    pub(super) fn add_object(&mut self, place: &str, mut object: Map<String, Value>) {
        let kind = text(&object, "kind");
        let name = name_of(&object);
        let whole = format!("{kind} {name}").trim_end().to_owned();
        let spec = match object.remove("spec") {
            Some(Value::Object(spec)) => spec,
            _ => Map::new(),
        };
        for key in ["config", "ipam"] {
            if kind.contains("Network") && object.contains_key(key) {
                let why = format!(
                    "{key} is beside spec instead of in it, and has no effect there: indent it"
                );
                return self.add_broken(&whole, why);
            }
        }
        if kind == "NetworkAttachmentDefinition" {
            if let Some(key) = spelling_in(&spec, "config").filter(|key| *key != "config") {
                let why =
                    format!("Kubernetes does not know spec.{key}: write config in lower case");
                return self.add_broken(&whole, why);
            }
            let Some(config) = value_of(&spec, "config") else {
                let why =
                    "has no spec.config, so Multus looks for a file of that name on each node";
                return self.skipped.push(format!("{whole} {why}"));
            };
            self.add_text(&whole, "spec.config", config, |source, config, fault| {
                source.add_named(&whole, &name, config, fault);
            });
        } else if let Some(file) = profiles::file_of(&object) {
            self.add_profiles_of_file(&whole, file);
        } else if kind.ends_with("List") {
            if let Some(Value::Array(items)) = object.remove("items") {
                for item in items {
                    self.add(place, item);
                }
            }
        } else if let Some(Value::Array(networks)) = spec.get("additionalNetworks") {
            for (position, network) in networks.iter().enumerate() {
                self.add_additional(&format!("{whole} additionalNetworks[{position}]"), network);
            }
        } else if let Some(ipam) = value_of(&spec, "ipam") {
            // SriovNetwork, MacvlanNetwork, HostDeviceNetwork, IPoIBNetwork, OVSNetwork, …
            self.add_text(&whole, "spec.ipam", ipam, |source, ipam, fault| {
                let main = kind.trim_end_matches("Network").to_lowercase();
                let mut config = Map::new();
                config.insert("cniVersion".to_owned(), OPERATORS_VERSION.into());
                config.insert("type".to_owned(), main.into());
                config.insert("ipam".to_owned(), ipam.into());
                for key in ["master", "vlan"] {
                    config.extend(spec.get(key).map(|value| (key.to_owned(), value.clone())));
                }
                source.add_named(&whole, &name, config, fault);
            });
        } else if kind.ends_with("Network") {
            self.skipped.push(format!("{whole} has no network with an IPAM plugin in it"));
        } else {
            self.skipped.push(format!("{whole} is not a network"));
        }
    }

    /// Adds one of the `additionalNetworks` of OpenShift's `Network`.
    fn add_additional(&mut self, place: &str, network: &Value) {
        let Some(network) = network.as_object() else {
            return self.add_broken(place, format!("must be an object, not {}", short(network)));
        };
        let name = text(network, "name");
        let place = format!("{place} {name}").trim_end().to_owned();
        if let Some(config) = value_of(network, "rawCNIConfig") {
            return self.add_text(&place, "rawCNIConfig", config, |source, config, fault| {
                source.add_named(&place, &name, config, fault);
            });
        }
        let simple = network.get("simpleMacvlanConfig").and_then(|simple| simple.get("ipamConfig"));
        let kind = simple.and_then(|ipam| ipam.get("type")).and_then(Value::as_str);
        let kind = kind.unwrap_or("DHCP");
        self.skipped.push(format!(
            "{place} gets its addresses from {kind}: to use quorate, set type Raw and rawCNIConfig"
        ));
    }

    /// Reads JSON from a field that must be a string in Kubernetes. If it is an object, that is an error, but the
    /// object is checked too.
    fn add_text(
        &mut self,
        place: &str,
        field: &str,
        value: &Value,
        add: impl FnOnce(&mut Source, Map<String, Value>, Option<String>),
    ) {
        let parsed = match value {
            Value::String(text) => serde_json::from_str(text)
                .map_err(|error| syntax::json(text, &error, self.searched())),
            other => Ok(other.clone()),
        };
        match parsed {
            Ok(Value::Object(config)) => {
                let fault = value.is_object().then(|| {
                    format!(
                        "{field} is an object, which Kubernetes refuses: make it a string, with | \
                         after the key and JSON in the lines below"
                    )
                });
                add(self, config, fault.or_else(|| super::source::repeated_key(value.as_str()?)));
            }
            Ok(other) => {
                self.add_broken(place, format!("{field} must be an object, not {}", short(&other)));
            }
            Err(why) => self.add_broken(place, format!("{field} is not valid JSON: {why}")),
        }
    }

    /// Adds a configuration. If it has no name, it gets that of its definition, as in Multus.
    fn add_named(
        &mut self,
        place: &str,
        name: &str,
        mut config: Map<String, Value>,
        fault: Option<String>,
    ) {
        if text(&config, "name").is_empty() {
            let own = name.rsplit('/').next().unwrap_or_default();
            config.insert("name".to_owned(), json!(own));
        }
        self.add_configuration(place, config, fault);
    }
}

/// The value of a key, unless it is null or blank.
fn value_of<'a>(map: &'a Map<String, Value>, key: &str) -> Option<&'a Value> {
    get(map, key).filter(|value| match value {
        Value::Null => false,
        Value::String(text) => !text.trim().is_empty(),
        _ => true,
    })
}

/// Namespace and name of a Kubernetes object.
fn name_of(object: &Map<String, Value>) -> String {
    let Some(Value::Object(metadata)) = object.get("metadata") else { return String::new() };
    let (namespace, name) = (text(metadata, "namespace"), text(metadata, "name"));
    if namespace.is_empty() { name } else { format!("{namespace}/{name}") }
}
