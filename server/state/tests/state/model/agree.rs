//! Compares the state with the model in everything that can be observed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_state::command::{ReportedAddress, ReportedAttachment};
use quorate_state::record::Key;
use quorate_state::types::{AddressKey, AttachmentKey, ClusterTime, NodeKey};
use quorate_state::{Difference, Hold, Record, State};

use super::{Given, Model, NodeFacts, addresses_of, word};

/// Panics with both sides if they differ. `networks` contain every address that is used.
pub(crate) fn assert_agrees(state: &State, model: &Model, spaces: &[&str], networks: &[&str]) {
    assert_eq!(state.clock(), ClusterTime(model.clock), "the clock");
    assert_eq!(state.cluster().version, model.version, "the version of the cluster");
    let keys: Vec<Key> = state.records().map(|(key, _)| key).collect();
    assert!(keys.is_sorted_by(|one, next| one < next), "records are not in the order of keys");
    holdings(state, model);
    fences_and_nodes(state, model);
    resting(state, model);
    pools(state, model);
    let mut places = Vec::new();
    let named = model.pools.keys().map(|key| key.space.as_str());
    let spaces: BTreeSet<&str> = spaces.iter().copied().chain(named).collect();
    for space in spaces {
        for network in networks {
            for address in addresses_of(network.parse().expect("a constant")) {
                one_address(state, model, space, address);
                places.push(AddressKey { space: space.to_owned(), address });
            }
        }
        owners(state, model, space);
        reservations(state, model, space);
    }
    let stranger = AttachmentKey::default();
    for who in model.holdings.keys().take(1).chain([&stranger]) {
        differences(state, model, who, &places);
    }
}

fn holdings(state: &State, model: &Model) {
    let mut seen = BTreeMap::new();
    for (key, record) in state.records() {
        if let (Key::Allocation(key), Record::Allocation(allocation)) = (key, record) {
            let allocation = allocation.unpack();
            assert_eq!(key, allocation.attachment);
            assert_eq!(state.allocation(&key), Some(allocation.clone()));
            seen.insert(key, allocation);
        }
    }
    assert_eq!(state.allocation_count(), seen.len());
    assert_eq!(
        seen.keys().collect::<Vec<_>>(),
        model.holdings.keys().collect::<Vec<_>>(),
        "attachments that hold addresses"
    );
    for (key, holding) in &model.holdings {
        let allocation = &seen[key];
        let given: Vec<Given> = allocation
            .addresses
            .iter()
            .map(|assigned| Given {
                address: assigned.address.addr(),
                prefix_len: assigned.address.prefix_len(),
                pool: assigned.pool.clone(),
                routers: (assigned.routes.iter().filter_map(|route| route.gw.parse().ok()))
                    .chain(assigned.routers.iter().copied())
                    .chain(assigned.gateway)
                    .filter(|router: &IpAddr| router.is_ipv4() == assigned.address.addr().is_ipv4())
                    .collect(),
                kept: assigned.kept,
            })
            .collect();
        assert_eq!(given, holding.given, "{key}");
        assert_eq!(allocation.has_returned, holding.has_returned, "{key}");
        assert_eq!(allocation.pod, holding.pod, "{key}");
        assert_eq!(allocation.machine_id, holding.machine_id, "{key}");
        assert_eq!((allocation.made, allocation.latest), (holding.made, holding.latest), "{key}");
        assert_eq!(allocation.revision, holding.revision, "{key}");
    }
    for node in model.nodes.keys() {
        let listed: Vec<_> =
            state.allocations_of_node(node, None).map(|a| a.attachment.clone()).collect();
        let held: Vec<_> = model.holdings.keys().filter(|key| key.node == *node).cloned().collect();
        assert_eq!(listed, held, "allocations of {node}");
        if let Some((first, rest)) = held.split_first() {
            let after: Vec<_> = state
                .allocations_of_node(node, Some(first))
                .map(|a| a.attachment.clone())
                .collect();
            assert_eq!(after, rest, "allocations of {node} after {first}");
        }
    }
}

