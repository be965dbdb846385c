//! Decides, over data alone, which container each imported allocation belongs to.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::v1;
use quorate_shim::attachment::Attachment;

use super::cache::CachedResult;
use super::containers::{Container, Containers};
use super::served::Served;
use super::{Address, attachment_of};
use crate::reconcile::rules::ThisNode;

/// How the cluster differs from the node.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) confirmations: Vec<v1::Confirmation>,
    /// Attachments whose addresses another sandbox of their pod may have.
    pub(super) kept: BTreeSet<Attachment>,
}

/// An interface as the node sees it, with the allocations that stand for it.
#[derive(Default)]
struct Interface<'a> {
    result: Option<&'a CachedResult>,
    allocations: Vec<&'a v1::Allocation>,
}

pub(super) fn plan(
    here: &ThisNode,
    allocations: &[v1::Allocation],
    served: &Served,
    containers: &Containers,
) -> Plan {
    let named =
        |result: &CachedResult| Attachment::from(result.attachment.clone()).on(here.node.clone());
    let mut interfaces: BTreeMap<Attachment, Interface<'_>> = BTreeMap::new();
    // The addresses of each container and interface name, from whichever plugin.
    let mut given: BTreeMap<(String, String), Vec<Address>> = BTreeMap::new();
    let mut give = |to: Attachment, addresses: Vec<Address>| {
        given.entry((to.container_id, to.ifname)).or_default().extend(addresses);
    };
    for result in containers.results() {
        interfaces.entry(named(result)).or_default().result = Some(result);
        give(named(result), result.addresses.clone());
    }
    for allocation in allocations {
        give(attachment_of(allocation), Address::all_of(allocation));
    }
    let (foreign, others): (Vec<_>, Vec<_>) =
        allocations.iter().partition(|allocation| match allocation.origin() {
            v1::Origin::Unspecified => false,
            v1::Origin::Imported => true,
            v1::Origin::Confirmed => allocation.machine_id == here.machine_id,
        });
    let mut plan = Plan::default();
    for allocation in foreign {
        let (mut attachment, addresses) = (attachment_of(allocation), Address::all_of(allocation));
        let pod = allocation.pod.clone().unwrap_or_default();
        let mut siblings = containers.of_pod(&pod);
        let own = &attachment.container_id;
        siblings.retain(|(id, _)| *id != own && !containers.runs(own));
        let has_its_own = |(id, container): &(&String, &Container)| {
            let theirs = given.get(&((*id).clone(), attachment.ifname.clone()));
            container.runs && theirs.is_some_and(|theirs| any(theirs, &addresses, Address::is_near))
        };
        let own = containers.by_id.get(own);
        let result = result_of(&attachment.ifname, &addresses, own, &siblings);
        if !served.has_handovers() && allocation.origin() == v1::Origin::Confirmed {
            // The other plugin no longer passes the address to new pods of this name.
            siblings.retain(|(_, container)| container.pod.uid == pod.uid);
        }
        if let Some(result) = result {
            if named(result) != attachment {
                plan.kept.insert(std::mem::replace(&mut attachment, named(result)));
            }
        } else if !siblings.is_empty() && !siblings.iter().any(has_its_own) {
            plan.kept.insert(attachment.clone());
            if let Some((id, _)) = siblings.iter().find(|(_, container)| container.runs) {
                attachment.container_id.clone_from(id);
            }
        }
        interfaces.entry(attachment).or_default().allocations.push(allocation);
    }
    for allocation in others {
        interfaces.remove(&attachment_of(allocation));
    }
    let unlisted = Container::default();
    for (attachment, interface) in interfaces {
        let container = containers.by_id.get(&attachment.container_id).unwrap_or(&unlisted);
        plan.confirmations.extend(interface.confirmation(here, &attachment, container, served));
    }
    plan
}

