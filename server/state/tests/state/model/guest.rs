//! The addresses that launcher pods keep for their guest.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_state::command::Allocate;
use quorate_state::types::{AttachmentKey, Kept, Pod};

use super::allocate::space_of;
use super::{Given, Holding, Model};

/// Whether two attachments have the same network and interface name.
pub(super) fn is_namesake(one: &AttachmentKey, other: &AttachmentKey) -> bool {
    one.network == other.network && one.ifname == other.ifname
}

pub(super) fn is_one_container(one: &AttachmentKey, other: &AttachmentKey) -> bool {
    one.node == other.node && one.container_id == other.container_id
}

impl Given {
    pub(super) fn is(&self, space: &str, address: IpAddr) -> bool {
        self.pool.space == space && self.address == address
    }

    pub(super) fn subnet(&self) -> IpNet {
        IpNet::new_assert(self.address, self.prefix_len)
    }

    fn is_same(&self, other: &Given) -> bool {
        self.is(&other.pool.space, other.address)
    }

    fn is_near(&self, other: &Given) -> bool {
        self.pool.space == other.pool.space && self.subnet().contains(&other.address)
    }
}

impl Holding {
    /// One of its addresses as another launcher pod keeps it. Its own one was given for a migration
    /// if it keeps that of the guest beside it.
    pub(super) fn as_kept(&self, given: &Given) -> Given {
        let is_spare =
            self.given.iter().any(|one| one.kept == Some(Kept::Guest) && one.is_near(given));
        let kept = given.kept.or(Some(if is_spare { Kept::Spare } else { Kept::Guest }));
        Given { kept, routers: BTreeSet::new(), ..given.clone() }
    }
}

impl Model {
    pub(super) fn is_start(&self, ask: &Allocate) -> bool {
        ask.vm_start && self.version >= 5
    }

    /// The attachments of the other launcher pods, the last one changed first.
    pub(super) fn other_pods(&self, of: &AttachmentKey, pod: &Pod) -> Vec<&AttachmentKey> {
        let mut all = self.launchers(of, pod);
        all.retain(|key| !is_one_container(key, of) && self.holdings[*key].pod.uid != pod.uid);
        all
    }

    /// The other interfaces of a launcher pod's container.
    fn siblings(&self, ask: &Allocate) -> Vec<&AttachmentKey> {
        let mut all = self.launchers(&ask.attachment, &ask.pod);
        all.retain(|key| is_one_container(key, &ask.attachment) && **key != ask.attachment);
        all
    }

    fn is_on_sibling(&self, ask: &Allocate, given: &Given) -> bool {
        self.siblings(ask).iter().any(|key| self.holdings[*key].own().any(|one| one.is_same(given)))
    }

    /// The interfaces whose addresses a request may share, the best one first.
    pub(super) fn counterparts(&self, ask: &Allocate) -> Vec<&AttachmentKey> {
        let new = &ask.attachment;
        let others = self.other_pods(new, &ask.pod);
        let mut open = others.clone();
        open.retain(|key| {
            let has_its_own = key.ifname != new.ifname
                && self.siblings(ask).iter().any(|sibling| sibling.ifname == key.ifname);
            !has_its_own && !self.holdings[*key].own().any(|given| self.is_on_sibling(ask, given))
        });
        let addresses = |of: &AttachmentKey| -> BTreeSet<_> {
            let interfaces = others.iter().filter(|key| is_one_container(key, of));
            let all = interfaces.flat_map(|key| self.holdings[*key].own());
            all.map(|given| (&given.pool.space, given.address)).collect()
        };
        open.sort_by_key(|key| {
            let pod = others.iter().position(|other| is_one_container(other, key));
            let is_old = addresses(key).is_disjoint(&addresses(others[0]));
            (
                is_old,
                key.ifname != new.ifname,
                key.network != new.network,
                pod,
                self.holdings[*key].made,
            )
        });
        open
    }

    /// Whether the virtual machine of a request keeps an address, and has it on no interface.
    pub(super) fn is_only_kept(&self, ask: &Allocate, space: &str, address: IpAddr) -> bool {
        let owners = self.owners(space, address);
        !owners.is_empty()
            && owners.iter().all(|key| {
                self.launchers(&ask.attachment, &ask.pod).contains(key)
                    && !self.holdings[*key].own().any(|given| given.is(space, address))
            })
    }

    /// Adds the addresses that the other launcher pods have in the networks of a request.
    pub(super) fn add_kept_addresses(&self, ask: &Allocate, given: &mut Vec<Given>) {
        let others = self.other_pods(&ask.attachment, &ask.pod);
        let mut all = Vec::new();
        for key in &others {
            let mut of_pod = others.iter().filter(|other| is_one_container(other, key));
            let namesake = of_pod.find(|other| is_namesake(other, &ask.attachment));
            if namesake.is_none_or(|namesake| namesake == key) {
                let holding = &self.holdings[*key];
                all.extend(holding.given.iter().map(|one| holding.as_kept(one)));
            }
        }
        for one in &mut all {
            let mut theirs = others.iter().flat_map(|key| &self.holdings[*key].given);
            if theirs.find(|it| it.is_same(one)).is_some_and(|it| it.kept == Some(Kept::Spare)) {
                one.kept = Some(Kept::Spare);
            }
        }
        all.sort_by_key(|one| one.kept != Some(Kept::Guest));
        for mut one in all {
            one.kept = one.kept.filter(|_| !self.is_start(ask)).or(Some(Kept::Spare));
            let mut slots = ask.slots.iter().filter(|slot| space_of(ask, slot) == one.pool.space);
            let is_inside = slots.any(|slot| {
                let mut around = slot
                    .choices
                    .iter()
                    .flat_map(|it| self.around(&one.pool.space, it, one.address));
                around.any(|choice| choice.cidr.contains(&one.address))
            });
            if is_inside
                && !self.is_on_sibling(ask, &one)
                && !given.iter().any(|has| has.is_same(&one))
            {
                given.push(one);
            }
        }
    }

    /// Passes an address of a launcher pod that has ended to another one, if there is one.
    pub(super) fn pass_on(&mut self, key: &AttachmentKey, ended: &Holding, given: &Given) -> bool {
        let heirs = self.other_pods(key, &ended.pod).into_iter().cloned().collect();
        self.keep(heirs, ended.as_kept(given))
    }

    /// Gives an address to the first heir in its subnet, or else to the first one.
    fn keep(&mut self, heirs: Vec<AttachmentKey>, given: Given) -> bool {
        let is_near =
            |key: &&AttachmentKey| self.holdings[*key].own().any(|own| own.is_near(&given));
        let Some(heir) = heirs.iter().find(is_near).or(heirs.first()) else { return false };
        self.holdings.get_mut(heir).expect("it is held").given.push(given);
        true
    }
}
