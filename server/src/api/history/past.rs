//! The past of one address: its latest events, and who had it at a given time.

use quorate_proto::v1::{self, EventKind, PastOwner};
use tonic::Status;

use super::log;
use crate::api::edge::Edge;
use crate::codec::{Malformed, parse};
use crate::runtime::Runtime;
use crate::storage::Line;
use crate::storage::state::changes::{Filter, Start};

/// Most events in the response about an address.
const MAX_HISTORY: usize = 100;

/// Adds what the log of changes knows about an address to what the state knows.
pub(in crate::api) async fn add_past<RT: Runtime>(
    edge: &Edge<RT>,
    request: &v1::GetAddressRequest,
    mut response: v1::GetAddressResponse,
) -> Result<v1::GetAddressResponse, Status> {
    let filter = filter(request)?;
    let mut rewind = (request.at_wall_ms != 0).then(|| Rewind::new(&response, request.at_wall_ms));
    // Leave out what happened after the state was read.
    let revision = response.header.as_ref().and_then(|header| parse::revision(&header.revision));
    let mut end = revision.map(Line::end_of);
    let start = loop {
        let filter = filter.clone();
        let page =
            log::read(edge, move |machine| machine.changes().before(&filter, end, MAX_HISTORY));
        let page = page.await?;
        if let Some(rewind) = &mut rewind {
            page.events.iter().for_each(|event| rewind.undo(event));
        }
        response.history.extend(page.events);
        response.history.truncate(MAX_HISTORY);
        end = page.next;
        let has_all =
            response.history.len() == MAX_HISTORY && rewind.iter().all(Rewind::is_complete);
        if has_all || end.is_none() {
            break page.start;
        }
    };
    let is_cut = response.history.len() == MAX_HISTORY;
    let since_ms =
        response.history.last().filter(|_| is_cut).map_or(start.dropped_wall_ms, |it| it.wall_ms);
    response.lost = edge.replica.machine.lost_times(since_ms, u64::MAX);
    let trimmed = || log::trimmed(&edge.replica.machine, start);
    response.past = rewind.map(|rewind| rewind.finish(start).ok_or_else(trimmed)).transpose()?;
    Ok(response)
}

/// The events in which the address changed hands.
fn filter(request: &v1::GetAddressRequest) -> Result<Filter, Malformed> {
    use EventKind::{Aborted, Allocated, Collected, Lost, Released, Retired, TakenOver};
    let (space, address) = (request.space.clone(), request.address.clone());
    let kinds = [Allocated, Released, Aborted, TakenOver, Collected, Retired, Lost].map(i32::from);
    let message = v1::EventFilter { space, address, kinds: kinds.into(), ..Default::default() };
    log::filter(Some(&message))
}

/// Finds the owners at a past time: begins with the present ones, and undoes event after event.
struct Rewind {
    at_ms: u64,
    owners: Vec<PastOwner>,
    /// An event of that time or before it was seen. Older ones are not undone, even if a clock went back.
    has_arrived: bool,
}

impl Rewind {
    fn new(now: &v1::GetAddressResponse, at_ms: u64) -> Rewind {
        let owners = now.allocation.iter().chain(&now.shared_with).map(|allocation| PastOwner {
            attachment: allocation.attachment.clone(),
            pod: allocation.pod.clone(),
            from_wall_ms: allocation.made_wall_ms,
            until_wall_ms: 0,
        });
        Rewind { at_ms, owners: owners.collect(), has_arrived: false }
    }

    fn undo(&mut self, event: &v1::Event) {
        self.has_arrived |= event.wall_ms <= self.at_ms;
        match (event.kind(), self.has_arrived) {
            (EventKind::Allocated, false) => {
                self.owners.retain(|owner| owner.attachment != event.attachment)
            }
            (EventKind::Allocated, true) => {
                for owner in &mut self.owners {
                    if owner.attachment == event.attachment && owner.from_wall_ms == 0 {
                        owner.from_wall_ms = event.wall_ms;
                    }
                }
            }
            (EventKind::Lost, _) | (_, true) => {}
            (_, false) => self.owners.push(PastOwner {
                attachment: event.attachment.clone(),
                pod: event.pod.clone(),
                from_wall_ms: 0,
                until_wall_ms: event.wall_ms,
            }),
        }
    }

    fn is_complete(&self) -> bool {
        self.has_arrived && self.owners.iter().all(|owner| owner.from_wall_ms != 0)
    }

    /// `None` if the log begins too late to tell.
    fn finish(self, start: Start) -> Option<v1::PastOwners> {
        let Rewind { at_ms, owners, has_arrived } = self;
        let log_tells = has_arrived || start.reaches(at_ms);
        let state_tells = !owners.is_empty()
            && owners.iter().all(|owner| (1..=at_ms).contains(&owner.from_wall_ms));
        (log_tells || state_tells).then_some(v1::PastOwners { owners })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `a` had the address from 10 to 20, and `b` from 30 to 50. `c` has it since 40.
    fn owners(at_ms: u64, dropped_wall_ms: u64) -> Option<String> {
        use EventKind::{Allocated, Collected, Lost, Released};
        let of = |id: &str| Some(v1::Attachment { container_id: id.into(), ..Default::default() });
        let allocation =
            Some(v1::Allocation { attachment: of("c"), made_wall_ms: 40, ..Default::default() });
        let mut rewind =
            Rewind::new(&v1::GetAddressResponse { allocation, ..Default::default() }, at_ms);
        let log = [
            (50, Collected, "b"),
            (40, Allocated, "c"),
            (30, Allocated, "b"),
            (30, Lost, "a"),
            (20, Released, "a"),
            (10, Allocated, "a"),
        ];
        for (wall_ms, kind, id) in log.into_iter().filter(|(ms, ..)| *ms > dropped_wall_ms) {
            rewind.undo(&v1::Event {
                wall_ms,
                kind: kind.into(),
                attachment: of(id),
                ..Default::default()
            });
        }
        let dropped = (dropped_wall_ms > 0).then(Default::default);
        let past = rewind.finish(Start { oldest: None, wall_ms: 0, dropped, dropped_wall_ms })?;
        let text = |owner: PastOwner| {
            let id = owner.attachment.unwrap().container_id;
            format!("{id} {}-{};", owner.from_wall_ms, owner.until_wall_ms)
        };
        Some(past.owners.into_iter().map(text).collect())
    }

    #[test]
    fn past_owners_are_found_and_never_guessed() {
        for (at, dropped, expected) in [
            (9, 0, Some("")),
            (10, 0, Some("a 10-20;")),
            (20, 0, Some("")),
            (45, 0, Some("c 40-0;b 30-50;")),
            (15, 12, Some("a 0-20;")),
            (11, 12, None),
            (15, 25, None),
            (55, 60, Some("c 40-0;")),
            (35, 60, None),
        ] {
            assert_eq!(owners(at, dropped).as_deref(), expected, "at {at}, dropped {dropped}");
        }
    }
}
