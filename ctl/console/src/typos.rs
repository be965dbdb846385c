//! What somebody may have meant who typed an address.

use std::collections::BTreeSet;
use std::net::IpAddr;

/// No address is longer, even with a port.
const LONGEST: usize = 56;

/// Addresses that differ by keys of a similar look, and then by one slip of a finger. The likeliest come first.
pub(crate) fn similar(text: &str) -> Vec<IpAddr> {
    if text.len() > LONGEST || !text.is_ascii() {
        return Vec::new();
    }
    let text = cleaned(text);
    let places = || (0..=text.len()).rev().map(|at| text.split_at(at));
    let swapped = places().filter_map(|(start, end)| {
        Some(format!("{start}{}{}{}", end.get(1..2)?, end.get(..1)?, end.get(2..)?))
    });
    let shorter = places().filter_map(|(start, end)| Some(format!("{start}{}", end.get(1..)?)));
    let other_key = ".:0123456789abcdef".chars().flat_map(|key| {
        places().flat_map(move |(start, end)| {
            [end, end.get(1..).unwrap_or_default()].map(|end| format!("{start}{key}{end}"))
        })
    });
    let all = [text.clone()].into_iter().chain(swapped).chain(shorter).chain(other_key);
    let mut seen = BTreeSet::new();
    all.filter_map(|guess| guess.parse().ok()).filter(|address| seen.insert(*address)).collect()
}

fn cleaned(text: &str) -> String {
    let text = text.to_lowercase().replace('o', "0").replace(['l', 'i'], "1").replace(';', ":");
    let parts = text.split(['.', ',', ' ', '-']).filter(|part| !part.is_empty());
    let parts = parts.map(|part| {
        part.parse::<u32>().map_or_else(|_| part.to_owned(), |number| number.to_string())
    });
    parts.collect::<Vec<_>>().join(".")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slips_lead_back_to_the_address() {
        let meant = IpAddr::from([10, 20, 3, 17]);
        for text in ["10,20,3,17", "1O.2o.3.l7", "010.020.003.017", "10..20.3.17.", "10-20-3-17"] {
            assert_eq!(similar(text).first(), Some(&meant), "{text}");
        }
        for text in
            ["10.203.17", "10.20.3.71", "110.20.3.17", "10.2.3.17", "10.20.3.917", "19.20.3.17"]
        {
            assert!(similar(text).contains(&meant), "{text}");
        }
        assert!(similar("fd00:20:7").contains(&"fd00:20::7".parse().unwrap()));
        assert!(["", "web-0", "１0.20.3.17"].iter().all(|text| similar(text).is_empty()));
    }
}
