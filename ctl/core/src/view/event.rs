//! Entries of the log of changes.

use clap::ValueEnum;
use quorate_proto::v1::{self, EventKind};
use serde::Serialize;

use super::parts::{Attachment, Pod, Revision, some};
use crate::output::{Cell, Column, Row, print_note};
use crate::time;

/// The name of a kind in results. Scripts depend on these.
pub fn kind_name(kind: EventKind) -> &'static str {
    match kind {
        EventKind::Unspecified => "unknown",
        EventKind::Allocated => "allocated",
        EventKind::Released => "released",
        EventKind::Aborted => "aborted",
        EventKind::TakenOver => "taken-over",
        EventKind::Collected => "collected",
        EventKind::Retired => "retired",
        EventKind::Lost => "lost",
        EventKind::Refused => "refused",
        EventKind::Operation => "operation",
    }
}

/// The operator who caused a change.
#[derive(Clone, Debug, Serialize)]
struct Actor {
    /// Role and name of the certificate. Null without TLS.
    name: Option<String>,
    address: Option<String>,
}

/// An entry of the log of changes.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Event {
    kind: &'static str,
    /// Time by the clock of the leader, RFC 3339.
    at: Option<String>,
    #[serde(skip)]
    wall_ms: u64,
    #[serde(flatten)]
    attachment: Option<Attachment>,
    pod: Pod,
    /// The pod that got a lost address.
    #[serde(skip_serializing_if = "Option::is_none")]
    lost_to: Option<Pod>,
    revision: Option<Revision>,
    address: Option<String>,
    space: Option<String>,
    pools: Vec<String>,
    actor: Option<Actor>,
    #[serde(flatten)]
    call: Option<Call>,
}

/// A refused ADD, or the call of an operator.
#[derive(Clone, Debug, Serialize)]
struct Call {
    method: String,
    arguments: String,
    /// `ok`, or the reason of the error.
    result: String,
    message: String,
}

impl From<&v1::Event> for Event {
    fn from(event: &v1::Event) -> Event {
        let (kind, event) = (kind_name(event.kind()), event.clone());
        let refused = event.refused.map(|refused| Call {
            method: "Allocate".to_owned(),
            arguments: refused.requested.join(" "),
            result: refused.reason,
            message: refused.message,
        });
        let operation =
            event.operation.map(|v1::Operation { method, arguments, reason, message }| Call {
                method,
                arguments,
                result: some(reason).unwrap_or_else(|| "ok".to_owned()),
                message,
            });
        Event {
            kind,
            at: time::rfc3339(event.wall_ms),
            wall_ms: event.wall_ms,
            attachment: event.attachment.map(Attachment::from),
            pod: event.pod.unwrap_or_default().into(),
            lost_to: None,
            revision: event.revision.map(Revision::from),
            address: some(event.address),
            space: some(event.space),
            pools: event.pools,
            actor: event
                .actor
                .map(|actor| Actor { name: some(actor.name), address: some(actor.address) }),
            call: refused.or(operation),
        }
    }
}

impl Event {
    /// Events in the order of the log, or the reverse one.
    pub fn all(events: &[v1::Event]) -> Vec<Event> {
        let revisions = events.chunk_by(|one, next| one.revision == next.revision);
        let all = revisions.flat_map(|together| {
            let taker = together.iter().find(|event| event.kind() == EventKind::Allocated);
            together.iter().map(move |event| {
                let taker = taker.filter(|_| event.kind() == EventKind::Lost);
                Event {
                    lost_to: taker.map(|taker| taker.pod.clone().unwrap_or_default().into()),
                    ..event.into()
                }
            })
        });
        all.collect()
    }

    fn in_words(&self) -> Cell {
        match (self.lost_to.as_ref().map(Pod::full_name), &self.call) {
            (Some(pod), _) if pod.is_empty() => Cell::Text("lost to another container".to_owned()),
            (Some(pod), _) => Cell::Text(format!("lost to {pod}")),
            (None, Some(call)) if self.is_operation() && call.result != "ok" => {
                Cell::whole("failed")
            }
            (None, _) => Cell::whole(self.kind),
        }
    }

