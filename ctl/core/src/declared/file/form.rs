//! Tells YAML from a table. A line of YAML can look like a table's header or like a list of addresses, and with `--prune`
//! such a mistake would delete pools.

use quorate_text::yaml;
use serde::Deserialize;
use serde::de::IgnoredAny;

/// Whether the parser finds a document with a version.
pub(super) fn is_versioned_yaml(text: &str) -> bool {
    #[derive(Deserialize)]
    struct Versioned {
        #[serde(rename = "version")]
        _version: IgnoredAny,
    }
    text.contains("version")
        && yaml::documents::<Versioned, Vec<_>>(text).is_ok_and(|all| !all.is_empty())
}

/// Whether a line starts with a bracket, or with a key that a document can start with.
pub(super) fn begins_yaml(line: &str) -> bool {
    let key = line.trim_start_matches([' ', '\t', '-']).split_once(':').map(|(key, _)| key);
    let keys = ["version", "pools", "reservations", "space", "name", "cidr"];
    line.trim_start().starts_with('{') || key.is_some_and(|key| keys.contains(&key))
}

/// Whether a line of the text has the key `version`, with quotes or without. Such a text may be YAML with a mistake.
pub(super) fn names_a_version(text: &str) -> bool {
    let mut keys = text.split(['\n', '\r']).filter_map(|line| line.split_once(':'));
    keys.any(|(key, _)| key.trim_matches([' ', '\t', '"', '\'']) == "version")
}
