//! Reservations.

use quorate_ctl_core::output::{Cell, Column, Row};
use quorate_ctl_core::time;
use quorate_ctl_core::view::parts::{NodeName, Revision, shown, some};
use quorate_proto::v1;
use quorate_text::view::{Style, Value, View, fields};
use quorate_text::words::escape;
use serde::Serialize;

/// A range of addresses that is kept back.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Reservation {
    space: String,
    first: String,
    last: String,
    /// `NAMESPACE/NAME` of the pod that may have the address.
    identity: Option<String>,
    note: Option<String>,
    revision: Option<Revision>,
    /// Left out unless a probe has made it.
    #[serde(skip_serializing_if = "Option::is_none")]
    responder: Option<Responder>,
}

/// The device that has answered a probe.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Responder {
    mac: String,
    found_by: NodeName,
    found_at: Option<String>,
    #[serde(skip)]
    wall_ms: u64,
}

impl From<v1::Responder> for Responder {
    fn from(v1::Responder { mac, found_by, wall_ms }: v1::Responder) -> Responder {
        let v1::Node { cluster, name } = found_by.unwrap_or_default();
        Responder {
            mac,
            found_by: NodeName { cluster, name },
            found_at: time::rfc3339(wall_ms),
            wall_ms,
        }
    }
}

impl From<v1::Reservation> for Reservation {
    fn from(reservation: v1::Reservation) -> Reservation {
        let last = some(reservation.last).unwrap_or_else(|| reservation.first.clone());
        Reservation {
            space: reservation.space,
            first: reservation.first,
            last,
            identity: some(reservation.identity),
            note: some(reservation.note),
            revision: reservation.revision.map(Revision::from),
            responder: reservation.responder.map(Responder::from),
        }
    }
}

impl Reservation {
    fn range(&self) -> String {
        escape(&range_text(&self.first, &self.last))
    }

    /// Rows for the table of an address.
    pub(crate) fn rows(&self) -> [(&'static str, Value); 3] {
        let why = match &self.responder {
            Some(Responder { mac, found_by, wall_ms, .. }) => (
                "Used by",
                format!(
                    "{}, which answered a probe of {found_by} at {}",
                    escape(mac),
                    time::local(*wall_ms)
                )
                .into(),
            ),
            None => ("Note", shown(self.note.as_ref()).into()),
        };
        [("Reserved", self.range().into()), ("Reserved for", self.owner().into()), why]
    }

    fn owner(&self) -> String {
        self.identity.as_deref().map_or_else(|| "no pod".to_owned(), escape)
    }
}

impl View for Reservation {
    fn table(&self, style: Style) -> String {
        fields(style, [("Space", escape(&self.space).into())].into_iter().chain(self.rows()))
    }
}

impl Row for Reservation {
    const KEY: &'static str = "reservations";
    const EMPTY: &'static str = "no reservations";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::new("SPACE", |kept| Cell::Name(kept.space.clone())),
        Column::new("RANGE", |kept| Cell::Whole(kept.range())),
        Column::new("FOR", |kept| Cell::Name(kept.identity.clone().unwrap_or_default())),
        Column::new("NOTE", |kept| Cell::Text(kept.note.clone().unwrap_or_default())),
    ];

    fn name(&self) -> String {
        self.range()
    }
}

pub(crate) fn range_text(first: &str, last: &str) -> String {
    if first == last { first.to_owned() } else { format!("{first}-{last}") }
}
