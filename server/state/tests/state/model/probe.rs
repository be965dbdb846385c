//! The sources of addresses, and devices that answer probes. The limits of 16 and 1,024 are beyond the networks of the model.

use std::net::IpAddr;

use quorate_state::command::{Allocate, ProbeAnswer, ReservationSpec};
use quorate_state::outcome::AddressSource;
use quorate_state::types::{AttachmentKey, Pod};

use super::{Holding, Model, NANOS_A_MS, REUSE_AFTER_MS};
use crate::sequence::names::returns_as;

/// The end of the note of a probe's reservation. No step of an operator has it.
const NOTE: &str = " answered a probe; keep this until that device is gone";

pub(super) fn is_of_probe(reservation: &ReservationSpec) -> bool {
    reservation.note.ends_with(NOTE)
}

impl Model {
    /// Whether the request gets an address because of who asks.
    pub(super) fn is_meant_for(&self, ask: &Allocate, space: &str, address: IpAddr) -> bool {
        let had_it = self.resting.get(&(space.to_owned(), address)).is_some_and(|rest| {
            let is_for_name = rest.waits_for.is_some() && rest.waits_for == returns_as(&ask.pod);
            let is_for_pod = is_for_name || !rest.pod_uid.is_empty() && rest.pod_uid == ask.pod.uid;
            match rest.may_be_used {
                true => is_for_pod && self.clock < rest.released + REUSE_AFTER_MS * NANOS_A_MS,
                false => is_for_pod || rest.attachment == ask.attachment,
            }
        });
        had_it || ask.requested.contains(&address) || self.reservation(space, address).is_some()
    }

    /// The sources for an allocation that is stored.
    pub(super) fn sources(&self, ask: &Allocate, is_own: &[bool]) -> Vec<AddressSource> {
        let (key, pod) = (&ask.attachment, &self.holdings[&ask.attachment].pod);
        let is_other_pod = |other: &&AttachmentKey| {
            (&other.node, &other.container_id) != (&key.node, &key.container_id)
                && (pod.uid.is_empty() || self.holdings[*other].pod.uid != pod.uid)
        };
        let source = |is_own: &bool| match is_own {
            _ if self.launchers(key, pod).iter().any(is_other_pod) => AddressSource::Migration,
            true => AddressSource::Own,
            false => AddressSource::New,
        };
        is_own.iter().map(source).collect()
    }

    pub(super) fn answer(&mut self, key: &AttachmentKey, aborted: &Holding, answer: &ProbeAnswer) {
        let ProbeAnswer { space, address, mac, is_new, .. } = answer.clone();
        let Some(given) = aborted.own().find(|it| it.is(&space, address)) else { return };
        let stays_with_name = !is_new && returns_as(&aborted.pod).is_some();
        self.vacated.remove(&(space.clone(), address));
        if self.owner(&space, address).is_some() {
            return;
        }
        self.resting.remove(&(space.clone(), address));
        if is_new && self.reservation(&space, address).is_none() && self.leaves_half(answer) {
            let note = format!("{mac}{NOTE}");
            self.reservations.push(ReservationSpec {
                space,
                first: address,
                last: address,
                identity: None,
                note,
            });
        } else {
            let pod = if stays_with_name { aborted.pod.clone() } else { Pod::default() };
            self.give_up_as(
                key,
                &Holding { pod, given: vec![given.clone()], ..aborted.clone() },
                true,
            );
        }
    }

    fn leaves_half(&self, answer: &ProbeAnswer) -> bool {
        let space = &answer.space;
        let is_asked_for = |it: &IpAddr| {
            answer.first.is_none_or(|first| first <= *it)
                && answer.last.is_none_or(|last| *it <= last)
        };
        let mut pools = self.specs(space);
        pools.retain(|it| it.placement.per_node.is_none());
        pools.iter().all(|pool| {
            let offered = self.offered(pool);
            [false, true].into_iter().all(|is_range| {
                let counts = |it: &IpAddr| offered.contains(it) && (!is_range || is_asked_for(it));
                let mut left = self.capacity(pool);
                left.retain(|it| counts(it) && self.reservation(space, *it).is_none());
                let answered =
                    self.reservations.iter().filter(|it| it.space == *space && is_of_probe(it));
                !counts(&answer.address)
                    || answered.filter(|it| counts(&it.first)).count() + 2 <= left.len()
            })
        })
    }
}
