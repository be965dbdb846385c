//! A NetworkAttachmentDefinition, read as whereabouts reads it.

use std::net::IpAddr;

use quorate_netconf::config::address::parse_ip_of;
use quorate_netconf::config::fields::{Fields, spelling_in};
use quorate_netconf::config::range::{Rules, same_family};
use quorate_netconf::config::{Error, whereabouts};
use quorate_proto::space::{DEFAULT_SPACE, own_space};
use serde_json::Value;

use super::{ADDED_KEY, DefinedRange, Meta};

/// Most ranges, and most static addresses, of a definition.
const MAX_RANGES: usize = 1_024;

/// A network definition with any IPAM plugin.
#[derive(Clone, Debug, Default)]
pub(crate) struct Definition {
    pub(crate) meta: Meta,
    /// `spec.config`, unchanged.
    pub(crate) config: String,
    /// The name of the CNI network.
    pub(crate) network: String,
    /// The IPAM plugin; empty if there is none.
    pub(crate) ipam_type: String,
    /// JSON pointer to the `ipam` section.
    pub(crate) ipam_pointer: String,
    /// The host's interface and VLAN, if the main plugin names them.
    pub(crate) link: Option<String>,
    pub(crate) network_name: String,
    /// The pool that records its pods, if that has another `network_name`. The inventory sets it.
    pub(crate) other_pool: Option<OtherPool>,
    /// `enable_overlapping_ranges`.
    pub(crate) overlapping: bool,
    /// Whether `node_slice_size` is set.
    pub(crate) sliced: bool,
    /// The ranges in whereabouts' notation, if the plugin is whereabouts or Quorate.
    pub(crate) ranges: Vec<DefinedRange>,
    /// `addresses`, which every pod gets.
    pub(crate) fixed: Vec<IpAddr>,
    /// Why its ranges are unknown.
    pub(crate) problem: Option<String>,
}

impl Definition {
    /// Parses a configuration. A mistake in it becomes `problem`, so that it hides no other network.
    pub(crate) fn new(meta: Meta, config: String) -> Definition {
        let network = meta.name.clone();
        let mut definition =
            Definition { meta, config, network, overlapping: true, ..Definition::default() };
        definition.problem = definition.parse().err();
        definition
    }

    /// Whether new pods get their addresses from whereabouts.
    pub(crate) fn is_whereabouts(&self) -> bool {
        self.ipam_type == "whereabouts"
    }

    /// Whether its configuration shows where addresses come from.
    pub(crate) fn is_known(&self) -> bool {
        self.problem.is_none() || !self.ipam_type.is_empty()
    }

    fn parse(&mut self) -> Result<(), String> {
        if self.config.trim().is_empty() {
            return Err("it has no spec.config, so its configuration is on the nodes".to_owned());
        }
        let top: Value = serde_json::from_str(&self.config)
            .map_err(|error| format!("its spec.config is not JSON: {error}"))?;
        if let Some(name) = text(&top, "name") {
            name.clone_into(&mut self.network);
        }
        let sections = with_pointers(&top, "", "plugins").filter_map(|(pointer, plugin)| {
            let (key, ipam) = member(plugin, "ipam")?;
            Some((format!("{pointer}/{key}"), text(ipam, "type")?, ipam, plugin))
        });
        let (known, other): (Vec<_>, Vec<_>) =
            sections.partition(|(_, name, ..)| ["whereabouts", "quorate"].contains(name));
        let has_several = known.len() > 1;
        let found = known.into_iter().chain(other).next();
        let Some((pointer, ipam_type, ipam, plugin)) = found else { return Ok(()) };
        (self.ipam_pointer, self.ipam_type) = (pointer, ipam_type.to_owned());
        self.link = link(plugin);
        if self.is_whereabouts() || ipam_type == "quorate" {
            self.parse_ipam(ipam).map_err(|error| error.to_string())?;
        }
        if has_several {
            return Err("it has several ipam sections, and only the first is read".to_owned());
        }
        if self.is_whereabouts() && self.ranges.is_empty() && self.fixed.is_empty() {
            return Err("it has no range, which may be in whereabouts.conf on the nodes".to_owned());
        }
        Ok(())
    }