fn any(some: &[Address], others: &[Address], fits: fn(&Address, &Address) -> bool) -> bool {
    some.iter().any(|one| others.iter().any(|other| fits(one, other)))
}

/// The cached result of an allocation. The address counts first, since its names may be guesses.
fn result_of<'a>(
    ifname: &str,
    addresses: &[Address],
    own: Option<&'a Container>,
    siblings: &[(&String, &'a Container)],
) -> Option<&'a CachedResult> {
    let own = || own.into_iter().flat_map(|container| &container.results);
    let all = own().chain(siblings.iter().flat_map(|(_, container)| &container.results));
    all.filter(|result| any(&result.addresses, addresses, Address::is_same_ip))
        // Two interfaces can have the same address in different spaces.
        .min_by_key(|result| {
            (!any(&result.addresses, addresses, Address::eq), result.attachment.ifname != ifname)
        })
        .or_else(|| {
            own().find(|result| {
                result.attachment.ifname == ifname
                    && any(&result.addresses, addresses, Address::is_near)
            })
        })
}

impl Interface<'_> {
    /// The allocated addresses that the cached result does not contradict, and those of the result
    /// that the cluster serves. Ranges that were given back are left out.
    fn addresses(&self, container: &Container, served: &Served) -> Vec<Address> {
        let cached = self.result.iter().flat_map(|result| &result.addresses);
        let cached = cached.filter(|address| served.has(address));
        let is_plausible = |address: &Address| {
            let mut used = container.results.iter().flat_map(|result| &result.addresses);
            used.any(|one| one.is_same_ip(address))
                || !cached.clone().any(|one| one.is_near(address))
        };
        let allocated = self.allocations.iter().flat_map(|one| Address::all_of(one));
        let allocated = allocated.filter(|address| !served.is_returned(address));
        let mut seen = BTreeSet::new();
        let all = allocated.filter(is_plausible).chain(cached.clone().cloned());
        all.filter(|one| seen.insert((one.space.clone(), one.cidr.addr()))).collect()
    }

    /// `None` if the cluster knows all that the node knows.
    fn confirmation(
        &self,
        here: &ThisNode,
        attachment: &Attachment,
        container: &Container,
        served: &Served,
    ) -> Option<v1::Confirmation> {
        let addresses = self.addresses(container, served);
        let same = self.allocations.iter().find(|one| attachment_of(one) == *attachment);
        let recorded = same.and_then(|one| one.netns.clone()).filter(|netns| netns.inode != 0);
        let is_complete = same.is_some_and(|one| {
            one.origin() == v1::Origin::Confirmed
                && Address::all_of(one) == addresses
                && (recorded.is_some() || container.netns.is_none())
                // Without a machine id, only what is of this boot can be released.
                && (!one.machine_id.is_empty() || one.boot_id == here.boot_id)
        });
        let mut allocated = self.allocations.iter().flat_map(|one| Address::all_of(one));
        let is_needless = addresses.is_empty() && !allocated.any(|one| served.is_returned(&one));
        if is_needless || is_complete && self.allocations.len() == 1 {
            return None;
        }
        let imported = self.allocations.iter().find_map(|one| one.pod.as_ref());
        let mut pod = imported.or(self.result.map(|one| &one.pod)).cloned().unwrap_or_default();
        if !container.pod.uid.is_empty() {
            pod = v1::Pod { identity: pod.identity, ..container.pod.clone() };
        }
        Some(v1::Confirmation {
            replaces: self.allocations.iter().copied().cloned().collect(),
            attachment: Some(v1::ForeignAttachment {
                attachment: Some(attachment.to_wire()),
                pod: Some(pod),
                addresses: addresses.iter().map(|one| one.cidr.to_string()).collect(),
                spaces: addresses.into_iter().map(|one| one.space).collect(),
                netns: container.netns.clone().or(recorded),
                routers: self.result.map(|result| result.routers.clone()).unwrap_or_default(),
            }),
        })
    }
}
