//! The reservations by which a recovery keeps back an address that a container uses without owning it.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_proto::CONFLICT_NOTE;

use crate::index::stored::Write;
use crate::model::command::{ReportedAttachment, ReservationSpec};
use crate::model::conflict::MAX_NOTE;
use crate::model::number::{Family, number};
use crate::model::record::Reservation;
use crate::model::replay::Old;
use crate::model::types::AddressKey;
use crate::rules::apply::Apply;

impl Apply<'_> {
    /// Reserves an address that a container uses although it belongs to another one, or to none.
    /// The container keeps running; no pod gets the address until an operator deletes the
    /// reservation. Its note names the container, and is part of the replicated state: the texts
    /// here may change only with the cluster version.
    pub(crate) fn block_address(
        &mut self,
        space: &str,
        address: IpAddr,
        record: &ReportedAttachment,
    ) {
        let ReportedAttachment { attachment: user, pod, .. } = record;
        let index = self.state.family_index(space, Family::of(address));
        let over = index.and_then(|index| index.reservation_over(number(address)));
        let mut spec = match over {
            Some(over) => over.spec.clone(),
            None => ReservationSpec {
                space: space.to_owned(),
                first: address,
                last: address,
                identity: None,
                note: String::new(),
            },
        };
        // The short form of a container id.
        let id: String = user.container_id.chars().take(12).collect();
        let mut used = format!("{address} by {id} on {}", user.node.name);
        if spec.note.contains(&used) && spec.identity.is_none() {
            return;
        }
        if !self.state.replays(Old::NoPodInConflict) && !pod.name.is_empty() {
            used += &format!(" (pod {}/{})", pod.namespace, pod.name);
        }
        let before = spec.identity.take().map(|identity| format!("was for {identity}"));
        if spec.has_conflict() {
            if spec.note.len() < MAX_NOTE {
                spec.note += &format!(", {used}");
            }
        } else {
            let own = (!spec.note.is_empty()).then(|| spec.note.clone());
            let parts: Vec<String> = before.into_iter().chain(own).collect();
            spec.note = [parts, vec![format!("{CONFLICT_NOTE} {used}")]].concat().join("; ");
        }
        let key = AddressKey { space: space.to_owned(), address: spec.first };
        let reservation = Reservation::of(spec, self.at.revision);
        self.write(Write::Reservation(key, Some(Arc::new(reservation))));
    }
}
