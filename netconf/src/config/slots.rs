//! Turns the configured ranges and pools into the slots of a request. Their order is that of the addresses in the
//! result.

use std::net::IpAddr;

use ipnet::IpNet;
use quorate_proto::limits::{MAX_NAME_BYTES, MAX_SLOTS};
use quorate_proto::space::own_space;
use quorate_proto::v1;
use serde_json::Value;

use super::address::{parse_cidr, parse_ip};
use super::error::{Error, Unknown};
use super::fields::{Fields, objects};
use super::range::{Range, Rules};
use super::remark::Remark;
use super::{hostlocal, whereabouts};

/// Settings that apply to all slots.
#[derive(Clone, Debug, Default)]
pub(super) struct Context {
    pub(super) rules: Rules,
    /// Set if `enable_overlapping_ranges` is false. Each range then has its own address space, whose name consists of
    /// this one and its network.
    pub(super) own_space: Option<String>,
}

/// The key that a slot comes from. Slots are sorted by it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    /// `runtimeConfig.ipRanges`, in host-local's notation.
    Runtime,
    /// `subnet` of host-local.
    Subnet,
    /// `range` and `ipRanges` of whereabouts.
    Whereabouts,
    /// `ranges` of host-local.
    Sets,
    /// `pools`.
    Pools,
}

impl Origin {
    pub(super) fn is_hostlocal(self) -> bool {
        matches!(self, Origin::Runtime | Origin::Subnet | Origin::Sets)
    }
}

/// The source of one address: the first choice with a free one.
#[derive(Clone, Debug)]
pub(super) struct Slot {
    pub(super) origin: Origin,
    /// Full name of the key.
    pub(super) field: String,
    pub(super) choices: Vec<Choice>,
    space: String,
}

#[derive(Clone, Debug)]
pub(super) enum Choice {
    Pool(String),
    Range(Range),
}

impl Slot {
    pub(super) fn ranges(&self) -> impl Iterator<Item = &Range> {
        self.choices.iter().filter_map(|choice| match choice {
            Choice::Pool(_) => None,
            Choice::Range(range) => Some(range),
        })
    }

    pub(super) fn ranges_mut(&mut self) -> impl Iterator<Item = &mut Range> {
        self.choices.iter_mut().filter_map(|choice| match choice {
            Choice::Pool(_) => None,
            Choice::Range(range) => Some(range),
        })
    }

    /// Whether it has the bounds, the gateway and the exclusions that another range sets.
    fn keeps_to(&self, other: &Range) -> bool {
        self.ranges().all(|own| {
            let pairs =
                [(own.first, other.first), (own.last, other.last), (own.gateway, other.gateway)];
            pairs.iter().all(|(own, other)| other.is_none() || own == other)
                && other.exclude.iter().all(|net| own.exclude.contains(net))
        })
    }

    /// As a protobuf message.
    pub(super) fn to_wire(&self, rules: Rules) -> v1::Slot {
        let choice = |choice: &Choice| match choice {
            Choice::Pool(name) => {
                v1::PoolChoice { choice: Some(v1::pool_choice::Choice::Pool(name.clone())) }
            }
            Choice::Range(range) => range.to_choice(rules),
        };
        v1::Slot { choices: self.choices.iter().map(choice).collect(), space: self.space.clone() }
    }
}

/// Collects slots, remarks and errors, so that all errors can be shown at once.
#[derive(Debug, Default)]
pub(super) struct Slots {
    pub(super) context: Context,
    pub(super) slots: Vec<Slot>,
    pub(super) remarks: Vec<Remark>,
    /// Unknown keys in ranges. In strict mode they are errors.
    pub(super) unknown: Vec<Unknown>,
    pub(super) errors: Vec<Error>,
}

impl Slots {
    /// The value, or its default and one more error.
    pub(super) fn keep<T: Default>(&mut self, value: Result<T, Error>) -> T {
        value.unwrap_or_else(|error| {
            self.errors.push(error);
            T::default()
        })
    }

    /// Reads `range` and its bounds, then `ipRanges`, whose elements have the same keys.
    pub(super) fn whereabouts(&mut self, ipam: &mut Fields) {
        let rules = self.context.rules;
        let range = whereabouts::range(ipam, rules, &mut self.remarks);
        if let Some(range) = self.keep(range) {
            self.push_own(ipam.name("range"), range);
        }
        let list = ipam.list("ipRanges", MAX_SLOTS);
        let list = list.and_then(|list| objects(&ipam.name("ipRanges"), list));
        for mut fields in self.keep(list) {
            let field = fields.name("range");
            let remedy = "write a CIDR such as 10.0.0.0/24";
            let missing = Error::Missing { field: field.clone(), remedy };
            let range = whereabouts::range(&mut fields, rules, &mut self.remarks)
                .and_then(|range| range.ok_or(missing));
            match range {
                Ok(range) => {
                    self.unknown.extend(fields.rest());
                    self.push_own(field, range);
                }
                Err(error) => self.errors.push(error),
            }
        }
    }

    fn push_own(&mut self, field: String, range: Range) {
        if let Some(first) = self.named_before(range.net, &[Origin::Runtime]) {
            let remark = again(field, first, first.keeps_to(&range));
            return self.remarks.push(remark.of(range.net));
        }
        let own = self.context.own_space.as_ref();
        let space = own.map(|base| own_space(base, range.net)).unwrap_or_default();
        let choices = vec![Choice::Range(range)];
        self.slots.push(Slot { origin: Origin::Whereabouts, field, choices, space });
    }

