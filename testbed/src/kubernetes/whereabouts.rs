//! A model of whereabouts 0.9: its plugin and its reconciler. It shares no code with `quoratectl`.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use anyhow::{Result, ensure};
use ipnet::IpNet;
use serde_json::{Value, json};

use super::api::{Api, Kind, items, text};

/// The interface of every pod that the model sees.
pub const INTERFACE: &str = "net1";
/// The annotation with a pod's addresses.
pub const NETWORK_STATUS: &str = "k8s.v1.cni.cncf.io/network-status";

/// Addresses whose entries whereabouts dropped while a pod still had them, with that pod. The model does not give
/// them again, so that each duplicate in a rehearsal is a fault of the move.
pub type Dropped = BTreeMap<IpAddr, String>;

/// A range of an `ipam` section.
pub struct Range {
    /// Its network.
    pub net: IpNet,
    exclude: Vec<IpNet>,
}

/// The ranges of an `ipam` section.
pub fn ranges(ipam: &Value) -> Result<Vec<Range>> {
    let all = [ipam].into_iter().chain(items(&ipam["ipRanges"]));
    let range = |range: &Value| {
        let exclude = items(&range["exclude"]).iter().map(|net| text(net).parse());
        Ok(Range {
            net: text(&range["range"]).parse()?,
            exclude: exclude.collect::<Result<_, _>>()?,
        })
    };
    all.filter(|range| range["range"].is_string()).map(range).collect()
}

