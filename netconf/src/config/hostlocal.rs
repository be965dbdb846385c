//! Parses ranges in host-local's notation.
//!
//! host-local assigns the address after the last one that it assigned. Here the lowest free address is assigned; for
//! the other order, use a stored pool with sequential order.

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_proto::limits::MAX_SLOTS;
use serde_json::Value;

use super::error::{Error, Unknown};
use super::fields::{Fields, objects};
use super::range::{
    MAX_EXCLUDES, Range, Rules, bound, bounds, check_size, is_link_local, same_family,
};
use super::remark::Remark;
use super::{address, whereabouts};

/// Reads `subnet` (without host bits), `rangeStart`, `rangeEnd`, `gateway`, and `exclude`, which host-local does not
/// have. The gateway defaults to `inherited`. `Ok(None)` if there is no `subnet`.
///
/// # Errors
/// If a value is invalid.
pub fn range(
    fields: &mut Fields,
    inherited: Option<IpAddr>,
    rules: Rules,
    remarks: &mut Vec<Remark>,
) -> Result<Option<Range>, Error> {
    let field = fields.name("subnet");
    let Some(text) = fields.string("subnet")? else { return Ok(None) };
    let start = fields.string("rangeStart")?;
    let end = fields.string("rangeEnd")?;
    let net = address::cidr(&field, &text)?;
    if net != net.trunc() {
        let problem = format!("has host bits set: write {}", net.trunc());
        return Err(Error::invalid(field, text, problem));
    }
    check_size(&field, net, rules)?;
    let start = bound(fields, "rangeStart", start)?;
    let end = bound(fields, "rangeEnd", end)?;
    let (first, last) = bounds(net, start, end, rules)?;
    let gateway = match whereabouts::gateway(fields)?.or(inherited) {
        Some(gateway) => check_gateway(fields.name("gateway"), gateway, net, rules, remarks)?,
        None => None,
    };
    Ok(Some(Range { net, first, last, exclude: exclude(fields, net, remarks), gateway }))
}

/// Accepts a gateway that is in the subnet or link-local, or any if the rules allow that.
fn check_gateway(
    field: String,
    gateway: IpAddr,
    net: IpNet,
    rules: Rules,
    remarks: &mut Vec<Remark>,
) -> Result<Option<IpAddr>, Error> {
    let fits = same_family(net, gateway);
    if net.contains(&gateway) || fits && is_link_local(gateway) {
        return Ok(Some(gateway));
    }
    if !rules.off_subnet_gateway {
        let problem = format!("not in {net}: correct it, or set \"allowOffSubnetGateway\": true");
        return Err(Error::invalid(field, gateway.to_string(), problem));
    }
    if fits {
        return Ok(Some(gateway));
    }
    let text = format!("is of another family than {net}, and ignored");
    remarks.push(Remark::warning(field, text).of(gateway));
    Ok(None)
}

/// An invalid list is only a remark, because host-local ignores the key: its running pods must still be imported.
fn exclude(fields: &mut Fields, net: IpNet, remarks: &mut Vec<Remark>) -> Vec<IpNet> {
    let texts = fields.strings("exclude", MAX_EXCLUDES).unwrap_or_else(|error| {
        remarks.push(error.into_remark());
        Vec::new()
    });
    let field = fields.name("exclude");
    let of_text = |text: String| {
        whereabouts::excluded(&field, net, &[text], remarks).unwrap_or_else(|error| {
            remarks.push(error.into_remark());
            Vec::new()
        })
    };
    texts.into_iter().flat_map(of_text).collect()
}

/// Reads a set: a list of ranges of one family that are tried in order and must not overlap. Unknown keys are
/// appended to `unknown`.
///
/// # Errors
/// If a range is invalid.
pub fn set(
    path: &str,
    set: Value,
    rules: Rules,
    remarks: &mut Vec<Remark>,
    unknown: &mut Vec<Unknown>,
) -> Result<Vec<Range>, Error> {
    let Value::Array(set) = set else {
        return Err(Error::of_type(path, "a list of objects with a subnet", &set));
    };
    if set.is_empty() || set.len() > MAX_SLOTS {
        let problem = format!("write 1 to {MAX_SLOTS} ranges");
        return Err(Error::invalid(path, set.len().to_string(), problem));
    }
    let mut ranges: Vec<Range> = Vec::with_capacity(set.len());
    for mut fields in objects(path, set)? {
        let field = fields.name("subnet");
        let remedy = "write a CIDR such as 10.0.0.0/24";
        let range = range(&mut fields, None, rules, remarks)?;
        let range = range.ok_or(Error::Missing { field: field.clone(), remedy })?;
        unknown.extend(fields.rest());
        if let Some(first) = ranges.first()
            && !same_family(first.net, range.net.addr())
        {
            let problem = "mixed address families in one set: use a set for each";
            return Err(Error::invalid(path, range.net.to_string(), problem));
        }
        overlaps(&field, &range, &ranges.iter().collect::<Vec<_>>(), rules)?;
        ranges.push(range);
    }
    Ok(ranges)
}

