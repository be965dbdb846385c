//! Turns Quorate's allocations into the objects of whereabouts.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_netconf::addresses::{AddressSet, number};
use quorate_proto::v1;
use serde_json::{Map, Value, json};

use super::HandoverError;
use super::owners::Holding;
use super::scope::{Scope, SharedRange, unfit};
use crate::foreign::{
    Definition, Entry, Inventory, IpPool, IpReservation, pool_name, reservation_name,
};

const API_VERSION: &str = "whereabouts.cni.cncf.io/v1alpha1";
const RESERVATION: &str = "OverlappingRangeIPReservation";
/// So many entries with the longest names fit into one argument of a program, which has at most 128 KiB.
const PATCH_ENTRIES: usize = 200;

/// The fields that the CRDs of whereabouts take. They changed in its release 0.8.0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Schema {
    /// Entries and reservations name the interface.
    WithInterface,
    /// Neither may name the interface, and a reservation must name the container.
    WithContainer,
}

impl Schema {
    /// A guess from the entries. The newer CRDs take the older form too.
    pub(crate) fn of_entries(inventory: &Inventory) -> Schema {
        let mut entries = inventory.pools.iter().flat_map(|pool| &pool.entries).peekable();
        if entries.peek().is_some() && entries.all(|entry| entry.ifname.is_empty()) {
            Schema::WithContainer
        } else {
            Schema::WithInterface
        }
    }

    fn entry(self, container_id: &str, pod: &str, ifname: &str) -> Value {
        match self {
            Schema::WithInterface => json!({"id": container_id, "podref": pod, "ifname": ifname}),
            Schema::WithContainer => json!({"id": container_id, "podref": pod}),
        }
    }

    fn reservation(self, container_id: &str, pod: &str, ifname: &str) -> Value {
        match self {
            Schema::WithInterface => json!({"podref": pod, "ifname": ifname}),
            Schema::WithContainer => json!({"podref": pod, "containerid": container_id}),
        }
    }
}

/// New entries of one IPPool.
pub(crate) struct PoolUpdate<'a> {
    pub(crate) present: Option<&'a IpPool>,
    range: IpNet,
    /// By offset.
    pub(crate) entries: Map<String, Value>,
    /// The offsets that whereabouts could give meanwhile, with the entries that were read there.
    contested: BTreeMap<String, Option<&'a Entry>>,
}

impl PoolUpdate<'_> {
    /// The patches that add the entries to the present pool. A busy pool changes faster than it can be replaced, so
    /// each fails only if one of its own entries has changed.
    pub(crate) fn patches(&self) -> Vec<Value> {
        let (contested, safe): (Vec<_>, Vec<_>) =
            self.entries.clone().into_iter().partition(|(at, _)| self.contested.contains_key(at));
        let merges = safe
            .chunks(PATCH_ENTRIES)
            .map(|entries| json!({"spec": {"allocations": Map::from_iter(entries.to_vec())}}));
        let guarded = contested.chunks(PATCH_ENTRIES / 2).map(|entries| {
            entries.iter().flat_map(|(offset, new)| self.replace_unchanged(offset, new)).collect()
        });
        guarded.chain(merges).collect()
    }

    /// The operations of a JSON patch that write an entry, unless whereabouts has given its address since it was read.
    fn replace_unchanged(&self, offset: &str, new: &Value) -> [Value; 2] {
        let path = format!("/spec/allocations/{offset}");
        // Kubernetes takes a missing key for null.
        let test = match self.contested.get(offset).copied().flatten() {
            Some(old) => {
                json!({"op": "test", "path": format!("{path}/id"), "value": old.container_id})
            }
            None => json!({"op": "test", "path": path, "value": null}),
        };
        [test, json!({"op": "add", "path": path, "value": new})]
    }
}

