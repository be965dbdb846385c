//! Checks one network.

use quorate_proto::v1;
use serde_json::{Map, Value, json};

use super::link::Link;
use super::plan::{Choice, Plan};
use super::pod::{PodIdentity, PodName};
use super::profiles;
use super::source::{FoundNetwork, text};
use crate::addresses::Span;
use crate::cni::{Verb, Version};
use crate::config::address::{parse_cidr, parse_ip};
use crate::config::fields::spelling_in;
use crate::config::range::is_link_local;
use crate::config::remark::{Level, Remark};
use crate::config::{Addressing, Error, Network, servers, settings};
use crate::routes;

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct NetworkReport {
    /// Where it is in the file.
    pub place: String,
    /// Its name, if it has a readable one.
    pub name: String,
    /// What an ADD would do; `None` if the configuration cannot be read.
    pub plan: Option<Plan>,
    /// What an ADD would send, without what the node adds to it.
    pub request: v1::AllocateRequest,
    /// The pod of `--pod`.
    pub pod: Option<PodIdentity>,
    /// Explanations of keys that need no change.
    pub notes: Vec<Remark>,
    /// Probable mistakes.
    pub warnings: Vec<Remark>,
    /// Why an ADD would fail.
    pub errors: Vec<Fault>,
    /// The link of its interfaces.
    pub link: Link,
    /// The IPAM plugin that it uses at present; empty if that is quorate.
    pub moves_from: String,
}

/// Why an ADD would fail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The key.
    pub field: String,
    /// Its value, where there is one.
    pub value: String,
    /// What is wrong, and how to correct it.
    pub remedy: String,
    /// The whole message, as an ADD would report it.
    pub text: String,
}

impl NetworkReport {
    /// Checks a network, for one pod if it is given.
    pub fn of(found: FoundNetwork, pod: Option<&PodName>) -> NetworkReport {
        let mut report = NetworkReport { place: found.place, ..NetworkReport::default() };
        report.errors.extend(found.fault.map(Fault::from));
        if found.yaml {
            let text = "is YAML, but container runtimes read only JSON";
            report.warnings.push(Remark::warning("this configuration", text));
        }
        match found.config {
            Ok(config) => report.read(config, pod),
            Err(text) => report.errors.push(Fault::from(text)),
        }
        if found.is_profile {
            // Another type is an error there, and the advice to migrate would contradict it.
            report.warnings.retain(|warning| warning.field != "ipam.type");
        }
        if let Some(plan) = report.plan.as_mut().filter(|_| found.is_profile) {
            report.warnings.extend(profiles::adjust(plan));
        } else if let Some(plan) = &report.plan {
            let warnings = routes::warnings(
                &plan.result.routes,
                &routes::networks_of(&report.request, &plan.result.ips),
                report.request.bridge_is_gateway,
            );
            report.warnings.extend(
                warnings
                    .into_iter()
                    .map(|text| Remark::warning("ipam.routes", format!("may not work: {text}"))),
            );
        }
        report
    }

    fn read(&mut self, mut config: Value, pod: Option<&PodName>) {
        if let Some(config) = config.as_object_mut() {
            self.name = text(config, "name");
            self.link = Link::of(config);
            self.moves(config);
        }
        let config = config.to_string();
        if config.len() > settings::MAX_BYTES {
            return self.errors.push(Fault::from(settings::TooLong.to_string()));
        }
        let (mut network, errors) = match Network::read(Verb::Add, config.as_bytes()) {
            Ok(read) => read,
            Err(error) => return self.errors.push(Fault::of(&error)),
        };
        self.errors.extend(errors.iter().map(Fault::of));
        // Without a readable section there are no ranges to check.
        if self.errors.iter().any(|fault| fault.field == "ipam") {
            return;
        }
        let args = pod.map(PodName::args).unwrap_or_default();
        let (addressing, errors) = Addressing::read_for_add(&mut network, &args);
        self.request = addressing.request(args);
        self.errors.extend(errors.iter().map(Fault::of));
        for remark in network.remarks.drain(..) {
            match remark.level {
                Level::Note => self.notes.push(remark),
                Level::Warning | Level::Ineffective => self.warnings.push(remark),
            }
        }
        if let Some(level) =
            network.log_level.as_ref().filter(|text| settings::log_level(text).is_none())
        {
            let text = "is unknown, using \"warn\": write error, warn, info, debug or trace";
            self.warnings.push(Remark::warning("ipam.log_level", text).of(level));
        }
        // An ADD finds this when it puts them in the place of the node file's endpoints.
        for named in network.servers.endpoints.iter().filter(|one| servers::ip(one).is_none()) {
            let remedy = "the plugin does not use DNS: give the IP address";
            self.errors.push(Fault::about("ipam.endpoints", &named.to_string(), remedy));
        }
        self.version(network.version);
        let plan = Plan::of(network, addressing);
        self.ranges(&plan);
        self.pod = pod.map(|pod| PodIdentity::of(pod, &plan));
        self.plan = Some(plan);
    }

