//! Finds the networks in a file. A file has one or more documents, and each is a network configuration, a list of
//! plugins, an object of Kubernetes (see `objects`), or values of the chart (see `profiles`).

use quorate_text::{encoding, yaml};
use serde_json::{Map, Value};

use super::{profiles, syntax};
use crate::config::fields::{Fields, spelling_in};
use crate::config::remark::Level;
use crate::config::{ignored_keys, settings, spelling};

/// IPAM plugins whose configurations can be checked.
const UNDERSTOOD: [&str; 3] = ["quorate", "whereabouts", "host-local"];
/// Errors whose line number in the whole file is determined, which is slow. Later ones have the line number within
/// their own text.
const MAX_LOCATED: usize = 8;

/// The content of a file.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Source {
    /// Networks to check.
    pub networks: Vec<FoundNetwork>,
    /// What was skipped, and why.
    pub skipped: Vec<String>,
    /// The whole text, to determine line numbers.
    pub(super) text: String,
    /// Number of networks that cannot be read.
    broken: usize,
}

/// A network configuration as the plugin would get it on stdin.
#[derive(Clone, Debug, PartialEq)]
pub struct FoundNetwork {
    /// Where it is in the file.
    pub place: String,
    /// The configuration, or why it cannot be read.
    pub config: Result<Value, String>,
    /// Why a container runtime would not pass it to the plugin, although it can be read.
    pub fault: Option<String>,
    /// Whether it is written in YAML, which no container runtime reads.
    pub yaml: bool,
    /// Whether it is a profile for DRANET.
    pub is_profile: bool,
}

/// Why a file cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Its bytes are not text.
    #[error(transparent)]
    Encoding(#[from] encoding::Error),
    /// It begins like JSON, but has a syntax error.
    #[error("not valid JSON: {0}")]
    Json(String),
    /// It is neither JSON nor YAML.
    #[error("neither valid JSON nor YAML: {0}")]
    Yaml(String),
}

/// Reads a file.
///
/// # Errors
/// If it is neither JSON nor YAML.
pub fn read(bytes: &[u8]) -> Result<Source, Error> {
    let text = encoding::text(bytes)?.into_owned();
    let (documents, is_json) = documents(&text)?;
    let mut source = Source { text, ..Source::default() };
    if documents.iter().filter_map(Value::as_object).any(profiles::are_in)
        && let Some(why) = profiles::repeated_key(&source.text)
    {
        source.add_broken("dra.profiles", why);
    }
    let several = documents.len() > 1;
    let is_configuration = |it: &Value| it.get("cniVersion").or(it.get("ipam")).is_some();
    let repeated = documents.iter().any(is_configuration).then(|| repeated_key(&source.text));
    for (position, document) in documents.into_iter().enumerate() {
        let plain = document
            .as_object()
            .is_some_and(|it| !it.contains_key("kind") && !profiles::are_in(it));
        let before = source.networks.len();
        let place = if several { format!("document {}", position + 1) } else { String::new() };
        source.add(&place, document);
        for network in source.networks.iter_mut().skip(before).filter(|_| plain) {
            network.yaml = !is_json;
            network.fault = network.fault.take().or_else(|| repeated.clone().flatten());
        }
    }
    Ok(source)
}

/// The error for a key that a configuration has twice. The plugin cannot notice that, since it gets only one of them.
pub(super) fn repeated_key(config: &str) -> Option<String> {
    // A longer one is refused anyway.
    let why = Some(config)
        .filter(|it| it.len() <= settings::MAX_BYTES)
        .and_then(profiles::repeated_key)?;
    Some(format!("{why}. A container runtime keeps only the later value: join the two"))
}

/// The error for a key about addresses at the top of a list of plugins, which no plugin gets.
fn misplaced_in_list(list: &Map<String, Value>) -> Option<String> {
    let mut remarks = Vec::new();
    ignored_keys::misplaced(&Fields::of("", Value::Object(list.clone())).ok()?, &mut remarks);
    remarks.iter().find(|it| it.level == Level::Ineffective).map(ToString::to_string)
}

/// The documents, and whether they are JSON. JSON is read with the plugin's own parser, so that both accept the same.
fn documents(text: &str) -> Result<(Vec<Value>, bool), Error> {
    let start = text.trim_start();
    if ["{", "//", "/*"].iter().any(|mark| start.starts_with(mark)) {
        match json(text) {
            Ok(documents) => return Ok((documents, true)),
            // These are YAML documents, and the first one is written like JSON.
            Err(_) if text.lines().any(|line| line.trim_end() == "---") => {}
            Err(error) => return Err(Error::Json(syntax::json(text, &error, text))),
        }
    }
    let documents = yaml::values(text).map_err(|error| Error::Yaml(syntax::yaml(text, &error)))?;
    Ok((documents, false))
}

/// Reads one document, or several Kubernetes objects one after another.
fn json(text: &str) -> Result<Vec<Value>, serde_json::Error> {
    let one = serde_json::from_str(text);
    let all: Result<Vec<Value>, _> = match one {
        Ok(document) => return Ok(vec![document]),
        Err(_) => serde_json::Deserializer::from_str(text).into_iter().collect(),
    };
    match all {
        Ok(all) if all.iter().all(|object| object.get("kind").is_some()) => Ok(all),
        _ => one.map(|document| vec![document]),
    }
}