fn number(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

fn address_at(net: IpNet, offset: i64) -> Result<IpAddr> {
    let bits = number(net.addr()) + u128::try_from(offset)?;
    let address = match net {
        IpNet::V4(_) => Ipv4Addr::from_bits(bits.try_into()?).into(),
        IpNet::V6(_) => Ipv6Addr::from_bits(bits).into(),
    };
    ensure!(address < net.broadcast(), "whereabouts has no free address in {net}");
    Ok(address)
}

/// The key of a range's pool, or of an address's reservation.
fn key(of: impl ToString) -> String {
    let name = of.to_string().replace([':', '/'], "-");
    format!("kube-system/{name}{}", if name.ends_with('-') { "0" } else { "" })
}

/// The entries of a pool. whereabouts ignores those whose offset is not an `i64`.
fn entries(api: &Api, net: IpNet) -> impl Iterator<Item = (i64, &Value)> {
    let all = api.get(Kind::Pool, &key(net))["spec"]["allocations"].as_object();
    all.into_iter().flatten().filter_map(|(offset, entry)| Some((offset.parse().ok()?, entry)))
}

fn find(api: &Api, net: IpNet, field: &str, value: &str) -> Option<i64> {
    let fits = |entry: &Value| entry[field] == value && entry["ifname"] == INTERFACE;
    entries(api, net).find(|(_, entry)| fits(entry)).map(|(offset, _)| offset)
}

fn set(api: &mut Api, net: IpNet, offset: i64, entry: &Value) -> Result<()> {
    api.patch(Kind::Pool, &key(net), &json!({"spec": {"allocations": {offset.to_string(): entry}}}))
}

/// Writes the entry and the reservation of an address.
pub fn record(api: &mut Api, net: IpNet, offset: i64, pod: &str, id: &str) -> Result<IpNet> {
    if api.get(Kind::Pool, &key(net)).is_null() {
        api.create(Kind::Pool, &key(net), &json!({"spec": {"range": net}}))?;
    }
    let address = address_at(net, offset)?;
    if reserved_for(api, address) != Some(pod) {
        let reservation = json!({"spec": {"podref": pod, "ifname": INTERFACE}});
        api.create(Kind::Reservation, &key(address), &reservation)?;
    }
    set(api, net, offset, &json!({"id": id, "podref": pod, "ifname": INTERFACE}))?;
    Ok(IpNet::new(address, net.prefix_len())?)
}

fn reserved_for(api: &Api, address: IpAddr) -> Option<&str> {
    api.get(Kind::Reservation, &key(address))["spec"]["podref"].as_str()
}

/// An ADD. A pod whose name has an entry gets that address, even if it is excluded.
pub fn add(
    api: &mut Api,
    dropped: &Dropped,
    ipam: &Value,
    pod: &str,
    id: &str,
) -> Result<Vec<IpNet>> {
    let give = |range: &Range| {
        let known = find(api, range.net, "podref", pod);
        let offset = known.map_or_else(|| lowest_free(api, dropped, range, pod), Ok)?;
        record(api, range.net, offset, pod, id)
    };
    ranges(ipam)?.iter().map(give).collect()
}

fn lowest_free(api: &Api, dropped: &Dropped, range: &Range, pod: &str) -> Result<i64> {
    let taken = &api.get(Kind::Pool, &key(range.net))["spec"]["allocations"];
    let mut offset = 0_i64;
    loop {
        ensure!(offset < i64::MAX, "whereabouts cannot count further in {}", range.net);
        offset += 1;
        if !taken[offset.to_string()].is_null() {
            continue;
        }
        let address = address_at(range.net, offset)?;
        if let Some(excluded) = range.exclude.iter().find(|net| net.contains(&address)) {
            offset = (number(excluded.broadcast()) - number(range.net.addr())).try_into()?;
        } else if !dropped.contains_key(&address)
            && reserved_for(api, address).is_none_or(|owner| owner == pod)
        {
            return Ok(offset);
        }
    }
}

/// A DEL. It ends at the first range that does not know the container.
pub fn delete(api: &mut Api, ipam: &Value, id: &str) -> Result<()> {
    for Range { net, .. } in ranges(ipam)? {
        let Some(offset) = find(api, net, "id", id) else { break };
        set(api, net, offset, &Value::Null)?;
        api.delete(Kind::Reservation, &key(address_at(net, offset)?));
    }
    Ok(())
}

/// An entry of a pool.
pub struct Entry {
    net: IpNet,
    offset: i64,
    /// The address at its offset.
    pub address: IpAddr,
    /// Its owner, as `NAMESPACE/NAME`.
    pub pod: String,
}

/// The entries of all pools.
pub fn all_entries(api: &Api) -> Result<Vec<Entry>> {
    let mut all = Vec::new();
    for pool in api.all(Kind::Pool).values() {
        let net = text(&pool["spec"]["range"]).parse()?;
        for (offset, entry) in entries(api, net) {
            let pod = text(&entry["podref"]).to_owned();
            all.push(Entry { net, offset, address: address_at(net, offset)?, pod });
        }
    }
    Ok(all)
}

/// A run of the reconciler. It keeps what starting pods have, and what running pods show in their network status,
/// unless they are terminating.
pub fn reconcile(api: &mut Api, dropped: &mut Dropped) -> Result<()> {
    let mut is_stale = |name: &str, address: IpAddr| {
        let pod = api.get(Kind::Pod, name);
        let status = text(&pod["metadata"]["annotations"][NETWORK_STATUS]);
        let has_it = status.contains(&format!("\"{address}\""));
        if has_it && pod["metadata"]["deletionTimestamp"].is_string() {
            dropped.insert(address, name.to_owned());
            return true;
        }
        !has_it && pod["status"]["phase"] != "Pending"
    };
    let mut entries = all_entries(api)?;
    entries.retain(|entry| !entry.pod.is_empty() && is_stale(&entry.pod, entry.address));
    let mut reservations = Vec::new();
    for (key, reservation) in api.all(Kind::Reservation) {
        let address = text(&reservation["metadata"]["name"]).replace('-', ":").parse()?;
        if is_stale(text(&reservation["spec"]["podref"]), address) {
            reservations.push(key.clone());
        }
    }
    reservations.iter().for_each(|key| api.delete(Kind::Reservation, key));
    entries.iter().try_for_each(|entry| set(api, entry.net, entry.offset, &Value::Null))
}
