//! Addresses that the configuration already uses for something else, such as routers. They are excluded from the
//! configured ranges and pools.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;
use serde_json::Value;

use super::address::parse_ip;
use super::error::{Error, cut};
use super::fields::Fields;
use super::range::{MAX_EXCLUDES, Range, Rules, first_host, is_link_local, meet, same_family};
use super::remark::Remark;
use super::result_fields::MAX_ROUTES;
use super::slots::{Origin, Slot, Slots};
use crate::cni::result::Ip;

/// An address that pods must not get.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ReservedAddress {
    ip: IpAddr,
    /// The key that names it.
    field: String,
    /// Whether it is a router's. A pod cannot even request it.
    router: bool,
}

/// Collects reserved addresses while the configuration is read.
#[derive(Clone, Debug, Default)]
pub(super) struct Reserved {
    /// `gateway` of the section, for ranges without their own.
    gateway: Option<IpAddr>,
    /// `GATEWAY` of `CNI_ARGS`. Each replaces the gateway of the range that contains it.
    by_args: Vec<IpAddr>,
    /// `exclude` of the section, for all ranges.
    exclude: Vec<IpNet>,
    /// The key with which the bridge plugin assigns the first address of a range without gateway to the bridge.
    bridge: Option<&'static str>,
    known: Vec<ReservedAddress>,
}

impl Reserved {
    /// Starts with the gateways. `top` is the main plugin's configuration.
    pub(super) fn new(gateway: Option<IpAddr>, by_args: Vec<IpAddr>, top: &Fields) -> Reserved {
        let is_set = |key: &&str| top.get(key) == Some(&Value::Bool(true));
        let mut reserved = Reserved {
            gateway,
            by_args,
            bridge: ["isGateway", "isDefaultGateway"].into_iter().find(is_set),
            ..Reserved::default()
        };
        reserved.add("ipam.gateway", gateway, true);
        reserved
    }

    fn add(&mut self, field: impl Into<String>, ip: Option<IpAddr>, router: bool) {
        let field = field.into();
        self.known.extend(ip.map(|ip| ReservedAddress { ip, field, router }));
    }

    /// Adds the next hops of routes, even if their key is misspelled: with `gateway` instead of `gw` there is still a
    /// router.
    pub(super) fn routes(&mut self, field: &str, value: Option<&Value>) {
        let routes = value.and_then(Value::as_array).into_iter().flatten().take(MAX_ROUTES);
        for (position, route) in routes.enumerate() {
            for (key, hop) in route.as_object().into_iter().flatten() {
                let is_hop = !["dst", "src"].iter().any(|other| key.eq_ignore_ascii_case(other));
                let hop = hop.as_str().filter(|_| is_hop).and_then(parse_ip);
                self.add(format!("{field}[{position}].{}", cut(key)), hop, true);
            }
        }
    }

    /// Adds the next hops of routes in a place where they have no effect, and warns of that.
    pub(super) fn stray_routes(&mut self, place: &mut Fields, remarks: &mut Vec<Remark>) {
        let Some(routes) = place.take("routes") else { return };
        self.routes(&place.name("routes"), Some(&routes));
        let text = "has no effect: move the routes into ipam";
        remarks.push(Remark::warning(place.name("routes"), text));
    }

    /// Adds static addresses and their gateways.
    pub(super) fn fixed(&mut self, fixed: &[Ip]) {
        for (position, ip) in fixed.iter().enumerate() {
            self.add(format!("ipam.addresses[{position}].address"), Some(ip.address.addr()), false);
            self.add(format!("ipam.addresses[{position}].gateway"), ip.gateway, true);
        }
    }

    /// Adds `exclude` of the section. Invalid ones are errors if there is a `range`, as in whereabouts. host-local
    /// does not have this key, so there they are remarks.
    pub(super) fn exclude(&mut self, texts: &[String], refuse: bool, slots: &mut Slots) {
        for text in texts {
            match super::whereabouts::exclusion("ipam.exclude", text) {
                Ok(net) => self.exclude.push(net),
                Err(error) if refuse => slots.errors.push(error),
                Err(error) => slots.remarks.push(error.into_remark()),
            }
        }
    }

    /// Sets the gateway of each range, and excludes reserved addresses from it.
    pub(super) fn settle(&self, slots: &mut Slots, requested: &[IpAddr], ipam: &Fields) {
        let rules = slots.context.rules;
        let Slots { slots, remarks, errors, .. } = slots;
        slots.sort_by_key(|slot| slot.origin);
        for slot in &mut *slots {
            let origin = slot.origin;
            for range in slot.ranges_mut() {
                self.settle_gateway(range, origin, rules, remarks);
                self.keep_out(range, rules, requested, (remarks, errors));
            }
        }
        two_spellings(slots, remarks);
        let pools = slots.iter().any(|slot| slot.origin == Origin::Pools);
        let ranges: Vec<&Range> = slots.iter().flat_map(Slot::ranges).collect();
        // A range with an error is missing here, and pools are not known here.
        if errors.is_empty() && !pools {
            self.unused(&ranges, ipam, remarks);
        }
    }