fn fences_and_nodes(state: &State, model: &Model) {
    let mut fences = BTreeMap::new();
    let mut nodes = BTreeMap::new();
    for (key, record) in state.records() {
        match (key, record) {
            (Key::Fence(key), Record::Fence(fence)) => {
                fences.insert(key, (fence.stamp, fence.until.0));
            }
            (Key::Node(key), Record::Node(node)) => {
                assert_eq!(state.node(&key), Some(&node));
                let facts = NodeFacts {
                    epoch: node.epoch,
                    floor: node.floor,
                    boot: node.boot_id,
                    first: node.boot_epoch,
                    retired: node.retired,
                    dead: node.dead_machines,
                };
                nodes.insert(key, facts);
            }
            _ => {}
        }
    }
    assert_eq!(fences, model.fences, "fences");
    nodes.retain(|_, facts| *facts != NodeFacts::default());
    let mut known = model.nodes.clone();
    known.retain(|_, facts| *facts != NodeFacts::default());
    assert_eq!(nodes, known, "nodes");
    let labels = state.labelled_from(&NodeKey::default());
    let labels = labels.map(|(node, labels)| (node.clone(), (**labels).clone()));
    assert_eq!(BTreeMap::from_iter(labels), model.labels, "labels");
    listed(state, model);
}

fn listed(state: &State, model: &Model) {
    let listed = |after: Option<&NodeKey>| -> Vec<_> {
        state.nodes(after).map(|node| (node.key, (node.epoch, node.machines))).collect()
    };
    let known: Vec<_> = model.listed().into_iter().collect();
    assert_eq!(listed(None), known, "nodes as people see them");
    for (index, (key, _)) in known.iter().enumerate() {
        assert_eq!(listed(Some(key)), known[index + 1..], "nodes after {key}");
    }
}

/// Compares the response to a node that records every address for one attachment.
fn differences(state: &State, model: &Model, who: &AttachmentKey, places: &[AddressKey]) {
    let reported = |place: &AddressKey| ReportedAddress {
        space: place.space.clone(),
        address: IpNet::from(place.address),
    };
    let addresses = places.iter().map(reported).collect();
    let record =
        ReportedAttachment { attachment: who.clone(), addresses, ..ReportedAttachment::default() };
    let reported = state.differences([&record]);
    let wanted = places.iter().filter_map(|place| {
        let holder = model.owner(&place.space, place.address);
        (!model.owners(&place.space, place.address).contains(&who)).then(|| Difference {
            attachment: who.clone(),
            place: place.clone(),
            holder: holder.cloned(),
            ended_boot_ns: None,
        })
    });
    assert_eq!(reported, wanted.collect::<Vec<_>>(), "what {who} reports");
}

fn resting(state: &State, model: &Model) {
    let mut seen = BTreeMap::new();
    for (key, record) in state.records() {
        if let (Key::Cooling(key), Record::Cooling(cooling)) = (key, record) {
            seen.insert((key.space, key.address), cooling);
        }
    }
    assert_eq!(
        seen.keys().collect::<Vec<_>>(),
        model.resting.keys().collect::<Vec<_>>(),
        "resting addresses"
    );
    for ((space, address), resting) in &model.resting {
        let cooling = &seen[&(space.clone(), *address)];
        assert_eq!(cooling.released.0, resting.released, "{address}");
        assert_eq!(cooling.until.0, model.rests_until(space, *address), "{address}");
        assert_eq!(cooling.attachment, resting.attachment, "{address}");
        assert_eq!(
            cooling.waiter.stored(),
            resting.waits_for.unwrap_or(&resting.pod_uid),
            "{address}"
        );
        assert_eq!(
            (cooling.rank, cooling.may_be_used),
            (resting.rank, resting.may_be_used),
            "{address}"
        );
        assert_eq!(state.waits_for(cooling), resting.waits_for, "{address}");
    }
}

