//! Replaces the names in a bundle.
//!
//! Every text counts as a name unless its key is listed here, so a field that is added later cannot leak. A sentence
//! may name something that the bundle has nowhere else, such as a deleted pool: it keeps only aliases, numbers and IP
//! addresses.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use serde_json::Value;

/// Keys whose texts only Quorate chooses.
const FIXED: &[&str] = &[
    "at",
    "because",
    "certificate",
    "changedAt",
    "check",
    "digest",
    "foundAt",
    "kind",
    "lastContact",
    "method",
    "missing",
    "order",
    "page",
    "problem",
    "reason",
    "report",
    "result",
    "role",
    "severity",
    "since",
    "status",
    "summary",
    "verdict",
    "version",
];
/// Keys of sentences.
const PROSE: &[&str] =
    &["arguments", "command", "error", "errors", "message", "subjects", "waitsFor"];
/// Stands for words that were dropped.
const DROPPED: &str = "…";

/// Gives each name the same alias in all parts. Returns the names by their aliases.
pub(super) fn replace(mut parts: Vec<&mut Value>) -> BTreeMap<String, String> {
    let mut texts = Vec::new();
    parts.iter_mut().for_each(|part| gather("", part, &mut texts));
    // Keys that end in `Text` have large numbers.
    texts
        .retain(|(key, text)| !(FIXED.contains(key) || key.ends_with("Text") && is_quantity(text)));
    let (sentences, names): (Vec<_>, Vec<_>) =
        texts.into_iter().partition(|(key, _)| PROSE.contains(key));
    let mut aliases = BTreeMap::new();
    for (_, text) in names {
        *text = rewrite(text, |name| {
            let next = format!("name-{}", aliases.len() + 1);
            aliases.entry(name.to_owned()).or_insert(next).clone()
        });
    }
    for (key, text) in sentences {
        *text = rewrite(text, |word| {
            // Arguments contain notes, with telephone numbers for example.
            let other = if is_quantity(word) && key != "arguments" { word } else { DROPPED };
            aliases.get(word).map_or(other, String::as_str).to_owned()
        });
    }
    aliases.into_iter().map(|(name, alias)| (alias, name)).collect()
}

/// Finds all texts, each with its key.
fn gather<'a>(key: &'a str, value: &'a mut Value, texts: &mut Vec<(&'a str, &'a mut String)>) {
    // The keys of labels are names too.
    if let Some(labels) = value.as_object().filter(|_| key == "nodeLabels") {
        let pairs = labels
            .iter()
            .map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default()));
        *value = pairs.collect();
    }
    match value {
        Value::String(text) => texts.push((key, text)),
        Value::Array(items) => items.iter_mut().for_each(|item| gather(key, item, texts)),
        Value::Object(fields) => {
            fields.iter_mut().for_each(|(key, field)| gather(key, field, texts))
        }
        _ => {}
    }
}

/// Replaces each word that is not part of an IP address.
fn rewrite(text: &str, mut replace: impl FnMut(&str) -> String) -> String {
    let is_of_word = |c: char| !c.is_ascii() || c.is_ascii_alphanumeric() || "-_.".contains(c);
    let mut rewritten = map_runs(
        text,
        |c| is_of_word(c) || ":/[]".contains(c),
        |run| {
            if is_address(run) || is_address(run.trim_end_matches([':', '.'])) {
                return run.to_owned();
            }
            map_runs(run, is_of_word, |word| {
                if is_address(word) { word.to_owned() } else { replace(word) }
            })
        },
    );
    while rewritten.contains("… …") {
        rewritten = rewritten.replace("… …", DROPPED);
    }
    rewritten
}

/// Replaces each longest run of characters that belong together.
fn map_runs(
    text: &str,
    belongs: impl Fn(char) -> bool,
    mut replace: impl FnMut(&str) -> String,
) -> String {
    let pieces = text.split_inclusive(|c| !belongs(c)).map(|piece| {
        let (run, end) = piece.split_at(piece.trim_end_matches(|c| !belongs(c)).len());
        if run.is_empty() { end.to_owned() } else { replace(run) + end }
    });
    pieces.collect()
}

fn is_address(text: &str) -> bool {
    text.parse::<IpNet>().is_ok()
        || text.parse::<SocketAddr>().is_ok()
        || text.split('-').all(|end| end.parse::<IpAddr>().is_ok())
}

/// Such as `17`, `0.2.0` or `29d`.
fn is_quantity(word: &str) -> bool {
    word.strip_suffix(['s', 'm', 'h', 'd'])
        .filter(|rest| !rest.is_empty())
        .unwrap_or(word)
        .chars()
        .all(|c| c.is_ascii_digit() || c == '.')
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn no_word_of_a_user_is_left() {
        let mut part = json!([
            {"message": "pool gone-pool of Müller AG: shop/4711 has fd00::7 and 10.0.0.1-10.0.0.9 for 3m"},
            {"unheardOf": "shop/4711"},
            {"address": ["db.example.org:7600", "[fd00::1]:7600", "10.0.0.0/24"]},
            {"kind": "refused"},
        ]);
        let names = super::replace(vec![&mut part]);
        let expected = json!([
            {"message": "…: name-1/name-2 … fd00::7 … 10.0.0.1-10.0.0.9 … 3m"},
            {"unheardOf": "name-1/name-2"},
            {"address": ["name-3:name-4", "[fd00::1]:7600", "10.0.0.0/24"]},
            {"kind": "refused"},
        ]);
        assert_eq!((part, names["name-3"].as_str()), (expected, "db.example.org"));
    }
}
