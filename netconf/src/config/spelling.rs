//! Finds the known key or name that was probably meant by an unknown one.

/// Names in other tools, and the key that has this meaning here.
const OTHER_NAMES: [(&str, &str); 12] = [
    ("cidr", "range"),
    ("dest", "dst"),
    ("destination", "dst"),
    ("gateway", "gw"),
    ("gw", "gateway"),
    ("metric", "priority"),
    ("nexthop", "gw"),
    ("omitranges", "exclude"),
    ("reserved", "exclude"),
    ("servers", "nameservers"),
    ("to", "dst"),
    ("via", "gw"),
];
/// Longer keys are not compared.
const MAX_CHARS: usize = 40;
/// Known keys of at least this length are also recognized at the beginning of a longer one, as in `excludeRanges`.
const MIN_PREFIX: usize = 5;

/// The known key that is most similar to the written one, if there is one: another notation (`range-start`), another
/// tool's name (`via`), a longer form (`excludeRanges`) or a typing error.
pub fn meant<'a>(written: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let written = plain(written);
    if written.is_empty() || written.chars().count() > MAX_CHARS {
        return None;
    }
    let known: Vec<(&str, String)> = known.into_iter().map(|key| (key, plain(key))).collect();
    let other = OTHER_NAMES.iter().find(|(name, _)| *name == written).map(|(_, key)| *key);
    if let Some((key, _)) = known.iter().find(|(key, _)| Some(*key) == other) {
        return Some(key);
    }
    let close = known.iter().filter_map(|(key, plain)| {
        let length = plain.len().min(written.chars().count());
        let allowed = if length > MIN_PREFIX { 2 } else { 1 };
        let slips = strsim::osa_distance(&written, plain);
        (length > 1 && slips <= allowed).then_some((slips, *key))
    });
    let longer = |(_, plain): &&(&str, String)| {
        plain.len() >= MIN_PREFIX && written.starts_with(plain.as_str())
    };
    let nearest = close.min_by_key(|(slips, _)| *slips).map(|(_, key)| key);
    nearest.or_else(|| known.iter().find(longer).map(|(key, _)| *key))
}

/// The key in lower case, without `-`, `_` and spaces.
fn plain(key: &str) -> String {
    let letters = key.chars().filter(|c| !matches!(c, '-' | '_' | ' '));
    letters.take(MAX_CHARS + 1).map(|c| c.to_ascii_lowercase()).collect()
}

#[cfg(test)]
mod tests {
    use super::meant;

    #[test]
    fn typing_errors_and_names_in_other_tools_are_recognized() {
        let ipam =
            ["exclude", "range", "range_start", "gateway", "routes", "dns", "pools", "space"];
        let route = ["dst", "gw", "mtu", "advmss", "priority", "table", "scope"];
        for (written, known, expected) in [
            ("exlude", &ipam[..], Some("exclude")),
            ("excludes", &ipam, Some("exclude")),
            ("excludeRanges", &ipam, Some("exclude")),
            ("omit_ranges", &ipam, Some("exclude")),
            ("gatway", &ipam, Some("gateway")),
            ("range-start", &ipam, Some("range_start")),
            ("rangeStart", &ipam, Some("range_start")),
            ("rotues", &ipam, Some("routes")),
            ("route", &ipam, Some("routes")),
            ("gateway", &route, Some("gw")),
            ("via", &route, Some("gw")),
            ("metric", &route, Some("priority")),
            ("dts", &route, Some("dst")),
            ("foo", &ipam, None),
            ("x", &ipam, None),
            ("", &ipam, None),
            ("description", &ipam, None),
            ("onlink", &route, None),
        ] {
            assert_eq!(meant(written, known.iter().copied()), expected, "{written}");
        }
        assert_eq!(meant(&"exclude".repeat(100_000), ipam), None);
    }
}
