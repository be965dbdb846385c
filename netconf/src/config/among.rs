//! The set of addresses that a pod names: `args.cni.among` (docs/operate/identities.md#choose-the-address).
//!
//! It only narrows the ranges of the network, so it opens nothing that `ips` does not.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use quorate_proto::identity::number_of;
use quorate_proto::limits::MAX_LIST;
use quorate_proto::v1;
use serde_json::Value;

use super::address::parse_ip;
use super::error::Error;
use super::fields::Fields;

const FIELD: &str = "args.cni.among";

/// First and last address of each part, as written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Among(Vec<(IpAddr, IpAddr)>);

impl Among {
    /// Reads the key of one pod.
    ///
    /// # Errors
    /// If a part is neither an address nor a range, or two parts have an address in common.
    pub(super) fn read(of_pod: &mut Fields) -> Result<Among, Error> {
        let mut parts: Vec<(IpAddr, IpAddr)> = Vec::new();
        if of_pod.get("among").and_then(Value::as_array).is_some_and(Vec::is_empty) {
            return Err(Error::invalid(FIELD, "[]", "is empty: name addresses, or remove the key"));
        }
        for text in of_pod.strings("among", MAX_LIST)? {
            let (first, last) = text.split_once('-').unwrap_or((&text, &text));
            let part = parse_ip(first.trim()).zip(parse_ip(last.trim()));
            let is_range = |(first, last): &(IpAddr, IpAddr)| {
                first.is_ipv4() == last.is_ipv4() && first <= last
            };
            let Some((first, last)) = part.filter(is_range) else {
                let problem = "write an address, or a range with its lowest address first, such as 10.20.0.8-10.20.0.11";
                return Err(Error::invalid(FIELD, text, problem));
            };
            if parts.iter().any(|other| first <= other.1 && other.0 <= last) {
                return Err(Error::invalid(
                    FIELD,
                    text,
                    "overlaps an earlier part: name each address once",
                ));
            }
            parts.push((first, last));
        }
        Ok(Among(parts))
    }

    /// Adds the addresses of a numbered pod to those that it requests: in each family, the one at the position of its number.
    ///
    /// # Errors
    /// If the set is too small for that, or lacks a requested address.
    pub(super) fn request(&self, pod: &str, requested: &mut Vec<IpAddr>) -> Result<(), Error> {
        if let Some(outside) = requested.iter().find(|it| !self.allows(**it)) {
            return Err(Error::invalid(
                "requested address",
                outside.to_string(),
                format!("is not in {FIELD}: add it there"),
            ));
        }
        let Some(position) = number_of(pod) else { return Ok(()) };
        for is_v4 in [true, false] {
            if self.of_family(is_v4).next().is_none()
                || requested.iter().any(|it| it.is_ipv4() == is_v4)
            {
                continue;
            }
            let address = self.of_family(is_v4).flat_map(addresses).nth(position.into());
            requested.push(address.ok_or_else(|| {
                let problem = format!(
                    "has no address for {pod}, which needs {}: add addresses at the end",
                    position + 1
                );
                Error::invalid(FIELD, self.to_string(), problem)
            })?);
        }
        Ok(())
    }

    /// Checks that both ends of each part are in the network.
    ///
    /// # Errors
    /// If one is not. The set would be smaller than it looks.
    pub(super) fn check(&self, is_in_network: impl Fn(IpAddr) -> bool) -> Result<(), Error> {
        let mut ends = self.0.iter().flat_map(|(first, last)| [*first, *last]);
        ends.find(|it| !is_in_network(*it)).map_or(Ok(()), |outside| {
            Err(Error::invalid(FIELD, outside.to_string(), "is in no range of this network"))
        })
    }

    /// Whether the address is in the set, or the set has none of its family.
    pub fn allows(&self, address: IpAddr) -> bool {
        let mut parts = self.of_family(address.is_ipv4()).peekable();
        parts.peek().is_none() || parts.any(|(first, last)| (first..=last).contains(&address))
    }

    pub(super) fn to_wire(&self) -> Vec<v1::Among> {
        let part = |(first, last): &(IpAddr, IpAddr)| v1::Among {
            first: first.to_string(),
            last: last.to_string(),
        };
        self.0.iter().map(part).collect()
    }

    fn of_family(&self, is_v4: bool) -> impl Iterator<Item = (IpAddr, IpAddr)> {
        self.0.iter().copied().filter(move |(first, _)| first.is_ipv4() == is_v4)
    }
}

impl std::fmt::Display for Among {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let part = |(first, last): &(IpAddr, IpAddr)| {
            if first == last { first.to_string() } else { format!("{first}-{last}") }
        };
        f.write_str(&Vec::from_iter(self.0.iter().map(part)).join(", "))
    }
}

fn addresses((first, last): (IpAddr, IpAddr)) -> impl Iterator<Item = IpAddr> {
    let next = |address: &IpAddr| match address {
        IpAddr::V4(it) => it.to_bits().checked_add(1).map(|it| Ipv4Addr::from_bits(it).into()),
        IpAddr::V6(it) => it.to_bits().checked_add(1).map(|it| Ipv6Addr::from_bits(it).into()),
    };
    std::iter::successors(Some(first), next).take_while(move |it| *it <= last)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::cni::Verb;
    use crate::cni::args::Args;
    use crate::config::{Addressing, Network};

    fn requested(pod: &str, of_pod: &Value) -> Result<String, String> {
        let ipam = json!({"ipRanges": [{"range": "10.0.0.0/24"}, {"range": "fd00::/64"}]});
        let config =
            json!({"cniVersion": "1.0.0", "name": "n", "ipam": ipam, "args": {"cni": of_pod}});
        let mut network = Network::parse(Verb::Add, config.to_string().as_bytes()).unwrap();
        let args = Args { pod_name: pod.to_owned(), ..Args::default() };
        let addressing =
            Addressing::parse_for_add(&mut network, &args).map_err(|it| it.to_string())?;
        Ok(addressing.request(args).requested.join(" "))
    }

    #[test]
    fn a_numbered_pod_asks_for_the_address_at_its_position_in_each_family() {
        let set = json!({"among": ["10.0.0.20", "fd00::a - fd00::f", "10.0.0.8-10.0.0.9"]});
        for (pod, expected) in
            [("db-0", "10.0.0.20 fd00::a"), ("db-2", "10.0.0.9 fd00::c"), ("web-x7k2p", "")]
        {
            assert_eq!(requested(pod, &set).as_deref(), Ok(expected));
        }
        let refused = requested("db-3", &set).unwrap_err();
        assert!(refused.contains("10.0.0.20, fd00::a") && refused.contains("needs 4"), "{refused}");
    }

    #[test]
    fn a_set_that_cannot_be_followed_is_refused() {
        for (of_pod, words) in [
            (json!({"among": ["10.0.0.9-10.0.0.8"]}), "write an address"),
            (json!({"among": ["10.0.0.9-fd00::1"]}), "write an address"),
            (json!({"among": ["10.0.0.0/28"]}), "write an address"),
            (json!({"among": ["10.0.0.8-10.0.0.9", "10.0.0.9"]}), "overlaps"),
            (json!({"among": ["10.0.0.8"], "ips": ["10.0.0.9"]}), "is not in"),
            (json!({"among": []}), "is empty"),
            (json!({"among": ["10.0.0.254-10.0.1.3"]}), "no range"),
            (json!({"amoung": ["10.0.0.8"]}), "write it as args.cni.among"),
        ] {
            let refused = requested("web", &of_pod).unwrap_err();
            assert!(refused.contains(words), "{of_pod}: {refused}");
        }
    }
}
