use ipnet::IpNet;
use proptest::prelude::*;

use super::*;
use crate::model::types::{Dns, Kept, Route, Stamp};

/// Texts of every kind: short ones, digits, UUIDs inside other texts, and near misses of these.
fn any_text() -> impl Strategy<Value = String> {
    let part = prop_oneof![
        "[a-z0-9/.\\-]{0,9}",
        "[0-9a-f]{10,14}",
        "[0-9a-f]{64}",
        "[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}",
        "[0-9A-Fa-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}",
        "\\PC{0,3}",
        Just("default".to_owned()),
        Just("\0".to_owned()),
        Just("\0\u{1}".to_owned()),
    ];
    proptest::collection::vec(part, 0..4).prop_map(|parts| parts.concat())
}

fn any_address() -> impl Strategy<Value = IpAddr> {
    prop_oneof![any::<[u8; 4]>().prop_map(IpAddr::from), any::<[u8; 16]>().prop_map(IpAddr::from)]
}

fn any_attachment() -> impl Strategy<Value = AttachmentKey> {
    proptest::array::uniform5(any_text()).prop_map(
        |[cluster, name, container_id, ifname, network]| AttachmentKey {
            node: NodeKey { cluster, name },
            container_id,
            ifname,
            network,
        },
    )
}

fn any_route() -> impl Strategy<Value = Route> {
    let small = proptest::array::uniform5(any::<Option<u32>>());
    let dst = any_text().prop_map(|text| format!("{text}/0"));
    (dst, any_text(), small).prop_map(|(dst, gw, [mtu, advmss, priority, table, scope])| Route {
        dst,
        gw,
        mtu,
        advmss,
        priority,
        table,
        scope,
    })
}

fn any_assigned() -> impl Strategy<Value = Assigned> {
    let texts = || proptest::collection::vec(any_text(), 0..3);
    let dns = (texts(), any_text(), texts(), texts()).prop_map(
        |(nameservers, domain, search, options)| Dns { nameservers, domain, search, options },
    );
    let pool = (any_text(), any_text()).prop_map(|(space, name)| PoolKey { space, name });
    let routes = proptest::collection::vec(any_route(), 0..2);
    let gateway = proptest::option::of(any_address());
    let routers = proptest::collection::vec(any_address(), 0..3);
    (any_address(), 0..=32u8, gateway, pool, routes, routers, dns).prop_map(
        |(address, length, gateway, pool, routes, routers, dns)| {
            let address = IpNet::new(address, length).unwrap();
            Assigned {
                address,
                gateway,
                pool,
                routes,
                routers,
                dns,
                kept: [None, Some(Kept::Guest), Some(Kept::Spare)][usize::from(length) % 3],
            }
        },
    )
}

fn any_allocation() -> impl Strategy<Value = Allocation> {
    let texts = proptest::array::uniform6(any_text());
    let numbers = proptest::array::uniform8(any::<u64>());
    let addresses = proptest::collection::vec(any_assigned(), 0..3);
    (any_attachment(), texts, numbers, any::<u32>(), addresses).prop_map(
        |(
            attachment,
            [namespace, name, uid, path, boot_id, machine_id],
            n,
            position,
            addresses,
        )| {
            Allocation {
                attachment,
                pod: Pod { identity: (n[0] % 2 == 1).then(|| path.clone()), namespace, name, uid },
                netns: Netns { path, device: n[0], inode: n[1] },
                boot_id,
                machine_id,
                made: Stamp { epoch: n[2], boot_ns: n[3] },
                latest: Stamp { epoch: n[4], boot_ns: n[5] },
                revision: Revision { index: n[6], position },
                made_wall_ms: n[7],
                origin: [Origin::Given, Origin::Imported, Origin::Confirmed][position as usize % 3],
                addresses,
                has_returned: n[1] % 2 == 1,
                is_only_in_ledger: n[2] % 2 == 1,
                is_in_doubt: n[0] % 2 == 1,
            }
        },
    )
}

