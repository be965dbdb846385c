//! Parses a range in whereabouts' notation.

use std::net::IpAddr;

use ipnet::IpNet;

use super::address::{self, parse_cidr_or_ip};
use super::error::Error;
use super::fields::Fields;
use super::range::{MAX_EXCLUDES, Range, Rules, bound, bounds, check_size, same_family};
use super::remark::Remark;

/// Reads `range` (a CIDR, or START-END/LENGTH), `range_start`, `range_end`, `exclude` and `gateway`. Host bits of
/// `range` and a gateway of the other family are ignored. `Ok(None)` if there is no `range`.
///
/// # Errors
/// If a value is invalid.
pub fn range(
    fields: &mut Fields,
    rules: Rules,
    remarks: &mut Vec<Remark>,
) -> Result<Option<Range>, Error> {
    let start = fields.string("range_start")?;
    let end = fields.string("range_end")?;
    let exclude = fields.strings("exclude", MAX_EXCLUDES)?;
    let own = gateway(fields)?;
    let field = fields.name("range");
    let Some(text) = fields.string("range")? else {
        for (key, given, hostlocal) in
            [("range_start", start, "rangeStart"), ("range_end", end, "rangeEnd")]
        {
            let Some(given) = given else { continue };
            let text = match fields.has("subnet") {
                true => format!("has no effect: with \"subnet\" use {hostlocal}"),
                false => format!("has no effect without {field}"),
            };
            remarks.push(Remark::ineffective(fields.name(key), text).of(given));
        }
        return Ok(None);
    };
    let (net, first, last) = match text.split_once('-') {
        None => (
            address::cidr(&field, &text)?.trunc(),
            bound(fields, "range_start", start)?,
            bound(fields, "range_end", end)?,
        ),
        Some((first, rest)) => {
            let last = rest.split('/').next().unwrap_or_default();
            for (key, other, own) in [("range_start", start, first), ("range_end", end, last)] {
                if let Some(other) = other.filter(|other| other != own) {
                    let text = format!("has no effect, because {field} {text:?} has both bounds");
                    remarks.push(Remark::ineffective(fields.name(key), text).of(other));
                }
            }
            both_ends(&field, &text, first, rest)?
        }
    };
    check_size(&field, net, rules)?;
    let (first, last) = bounds(net, first, last, rules)?;
    let exclude = excluded(&fields.name("exclude"), net, &exclude, remarks)?;
    let gateway = own.filter(|own| same_family(net, *own));
    if let (Some(own), None) = (own, gateway) {
        let text = format!("is of another family than {net}");
        remarks.push(Remark::ineffective(fields.name("gateway"), text).of(own));
    }
    Ok(Some(Range { net, first, last, exclude, gateway }))
}

/// Reads `gateway`.
///
/// # Errors
/// If it is not an address.
pub fn gateway(fields: &mut Fields) -> Result<Option<IpAddr>, Error> {
    let field = fields.name("gateway");
    match fields.string("gateway")? {
        Some(text) => address::ip(&field, &text).map(Some),
        None => Ok(None),
    }
}

type Ends = (IpNet, Option<(String, IpAddr)>, Option<(String, IpAddr)>);

/// Parses START-END/LENGTH. The network is that of the end.
fn both_ends(field: &str, text: &str, first: &str, rest: &str) -> Result<Ends, Error> {
    let first = address::ip(field, first)?;
    let last = address::cidr(field, rest)?;
    let net = last.trunc();
    if !net.contains(&first) {
        let problem = format!("its start is not in {net}: correct the start or the length");
        return Err(Error::invalid(field, text, problem));
    }
    Ok((net, Some((field.to_owned(), first)), Some((field.to_owned(), last.addr()))))
}

/// Parses an exclusion: an address, or a CIDR whose host bits are ignored.
///
/// # Errors
/// If it is neither.
pub fn exclusion(field: &str, text: &str) -> Result<IpNet, Error> {
    let problem = "could not parse exclude range: write a CIDR or an address";
    let parsed = parse_cidr_or_ip(text).ok_or_else(|| Error::invalid(field, text, problem))?;
    Ok(parsed.trunc())
}