/// Checks that a range does not overlap others.
///
/// # Errors
/// If it does.
pub fn overlaps(field: &str, range: &Range, others: &[&Range], rules: Rules) -> Result<(), Error> {
    let Some(usable) = range.usable(rules) else { return Ok(()) };
    let other = others.iter().find_map(|other| other.usable(rules).filter(|o| o.overlaps(usable)));
    match other {
        None => Ok(()),
        Some(other) => {
            let problem = format!("overlaps with {other}: change one of them");
            Err(Error::invalid(field, usable.to_string(), problem))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Fields, Range, Rules, Value, set};
    use serde_json::json;

    fn one(value: Value) -> Result<Range, String> {
        let mut fields = Fields::of("ipam", value).unwrap();
        super::range(&mut fields, None, Rules::default(), &mut Vec::new())
            .map(|range| range.unwrap())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn a_subnet_and_its_bounds() {
        let range = one(json!({"subnet": "10.1.2.0/24", "rangeStart": "10.1.2.9"})).unwrap();
        assert_eq!((range.net.to_string().as_str(), range.last), ("10.1.2.0/24", None));
        assert_eq!(range.first, Some("10.1.2.9".parse().unwrap()));
        for gateway in ["fd00::9", "fe80::1", "FE80:0::1"] {
            let range = one(json!({"subnet": "fd00::/64", "gateway": gateway})).unwrap();
            assert_eq!(range.gateway, gateway.parse().ok());
        }
        let value = json!({"subnet": "10.1.2.0/24", "exclude": ["10.1.2.9", "x", "fd00::/64"]});
        let range = one(value).unwrap();
        assert_eq!(range.exclude, ["10.1.2.9/32".parse().unwrap()]);
        assert!(one(json!({"subnet": "10.1.2.0/24", "exclude": 7})).is_ok());
        for (row, value, expected) in [
            ("17", json!({"subnet": "10.1.2.5/24"}), "has host bits set: write 10.1.2.0/24"),
            ("16", json!({"subnet": "10.1.2.0/32"}), "too small to allocate from"),
            (
                "19",
                json!({"subnet": "10.1.2.0/24", "rangeStart": "10.1.2.9", "rangeEnd": "10.1.2.8"}),
                "the end is before the start 10.1.2.9",
            ),
            ("20", json!({"subnet": "10.1.2.0/24", "gateway": "10.9.9.9"}), "not in 10.1.2.0/24"),
            ("20", json!({"subnet": "10.1.2.0/24", "gateway": "fe80::1"}), "not in 10.1.2.0/24"),
        ] {
            let text = one(value).unwrap_err();
            assert!(text.contains(expected), "{row}: {text}");
        }
    }

    #[test]
    fn a_gateway_of_the_other_family_is_ignored_if_any_is_allowed() {
        let rules = Rules { off_subnet_gateway: true, ..Rules::default() };
        let value = json!({"subnet": "10.1.2.0/24", "gateway": "fd00::1"});
        let mut remarks = Vec::new();
        let mut fields = Fields::of("ipam", value).unwrap();
        let range = super::range(&mut fields, None, rules, &mut remarks).unwrap().unwrap();
        assert_eq!(range.gateway, None);
        assert_eq!(
            remarks[0].to_string(),
            "ipam.gateway=fd00::1 is of another family than 10.1.2.0/24, and ignored"
        );
    }

    #[test]
    fn ranges_of_a_set_are_of_one_family_and_do_not_overlap() {
        let read = |value: Value| {
            set("r", value, Rules::default(), &mut Vec::new(), &mut Vec::new())
                .map(|ranges| ranges.len())
                .map_err(|error| error.to_string())
        };
        let half = |start: &str, end: &str| json!({"subnet": "10.0.0.0/24", "rangeStart": start, "rangeEnd": end});
        let halves = json!([half("10.0.0.10", "10.0.0.20"), half("10.0.0.21", "10.0.0.30")]);
        assert_eq!(read(halves), Ok(2), "two parts of one subnet");
        for (value, expected) in [
            (json!([half("10.0.0.10", "10.0.0.20"), half("10.0.0.20", "10.0.0.30")]), {
                "r[1].subnet \"10.0.0.20 to 10.0.0.30\": overlaps with 10.0.0.10 to 10.0.0.20"
            }),
            (json!([{"subnet": "10.0.0.0/8"}, {"subnet": "fd00::/64"}]), "mixed address families"),
            (json!([{"rangeStart": "10.0.0.1"}]), "r[0].subnet is missing"),
            (json!([]), "write 1 to 16 ranges"),
            (json!({}), "r must be a list of objects"),
        ] {
            let text = read(value).unwrap_err();
            assert!(text.contains(expected), "{text}");
        }
    }
}
