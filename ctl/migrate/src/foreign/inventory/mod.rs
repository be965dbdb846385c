//! All objects of one reading, and how they belong together.

mod naming;
mod offsets;

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;
use std::net::IpAddr;
use std::path::PathBuf;

use ipnet::IpNet;
use quorate_ctl_core::error::{Error, Result};
use quorate_text::file;

use super::objects::{self, Object};
use super::pool::splits;
use super::{DefinedRange, Definition, IpPool, IpReservation, Kubectl, Meta, Pod};

/// A kind of objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Network attachment definitions.
    Definitions,
    /// IP pools of whereabouts.
    Pools,
    /// Its reservations for overlapping ranges.
    Reservations,
    /// Pods.
    Pods,
}

impl Kind {
    /// kubectl lists one kind after the other. With the pods last, an entry's pod is missing only
    /// if it has been deleted.
    pub const ALL: [Kind; 4] = [Kind::Definitions, Kind::Pools, Kind::Reservations, Kind::Pods];

    /// Its full name for kubectl. A bare `ippools` may mean those of Calico.
    pub(crate) fn resource(self) -> &'static str {
        match self {
            Kind::Definitions => "network-attachment-definitions.k8s.cni.cncf.io",
            Kind::Pools => "ippools.whereabouts.cni.cncf.io",
            Kind::Reservations => "overlappingrangeipreservations.whereabouts.cni.cncf.io",
            Kind::Pods => "pods",
        }
    }
}

/// What Kubernetes knows about whereabouts. The lists are sorted by namespace and name.
#[derive(Debug, Default)]
pub(crate) struct Inventory {
    pub(crate) definitions: Vec<Definition>,
    pub(crate) pools: Vec<IpPool>,
    pub(crate) reservations: Vec<IpReservation>,
    /// By `NAMESPACE/NAME`.
    pub(crate) pods: BTreeMap<String, Pod>,
    /// The namespaces of the pods, if the files may lack others: none has the pods of several.
    only_namespaces: Option<BTreeSet<String>>,
    /// A list was read in pages, and one of them may be missing.
    is_paged: bool,
    /// Positions of definitions and of their ranges, by `network_name` and range.
    ranges: BTreeMap<(String, IpNet), Vec<(usize, usize)>>,
    /// Positions of pools, by `network_name` and range.
    pool_nets: BTreeMap<(String, IpNet), Vec<usize>>,
}

impl Inventory {
    /// Reads the files, of which `-` is standard input. Without files, it asks kubectl for `kinds`.
    /// If an object occurs twice, the later one counts.
    pub(crate) fn read(kubectl: &Kubectl, files: &[PathBuf], kinds: &[Kind]) -> Result<Inventory> {
        let mut inventory = Inventory::default();
        if files.is_empty() {
            let kinds = kinds.iter().map(|kind| kind.resource()).collect::<Vec<_>>().join(",");
            let arguments = ["get", &kinds, "-A", "-o", "json"];
            inventory.add(kubectl.read(&arguments, &[], |output| objects::parse_json(output))?);
        }
        inventory.only_namespaces = (!files.is_empty()).then(BTreeSet::new);
        for path in files {
            let objects = file::open(path, objects::MAX_MIB).and_then(objects::parse);
            inventory.add(objects.map_err(|source| Error::File { path: path.clone(), source })?);
        }
        keep_latest(&mut inventory.definitions, |definition| &definition.meta);
        keep_latest(&mut inventory.pools, |pool| &pool.meta);
        keep_latest(&mut inventory.reservations, |reservation| &reservation.meta);
        inventory.connect_pools();
        offsets::complete(&mut inventory);
        inventory.connect_reservations();
        let other_pools = naming::other_pools(&inventory);
        for (definition, other) in inventory.definitions.iter_mut().zip(other_pools) {
            definition.other_pool = other;
        }
        Ok(inventory)
    }

    /// Gives each definition the `network_name` under which whereabouts records all its pods. Its address spaces stay as
    /// they are, so this is only for judging the records of whereabouts.
    pub(crate) fn follow_pools(&mut self) {
        for definition in &mut self.definitions {
            if let Some(other) = definition.other_pool.as_ref().filter(|other| other.is_only) {
                definition.network_name.clone_from(&other.network_name);
            }
        }
        self.connect_pools();
    }

    /// Whether the pod `NAMESPACE/NAME` may exist although it was not read. Without `-A` kubectl lists one namespace, and
    /// must-gather collects only some.
    pub(crate) fn may_lack(&self, pod: &str) -> bool {
        let namespace = pod.split('/').next().unwrap_or_default();
        self.is_paged || self.only_namespaces.as_ref().is_some_and(|only| !only.contains(namespace))
    }

    /// The definition `NAMESPACE/NAME`.
    pub(crate) fn definition(&self, name: &str) -> Option<&Definition> {
        let wanted = name.split_once('/')?;
        let found = self.definitions.binary_search_by(|one| key(&one.meta).cmp(&wanted));
        self.definitions.get(found.ok()?)
    }

