//! Sorts whereabouts' records and the pods by the address that they claim.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;

use crate::foreign::{Entry, Inventory, IpPool, IpReservation, Phase, Pod, enclosing};

/// Where an address must be unique: in a `network_name`, or only in one of its ranges if all
/// definitions of that range turn `enable_overlapping_ranges` off.
pub(super) type Scope<'a> = (&'a str, Option<IpNet>);

/// Everything that claims one address.
#[derive(Clone, Default)]
pub(super) struct Claim<'a> {
    pub(super) entries: Vec<(&'a IpPool, &'a Entry)>,
    pub(super) reservation: Option<&'a IpReservation>,
    /// The pods that use it, by `NAMESPACE/NAME`.
    pub(super) pods: BTreeMap<&'a str, &'a Pod>,
    /// One of the pods has it on a network of whereabouts.
    pub(super) needs_entry: bool,
}

/// The claims of a cluster.
#[derive(Default)]
pub(super) struct Claims<'a> {
    pub(super) by_address: BTreeMap<(Scope<'a>, IpAddr), Claim<'a>>,
    /// Whether any definition of a range looks at the reservations.
    overlapping: BTreeMap<(&'a str, IpNet), bool>,
    /// The ranges of all definitions and pools.
    nets: BTreeSet<(&'a str, IpNet)>,
}

impl<'a> Claims<'a> {
    pub(super) fn new(inventory: &'a Inventory) -> Claims<'a> {
        let mut claims = Claims::default();
        for definition in &inventory.definitions {
            for range in &definition.ranges {
                let key = (definition.network_name.as_str(), range.net);
                *claims.overlapping.entry(key).or_default() |= definition.overlapping;
                claims.nets.insert(key);
            }
        }
        for pool in &inventory.pools {
            claims.add_pool(inventory, pool);
        }
        for (name, pod) in inventory.pods.iter().filter(|(_, pod)| can_hold(pod)) {
            claims.add_pod(inventory, name, pod);
        }
        for reservation in &inventory.reservations {
            let Some(address) = reservation.address else { continue };
            claims.of((&reservation.network_name, None), address).reservation = Some(reservation);
        }
        claims
    }

    pub(super) fn scope(&self, network_name: &'a str, net: IpNet) -> Scope<'a> {
        let is_alone = self.overlapping.get(&(network_name, net)) == Some(&false);
        (network_name, is_alone.then_some(net))
    }

    fn of(&mut self, scope: Scope<'a>, address: IpAddr) -> &mut Claim<'a> {
        self.by_address.entry((scope, address)).or_default()
    }

    fn add_pool(&mut self, inventory: &'a Inventory, pool: &'a IpPool) {
        self.nets.insert((&pool.network_name, pool.defined_net()));
        let scope = self.scope(&pool.network_name, pool.defined_net());
        for entry in &pool.entries {
            let claim = self.of(scope, entry.address);
            claim.entries.push((pool, entry));
            if let Some(pod) = inventory.pods.get(&entry.pod).filter(|pod| may_use(pod, entry)) {
                claim.pods.insert(&entry.pod, pod);
            }
        }
    }

    fn add_pod(&mut self, inventory: &'a Inventory, name: &'a str, pod: &'a Pod) {
        for interface in &pod.interfaces {
            let Some(definition) = inventory.definition(&interface.network) else { continue };
            let network_name = definition.network_name.as_str();
            for &address in interface.addresses.iter().filter(|ip| !definition.fixed.contains(ip)) {
                let mut nets = definition.ranges.iter().map(|range| range.net);
                let mut net = nets.find(|net| net.contains(&address));
                if net.is_none() && definition.is_whereabouts() {
                    // Its range has been changed, or is in the flat file.
                    net = enclosing(&self.nets, network_name, address.into());
                }
                let Some(net) = net else { continue };
                let claim = self.of(self.scope(network_name, net), address);
                claim.pods.insert(name, pod);
                claim.needs_entry |= definition.is_whereabouts();
            }
        }
    }
}

/// Whether the pod can have a network of its own at present.
pub(super) fn can_hold(pod: &Pod) -> bool {
    pod.phase != Phase::Finished && !pod.host_network && !pod.node.is_empty()
}

/// Whether the pod that an entry names has its address, or does not show which one it has.
fn may_use(pod: &Pod, entry: &Entry) -> bool {
    let is_silent = pod.interfaces.is_empty()
        || pod.interfaces.iter().any(|interface| {
            let is_other = !interface.name.is_empty()
                && !entry.ifname.is_empty()
                && interface.name != entry.ifname;
            interface.addresses.is_empty() && !is_other
        });
    can_hold(pod) && (pod.has(entry.address) || is_silent)
}
