//! How a conflict is stored: released formats have it in the note of a reservation. Only this file reads it from there.

use std::net::IpAddr;

use crate::model::command::ReservationSpec;

/// No further containers are added to a note of this many bytes.
pub(crate) const MAX_NOTE: usize = 500;

impl ReservationSpec {
    /// Whether it keeps back an address that a container uses without owning it.
    pub fn has_conflict(&self) -> bool {
        quorate_proto::is_conflict_note(&self.note)
    }

    /// Whether that is this address. The reservation can have been an operator's for a whole range. Then its note says which
    /// addresses are meant, unless that is full.
    pub fn has_conflict_at(&self, address: IpAddr) -> bool {
        self.has_conflict()
            && (self.note.len() >= MAX_NOTE || self.note.contains(&format!(" {address} by ")))
    }
}
