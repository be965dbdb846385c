//! Creates and deletes reservations.

use std::net::IpAddr;
use std::sync::Arc;

use crate::index::stored::Write;
use crate::model::command::ReservationSpec;
use crate::model::number::{Family, Span, number};
use crate::model::outcome::{Done, Outcome, Refusal};
use crate::model::record::Reservation;
use crate::model::types::AddressKey;
use crate::rules::apply::Apply;

impl Apply<'_> {
    pub(crate) fn create_reservation(&mut self, spec: &ReservationSpec) -> Outcome {
        check_reserved_range(spec)?;
        let family = Family::of(spec.first);
        let span = Span { family, first: number(spec.first), last: number(spec.last) };
        let index = self.state.family_index(&spec.space, family);
        // An operator's reservation replaces those of probes.
        let mut replaced = Vec::new();
        for there in index.into_iter().flat_map(|index| index.reservations_in(span)) {
            if there.responder.is_some() {
                replaced.push(there.spec.first);
                continue;
            }
            return if there.spec == *spec {
                Ok(Done::Reservation(Arc::clone(there)))
            } else {
                let (first, last) = (there.spec.first, there.spec.last);
                Err(Refusal::ReservationExists { first, last })
            };
        }
        replaced.into_iter().for_each(|address| self.remove_reservation(&spec.space, address));
        Ok(Done::Reservation(self.store_reservation(spec)))
    }

    pub(crate) fn store_reservation(&mut self, spec: &ReservationSpec) -> Arc<Reservation> {
        let new = Arc::new(Reservation::of(spec.clone(), self.at.revision));
        let key = AddressKey { space: spec.space.clone(), address: spec.first };
        self.write(Write::Reservation(key, Some(Arc::clone(&new))));
        new
    }

    pub(crate) fn delete_reservation(
        &mut self,
        space: &str,
        first: IpAddr,
        last: IpAddr,
    ) -> Outcome {
        let index = self.state.family_index(space, Family::of(first));
        let there = index.and_then(|index| index.reservations.get(&number(first)));
        if there.is_none_or(|there| there.spec.last != last) {
            return Err(Refusal::ReservationNotFound { first, last });
        }
        self.remove_reservation(space, first);
        Ok(Done::ReservationDeleted)
    }

    pub(crate) fn remove_reservation(&mut self, space: &str, first: IpAddr) {
        // It may have been there for a device.
        if let Some(reserved) = self.state.reservation_of(space, first) {
            let (family, last) = (Family::of(first), number(reserved.spec.last));
            self.forget_vacated(space, Span { family, first: number(first), last });
        }
        let key = AddressKey { space: space.to_owned(), address: first };
        self.write(Write::Reservation(key, None));
    }
}

/// Refuses a range that ends before it begins, or in the other family.
pub(crate) fn check_reserved_range(spec: &ReservationSpec) -> Result<(), Refusal> {
    if Family::of(spec.first) != Family::of(spec.last) || spec.first > spec.last {
        return Err(Refusal::BadRange {
            field: "last",
            value: spec.last.to_string(),
            problem: format!("must be {} or a higher address of the same family", spec.first),
        });
    }
    Ok(())
}
