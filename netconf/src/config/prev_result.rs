//! Addresses in `prevResult`: the result of the ADD, which the runtime sends with CHECK and DEL.

use std::net::IpAddr;

use quorate_proto::limits::MAX_SLOTS;
use serde_json::Value;

use super::address;
use super::error::Error;
use super::fields::{Fields, objects};

/// Addresses that are read for a CHECK. Other plugins of the chain may have added some.
const MAX_OF_CHECK: usize = 256;

/// The addresses that a CHECK compares with what is recorded.
///
/// # Errors
/// If `prevResult` is missing, or an address in it is invalid.
pub fn for_check(top: &mut Fields) -> Result<Vec<IpAddr>, Error> {
    let remedy = "the runtime must give CHECK the result of ADD";
    let value = top.take("prevResult");
    let value = value.ok_or(Error::Missing { field: "prevResult".to_owned(), remedy })?;
    let mut result = Fields::of("prevResult", value)?;
    let list = result.list("ips", MAX_OF_CHECK)?;
    objects("prevResult.ips", list)?
        .into_iter()
        .map(|mut fields| {
            let field = fields.name("address");
            let text = match fields.take("address") {
                Some(Value::String(text)) => text,
                _ => String::new(),
            };
            address::cidr(&field, &text).map(|net| net.addr())
        })
        .collect()
}

/// The first 16 addresses for a DEL, without prefix length. Invalid ones are skipped, because a DEL must not fail
/// because of them. All versions of the result are understood.
pub fn for_del(top: &mut Fields) -> Vec<String> {
    let Some(Value::Object(mut result)) = top.take("prevResult") else { return Vec::new() };
    let by_family = ["ip4", "ip6"].map(|key| (result.remove(key), "ip"));
    let listed = match result.remove("ips") {
        Some(Value::Array(list)) => list,
        _ => Vec::new(),
    };
    let listed = listed.into_iter().map(|element| (Some(element), "address"));
    let mut found: Vec<String> = Vec::new();
    for (part, key) in by_family.into_iter().chain(listed) {
        let text = part.as_ref().and_then(|part| part.get(key)).and_then(Value::as_str);
        let Some(ip) = text.and_then(address::parse_ip_of) else { continue };
        let ip = ip.to_string();
        if found.len() < MAX_SLOTS && !found.contains(&ip) {
            found.push(ip);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::{Fields, for_del};
    use serde_json::json;

    #[test]
    fn a_del_skips_invalid_addresses() {
        let previous = |result: serde_json::Value| {
            for_del(&mut Fields::of("", json!({"prevResult": result})).unwrap())
        };
        assert!(for_del(&mut Fields::default()).is_empty());
        for nonsense in [json!(null), json!(7), json!("x"), json!([]), json!({"ips": {}})] {
            assert!(previous(nonsense.clone()).is_empty(), "{nonsense}");
        }
        let ips = json!([7, {}, {"address": 7}, {"address": "x/y"}, {"address": "10.0.0.5/24"},
            {"address": "10.0.0.5/25"}, {"address": "fd00:0::5/64"}]);
        assert_eq!(previous(json!({"ips": ips, "ip4": 5})), ["10.0.0.5", "fd00::5"]);
        let many: Vec<_> = (0..40).map(|n| json!({"address": format!("10.0.0.{n}/24")})).collect();
        assert_eq!(previous(json!({"ips": many})).len(), 16);
    }
}
