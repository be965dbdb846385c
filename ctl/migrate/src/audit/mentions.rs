//! Sorts whereabouts' records and the pods by the address that they name.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;
use std::net::IpAddr;

use ipnet::IpNet;

use crate::foreign::{Definition, Entry, Interface, Inventory, IpPool, IpReservation, Phase, Pod};

/// Where an address must be unique: in a `network_name`, or only in one of its ranges if all
/// definitions of that range turn `enable_overlapping_ranges` off. Outside all ranges, it is the name of the network.
pub(super) type Scope<'a> = (&'a str, Option<IpNet>);

/// Everything that names one address.
#[derive(Clone, Default)]
pub(super) struct Mentions<'a> {
    pub(super) entries: Vec<(&'a IpPool, &'a Entry)>,
    pub(super) reservation: Option<&'a IpReservation>,
    /// The pods that use it or may use it, by `NAMESPACE/NAME`.
    pub(super) pods: BTreeMap<&'a str, User<'a>>,
    /// One of the pods has it on a network of whereabouts, or on an unknown one.
    pub(super) needs_entry: bool,
}

/// A pod that uses an address.
#[derive(Clone, Copy)]
pub(super) struct User<'a> {
    pub(super) pod: &'a Pod,
    /// It shows the address, and no other scope fits as well.
    pub(super) is_certain: bool,
    /// The network on which it has the address, if the definition of that is unknown.
    pub(super) unknown_network: Option<&'a str>,
    /// Its definition gives only this address.
    pub(super) is_fixed: bool,
}