    fn is_operation(&self) -> bool {
        self.kind == kind_name(EventKind::Operation)
    }

    fn what(&self) -> Cell {
        match &self.call {
            Some(call) if self.is_operation() => Cell::whole(&call.method),
            Some(call) => Cell::whole(&call.result),
            None => known(self.address.as_ref()),
        }
    }

    fn subject(&self) -> Cell {
        match (&self.call, some(self.pod.full_name()), &self.attachment) {
            // Its arguments are all settings, and its message those that have changed.
            (Some(call), ..) if call.method == "UpdatePool" && call.result == "ok" => {
                Cell::Text(call.message.clone())
            }
            // The arguments of a denied call are not read. Its message has the number of calls.
            (Some(call), ..)
                if self.is_operation()
                    && call.result == "PERMISSION_DENIED"
                    && call.arguments.is_empty() =>
            {
                Cell::Text(call.message.clone())
            }
            (Some(call), ..) if self.is_operation() => Cell::Text(call.arguments.clone()),
            (_, None, Some(attachment)) => {
                Cell::Name(attachment.container_id.chars().take(12).collect())
            }
            (_, pod, _) => Cell::Name(pod.unwrap_or_default()),
        }
    }

    fn by(&self) -> Cell {
        match &self.actor {
            Some(actor) => {
                Cell::Name(actor.name.clone().or(actor.address.clone()).unwrap_or_default())
            }
            None => self.of_attachment(|attachment| &attachment.node.name),
        }
    }

    fn of_attachment(&self, part: fn(&Attachment) -> &String) -> Cell {
        Cell::Name(self.attachment.as_ref().map(part).cloned().unwrap_or_default())
    }

    fn of_call(&self, part: fn(&Call) -> &String) -> String {
        self.call.as_ref().map(part).cloned().unwrap_or_default()
    }
}

fn known(text: Option<&String>) -> Cell {
    Cell::Whole(text.cloned().unwrap_or_default())
}

impl Row for Event {
    const KEY: &'static str = "changes";
    const EMPTY: &'static str = "no history";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::new("TIME", |event| Cell::Time(event.wall_ms)),
        Column::new("REVISION", |event| Cell::Whole(event.name())),
        Column::narrow("EVENT", Event::in_words),
        Column::narrow("WHAT", Event::what),
        Column::narrow("FOR", Event::subject),
        Column::narrow("BY", |event| match (&event.actor, &event.attachment) {
            (None, Some(attachment)) => Cell::Node(attachment.node.name.clone()),
            _ => event.by(),
        }),
        Column::wide("KIND", |event| Cell::whole(event.kind)),
        Column::wide("SPACE", |event| known(event.space.as_ref())),
        Column::wide("ADDRESS", |event| known(event.address.as_ref())),
        Column::wide("POOLS", |event| Cell::Name(event.pools.join(","))),
        Column::wide("POD", |event| Cell::Name(event.pod.full_name())),
        Column::wide("CLUSTER", |event| event.of_attachment(|of| &of.node.cluster)),
        Column::wide("NODE", |event| event.of_attachment(|of| &of.node.name)),
        Column::wide("NETWORK", |event| event.of_attachment(|of| &of.network)),
        Column::wide("IFNAME", |event| event.of_attachment(|of| &of.ifname)),
        Column::wide("CONTAINER", |event| event.of_attachment(|of| &of.container_id)),
        Column::wide("ACTOR", Event::by),
        Column::wide("CALL", |event| Cell::Whole(event.of_call(|call| &call.method))),
        Column::wide("RESULT", |event| Cell::Whole(event.of_call(|call| &call.result))),
        Column::wide("ARGUMENTS", |event| Cell::Text(event.of_call(|call| &call.arguments))),
    ];

    fn name(&self) -> String {
        self.revision.map(|revision| revision.to_string()).unwrap_or_default()
    }
}

/// The call of an operator: an event with other columns.
#[derive(Debug, Serialize)]
pub struct AuditEntry(Event);