fn pools(state: &State, model: &Model) {
    let listed: Vec<_> = state.pools(None, None).map(|pool| pool.spec.clone()).collect();
    let known: Vec<_> = model.pools.values().map(|pool| pool.spec.clone()).collect();
    assert_eq!(listed, known, "pools");
    for key in model.pools.keys() {
        let after: Vec<_> = state.pools(None, Some(key)).map(|p| p.spec.key.clone()).collect();
        let wanted: Vec<_> = model.pools.keys().filter(|other| *other > key).cloned().collect();
        assert_eq!(after, wanted, "pools after {key}");
        let of_space: Vec<_> =
            state.pools(Some(&key.space), None).map(|p| p.spec.key.clone()).collect();
        let wanted: Vec<_> =
            model.pools.keys().filter(|other| other.space == key.space).cloned().collect();
        assert_eq!(of_space, wanted, "pools of {}", key.space);
    }
    for (key, pool) in &model.pools {
        let stored = state.pool(key).expect("listed above");
        assert_eq!(stored.updated, pool.updated, "{key}");
        let counters = state.counters(key).expect("listed above");
        let (allocated, cooling) = model.counts(&key.space, pool.spec.cidr);
        let capacity = model.capacity(&pool.spec).len() as u64;
        let counted = (counters.allocated, counters.cooling, counters.capacity);
        assert_eq!(counted, (allocated, cooling, capacity), "{key}");
        assert_eq!(stored.inline, pool.is_made, "{key}");
        if !model.is_estimated(&pool.spec) {
            assert_eq!(state.usage(key), Some(model.usage_in(&pool.spec, pool.spec.cidr)), "{key}");
        }
    }
    super::search::check(state, model);
    let mut cursors = BTreeMap::new();
    for (key, record) in state.records() {
        match (key, record) {
            (Key::Cursor(key), Record::Cursor(address)) => drop(cursors.insert(key, address)),
            (Key::Vacated(AddressKey { space, address: first }), Record::Vacated(last)) => {
                let hosts = match (first, last) {
                    (IpAddr::V4(first), IpAddr::V4(last)) => {
                        Vec::from_iter((first..=last).map(IpAddr::V4))
                    }
                    (IpAddr::V6(first), IpAddr::V6(last)) => {
                        Vec::from_iter((first..=last).map(IpAddr::V6))
                    }
                    _ => panic!("{first}-{last}"),
                };
                for address in hosts {
                    assert!(
                        model.vacated.contains(&(space.clone(), address)),
                        "{address} is not vacated"
                    );
                }
            }
            _ => {}
        }
    }
    for (key, pool) in &model.pools {
        assert_eq!(cursors.get(key), pool.cursor.as_ref(), "cursor of {key}");
    }
    assert!(cursors.keys().all(|key| model.pools.contains_key(key)), "cursors without pools");
}

fn one_address(state: &State, model: &Model, space: &str, address: IpAddr) {
    let status = state.hold(space, address);
    assert_eq!(word(&status), model.status(space, address), "{address} of {space}");
    if let Some(Hold::Owned(allocation)) = &status {
        assert_eq!(Some(&allocation.attachment), model.owner(space, address));
    }
    let reservation = state.reservation_of(space, address).map(|r| &r.spec);
    assert_eq!(reservation, model.reservation(space, address), "{address} of {space}");
    let around: Vec<_> = model
        .pools
        .iter()
        .filter(|(key, pool)| key.space == space && pool.spec.cidr.contains(&address))
        .map(|(key, _)| key.clone())
        .collect();
    let mut said = state.pools_of_address(space, address);
    said.sort_unstable();
    assert_eq!(said, around, "pools of {address} of {space}");
}

fn reservations(state: &State, model: &Model, space: &str) {
    let listed: Vec<_> = state.reservations(Some(space)).map(|r| r.spec.clone()).collect();
    let mut known: Vec<_> =
        model.reservations.iter().filter(|spec| spec.space == space).cloned().collect();
    known.sort_unstable_by_key(|spec| spec.first);
    assert_eq!(listed, known, "reservations of {space}");
}

fn owners(state: &State, model: &Model, space: &str) {
    let mut known: Vec<_> = model
        .holdings
        .iter()
        .flat_map(|(key, holding)| holding.given.iter().map(move |given| (key, given)))
        .filter(|(_, given)| given.pool.space == space)
        .map(|(key, given)| (given.address, key.clone()))
        .collect();
    known.sort_unstable();
    for from in ["0.0.0.0", "10.0.0.5", "10.255.0.0", "fd00::3"] {
        let from: IpAddr = from.parse().expect("a constant");
        let listed: Vec<_> = state
            .owners_from(space, from)
            .map(|(a, owner)| (a, owner.attachment.clone()))
            .collect();
        let wanted: Vec<_> =
            known.iter().filter(|(address, _)| *address >= from).cloned().collect();
        assert_eq!(listed, wanted, "owners in {space} from {from}");
    }
}