/// Parses the exclusions of one range.
pub(super) fn excluded(
    field: &str,
    net: IpNet,
    texts: &[String],
    remarks: &mut Vec<Remark>,
) -> Result<Vec<IpNet>, Error> {
    let mut exclude = Vec::with_capacity(texts.len());
    for text in texts {
        let parsed = exclusion(field, text)?;
        let outside = !net.contains(&parsed) && !parsed.contains(&net);
        if outside {
            let text = format!("has no addresses in common with {net}");
            remarks.push(Remark::ineffective(field, text).of(parsed));
        }
        if same_family(net, parsed.addr()) {
            exclude.push(parsed);
        }
    }
    Ok(exclude)
}

#[cfg(test)]
mod tests {
    use super::{Fields, IpAddr, Range, Remark, Rules, range};
    use serde_json::{Value, json};

    fn parse(value: Value, rules: Rules) -> Result<Range, String> {
        read(value, rules).map(|(range, _)| range.unwrap())
    }

    fn read(value: Value, rules: Rules) -> Result<(Option<Range>, Vec<String>), String> {
        let mut fields = Fields::of("ipam", value).unwrap();
        let mut remarks = Vec::new();
        match range(&mut fields, rules, &mut remarks) {
            Ok(range) => Ok((range, remarks.iter().map(Remark::to_string).collect())),
            Err(error) => Err(error.to_string()),
        }
    }

    /// `net first last`, with `-` for what is not given.
    fn describe(range: &Range) -> String {
        let text = |ip: Option<IpAddr>| ip.map_or("-".to_owned(), |ip| ip.to_string());
        format!("{} {} {}", range.net, text(range.first), text(range.last))
    }

    #[test]
    fn whereabouts_spellings() {
        for (row, range, start, end, expected) in [
            (
                "C1",
                "192.168.1.5-192.168.1.25/24",
                "",
                "",
                "192.168.1.0/24 192.168.1.5 192.168.1.25",
            ),
            ("C2", "192.168.2.230/24", "192.168.2.223", "", "192.168.2.0/24 192.168.2.223 -"),
            (
                "C11",
                "00192.00168.1.5-000000192.168.1.25/24",
                "",
                "",
                "192.168.1.0/24 192.168.1.5 192.168.1.25",
            ),
            ("C12", "00192.00168.1.0/24", "", "", "192.168.1.0/24 - -"),
            (
                "C14",
                "00192.00168.1.0/24",
                "",
                "00192.00168.01.209",
                "192.168.1.0/24 - 192.168.1.209",
            ),
            (
                "C18",
                "192.168.2.225-192.168.2.230/28",
                "",
                "",
                "192.168.2.224/28 192.168.2.225 192.168.2.230",
            ),
            (
                "W7",
                "2001:db8:5422:0005::-2001:db8:5422:0005:7fff:ffff:ffff:ffff/64",
                "",
                "",
                "2001:db8:5422:5::/64 - 2001:db8:5422:5:7fff:ffff:ffff:ffff",
            ),
            ("A18", "192.168.0.0/29", "192.168.0.0", "", "192.168.0.0/29 - -"),
            ("", "10.0.0.0/24", "", "10.0.0.255", "10.0.0.0/24 - -"),
            ("W3", "2001::1/116", "", "", "2001::/116 - -"),
        ] {
            let value = json!({"range": range, "range_start": start, "range_end": end});
            assert_eq!(
                describe(&parse(value, Rules::default()).unwrap()),
                expected,
                "{row} {range}"
            );
        }
    }