    fn parse_ipam(&mut self, section: &Value) -> Result<(), Error> {
        let mut ipam = Fields::of("ipam", section.clone())?;
        self.network_name = ipam.string("network_name")?.unwrap_or_default();
        self.sliced = ipam.string("node_slice_size")?.is_some();
        if ipam.has("enable_overlapping_ranges") {
            self.overlapping = ipam.flag("enable_overlapping_ranges")?;
        }
        let fixed = ipam.list("addresses", MAX_RANGES)?;
        self.fixed = fixed.iter().filter_map(|one| parse_ip_of(text(one, "address")?)).collect();
        let base = ipam.string("space")?.unwrap_or_else(|| self.network_name.clone());
        let gateway = whereabouts::gateway(&mut ipam)?;
        let whole_prefix = !self.is_whereabouts() && ipam.flag("wholePrefix")?;
        let rules = Rules { lenient: true, whole_prefix, ..Rules::default() };
        // Only checks the type and the length.
        ipam.list("ipRanges", MAX_RANGES)?;
        for (pointer, object) in with_pointers(section, &self.ipam_pointer, "ipRanges") {
            let path = pointer.trim_start_matches('/').replace('/', ".");
            let mut fields = Fields::of(path, object.clone())?;
            let range = whereabouts::range(&mut fields, rules, &mut Vec::new())?;
            let Some(range) = range.and_then(|range| DefinedRange::new(range, rules)) else {
                continue;
            };
            let space = match (self.overlapping, base.as_str()) {
                (false, base) => own_space(base, range.net),
                (true, "") => DEFAULT_SPACE.to_owned(),
                (true, base) => base.to_owned(),
            };
            let gateway = range.gateway.or(gateway.filter(|ip| same_family(range.net, *ip)));
            let noted = object[ADDED_KEY].as_array().into_iter().flatten();
            let noted = noted.filter_map(|net| net.as_str()?.parse().ok());
            let added = noted.filter(|net| range.exclude.contains(net)).collect();
            self.ranges.push(DefinedRange { added, gateway, pointer, space, ..range });
        }
        Ok(())
    }
}

/// A key as it is spelled, and its value. Go ignores the case of keys.
fn member<'a>(object: &'a Value, key: &str) -> Option<(&'a str, &'a Value)> {
    let spelled = spelling_in(object.as_object()?, key)?;
    Some((spelled, object.get(spelled)?))
}

fn text<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    member(object, key)?.1.as_str().filter(|text| !text.is_empty())
}

/// The object at `pointer` and then the elements of its list `key`, each with its JSON pointer.
fn with_pointers<'a>(
    object: &'a Value,
    pointer: &str,
    key: &str,
) -> impl Iterator<Item = (String, &'a Value)> + use<'a> {
    let mut all = vec![(pointer.to_owned(), object)];
    if let Some((key, Value::Array(list))) = member(object, key) {
        all.extend(list.iter().enumerate().map(|(at, one)| (format!("{pointer}/{key}/{at}"), one)));
    }
    all.into_iter()
}

fn link(plugin: &Value) -> Option<String> {
    let master = text(plugin, "master").filter(|_| plugin["linkInContainer"] != true)?;
    Some(match member(plugin, "vlanId").or_else(|| member(plugin, "vlan")) {
        Some((_, vlan)) => format!("{master}.{vlan}"),
        None => master.to_owned(),
    })
}

/// A pool that records the pods of a definition, although its name does not fit.
#[derive(Clone, Debug)]
pub(crate) struct OtherPool {
    pub(crate) name: String,
    pub(crate) network_name: String,
    /// The pools that fit the definition record none of its pods.
    pub(crate) is_only: bool,
}
