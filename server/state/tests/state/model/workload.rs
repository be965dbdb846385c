//! How long an address waits.

use quorate_state::command::Allocate;
use quorate_state::record::Rank;
use quorate_state::types::{AddressKey, AttachmentKey, Pod, Revision};

use super::guest::is_one_container;
use super::{Expected, Holding, Kind, Model, Resting};
use crate::sequence::names::{UNKNOWN, WORKLOADS, has_cut_name, returns_as};

/// The identity of a StatefulSet's pod or a launcher pod.
pub(super) fn identity_of_one(pod: &Pod) -> Option<&'static str> {
    returns_as(pod).filter(|_| pod.name != "mail-5d8f7")
}

impl Resting {
    fn stop_waiting(&mut self) {
        (self.waits_for, self.rank) = (None, Rank::Unproven);
    }
}

impl Model {
    pub(super) fn waits_in_full_pool(&self, space: &str, address: std::net::IpAddr) -> bool {
        let rest = self.resting.get(&(space.to_owned(), address));
        self.version >= 5 && rest.is_some_and(|it| it.rank > Rank::Unproven)
    }

    pub(super) fn set_workloads(
        &mut self,
        (existing, deleted): (&[String], &[String]),
        deleted_at: Revision,
        revision: Revision,
    ) -> Expected {
        for (name, identity) in WORKLOADS {
            let all = self.resting.clone();
            let own = self.resting.iter_mut().filter(|(_, rest)| rest.waits_for == Some(identity));
            if existing.iter().any(|it| it == name) {
                self.workloads.insert(identity, revision);
                for ((space, address), rest) in own {
                    let is_later = |((other_space, other_address), other): (
                        &(String, std::net::IpAddr),
                        &Resting,
                    )| {
                        (other_space, other_address.is_ipv4()) == (space, address.is_ipv4())
                            && (other.waits_for, &other.attachment.ifname)
                                == (rest.waits_for, &rest.attachment.ifname)
                            && other.released > rest.released
                    };
                    if !all.iter().any(is_later) {
                        rest.rank = Rank::Workload;
                    }
                }
            } else if deleted.iter().any(|it| it == name)
                && self.workloads.get(identity).is_some_and(|used| *used <= deleted_at)
            {
                self.workloads.remove(identity);
                own.for_each(|(_, rest)| rest.stop_waiting());
            }
        }
        Expected::Noted
    }

    pub(super) fn may_have_migrated(&self, key: &AttachmentKey, ended: &Holding) -> bool {
        self.version >= 5
            && self.holdings.iter().any(|(other_key, other)| {
                has_cut_name(&other.pod)
                    && other.born >= ended.born
                    && !is_one_container(key, other_key)
            })
    }

    pub(super) fn end_waits_of_cut_name(&mut self, ended: &Pod) {
        if has_cut_name(ended) && !self.holdings.values().any(|it| has_cut_name(&it.pod)) {
            let endless = self.resting.values_mut().filter(|it| it.rank == Rank::Workload);
            endless
                .filter(|it| it.waits_for.is_some_and(|name| name.ends_with(UNKNOWN)))
                .for_each(Resting::stop_waiting);
        }
    }

    pub(super) fn end_wait(
        &mut self,
        place: &AddressKey,
        identity: &str,
    ) -> Result<Expected, Kind> {
        let rest = self.resting.get_mut(&(place.space.clone(), place.address));
        rest.filter(|it| it.waits_for == Some(identity))
            .ok_or(Kind::RevisionMismatch)?
            .stop_waiting();
        Ok(Expected::Released(vec![place.address]))
    }

    /// A pod has got new addresses. The others of its interface lose their rank, unless it is the target of a migration.
    pub(super) fn note_start(&mut self, ask: &Allocate, revision: Revision) {
        let Some(identity) = identity_of_one(&ask.pod).filter(|_| self.version >= 5) else {
            return;
        };
        self.workloads.entry(identity).and_modify(|used| *used = revision);
        if !self.other_pods(&ask.attachment, &ask.pod).is_empty() {
            return;
        }
        for given in self.holdings[&ask.attachment].own() {
            for ((space, address), rest) in &mut self.resting {
                if (space, address.is_ipv4()) == (&given.pool.space, given.address.is_ipv4())
                    && (rest.waits_for, &rest.attachment.ifname)
                        == (Some(identity), &ask.attachment.ifname)
                {
                    rest.rank = Rank::Unproven;
                    if ask.requested.contains(&given.address) {
                        rest.stop_waiting();
                    }
                }
            }
        }
    }
}