    #[test]
    fn errors_have_field_value_and_remedy() {
        for (row, value, expected) in [
            (
                "C19",
                json!({"range": "192.168.2.230-192.168.2.225/28"}),
                "ipam.range \"192.168.2.225\": the end is before the start 192.168.2.230: swap them",
            ),
            (
                "C21",
                json!({"range": "10.0.0.0/24", "range_start": "not-an-ip"}),
                "ipam.range_start \"not-an-ip\": not an IP address: write one such as 10.0.0.1 or fd00::1",
            ),
            (
                "C22",
                json!({"range": "10.0.0.0/24", "range_end": "10.0.1.9"}),
                "ipam.range_end \"10.0.1.9\": not in 10.0.0.0/24: correct it, or set \"lenient\": true",
            ),
            (
                "",
                json!({"range": "10.0.1.5-10.0.0.9/24"}),
                "ipam.range \"10.0.1.5-10.0.0.9/24\": its start is not in 10.0.0.0/24: correct the start or the length",
            ),
            (
                "H20",
                json!({"range": "192.168.21.100/31"}),
                "ipam.range \"192.168.21.100/31\": too small to allocate from: widen it, or set \"wholePrefix\": true",
            ),
            (
                "A8",
                json!({"range": "192.168.0.0/29", "exclude": ["192.168.0.1/123"]}),
                "ipam.exclude \"192.168.0.1/123\": could not parse exclude range: write a CIDR or an address",
            ),
        ] {
            assert_eq!(parse(value, Rules::default()).unwrap_err(), expected, "{row}");
        }
    }

    #[test]
    fn lenient_accepts_invalid_bounds() {
        let rules = Rules { lenient: true, ..Rules::default() };
        let value = json!({"range": "192.168.2.230-192.168.2.225/28"});
        let range = parse(value, rules).unwrap();
        assert_eq!(describe(&range), "192.168.2.224/28 192.168.2.230 192.168.2.225");
        let value = json!({"range": "192.168.0.0/29", "range_start": "10.0.0.1"});
        assert_eq!(describe(&parse(value, rules).unwrap()), "192.168.0.0/29 10.0.0.1 -");
    }

    #[test]
    fn gateways_must_match_the_family_and_host_bits_of_exclusions_are_ignored() {
        let value = json!({
            "range": "192.168.1.0/24", "gateway": "192.168.10.1",
            "exclude": ["192.168.1.9/28", "192.168.1.77", "fd00::/64"]
        });
        let range = parse(value, Rules::default()).unwrap();
        assert_eq!(range.gateway, Some("192.168.10.1".parse().unwrap()));
        let exclude: Vec<String> = range.exclude.iter().map(ToString::to_string).collect();
        assert_eq!(exclude, ["192.168.1.0/28", "192.168.1.77/32"]);
        let value = json!({"range": "fd00::/64", "gateway": "192.168.10.1"});
        assert_eq!(parse(value, Rules::default()).unwrap().gateway, None);
    }

    #[test]
    fn values_without_effect_are_reported() {
        for (value, remark) in [
            (json!({"range": "10.0.0.0/24"}), None),
            (json!({"range": "fd00::/64", "gateway": "10.0.0.2"}), {
                Some("ipam.gateway=10.0.0.2 is of another family than fd00::/64")
            }),
            (json!({"range": "10.0.0.0/24", "exclude": ["10.0.1.0/24"]}), {
                Some("ipam.exclude=10.0.1.0/24 has no addresses in common with 10.0.0.0/24")
            }),
            (json!({"range": "10.0.0.5-10.0.0.9/24", "range_start": "10.0.0.6"}), {
                Some(
                    "ipam.range_start=10.0.0.6 has no effect, because ipam.range \"10.0.0.5-10.0.0.9/24\" has both bounds",
                )
            }),
        ] {
            let (range, remarks) = read(value, Rules::default()).unwrap();
            assert_eq!(range.unwrap().gateway, None);
            assert_eq!(remarks.first().map(String::as_str), remark);
        }
        let read = |value| read(value, Rules::default()).unwrap();
        let remark = "ipam.range_end=10.0.0.9 has no effect without ipam.range".to_owned();
        assert_eq!(read(json!({"range_end": "10.0.0.9"})), (None, vec![remark]));
        let (_, remarks) = read(json!({"range_end": "10.0.0.9", "subnet": "10.0.0.0/24"}));
        assert!(remarks[0].ends_with("with \"subnet\" use rangeEnd"), "{remarks:?}");
    }
}