impl From<&v1::Event> for AuditEntry {
    fn from(event: &v1::Event) -> AuditEntry {
        AuditEntry(event.into())
    }
}

impl Row for AuditEntry {
    const KEY: &'static str = Event::KEY;
    const EMPTY: &'static str = "no calls of operators";
    const COLUMNS: &'static [Column<Self>] = &[
        Column::narrow("AGE", |entry| Cell::age(entry.0.wall_ms)),
        Column::wide("TIME", |entry| Cell::Time(entry.0.wall_ms)),
        Column::wide("REVISION", |entry| Cell::Whole(entry.name())),
        Column::new("ACTOR", |entry| entry.0.by()),
        Column::wide("FROM", |entry| {
            known(entry.0.actor.as_ref().and_then(|actor| actor.address.as_ref()))
        }),
        Column::new("CALL", |entry| entry.0.what()),
        Column::new("RESULT", |entry| Cell::Whole(entry.0.of_call(|call| &call.result))),
        Column::narrow("WHAT", |entry| entry.0.subject()),
        Column::wide("ARGUMENTS", |entry| Cell::Text(entry.0.of_call(|call| &call.arguments))),
        Column::wide("MESSAGE", |entry| Cell::Text(entry.0.of_call(|call| &call.message))),
    ];

    fn name(&self) -> String {
        self.0.name()
    }
}

/// What follows a list of changes.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HistoryEnd {
    /// The token for older changes; null if there are none.
    r#continue: Option<String>,
    log_begins: Option<String>,
    /// Whether changes before that were dropped.
    trimmed: bool,
    /// Left out if there is none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    lost: Vec<LostTime>,
}

/// A time whose changes the cluster has lost.
#[derive(Debug, Serialize)]
pub struct LostTime {
    /// Null if no earlier change is known.
    from: Option<String>,
    /// Null while the recovery goes on.
    until: Option<String>,
}

/// Says that the changes of a time were lost.
pub fn lost_sentence(lost: &v1::LostTime) -> String {
    let until =
        if lost.until_wall_ms > 0 { time::local(lost.until_wall_ms) } else { "now".to_owned() };
    match lost.from_wall_ms {
        // An installation in the place of an uninstalled one begins like this too, and has lost nothing.
        0 => format!(
            "changes until {until} are not known, because the cluster has started on empty disks"
        ),
        from => format!(
            "changes from {} until {until} may be missing: the cluster had lost data, and was restored or recovered",
            time::local(from)
        ),
    }
}

impl HistoryEnd {
    /// `token` is that of the next page, if there is one.
    pub fn new(token: &str, start: v1::LogStart, lost: &[v1::LostTime]) -> HistoryEnd {
        let times = |lost: &v1::LostTime| LostTime {
            from: time::rfc3339(lost.from_wall_ms),
            until: time::rfc3339(lost.until_wall_ms),
        };
        HistoryEnd {
            r#continue: some(token.to_owned()),
            log_begins: time::rfc3339(start.wall_ms),
            trimmed: start.trimmed,
            lost: lost.iter().map(times).collect(),
        }
    }
}

/// Notes that an answer says nothing about these times.
pub fn note_lost<'a>(lost: impl IntoIterator<Item = &'a v1::LostTime>) {
    lost.into_iter().for_each(|lost| print_note(&format!("note: {}", lost_sentence(lost))));
}

/// A kind of change, as `--kind` takes it.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Kind {
    /// A pod got an address
    Allocated,
    /// A pod lost an address, in whatever way
    Released,
    /// An ADD was refused
    Refused,
    /// A call of an operator
    Operation,
}

impl Kind {
    /// The events of this kind.
    pub fn events(self) -> &'static [EventKind] {
        use EventKind::{Aborted, Allocated, Collected, Lost, Released, Retired, TakenOver};
        match self {
            Kind::Allocated => &[Allocated],
            Kind::Released => &[Released, Aborted, TakenOver, Collected, Retired, Lost],
            Kind::Refused => &[EventKind::Refused],
            Kind::Operation => &[EventKind::Operation],
        }
    }
}