    /// The slot that already has an overlapping range in the other plugin's notation. Each plugin reads only its own
    /// notation, so a network with both got only one address from them.
    fn named_before(&self, net: IpNet, origins: &[Origin]) -> Option<&Slot> {
        self.slots.iter().find(|slot| {
            let meets = |range: &Range| range.net.contains(&net) || net.contains(&range.net);
            origins.contains(&slot.origin) && slot.ranges().any(meets)
        })
    }

    /// Reads host-local's old notation, in which the section itself is a range and `gateway` belongs to it. Returns
    /// the gateway for other ranges.
    pub(super) fn subnet(&mut self, ipam: &mut Fields, gateway: Option<IpAddr>) -> Option<IpAddr> {
        let field = ipam.name("subnet");
        let net = ipam.get("subnet").and_then(Value::as_str).and_then(parse_cidr);
        let first = net.and_then(|net| self.named_before(net.trunc(), &[Origin::Whereabouts]));
        if let Some(first) = first.cloned() {
            for key in ["subnet", "rangeStart", "rangeEnd"] {
                let Some(value) = ipam.take(key) else { continue };
                let bound = value.as_str().and_then(parse_ip);
                let is_same = |range: &Range| match key {
                    "rangeStart" => range.first == bound,
                    "rangeEnd" => range.last == bound,
                    _ => true,
                };
                let is_harmless = first.ranges().all(is_same);
                self.remarks.push(again(ipam.name(key), &first, is_harmless).of(value));
            }
            return gateway;
        }
        let range = hostlocal::range(ipam, gateway, self.context.rules, &mut self.remarks);
        let Some(range) = self.keep(range) else { return gateway };
        self.push_set(Origin::Subnet, field, vec![range]);
        None
    }

    /// Reads host-local's sets of ranges. They must not overlap.
    pub(super) fn sets(&mut self, fields: &mut Fields, key: &str, origin: Origin) {
        let path = fields.name(key);
        let sets = fields.list(key, MAX_SLOTS);
        for (position, set) in self.keep(sets).into_iter().enumerate() {
            let path = format!("{path}[{position}]");
            let Slots { context, remarks, unknown, .. } = self;
            match hostlocal::set(&path, set, context.rules, remarks, unknown) {
                Ok(ranges) => self.push_set(origin, path, ranges),
                Err(error) => self.errors.push(error),
            }
        }
    }

    fn push_set(&mut self, origin: Origin, field: String, ranges: Vec<Range>) {
        let mut nets = ranges.iter().map(|range| range.net);
        if let Some((net, first)) =
            nets.find_map(|net| Some((net, self.named_before(net, &[Origin::Whereabouts])?)))
        {
            let remark = again(field, first, ranges.iter().all(|range| first.keeps_to(range)));
            return self.remarks.push(remark.of(net));
        }
        let others = self.slots.iter().filter(|slot| slot.origin.is_hostlocal());
        let others: Vec<&Range> = others.flat_map(Slot::ranges).collect();
        let rules = self.context.rules;
        let overlapping = ranges
            .iter()
            .filter_map(|range| hostlocal::overlaps(&field, range, &others, rules).err());
        self.errors.extend(overlapping);
        if self.context.own_space.is_some() {
            let text = "does not affect ranges in host-local's notation";
            self.remarks.push(Remark::warning("ipam.enable_overlapping_ranges", text).of(false));
        }
        let choices = ranges.into_iter().map(Choice::Range).collect();
        self.slots.push(Slot { origin, field, choices, space: String::new() });
    }

    /// Reads `pools`. Each element is a pool's name, or a list of names that are tried in order.
    pub(super) fn pools(&mut self, ipam: &mut Fields) {
        let path = ipam.name("pools");
        let list = ipam.list("pools", MAX_SLOTS);
        for (position, value) in self.keep(list).into_iter().enumerate() {
            let field = format!("{path}[{position}]");
            match pool_names(&field, value) {
                Ok(choices) => {
                    let (origin, space) = (Origin::Pools, String::new());
                    self.slots.push(Slot { origin, field, choices, space });
                }
                Err(error) => self.errors.push(error),
            }
        }
    }
}

/// The remark about a range that is dropped. That is harmless if `first` keeps back all that it does.
fn again(field: String, first: &Slot, is_harmless: bool) -> Remark {
    let text = format!("has no effect, because {} already names this range", first.field);
    if is_harmless { Remark::warning(field, text) } else { Remark::ineffective(field, text) }
}

pub(super) fn pool_names(field: &str, value: Value) -> Result<Vec<Choice>, Error> {
    let names = match value {
        Value::String(name) => vec![Value::String(name)],
        Value::Array(names) if (1..=MAX_SLOTS).contains(&names.len()) => names,
        other => return Err(Error::of_type(field, "a pool's name or a list of names", &other)),
    };
    let choice = |name: Value| match name {
        Value::String(name) if !name.is_empty() => {
            let blank = |c: char| c.is_whitespace() || c.is_control();
            if name.len() > MAX_NAME_BYTES || name.contains(blank) {
                let problem = format!(
                    "not a valid pool name: use at most {MAX_NAME_BYTES} bytes without spaces"
                );
                return Err(Error::invalid(field, name, problem));
            }
            Ok(Choice::Pool(name))
        }
        other => Err(Error::of_type(field, "a pool's name", &other)),
    };
    names.into_iter().map(choice).collect()
}