/// What whereabouts lacks.
pub(crate) struct Export<'a> {
    scope: &'a Scope<'a>,
    reservations: BTreeMap<&'a str, &'a IpReservation>,
    pub(crate) namespace: String,
    pub(crate) schema: Schema,
    /// By name.
    pub(crate) pools: BTreeMap<String, PoolUpdate<'a>>,
    pub(crate) new_reservations: Vec<Value>,
    pub(crate) changed_reservations: Vec<Value>,
    /// Addresses whose offset is too large for an IPPool.
    pub(crate) too_far: Vec<IpAddr>,
}

impl<'a> Export<'a> {
    pub(crate) fn new(
        scope: &'a Scope<'a>,
        namespace: Option<&str>,
    ) -> Result<Export<'a>, HandoverError> {
        let found: BTreeSet<_> =
            scope.inventory.pools.iter().map(|pool| pool.meta.namespace.as_str()).collect();
        let only = found.first().copied().filter(|_| found.len() == 1);
        let namespace = namespace.or(only).ok_or(HandoverError::WhichNamespace)?;
        if !found.is_empty() && !found.contains(namespace) {
            return Err(HandoverError::WrongNamespace(namespace.to_owned()));
        }
        let reservations =
            scope.inventory.reservations.iter().filter(|one| one.meta.namespace == namespace);
        Ok(Export {
            scope,
            reservations: reservations.map(|one| (one.meta.name.as_str(), one)).collect(),
            namespace: namespace.to_owned(),
            schema: Schema::of_entries(scope.inventory),
            pools: BTreeMap::new(),
            new_reservations: Vec::new(),
            changed_reservations: Vec::new(),
            too_far: Vec::new(),
        })
    }

    /// An IPPool and a reservation in this schema, for a dry run.
    pub(crate) fn samples(&self, schema: Schema) -> Vec<Value> {
        let (name, pod) = ("quorate-dry-run", "default/dry-run");
        let entries = json!({"1": schema.entry(name, pod, "net1")});
        vec![
            self.object("IPPool", name, json!({"range": "192.0.2.0/24", "allocations": entries})),
            self.object(RESERVATION, name, schema.reservation(name, pod, "net1")),
        ]
    }

    /// Refuses a `network_name` that whereabouts may ignore: it would not look into the pools of the export. The
    /// releases from 0.5 to 0.7.0 have the same CRDs, so only a pool with a name shows that it reads the key.
    pub(crate) fn check_names(&self) -> Result<(), HandoverError> {
        let mut pools = self.scope.inventory.pools.iter();
        if self.schema == Schema::WithInterface || pools.any(|pool| !pool.network_name.is_empty()) {
            return Ok(());
        }
        let why = "whereabouts before 0.6.2 ignores its network_name, and no IPPool shows that yours is newer. Upgrade \
                   whereabouts and its CRDs. If it is 0.6.3 or 0.7.0, start one pod on any network of whereabouts that \
                   has a network_name";
        let named = self.scope.definitions.iter().find(|one| !one.network_name.is_empty());
        named.map_or(Ok(()), |one| Err(unfit(one, why)))
    }

    /// Adds the addresses of a range. whereabouts gives no new address of `excluded`.
    pub(crate) fn add(
        &mut self,
        range: &SharedRange,
        mut holdings: Vec<Holding>,
        excluded: &AddressSet,
    ) {
        let (scope, schema) = (self.scope, self.schema);
        // An entry has one owner. Of the launcher pods of a VM, the newest lives longest.
        holdings.sort_by_cached_key(|one| {
            (one.address, !one.stays(scope), u64::MAX - one.made_wall_ms)
        });
        holdings.dedup_by_key(|one| one.address);
        let users: BTreeMap<_, _> =
            scope.users(range).map(|(one, defined)| ((defined.net, &one.network), one)).collect();
        let is_active = scope.whereabouts_gives(range);
        for holding in &holdings {
            let mut around = users.iter().filter(|((net, _), _)| net.contains(&holding.address));
            let own =
                around.clone().find(|((_, network), _)| **network == holding.attachment.network);
            let Some((&(net, _), definition)) = own.or_else(|| around.next()) else { continue };
            let update = self.pool(definition, net);
            let offset = number(holding.address).checked_sub(number(update.range.addr()));
            let Some(offset) = offset.and_then(|offset| i64::try_from(offset).ok()) else {
                self.too_far.push(holding.address);
                continue;
            };
            let entry = update.present.and_then(|pool| {
                pool.entries.get(
                    pool.entries
                        .binary_search_by_key(&holding.address, |entry| entry.address)
                        .ok()?,
                )
            });
            let contested = is_active && (entry.is_some() || !excluded.contains(holding.address));
            if is_needed(scope, holding, entry, contested) {
                let v1::Attachment { container_id, ifname, .. } = &holding.attachment;
                update
                    .entries
                    .insert(offset.to_string(), schema.entry(container_id, &holding.pod, ifname));
                update.contested.extend(contested.then(|| (offset.to_string(), entry)));
            } else if holding.imported || entry.is_none_or(|entry| entry.pod != holding.pod) {
                continue;
            }
            if definition.overlapping {
                self.reserve(definition, holding);
            }
        }
        self.pools.retain(|_, update| !update.entries.is_empty());
    }

    fn pool(&mut self, definition: &Definition, net: IpNet) -> &mut PoolUpdate<'a> {
        self.pools.entry(pool_name(&definition.network_name, net)).or_insert_with_key(|name| {
            let mut pools = self.scope.inventory.pools.iter();
            let present =
                pools.find(|pool| pool.meta.name == *name && pool.meta.namespace == self.namespace);
            let range = present.map_or(net, |pool| pool.range);
            PoolUpdate { present, range, entries: Map::new(), contested: BTreeMap::new() }
        })
    }

    fn reserve(&mut self, definition: &Definition, holding: &Holding) {
        let name = reservation_name(&definition.network_name, holding.address);
        let v1::Attachment { container_id, ifname, .. } = &holding.attachment;
        let spec = self.schema.reservation(container_id, &holding.pod, ifname);
        let object = self.object(RESERVATION, &name, spec);
        match self.reservations.get(name.as_str()) {
            None => self.new_reservations.push(object),
            Some(present) if present.pod != holding.pod => self.changed_reservations.push(object),
            Some(_) => {}
        }
    }

    /// An IPPool with its present entries and the new ones. Kubernetes refuses it if the pool has changed.
    pub(crate) fn whole_pool(&self, name: &str, update: &PoolUpdate<'_>) -> Value {
        let present = update.present.iter().flat_map(|pool| &pool.entries);
        let present = present.map(|one| {
            (one.key.clone(), self.schema.entry(&one.container_id, &one.pod, &one.ifname))
        });
        let allocations: Map<_, _> = present.chain(update.entries.clone()).collect();
        let mut pool = self.object(
            "IPPool",
            name,
            json!({"range": update.range.to_string(), "allocations": allocations}),
        );
        if let Some(present) = update.present {
            pool["metadata"]["resourceVersion"] = json!(present.meta.resource_version);
        }
        pool
    }

    fn object(&self, kind: &str, name: &str, spec: Value) -> Value {
        json!({"apiVersion": API_VERSION, "kind": kind, "metadata": {"namespace": self.namespace, "name": name}, "spec": spec})
    }
}

/// Whether an address gets a new entry. Where whereabouts gives addresses, its entry may be newer than Quorate's
/// allocation, and only a pod that shows the address overrules it.
fn is_needed(scope: &Scope<'_>, holding: &Holding, entry: Option<&Entry>, contested: bool) -> bool {
    let is_other_pod = entry.is_none_or(|entry| entry.pod != holding.pod);
    match entry {
        None if !holding.imported => true,
        // whereabouts may have given an imported address after its pools were read.
        _ if contested => !holding.imported && is_other_pod && holding.stays(scope),
        Some(_) if holding.imported => is_other_pod && holding.stays(scope),
        Some(entry) => is_other_pod || entry.container_id != holding.attachment.container_id,
        None => true,
    }
}
