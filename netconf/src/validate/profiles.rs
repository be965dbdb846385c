//! Finds and checks the profiles for DRANET. Each is an `ipam` section under `dra.profiles`: in the chart's values, in the
//! agent's file, or in the ConfigMap that holds this file.

use quorate_text::yaml;
use serde_json::{Map, Value, json};

use super::plan::Plan;
use super::source::{FoundNetwork, Source, get, short, text};
use super::syntax;
use crate::config::error::cut;
use crate::config::remark::Remark;
use crate::config::settings::{CLAIM_ADD_BUDGET, CLAIM_DEL_BUDGET};

/// The agent's file in the ConfigMap.
const FILE: &str = "profiles.yaml";
/// Keys that lead to another state folder or cluster, where the agent would not collect what a lost release leaves.
const REFUSED: [&str; 4] = ["nodeFile", "stateDir", "endpoints", "tls"];

/// Whether a document without a kind is meant to have profiles.
pub(super) fn are_in(document: &Map<String, Value>) -> bool {
    get(document, "ipam").is_none()
        && ["dra", "profiles"].iter().any(|key| get(document, key).is_some())
}

/// The agent's file, if the object is a ConfigMap that has it.
pub(super) fn file_of(object: &Map<String, Value>) -> Option<&str> {
    object.get("data")?.get(FILE)?.as_str()
}

/// The error for a key that occurs twice. A copied line would otherwise give a profile the pools of another.
pub(super) fn repeated_key(file: &str) -> Option<String> {
    let error = yaml::documents::<Value, Vec<Value>>(file).err()?;
    yaml::values(file).is_ok().then(|| error.to_string())
}

impl Source {
    pub(super) fn add_profiles_of_file(&mut self, place: &str, file: &str) {
        match yaml::values(file) {
            Ok(documents) => {
                for document in documents.iter().filter_map(Value::as_object) {
                    self.add_profiles(place, document);
                }
                if let Some(why) = repeated_key(file) {
                    self.add_broken(place, format!("{FILE}: {why}"));
                }
            }
            Err(error) => self.add_broken(place, format!("{FILE}: {}", syntax::yaml(file, &error))),
        }
    }

    pub(super) fn add_profiles(&mut self, place: &str, document: &Map<String, Value>) {
        let place = [place, "dra.profiles"].join(" ");
        let place = place.trim_start();
        let mut keys =
            document.get("dra").and_then(Value::as_object).into_iter().flat_map(Map::keys);
        if let Some(key) = keys.find(|key| !matches!(key.as_str(), "enabled" | "profiles")) {
            let why = format!(
                "dra has the unknown key {:?}: its keys are enabled and profiles. Check spelling and indentation",
                cut(key)
            );
            self.add_broken(place, why);
        }
        // Helm knows only this spelling.
        match document.get("dra").and_then(|dra| dra.get("profiles")) {
            Some(Value::Object(profiles)) if !profiles.is_empty() => {
                // Null removes a value of a chart.
                for (name, ipam) in profiles.iter().filter(|(_, ipam)| !ipam.is_null()) {
                    self.networks.push(found(place, name, ipam));
                }
            }
            None if get(document, "profiles").is_some() => {
                self.add_broken(place, "profiles must be indented under the key dra".to_owned());
            }
            None | Some(Value::Null | Value::Object(_)) => {
                self.skipped.push(format!("{place} is missing or empty"));
            }
            Some(other) => {
                let why = format!("must have a name for each profile, not {}", short(other));
                self.add_broken(place, why);
            }
        }
    }
}

/// The network that the agent gives to the plugin for a profile.
fn found(place: &str, name: &str, ipam: &Value) -> FoundNetwork {
    FoundNetwork {
        place: place.to_owned(),
        config: Ok(json!({"cniVersion": "1.1.0", "name": name, "ipam": ipam})),
        fault: ipam.as_object().and_then(fault),
        yaml: false,
        is_profile: true,
    }
}

fn fault(ipam: &Map<String, Value>) -> Option<String> {
    if get(ipam, "ipam").is_some() {
        return Some("a profile is the content of an ipam section: remove the key ipam".to_owned());
    }
    let kind = text(ipam, "type");
    if !matches!(kind.as_str(), "" | "quorate") {
        return Some(format!("ipam.type {kind:?}: a profile always uses quorate. Remove the key"));
    }
    if get(ipam, "addresses").and_then(Value::as_array).is_some_and(|all| !all.is_empty()) {
        let why = "ipam.addresses would give every claim the same addresses: use interface.addresses in the claim";
        return Some(why.to_owned());
    }
    let key = REFUSED.iter().find(|key| get(ipam, key).is_some())?;
    Some(format!(
        "ipam.{key}: a profile always uses the files and servers of the agent. Remove the key"
    ))
}

/// Gives the plan of a profile the agent's time limits, and warns of keys that have no effect.
pub(super) fn adjust(plan: &mut Plan) -> Vec<Remark> {
    let mut warnings = Vec::new();
    if let Some(longer) = plan.add.filter(|configured| *configured > CLAIM_ADD_BUDGET) {
        let text = format!("is too long for DRANET: {} is used", CLAIM_ADD_BUDGET.as_millis());
        warnings.push(Remark::warning("ipam.addTimeoutMs", text).of(longer.as_millis()));
    }
    plan.add = Some(plan.add.unwrap_or(CLAIM_ADD_BUDGET).min(CLAIM_ADD_BUDGET));
    if plan.del.replace(CLAIM_DEL_BUDGET).is_some() {
        let text = "is ignored, because a release does not read the profile";
        warnings.push(Remark::warning("ipam.delTimeoutMs", text));
    }
    if !plan.result.dns.is_empty() {
        warnings.push(Remark::warning("ipam.dns", "is ignored, because DRANET does not set DNS"));
    }
    for route in &plan.result.routes {
        if route.mtu.or(route.advmss).or(route.priority).is_some() {
            let text = "has mtu, advmss or priority, which DRANET does not set";
            warnings.push(Remark::warning("route", text).of(route.dst));
        }
    }
    warnings
}