impl Source {
    pub(super) fn add(&mut self, place: &str, document: Value) {
        match document {
            Value::Object(document) if profiles::are_in(&document) => {
                self.add_profiles(place, &document)
            }
            Value::Object(document) if text(&document, "kind").is_empty() => {
                self.add_configuration(place, document, None);
            }
            Value::Object(document) => self.add_object(place, document),
            Value::Array(items) if items.iter().any(|item| item.get("kind").is_some()) => {
                for item in items {
                    self.add(place, item);
                }
            }
            other => self.add_broken(place, format!("must be an object, not {}", short(&other))),
        }
    }

    /// The text in which the line of the next error is searched.
    pub(super) fn searched(&self) -> &str {
        if self.broken < MAX_LOCATED { &self.text } else { "" }
    }

    pub(super) fn add_broken(&mut self, place: &str, why: String) {
        self.broken += 1;
        let found = FoundNetwork {
            place: place.to_owned(),
            config: Err(why),
            fault: None,
            yaml: false,
            is_profile: false,
        };
        self.networks.push(found);
    }

    /// Adds a configuration, or each plugin of a list with the name and version of the list.
    pub(super) fn add_configuration(
        &mut self,
        place: &str,
        mut config: Map<String, Value>,
        fault: Option<String>,
    ) {
        if let Some(Value::Array(delegates)) = config.get("delegates") {
            // Multus has whole configurations here.
            for (position, delegate) in delegates.clone().into_iter().enumerate() {
                let place = [place, &format!("delegates[{position}]")].join(" ");
                self.add(place.trim_start(), delegate);
            }
            return;
        }
        let plugins = spelling_in(&config, "plugins").map(ToOwned::to_owned);
        let Some(plugins) = plugins.and_then(|key| config.remove(&key)) else {
            return self.add_one(place.to_owned(), config, fault);
        };
        let Value::Array(plugins) = plugins else {
            return self
                .add_broken(place, format!("plugins must be a list, not {}", short(&plugins)));
        };
        let fault = fault.or_else(|| misplaced_in_list(&config));
        let before = self.networks.len() + self.skipped.len();
        for (position, plugin) in plugins.into_iter().enumerate() {
            let Value::Object(mut plugin) = plugin else { continue };
            if !has_ipam(&plugin) {
                continue;
            }
            for key in ["name", "cniVersion"] {
                if let Some(value) = get(&config, key) {
                    plugin.insert(key.to_owned(), value.clone());
                }
            }
            let own = format!("plugins[{position}] ({})", text(&plugin, "type"));
            let place = [place, &own].join(" ").trim_start().to_owned();
            self.add_one(place, plugin, fault.clone());
        }
        if before == self.networks.len() + self.skipped.len() {
            self.skipped.push(format!("{} has no plugin with an ipam section", subject(place)));
        }
    }

    fn add_one(&mut self, place: String, mut config: Map<String, Value>, fault: Option<String>) {
        if !has_ipam(&config) {
            let what = subject(&place);
            return self
                .skipped
                .push(format!("{what} uses no IPAM: its ipam section is missing or empty"));
        }
        let misspelled = correct_type(&mut config);
        let fault = fault.or(misspelled);
        let ipam = get(&config, "ipam").and_then(Value::as_object);
        match ipam.map(|ipam| text(ipam, "type")).unwrap_or_default().as_str() {
            kind if !kind.is_empty() && !UNDERSTOOD.contains(&kind) => {
                let what = subject(&place);
                self.skipped.push(format!("{what} uses the IPAM plugin {kind:?}"));
            }
            _ => {
                let config = Ok(Value::Object(config));
                self.networks.push(FoundNetwork {
                    place,
                    config,
                    fault,
                    yaml: false,
                    is_profile: false,
                });
            }
        }
    }
}

/// Corrects a misspelled `ipam.type`, so that the rest can be checked. Returns the error message.
fn correct_type(config: &mut Map<String, Value>) -> Option<String> {
    let key = spelling_in(config, "ipam")?.to_owned();
    let ipam = config.get_mut(&key)?.as_object_mut()?;
    let key = spelling_in(ipam, "type")?.to_owned();
    let written = ipam.get(&key)?.as_str()?.to_owned();
    if UNDERSTOOD.contains(&written.as_str()) {
        return None;
    }
    // A much longer name, such as quorate-test, is another plugin and not a typing error.
    let is_as_long = |meant: &&str| written.len() <= meant.len() + 2;
    let meant = spelling::meant(&written, UNDERSTOOD).filter(is_as_long)?;
    ipam.insert(key, meant.into());
    Some(format!("ipam.type {written:?}: no IPAM plugin has this name. Did you mean {meant:?}?"))
}

/// Whether a main plugin would call an IPAM plugin.
fn has_ipam(config: &Map<String, Value>) -> bool {
    match get(config, "ipam") {
        None | Some(Value::Null) => false,
        Some(Value::Object(ipam)) => {
            ipam.iter().any(|(_, value)| !matches!(value.as_str(), Some("")))
        }
        Some(_invalid) => true,
    }
}

/// The place, as the subject of a sentence.
fn subject(place: &str) -> &str {
    if place.is_empty() { "the configuration" } else { place }
}

/// The value of a key, ignoring case as the plugin does.
pub(super) fn get<'a>(map: &'a Map<String, Value>, key: &str) -> Option<&'a Value> {
    map.get(spelling_in(map, key)?)
}

pub(super) fn text(map: &Map<String, Value>, key: &str) -> String {
    get(map, key).and_then(Value::as_str).unwrap_or_default().to_owned()
}

pub(super) fn short(value: &Value) -> String {
    crate::config::error::cut(&value.to_string())
}
