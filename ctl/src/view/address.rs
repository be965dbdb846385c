//! One address, with its owners and its history.

use quorate_proto::v1;
use serde::Serialize;

use super::parts::{Allocation, Attachment, Pod, Rest, Revision, shown, some};
use super::reservation::Reservation;
use crate::output::{Style, Value, View, fields, grid};
use crate::text::{escape, or_dash, roughly};
use crate::utc;

/// A change of the owner of an address.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Event {
    kind: &'static str,
    /// Time by the clock of the leader, RFC 3339.
    at: Option<String>,
    #[serde(flatten)]
    attachment: Attachment,
    pod: Pod,
    /// The pod that got a lost address.
    #[serde(skip_serializing_if = "Option::is_none")]
    lost_to: Option<Pod>,
    revision: Option<Revision>,
}

impl Event {
    /// One of the events of `history`.
    fn new(event: v1::Event, history: &[v1::Event]) -> Event {
        let took_it = |other: &&v1::Event| {
            (event.kind(), other.kind()) == (v1::EventKind::Lost, v1::EventKind::Allocated)
                && other.revision == event.revision
        };
        let lost_to =
            history.iter().find(took_it).map(|other| other.pod.clone().unwrap_or_default());
        let kind = match event.kind() {
            v1::EventKind::Unspecified => "unknown",
            v1::EventKind::Allocated => "allocated",
            v1::EventKind::Released => "released",
            v1::EventKind::Aborted => "aborted",
            v1::EventKind::TakenOver => "taken-over",
            v1::EventKind::Collected => "collected",
            v1::EventKind::Retired => "retired",
            v1::EventKind::Lost => "lost",
        };
        Event {
            kind,
            at: utc::rfc3339(event.wall_ms),
            attachment: event.attachment.unwrap_or_default().into(),
            pod: event.pod.unwrap_or_default().into(),
            lost_to: lost_to.map(Pod::from),
            revision: event.revision.map(Revision::from),
        }
    }

    fn in_words(&self) -> String {
        match self.lost_to.as_ref().map(Pod::to_string).as_deref() {
            None => self.kind.to_owned(),
            Some("-") => "lost to another container".to_owned(),
            Some(pod) => format!("lost to {pod}"),
        }
    }
}

/// Everything that the cluster knows about an address.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AddressDetail {
    address: String,
    space: String,
    state: &'static str,
    /// Whether a pool of the space has the address. If none has, it is never assigned, even if it is free.
    in_pool: bool,
    /// Pools whose network has the address.
    pools: Vec<String>,
    /// For whom it waits, or will wait once it is released.
    identity: Option<String>,
    allocation: Option<Allocation>,
    /// The other launcher pods that have it.
    shared_with: Vec<Allocation>,
    rest: Option<Rest>,
    reservation: Option<Reservation>,
    /// Newest first.
    history: Vec<Event>,
}

impl AddressDetail {
    pub(crate) fn new(space: String, address: String, answer: v1::GetAddressResponse) -> Self {
        let state = match answer.state() {
            v1::AddressState::Unspecified => "unknown",
            v1::AddressState::Free => "free",
            v1::AddressState::Allocated => "allocated",
            v1::AddressState::Cooling => "cooling",
            v1::AddressState::Reserved => "reserved",
            v1::AddressState::Gateway => "gateway",
        };
        AddressDetail {
            address,
            space,
            state,
            in_pool: !answer.pools.is_empty(),
            pools: answer.pools,
            identity: some(answer.identity),
            allocation: answer.allocation.map(Allocation::from),
            shared_with: answer.shared_with.into_iter().map(Allocation::from).collect(),
            rest: answer.rest.map(Rest::from),
            reservation: answer.reservation.map(Reservation::from),
            history: answer
                .history
                .iter()
                .map(|event| Event::new(event.clone(), &answer.history))
                .collect(),
        }
    }

    fn pools_in_words(&self) -> Value {
        if self.in_pool {
            return escape(&self.pools.join(", ")).into();
        }
        let space = escape(&self.space);
        Value::Bad(format!(
            "none: no pool of space {space} has this address, so it is never assigned"
        ))
    }

    fn held(allocation: &Allocation) -> [(&'static str, Value); 8] {
        let attachment = &allocation.attachment;
        let revision = allocation.revision.map(|revision| revision.to_string());
        [
            ("Pod", allocation.pod.to_string().into()),
            ("Node", attachment.node.to_string().into()),
            ("Network", or_dash(&attachment.network).into()),
            ("Interface", or_dash(&attachment.ifname).into()),
            ("Container", or_dash(&attachment.container_id).into()),
            ("Netns", or_dash(allocation.netns_path()).into()),
            ("Since", shown(allocation.since.as_ref()).into()),
            ("Revision", shown(revision.as_ref()).into()),
        ]
    }
}

impl View for AddressDetail {
    fn table(&self, style: Style) -> String {
        let mut rows: Vec<(&'static str, Value)> = vec![
            ("Address", escape(&self.address).into()),
            ("Space", escape(&self.space).into()),
            ("State", self.state.into()),
            ("Pools", self.pools_in_words()),
        ];
        if let Some(reservation) = &self.reservation {
            rows.extend(reservation.rows());
        }
        if let Some(allocation) = &self.allocation {
            rows.extend(self.identity.iter().map(|identity| ("Identity", escape(identity).into())));
            rows.extend(AddressDetail::held(allocation));
        }
        for Allocation { pod, attachment, .. } in &self.shared_with {
            rows.push(("Shared with", format!("{pod} on {}", attachment.node).into()));
        }
        if let Some(rest) = &self.rest {
            if let Some(identity) = &self.identity {
                let interface = format!("{identity}, interface {}", rest.released_by.ifname);
                rows.push(("Waits for", escape(&interface).into()));
            }
            rows.push(("Free in", roughly(rest.left_ms).into()));
        }
        let row = |event: &Event| -> [Value; 7] {
            [
                shown(event.at.as_ref()).into(),
                event.in_words().into(),
                event.pod.to_string().into(),
                event.attachment.node.to_string().into(),
                or_dash(&event.attachment.network).into(),
                or_dash(&event.attachment.ifname).into(),
                event.attachment.short_container().into(),
            ]
        };
        let header = ["TIME", "EVENT", "POD", "NODE", "NETWORK", "IFNAME", "CONTAINER"];
        let history = grid(style, header, self.history.iter().map(row), "no history");
        format!("{}\n\n{history}", fields(style, rows))
    }
}
