//! Requests as the plugin sends them, for tests and benchmarks that call the service directly.

use std::sync::atomic::{AtomicU64, Ordering};

use quorate_proto::v1::{
    AllocateRequest, Allocation, Attachment, ConfirmImportsRequest, Confirmation,
    ForeignAttachment, Handover, Netns, Node, Pod, PoolChoice, ReleaseRequest, SetHandoverRequest,
    Slot, Stamp, pool_choice::Choice,
};

use crate::plugin::CLUSTER;

/// A node of the tests' cluster.
pub fn node(name: &str) -> Node {
    Node { cluster: CLUSTER.to_owned(), name: name.to_owned() }
}

/// The attachment of `eth0` of a container.
pub fn attachment(node: &str, network: &str, container: &str) -> Attachment {
    Attachment {
        node: Some(self::node(node)),
        network: network.to_owned(),
        container_id: container.to_owned(),
        ifname: "eth0".to_owned(),
    }
}

/// The request of an ADD for one address of a pool, with a new stamp.
pub fn allocate(attachment: &Attachment, pool: &str) -> AllocateRequest {
    let choice = PoolChoice { choice: Some(Choice::Pool(pool.to_owned())) };
    AllocateRequest {
        attachment: Some(attachment.clone()),
        stamp: Some(stamp()),
        slots: vec![Slot { choices: vec![choice], ..Slot::default() }],
        ..AllocateRequest::default()
    }
}

/// The request of an ADD for a pod, with identifiers as long as real ones.
pub fn of_numbered_pod(number: u64, nodes: u64, pool: &str) -> AllocateRequest {
    let bits = u128::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
    let uuid = |bits: u128| {
        let hex = format!("{bits:032x}");
        format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
    };
    let node = number % nodes;
    let container = format!("{bits:032x}{:032x}", bits.rotate_left(64));
    let attachment = attachment(&format!("worker-{node:04}"), pool, &container);
    AllocateRequest {
        pod: Some(Pod {
            namespace: format!("team-{}", number % 100),
            name: format!("web-{:09x}-{:05x}", bits >> 92, number % 0xf_ffff),
            uid: uuid(bits),
            identity: None,
        }),
        netns: Some(Netns {
            path: format!("/var/run/netns/cni-{}", uuid(bits.rotate_left(32))),
            device: 4,
            inode: 4_026_532_000 + number % 100_000,
        }),
        boot_id: uuid(u128::from(node + 1) << 64),
        machine_id: format!("{:032x}", u128::from(node + 1) << 32),
        ..allocate(&attachment, pool)
    }
}

/// The request of a DEL, with a new stamp.
pub fn release(attachment: &Attachment) -> ReleaseRequest {
    ReleaseRequest {
        attachment: Some(attachment.clone()),
        stamp: Some(stamp()),
        ..ReleaseRequest::default()
    }
}

/// A pod without a uid.
pub fn pod(namespace: &str, name: &str) -> Pod {
    Pod { namespace: namespace.into(), name: name.into(), ..Pod::default() }
}

/// An attachment that has an address of the default space from another plugin.
pub fn foreign(attachment: Attachment, pod: Option<Pod>, cidr: &str) -> ForeignAttachment {
    let (addresses, spaces) = (vec![cidr.to_owned()], vec![String::new()]);
    ForeignAttachment { attachment: Some(attachment), pod, addresses, spaces, ..Default::default() }
}

/// The request of an agent that has found such an attachment on its node, with a new stamp.
pub fn confirm(found: ForeignAttachment, replaces: Vec<Allocation>) -> ConfirmImportsRequest {
    let node = found.attachment.clone().unwrap_or_default().node;
    let confirmations = vec![Confirmation { replaces, attachment: Some(found) }];
    ConfirmImportsRequest { node, stamp: Some(stamp()), confirmations, ..Default::default() }
}

/// The request that begins the handover of a range, of which Quorate may assign `part`.
pub fn handover(cidr: &str, part: &[&str]) -> SetHandoverRequest {
    let part = part.iter().map(ToString::to_string).collect();
    let handover = Some(Handover { cidr: cidr.into(), part, ..Default::default() });
    SetHandoverRequest { handover, ..Default::default() }
}

/// A stamp that is later than all before it. It is a counter and not a time, since only the order matters.
pub fn stamp() -> Stamp {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    Stamp { epoch: 1, boot_ns: NEXT.fetch_add(1, Ordering::Relaxed) }
}