/// What names each address of a cluster.
#[derive(Default)]
pub(super) struct ByAddress<'a> {
    pub(super) by_address: BTreeMap<(Scope<'a>, IpAddr), Mentions<'a>>,
    /// The pods of each network whose definition is missing.
    pub(super) undefined: BTreeMap<&'a str, BTreeSet<&'a str>>,
    /// The running pods of each network of whereabouts that neither show an address on it nor have a record.
    pub(super) unknown: BTreeMap<&'a str, BTreeSet<&'a str>>,
    /// Whether any definition of a range looks at the reservations.
    overlapping: BTreeMap<(&'a str, IpNet), bool>,
    /// The ranges of all definitions and pools: for each `network_name`, the links of its definitions.
    nets: BTreeMap<IpNet, BTreeMap<&'a str, BTreeSet<&'a str>>>,
    /// Each pod and address that an entry names.
    recorded: BTreeSet<(&'a str, IpAddr)>,
}

impl<'a> ByAddress<'a> {
    pub(super) fn new(inventory: &'a Inventory) -> ByAddress<'a> {
        let mut by_address = ByAddress::default();
        for definition in &inventory.definitions {
            let name = definition.network_name.as_str();
            for range in &definition.ranges {
                *by_address.overlapping.entry((name, range.net)).or_default() |=
                    definition.overlapping;
                let links = by_address.nets.entry(range.net).or_default().entry(name).or_default();
                links.extend(definition.link.as_deref());
            }
        }
        for pool in &inventory.pools {
            by_address.add_pool(inventory, pool);
        }
        for (name, pod) in inventory.pods.iter().filter(|(_, pod)| pod.may_run()) {
            for interface in &pod.interfaces {
                by_address.add_interface(inventory, name, pod, interface);
            }
            by_address.add_silent(inventory, name, pod);
        }
        for reservation in &inventory.reservations {
            let Some(address) = reservation.address else { continue };
            by_address.of((&reservation.network_name, None), address).reservation =
                Some(reservation);
        }
        by_address
    }

    pub(super) fn scope(&self, network_name: &'a str, net: IpNet) -> Scope<'a> {
        let is_alone = self.overlapping.get(&(network_name, net)) == Some(&false);
        (network_name, is_alone.then_some(net))
    }

    /// The number of records whose pods do not show their addresses.
    pub(super) fn believed(&self) -> usize {
        let is_believed = |((_, address), mentions): &(&(Scope<'_>, IpAddr), &Mentions<'_>)| {
            mentions.pods.values().any(|user| !user.pod.has(*address))
        };
        self.by_address.iter().filter(is_believed).count()
    }

    fn of(&mut self, scope: Scope<'a>, address: IpAddr) -> &mut Mentions<'a> {
        self.by_address.entry((scope, address)).or_default()
    }

    fn add_pool(&mut self, inventory: &'a Inventory, pool: &'a IpPool) {
        self.nets.entry(pool.defined_net()).or_default().entry(&pool.network_name).or_default();
        let scope = self.scope(&pool.network_name, pool.defined_net());
        for entry in &pool.entries {
            self.recorded.insert((&entry.pod, entry.address));
            let mentions = self.of(scope, entry.address);
            mentions.entries.push((pool, entry));
            if let Some(pod) = inventory.pods.get(&entry.pod)
                && pod.may_have(entry.address, &entry.ifname)
            {
                let is_certain = pod.has(entry.address);
                let user = User { pod, is_certain, unknown_network: None, is_fixed: false };
                mentions.pods.insert(&entry.pod, user);
            }
        }
    }

    fn add_interface(
        &mut self,
        inventory: &'a Inventory,
        name: &'a str,
        pod: &'a Pod,
        interface: &'a Interface,
    ) {
        let network = interface.network.as_str();
        let definition = inventory.definition(network).filter(|one| one.is_known());
        if definition.is_none() && interface.is_default {
            return;
        }
        if inventory.definition(network).is_none() && interface.own_addresses().next().is_some() {
            self.undefined.entry(network).or_default().insert(name);
        }
        for address in interface.own_addresses() {
            let mut user = User { pod, is_certain: true, unknown_network: None, is_fixed: false };
            let mut scopes = match definition {
                Some(definition) if definition.fixed.contains(&address) => continue,
                Some(definition) => {
                    let mut ranges = definition.ranges.iter();
                    user.is_fixed = ranges.any(|it| (it.first, it.last) == (address, address));
                    self.scopes_of(definition, address)
                }
                // Its entry says where it belongs.
                None if self.recorded.contains(&(name, address)) => continue,
                None => self.scopes_over(address, |_, _| true),
            };
            let may_be_given = definition.is_none_or(Definition::is_whereabouts);
            let needs_entry = may_be_given && scopes.len() == 1;
            if definition.is_none() {
                (user.is_certain, user.unknown_network) = (scopes.len() == 1, Some(network));
            }
            if scopes.is_empty() && may_be_given {
                scopes.insert((network, None));
            }
            for scope in scopes {
                let mentions = self.of(scope, address);
                mentions.pods.insert(name, user);
                mentions.needs_entry |= needs_entry;
            }
        }
    }

    fn add_silent(&mut self, inventory: &Inventory, name: &'a str, pod: &'a Pod) {
        for network in pod.silent_networks().filter(|_| pod.phase == Phase::Running) {
            let definition = inventory.definition(network).filter(|one| one.is_whereabouts());
            let has_record = |net: IpNet| {
                self.recorded
                    .range((name, net.network())..=(name, net.broadcast()))
                    .next()
                    .is_some()
            };
            if definition.is_some_and(|one| one.ranges.iter().any(|range| !has_record(range.net))) {
                self.unknown.entry(network).or_default().insert(name);
            }
        }
    }

    /// Where the address of a pod with this definition must be unique.
    fn scopes_of(&self, definition: &'a Definition, address: IpAddr) -> BTreeSet<Scope<'a>> {
        let own = definition.network_name.as_str();
        match definition.ranges.iter().find(|range| range.net.contains(&address)) {
            Some(range) => [self.scope(own, range.net)].into(),
            // Its range has been changed, or is in the flat file.
            None if definition.is_whereabouts() => self.scopes_over(address, |name, _| name == own),
            // It uses another plugin, such as `static`.
            None => self.scopes_over(address, |_, links| {
                definition.link.as_ref().is_some_and(|link| links.contains(link.as_str()))
            }),
        }
    }

    /// For each `network_name` that `fits`, the scope of its smallest range with this address.
    fn scopes_over(
        &self,
        address: IpAddr,
        fits: impl Fn(&str, &BTreeSet<&str>) -> bool,
    ) -> BTreeSet<Scope<'a>> {
        let mut smallest = BTreeMap::new();
        for net in successors(Some(IpNet::from(address)), IpNet::supernet) {
            let names = self.nets.get(&net).into_iter().flatten();
            for (name, _) in names.filter(|(name, links)| fits(name, links)) {
                smallest.entry(*name).or_insert(net);
            }
        }
        smallest.into_iter().map(|(name, net)| self.scope(name, net)).collect()
    }
}