proptest! {
    #[test]
    fn what_is_unpacked_is_what_was_packed(allocation in any_allocation()) {
        let packed = Packed::new(&allocation);
        prop_assert_eq!(&*packed.unpack(), &allocation);
        prop_assert_eq!(packed.key(), &key(&allocation.attachment)[..]);
        let uid = text(&allocation.pod.uid);
        match packed.pod() {
            None => prop_assert!(allocation.pod.uid.is_empty()),
            Some((found, _)) => prop_assert_eq!(found, &uid[..]),
        }
    }

    #[test]
    fn keys_compare_as_attachments_do(one in any_attachment(), other in any_attachment()) {
        // Attachments with a common prefix must sort next to each other.
        for (one, other) in [
            (one.clone(), other.clone()),
            (one.clone(), AttachmentKey { network: other.network.clone(), ..one.clone() }),
            (one.clone(), AttachmentKey { node: one.node.clone(), ..other.clone() }),
        ] {
            let (a, b) = (key(&one), key(&other));
            let (x, y) = (Fields::of(&a), Fields::of(&b));
            prop_assert_eq!(a == b, one == other);
            prop_assert_eq!(x.node.cmp(y.node), one.node.cmp(&other.node));
            prop_assert_eq!(x.container == y.container, one.container_id == other.container_id);
            prop_assert_eq!(x.ifname.cmp(y.ifname), one.ifname.cmp(&other.ifname));
            prop_assert_eq!(x.network.cmp(y.network), one.network.cmp(&other.network));
            if is_id(&one.container_id) == is_id(&other.container_id) {
                prop_assert_eq!(a.cmp(&b), one.cmp(&other));
            }
        }
    }
}

fn of_a_real_pod() -> Allocation {
    Allocation {
        attachment: AttachmentKey {
            node: NodeKey { cluster: "east".into(), name: "worker-0017".into() },
            container_id: "9a41c6b2d7e84a31b0c5e6f7a8b9c0079a41c6b2d7e84a31b0c5e6f7a8b9c007".into(),
            ifname: "net1".into(),
            network: "storage".into(),
        },
        pod: Pod {
            namespace: "team-a".into(),
            name: "web-7c9d8f6b5-x2x4q".into(),
            uid: "0c0c8f5e-5a3b-4c1d-9e8f-7a6b5c4d3e2f".into(),
            identity: None,
        },
        netns: Netns {
            path: "/var/run/netns/cni-1f0c8f5e-5a3b-4c1d-9e8f-7a6b5c4d3e2f".into(),
            device: 4,
            inode: 4_026_532_841,
        },
        boot_id: "2a0c8f5e-5a3b-4c1d-9e8f-7a6b5c4d3e2f".into(),
        machine_id: "9a41c6b2d7e84a31b0c5e6f7a8b9c007".into(),
        made: Stamp { epoch: 7, boot_ns: 86_400_000_000_000 },
        latest: Stamp { epoch: 7, boot_ns: 86_400_000_000_000 },
        revision: Revision { index: 1_000_000, position: 512 },
        made_wall_ms: 1_790_000_000_000,
        origin: Origin::Given,
        addresses: vec![Assigned {
            address: "10.20.0.7/16".parse().unwrap(),
            gateway: Some("10.20.0.1".parse().unwrap()),
            pool: PoolKey { space: "default".into(), name: "storage".into() },
            routes: Vec::new(),
            routers: Vec::new(),
            dns: Dns::default(),
            kept: None,
        }],
        has_returned: false,
        is_only_in_ledger: false,
        is_in_doubt: false,
    }
}

#[test]
fn an_allocation_of_a_real_pod_is_small() {
    let packed = Packed::new(&of_a_real_pod());
    assert_eq!(*packed.unpack(), of_a_real_pod());
    assert!(packed.as_bytes().len() <= 230, "{} bytes", packed.as_bytes().len());
}

/// They are stored on disks, and replicas of other releases must compute the same digest.
#[test]
fn the_bytes_never_change() {
    let mut allocation = of_a_real_pod();
    allocation.latest = Stamp { epoch: 8, boot_ns: 1 };
    let assigned = &mut allocation.addresses[0];
    assigned.routes.push(Route { dst: "0.0.0.0/0".into(), mtu: Some(1400), ..Route::default() });
    assigned.dns.nameservers.push("10.20.0.2".into());
    assert_eq!(
        xxhash_rust::xxh3::xxh3_64(Packed::new(&allocation).as_bytes()),
        13_602_720_239_530_607_450
    );
}