    fn settle_gateway(
        &self,
        range: &mut Range,
        origin: Origin,
        rules: Rules,
        remarks: &mut Vec<Remark>,
    ) {
        let (net, first) = (range.net, first_host(range.net));
        // In a host-local network the router has the first address unless there is a `gateway`. It may have it even
        // then, if that `gateway` is a link-local address, or one that host-local ignores.
        let mut first_is_taken = false;
        match (range.gateway, self.gateway) {
            (Some(own), _) => first_is_taken = origin.is_hostlocal() && is_link_local(own),
            (None, Some(gateway)) if origin.is_hostlocal() && net.contains(&gateway) => {
                range.gateway = Some(gateway);
                first_is_taken = true;
            }
            (None, _) if origin.is_hostlocal() => range.gateway = first,
            (None, Some(gateway)) if same_family(net, gateway) => range.gateway = Some(gateway),
            (None, Some(gateway)) => {
                let text = format!("is of another family than {net}, and ignored for it");
                remarks.push(Remark::note("ipam.gateway", text).of(gateway));
            }
            (None, None) => first_is_taken = self.bridge.is_some(),
        }
        let given = |ip: &IpAddr| range.usable(rules).is_some_and(|usable| usable.contains(*ip));
        let first = first.filter(|first| first_is_taken && range.gateway != Some(*first));
        if let Some(first) = first.filter(given) {
            range.exclude.push(first.into());
        }
        if let Some(requested) = self.by_args.iter().find(|gateway| net.contains(*gateway)) {
            let configured = range.gateway.replace(*requested).filter(|ip| net.contains(ip));
            range.exclude.extend(configured.filter(|ip| ip != requested).map(IpNet::from));
        }
    }

    fn keep_out(
        &self,
        range: &mut Range,
        rules: Rules,
        requested: &[IpAddr],
        (remarks, errors): (&mut Vec<Remark>, &mut Vec<Error>),
    ) {
        let net = range.net;
        range.exclude.extend(self.exclude.iter().filter(|out| meet(net, **out)));
        let Some(usable) = range.usable(rules) else { return };
        for ReservedAddress { ip, field, router } in &self.known {
            let is_out = range.exclude.iter().any(|out| out.contains(ip));
            if is_out || range.gateway == Some(*ip) || !usable.contains(*ip) {
                continue;
            }
            if requested.contains(ip) {
                if *router {
                    let problem =
                        format!("by {field} it belongs to a router: request another address");
                    errors.push(Error::invalid("requested address", ip.to_string(), problem));
                }
                continue;
            }
            range.exclude.push((*ip).into());
            let text = format!("is not assigned to pods from {net}");
            remarks.push(Remark::note(field, text).of(ip));
        }
        if range.exclude.len() > MAX_EXCLUDES {
            range.exclude = IpNet::aggregate(&range.exclude);
        }
        if range.exclude.len() > MAX_EXCLUDES {
            let field = format!("exclusions and next hops of {net}");
            let count = range.exclude.len();
            errors.push(Error::TooMany { field, count, limit: MAX_EXCLUDES });
        }
    }

    /// Whether the bridge plugin assigns the first address of a network without gateway to the bridge.
    pub(super) fn has_bridge(&self) -> bool {
        self.bridge.is_some()
    }

    /// What the pod must not get from a pool, apart from the `routers` of the request. The cluster keeps those back itself,
    /// unless an operator has said that a pod is the router. A static address that is also requested is meant for the pod.
    pub(super) fn for_pools(
        &self,
        routers: &BTreeSet<IpAddr>,
        requested: &[IpAddr],
    ) -> Result<Vec<IpNet>, Error> {
        let is_kept = |it: &&ReservedAddress| {
            !routers.contains(&it.ip) && (it.router || !requested.contains(&it.ip))
        };
        let known = self.known.iter().filter(is_kept).map(|it| IpNet::from(it.ip));
        let all = IpNet::aggregate(&known.chain(self.exclude.iter().copied()).collect());
        if all.len() > MAX_EXCLUDES {
            let field = "exclusions and static addresses".to_owned();
            return Err(Error::TooMany { field, count: all.len(), limit: MAX_EXCLUDES });
        }
        Ok(all)
    }

    /// Reports a gateway and exclusions that match no range. Those of the flat file are for all networks.
    fn unused(&self, ranges: &[&Range], ipam: &Fields, remarks: &mut Vec<Remark>) {
        let remark = |key: &str, text: &str| match ranges.is_empty() || ipam.is_default(key) {
            true => Remark::warning(ipam.name(key), text),
            false => Remark::ineffective(ipam.name(key), text),
        };
        if let Some(gateway) = self.gateway
            && self.by_args.is_empty()
            && !ranges.iter().any(|range| range.gateway == Some(gateway))
        {
            let text = "is the gateway of no range: set it in the range that it belongs to";
            let is_needed = ranges.iter().any(|range| range.gateway.is_none());
            let remark = if is_needed {
                remark("gateway", text)
            } else {
                Remark::warning("ipam.gateway", text)
            };
            remarks.push(remark.of(gateway));
        }
        let nets: Vec<String> = ranges.iter().map(|range| range.net.to_string()).collect();
        let text = match nets.as_slice() {
            [] => "has no effect without a range".to_owned(),
            nets => format!("has no addresses in common with {}", nets.join(", ")),
        };
        let outside = |out: &&IpNet| !ranges.iter().any(|range| meet(range.net, **out));
        for out in self.exclude.iter().filter(outside) {
            remarks.push(remark("exclude", &text).of(out));
        }
    }
}

/// Warns of networks with ranges in both notations. The other plugins read only one of them and assign one address;
/// here the pod gets two.
fn two_spellings(slots: &[Slot], remarks: &mut Vec<Remark>) {
    let is_v4 = |slot: &Slot| slot.ranges().next().map(|range| range.net.addr().is_ipv4());
    let of = |origin| slots.iter().filter(move |slot| slot.origin == origin);
    for slot in of(Origin::Subnet).chain(of(Origin::Sets)) {
        if let Some(other) = of(Origin::Whereabouts).find(|other| is_v4(other) == is_v4(slot)) {
            let text =
                format!("adds a second address to that of {}: remove one of them", other.field);
            remarks.push(Remark::warning(&slot.field, text));
        }
    }
}
