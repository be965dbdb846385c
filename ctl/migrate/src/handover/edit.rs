//! Changes the IPAM type and the exclusions of a definition.

use std::collections::BTreeMap;

use ipnet::IpNet;
use quorate_netconf::cni::Verb;
use quorate_netconf::cni::args::Args;
use quorate_netconf::config::fields::spelling_in;
use quorate_netconf::config::{Addressing, Network};
use quorate_proto::limits::MAX_LIST;
use serde_json::{Map, Value, json};

use super::HandoverError;
use super::scope::unfit;
use crate::foreign::{ADDED_KEY, DefinedRange, Definition};

/// What a definition is to become.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Whereabouts,
    /// It uses whereabouts, and excludes Quorate's part.
    Excluding,
    Quorate,
}

impl Form {
    /// The change in words, for those who make it in git.
    pub(crate) fn advice(self, part: &str) -> String {
        match self {
            Form::Whereabouts => {
                format!("remove what was added to `exclude` of {part}, and `{ADDED_KEY}`")
            }
            Form::Excluding => format!(
                "set `type` to whereabouts, add to `exclude` what each range has of {part}, and list the same in \
                 `{ADDED_KEY}` beside it"
            ),
            Form::Quorate => {
                format!("set `type` to quorate, and {}", Form::Whereabouts.advice(part))
            }
        }
    }
}

/// Quorate's part of a range.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub(crate) struct Division {
    pub(crate) part: Vec<IpNet>,
    /// Networks of the part that a definition excluded before the move. They stay excluded.
    pub(crate) original: BTreeMap<String, Vec<IpNet>>,
}

impl Division {
    pub(crate) fn new<'a>(
        part: Vec<IpNet>,
        users: impl Iterator<Item = (&'a Definition, &'a DefinedRange)>,
    ) -> Division {
        let mut original = BTreeMap::<_, Vec<_>>::new();
        for (definition, defined) in users {
            let own = defined.exclude.iter().filter(|net| !defined.added.contains(net));
            for net in own.filter(|net| part.contains(net)) {
                original.entry(definition.meta.to_string()).or_default().push(*net);
            }
        }
        Division { part, original }
    }

    /// The networks of the part from which whereabouts would give addresses.
    fn not_excluded(&self, defined: &DefinedRange) -> Vec<IpNet> {
        let given = defined.addresses();
        self.part.iter().copied().filter(|net| given.overlaps((*net).into())).collect()
    }

    /// People who edit by hand add the part without a note in the definition.
    fn has_added(&self, definition: &Definition, net: IpNet) -> bool {
        let original = self.original.get(&definition.meta.to_string());
        self.part.contains(&net) && !original.is_some_and(|nets| nets.contains(&net))
    }
}

/// The configuration of a definition in that form; `None` if it has the form already.
pub(crate) fn rewritten<'a>(
    definition: &Definition,
    form: Form,
    division: impl Fn(&DefinedRange) -> Option<&'a Division>,
) -> Result<Option<String>, HandoverError> {
    let unreadable = || unfit(definition, "its configuration cannot be edited");
    let before: Value = serde_json::from_str(&definition.config).unwrap_or_default();
    let mut config = before.clone();
    let ipam = object(&mut config, &definition.ipam_pointer).ok_or_else(unreadable)?;
    let plugin = if form == Form::Quorate { "quorate" } else { "whereabouts" };
    ipam.insert(spelling(ipam, "type"), plugin.into());
    for defined in &definition.ranges {
        let Some(division) = division(defined) else { continue };
        let range = object(&mut config, &defined.pointer).ok_or_else(unreadable)?;
        let key = spelling(range, "exclude");
        let mut exclude = range.get(&key).and_then(Value::as_array).cloned().unwrap_or_default();
        let count = exclude.len();
        if form == Form::Excluding {
            let new = division.not_excluded(defined);
            if !new.is_empty() {
                range.insert(ADDED_KEY.to_owned(), json!([&defined.added[..], &new].concat()));
            }
            exclude.extend(new.iter().map(|net| json!(net)));
        } else {
            let is_added =
                |net| defined.added.contains(&net) || division.has_added(definition, net);
            exclude
                .retain(|one| !one.as_str().and_then(|net| net.parse().ok()).is_some_and(is_added));
            range.remove(ADDED_KEY);
        }
        if exclude.len() > MAX_LIST {
            return Err(unfit(
                definition,
                &format!("it would have more than {MAX_LIST} exclusions"),
            ));
        } else if !exclude.is_empty() {
            range.insert(key, exclude.into());
        } else if count > 0 {
            range.remove(&key);
        }
    }
    let has_lines = definition.config.trim().contains('\n');
    Ok((config != before)
        .then(|| if has_lines { format!("{config:#}") } else { config.to_string() }))
}

/// Parses a definition as Quorate's plugin does, which is stricter than whereabouts.
pub(crate) fn as_plugin_reads(definition: &Definition) -> Result<Addressing, HandoverError> {
    let mut config: Value = serde_json::from_str(&definition.config).unwrap_or_default();
    for defined in &definition.ranges {
        object(&mut config, &defined.pointer).and_then(|range| range.remove(ADDED_KEY));
    }
    let mut ipam = object(&mut config, &definition.ipam_pointer).cloned().unwrap_or_default();
    // The files are on the nodes, not here.
    while let Some(key) = ["type", "configuration_path", "resolvConf"]
        .iter()
        .find_map(|key| spelling_in(&ipam, key).map(str::to_owned))
    {
        ipam.remove(&key);
    }
    ipam.insert("type".to_owned(), "quorate".into());
    let version = config.get("cniVersion").and_then(Value::as_str).unwrap_or("1.0.0");
    let stdin =
        json!({"cniVersion": version, "name": definition.network, "ipam": ipam}).to_string();
    Network::parse(Verb::Add, stdin.as_bytes())
        .and_then(|mut network| Addressing::parse_for_add(&mut network, &Args::default()))
        .map_err(|error| unfit(definition, &error.to_string()))
}

fn object<'a>(config: &'a mut Value, pointer: &str) -> Option<&'a mut Map<String, Value>> {
    config.pointer_mut(pointer)?.as_object_mut()
}

/// The key as the object writes it. Both plugins ignore letter case.
fn spelling(object: &Map<String, Value>, key: &str) -> String {
    spelling_in(object, key).unwrap_or(key).to_owned()
}

/// The arguments of kubectl for a merge patch, or for a list of operations.
pub(crate) fn patch(kind: &str, namespace: &str, name: &str, patch: &Value) -> [String; 9] {
    let form = if patch.is_array() { "json" } else { "merge" };
    let patch = quorate_text::words::escape_json(&patch.to_string());
    ["patch", kind, name, "-n", namespace, "--type", form, "-p", &patch].map(str::to_owned)
}