    /// The definitions whose range a pool records, including those that now use Quorate.
    pub(crate) fn users<'a>(
        &'a self,
        pool: &IpPool,
    ) -> impl Iterator<Item = (&'a Definition, &'a DefinedRange)> + use<'a> {
        self.sharing(&pool.network_name, pool.defined_net())
    }

    /// The definitions that have this `network_name` and exactly this range.
    pub(crate) fn sharing<'a>(
        &'a self,
        network_name: &str,
        net: IpNet,
    ) -> impl Iterator<Item = (&'a Definition, &'a DefinedRange)> + use<'a> {
        let positions = self.ranges.get(&(network_name.to_owned(), net));
        positions.into_iter().flatten().filter_map(|&(definition, range)| {
            let definition = self.definitions.get(definition)?;
            Some((definition, definition.ranges.get(range)?))
        })
    }

    /// The pools of a `network_name` that have addresses of `net`.
    pub(crate) fn pools_over<'a>(
        &'a self,
        network_name: &str,
        net: IpNet,
    ) -> impl Iterator<Item = &'a IpPool> + use<'a> {
        let key = |net| (network_name.to_owned(), net);
        let wider = successors(net.supernet(), IpNet::supernet);
        let wider = wider.filter_map(|wider| self.pool_nets.get(&key(wider)));
        let inside = self.pool_nets.range(key(net)..=key(net.broadcast().into()));
        let positions = wider.chain(inside.map(|(_, positions)| positions)).flatten();
        Vec::from_iter(positions).into_iter().filter_map(|&position| self.pools.get(position))
    }

    fn add(&mut self, objects: Vec<Object>) {
        let mut namespaces = BTreeSet::new();
        for object in objects {
            match object {
                Object::Definition(definition) => self.definitions.push(*definition),
                Object::Pool(pool) => self.pools.push(*pool),
                Object::Reservation(reservation) => self.reservations.push(*reservation),
                Object::PageEnd => self.is_paged = true,
                Object::Pod(pod) => {
                    namespaces.insert(pod.meta.namespace.clone());
                    self.pods.insert(pod.meta.to_string(), *pod);
                }
            }
        }
        self.only_namespaces.take_if(|_| namespaces.len() > 1);
        self.only_namespaces.iter_mut().for_each(|only| only.append(&mut namespaces));
    }

    /// Indexes the ranges and pools, and recognizes node slices, which are named `[NETWORK_NAME-]NODE-SLICE`.
    fn connect_pools(&mut self) {
        (self.ranges, self.pool_nets) = Default::default();
        let mut sliced = BTreeSet::new();
        for (position, definition) in self.definitions.iter().enumerate() {
            for (at, range) in definition.ranges.iter().enumerate() {
                let name = &definition.network_name;
                self.ranges.entry((name.clone(), range.net)).or_default().push((position, at));
                if definition.sliced {
                    sliced.insert((name.as_str(), range.net));
                }
            }
        }
        for pool in &mut self.pools {
            let own = (pool.network_name.clone(), pool.range.trunc());
            if own.0.is_empty() || pool.slice_of.is_some() || self.ranges.contains_key(&own) {
                continue;
            }
            let mut names = splits(&own.0).rev().map(|(name, _node)| name);
            let found = names.find_map(|name| Some((name, enclosing(&sliced, name, own.1)?)));
            if let Some((name, net)) = found {
                (pool.network_name, pool.slice_of) = (name.to_owned(), Some(net));
            }
        }
        for (position, pool) in self.pools.iter().enumerate() {
            let key = (pool.network_name.clone(), pool.range.trunc());
            self.pool_nets.entry(key).or_default().push(position);
        }
    }

    /// Reads the names of reservations. `db-fd00--1` is `db:fd00::1`, or `fd00::1` of the network
    /// `db`: the pools decide.
    fn connect_reservations(&mut self) {
        let pools = self.pools.iter().map(|pool| (pool.network_name.as_str(), pool.range.trunc()));
        let pools: BTreeSet<_> = pools.collect();
        for reservation in &mut self.reservations {
            let readings: Vec<(&str, IpAddr)> = splits(&reservation.meta.name)
                .filter_map(|(name, rest)| Some((name, rest.replace('-', ":").parse().ok()?)))
                .collect();
            let known =
                readings.iter().find(|(name, ip)| enclosing(&pools, name, (*ip).into()).is_some());
            if let Some(&(name, ip)) = known.or(readings.first()) {
                (reservation.network_name, reservation.address) = (name.to_owned(), Some(ip));
            }
        }
    }
}

/// The smallest of the networks with this name that contains `inner`.
fn enclosing(nets: &BTreeSet<(&str, IpNet)>, name: &str, inner: IpNet) -> Option<IpNet> {
    successors(Some(inner), IpNet::supernet).find(|net| nets.contains(&(name, *net)))
}

fn key(meta: &Meta) -> (&str, &str) {
    (&meta.namespace, &meta.name)
}

fn keep_latest<T>(objects: &mut Vec<T>, meta: fn(&T) -> &Meta) {
    objects.reverse();
    objects.sort_by(|a, b| key(meta(a)).cmp(&key(meta(b))));
    objects.dedup_by(|a, b| key(meta(a)) == key(meta(b)));
}
