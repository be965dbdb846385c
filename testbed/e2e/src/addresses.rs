//! Checks the addresses that the kernel shows on interfaces against the allocations of the cluster. This code follows
//! the guarantees, and shares nothing with the code that has to keep them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use anyhow::{Result, bail, ensure};
use quorate_proto::v1::{AddressInfo, Allocation};

use crate::runtime::interfaces::Real;

/// The network namespaces of sandboxes that are not ready: machine and path, with the uid of the pod.
pub(crate) type Dead = BTreeMap<(String, String), String>;

/// Returns the addresses of live interfaces, after checking that each is on one interface only, which is the one that
/// it is allocated to. Only the launcher pods of one virtual machine may have the same address.
///
/// # Errors
/// That is not the case for one of them.
pub(crate) fn check(all: Vec<Real>, held: &[AddressInfo], dead: &Dead) -> Result<Vec<Real>> {
    // Of several holders, the one with the interface's network namespace.
    let holder_of = |real: &Real| {
        let of_address = held.iter().filter(|info| info.address.parse() == Ok(real.address));
        of_address
            .filter_map(|info| info.allocation.as_ref())
            .max_by_key(|holder| belongs(real, holder).is_ok())
    };
    let vm_of = |real: &Real| {
        let (vm, _random) = holder_of(real)?.pod.as_ref()?.name.rsplit_once('-')?;
        vm.strip_prefix("virt-launcher-")
    };
    let superseded = |real: &Real| {
        let pod = dead.get(&(real.machine.clone(), real.path.clone()));
        let holder = holder_of(real);
        pod.zip(holder).is_some_and(|(uid, holder)| {
            let other = holder.netns.as_ref().is_some_and(|netns| netns.inode != real.netns);
            other && !uid.is_empty() && holder.pod.as_ref().is_some_and(|pod| pod.uid == *uid)
        })
    };
    let live: Vec<Real> = all.into_iter().filter(|real| !superseded(real)).collect();
    let mut seen: BTreeMap<IpAddr, &Real> = BTreeMap::new();
    for real in &live {
        if let Some(other) = seen.insert(real.address, real)
            && (vm_of(real).is_none() || vm_of(real) != vm_of(other))
        {
            bail!("DUPLICATE: {} is on two interfaces: {other:?} and {real:?}", real.address);
        }
        let Some(holder) = holder_of(real) else {
            bail!("{} is on an interface, and is not allocated: {real:?}", real.address);
        };
        belongs(real, holder)?;
    }
    Ok(live)
}

fn belongs(real: &Real, holder: &Allocation) -> Result<()> {
    let attachment = holder.attachment.clone().unwrap_or_default();
    let netns = holder.netns.clone().unwrap_or_default();
    let node = attachment.node.unwrap_or_default().name;
    ensure!(
        node == real.machine && attachment.ifname == real.ifname && netns.inode == real.netns,
        "{} is on {real:?}, and belongs to {} {} on {node} in {netns:?}",
        real.address,
        attachment.container_id,
        attachment.ifname
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_proto::v1::{Attachment, Netns, Node, Pod};

    use super::*;

    fn real(address: &str, netns: u64) -> Real {
        Real {
            address: address.parse().unwrap(),
            ifname: "eth0".to_owned(),
            netns,
            path: format!("/run/netns/{netns}"),
            machine: "node-1".to_owned(),
        }
    }

    fn held(address: &str, netns: u64) -> AddressInfo {
        let node = Node { name: "node-1".to_owned(), ..Node::default() };
        let attachment =
            Attachment { node: Some(node), ifname: "eth0".to_owned(), ..Attachment::default() };
        let allocation = Allocation {
            attachment: Some(attachment),
            pod: Some(Pod { uid: "uid".to_owned(), ..Pod::default() }),
            netns: Some(Netns { inode: netns, ..Netns::default() }),
            ..Allocation::default()
        };
        let allocation = Some(allocation);
        AddressInfo { address: address.to_owned(), allocation, ..AddressInfo::default() }
    }

    #[test]
    fn an_address_is_on_the_one_interface_that_it_is_allocated_to() {
        let none = Dead::new();
        let both = [held("10.0.0.1", 1), held("10.0.0.2", 2)];
        let all = vec![real("10.0.0.1", 1), real("10.0.0.2", 2)];
        assert_eq!(check(all.clone(), &both, &none).unwrap(), all);
        let twice = check(vec![all[0].clone(), real("10.0.0.1", 3)], &both, &none).unwrap_err();
        assert!(twice.to_string().starts_with("DUPLICATE"), "{twice}");
        assert!(check(all.clone(), &both[..1], &none).is_err(), "the second one is not allocated");
        assert!(
            check(vec![real("10.0.0.1", 2)], &both, &none).is_err(),
            "it belongs to another namespace"
        );
    }

    #[test]
    fn an_address_that_a_newer_sandbox_took_over_does_not_count() {
        let held = [held("10.0.0.1", 2)];
        let all = vec![real("10.0.0.1", 1), real("10.0.0.1", 2)];
        let namespace = ("node-1".to_owned(), "/run/netns/1".to_owned());
        let dead = Dead::from([(namespace.clone(), "uid".to_owned())]);
        assert_eq!(check(all.clone(), &held, &dead).unwrap(), all[1..]);
        for uid in ["another", ""] {
            let dead = Dead::from([(namespace.clone(), uid.to_owned())]);
            assert!(check(all.clone(), &held, &dead).is_err(), "of {uid:?}");
        }
    }
}