    /// A network of another IPAM plugin is checked as if it were already migrated.
    fn moves(&mut self, config: &mut Map<String, Value>) {
        let ipam = spelling_in(config, "ipam").map(ToOwned::to_owned);
        let Some(Value::Object(ipam)) = ipam.and_then(|key| config.get_mut(&key)) else { return };
        let key = spelling_in(ipam, "type").map(ToOwned::to_owned);
        let Some(kind) = key.and_then(|key| ipam.get_mut(&key)) else { return };
        if matches!(kind.as_str(), None | Some("quorate")) {
            return;
        }
        kind.as_str().unwrap_or_default().clone_into(&mut self.moves_from);
        let mut text = "must become \"quorate\" when you migrate the network".to_owned();
        if self.moves_from == "host-local" {
            text += ". All nodes and networks with its subnet then share one set of addresses, while \
                     host-local has a separate set for each; to separate networks, set \"network_name\"";
        }
        self.warnings.push(Remark::warning("ipam.type", text).of(&*kind));
        *kind = json!("quorate");
    }

    fn version(&mut self, version: Version) {
        let missing = match version {
            Version::V0_1_0 | Version::V0_2_0 | Version::V0_3_0 | Version::V0_3_1 => {
                "does not include CHECK, GC and STATUS; 1.1.0 does"
            }
            Version::V0_4_0 | Version::V1_0_0 => "does not include GC and STATUS; 1.1.0 does",
            Version::V1_1_0 => return,
        };
        self.notes.push(Remark::note("cniVersion", missing).of(version));
    }

    /// Checks that addresses are left, and that requested ones are in the ranges.
    fn ranges(&mut self, plan: &Plan) {
        for slot in &plan.slots {
            let empty = |choice: &&Choice| {
                matches!(choice, Choice::Range { usable: Some(_), count: 0, .. })
            };
            let all = slot.choices.iter().all(|choice| empty(&choice));
            for choice in &slot.choices {
                let Choice::Range { range, usable: Some(usable), .. } = choice else { continue };
                if empty(&choice) {
                    let remedy = "exclusions and gateways leave no address in it: remove some";
                    if all {
                        self.errors.push(Fault::about("range", &range.cidr, remedy));
                    } else {
                        self.warnings.push(Remark::warning("range", remedy).of(&range.cidr));
                    }
                }
                self.gateway(range, *usable);
            }
        }
        if let (true, Some((ip, problem))) = (self.errors.is_empty(), plan.misplaced()) {
            self.errors.push(Fault::about("requested address", &ip.to_string(), problem));
        }
    }

    fn gateway(&mut self, range: &v1::InlineRange, usable: Span) {
        let (net, gateway) = (parse_cidr(&range.cidr), parse_ip(&range.gateway));
        let (Some(net), Some(gateway)) = (net, gateway) else { return };
        let text = if usable.contains(gateway) {
            format!("is not assigned to pods from {net}")
        } else if net.contains(&gateway) || is_link_local(gateway) {
            return;
        } else {
            format!("is outside {net}: pods can reach it only if the link allows that")
        };
        self.notes.push(Remark::note("gateway", text).of(gateway));
    }

    /// The report for `-o json`.
    pub fn to_json(&self) -> Value {
        let remarks = |remarks: &[Remark]| -> Vec<Value> {
            let one = |remark: &Remark| json!({"field": remark.field, "value": remark.value, "text": remark.to_string()});
            remarks.iter().map(one).collect()
        };
        let fault = |fault: &Fault| {
            let Fault { field, value, remedy, text } = fault;
            json!({"field": field, "value": value, "remedy": remedy, "text": text})
        };
        json!({
            "place": self.place,
            "name": self.name,
            "plan": self.plan.as_ref().map(Plan::to_json),
            "pod": self.pod.as_ref().map(PodIdentity::to_json),
            "notes": remarks(&self.notes),
            "warnings": remarks(&self.warnings),
            "errors": self.errors.iter().map(fault).collect::<Vec<Value>>(),
        })
    }
}

impl Fault {
    fn of(error: &Error) -> Fault {
        let (field, value, remedy) = error.parts();
        Fault { field, value, remedy, text: error.to_string() }
    }

    fn about(field: &str, value: &str, remedy: &str) -> Fault {
        Fault {
            text: format!("{field} {value}: {remedy}"),
            field: field.to_owned(),
            value: value.to_owned(),
            remedy: remedy.to_owned(),
        }
    }
}

impl From<String> for Fault {
    /// An error about the network as a whole.
    fn from(text: String) -> Fault {
        Fault { field: String::new(), value: String::new(), remedy: text.clone(), text }
    }
}
