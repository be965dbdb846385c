//! Who had which address when, as bars over time.

use std::cmp::Reverse;

use maud::{Html, html};
use quorate_ctl_core::time;
use quorate_ctl_core::view::event::kind_name;
use quorate_proto::v1::{self, EventKind};
use quorate_text::duration::roughly;

use crate::chart::percent;
use crate::parts;

/// Most bars.
const MAX_SHOWN: usize = 50;

/// The time in which an attachment had an address.
#[derive(Debug)]
pub(crate) struct Holding {
    pub(super) space: String,
    pub(super) address: String,
    pub(super) attachment: Option<v1::Attachment>,
    pub(super) pod: Option<v1::Pod>,
    /// `None` if that was before the events that were read.
    from_ms: Option<u64>,
    end: Option<(u64, EventKind)>,
}

impl Holding {
    pub(super) fn present(space: &str, address: &str, allocation: &v1::Allocation) -> Holding {
        Holding {
            space: space.to_owned(),
            address: address.to_owned(),
            attachment: allocation.attachment.clone(),
            pod: allocation.pod.clone(),
            from_ms: Some(allocation.made_wall_ms),
            end: None,
        }
    }
}

/// Adds to the present holdings those that have ended. Events and result are newest first.
fn with_past(mut all: Vec<Holding>, events: &[v1::Event]) -> Vec<Holding> {
    for event in events {
        let is_its = |one: &&mut Holding| {
            (&one.space, &one.address, &one.attachment)
                == (&event.space, &event.address, &event.attachment)
        };
        match event.kind() {
            EventKind::Allocated => {
                if let Some(holding) = all.iter_mut().rfind(is_its) {
                    holding.from_ms.get_or_insert(event.wall_ms);
                }
            }
            EventKind::Unspecified
            | EventKind::Lost
            | EventKind::Refused
            | EventKind::Operation => {}
            kind => {
                let v1::Event { space, address, attachment, pod, wall_ms, .. } = event.clone();
                all.push(Holding {
                    space,
                    address,
                    attachment,
                    pod,
                    from_ms: None,
                    end: Some((wall_ms, kind)),
                });
            }
        }
    }
    all.sort_by_key(|one| Reverse(one.end.map(|(ms, _)| ms).or(one.from_ms)));
    all
}

/// `label` says whose each bar is.
pub(crate) fn draw(
    present: Vec<Holding>,
    (events, lost): (&[v1::Event], &[v1::LostTime]),
    label: fn(&Holding) -> Html,
) -> Html {
    let (all, now_ms) = (with_past(present, events), time::now_ms());
    let shown = &all[..all.len().min(MAX_SHOWN)];
    let times = shown.iter().filter_map(|one| one.from_ms.or(one.end.map(|(ms, _)| ms)));
    let start_ms = times.min().unwrap_or(now_ms).min(now_ms.saturating_sub(1_000));
    let x = |ms: u64| {
        (ms.clamp(start_ms, now_ms) - start_ms) as f64 * 99.0 / (now_ms - start_ms) as f64
    };
    html! {
        section.card {
            h2 { "Timeline" }
            @if shown.is_empty() { p.muted { "The log of changes has nothing about it." } } @else {
                ol.timeline {
                    li.axis { span {} div { (parts::ago(start_ms)) span { "now" } } }
                    @for one in shown {
                        @let (from, until) = (one.from_ms.unwrap_or(0), one.end.map_or(now_ms, |(ms, _)| ms));
                        li {
                            span { (label(one)) }
                            div {
                                svg.bar aria-hidden="true" {
                                    rect class=(if one.end.is_some() { "other" } else { "used" }) x=(percent(x(from)))
                                        width=(percent((x(until) - x(from)).max(0.0) + 1.0)) height="100%" rx="3" {}
                                }
                                small.muted {
                                    @if from > 0 { (time::local(from)) } @else { "earlier" } " → "
                                    @match one.end { Some((ms, kind)) => { (time::local(ms)) ", " (kind_name(kind)) } None => "now" }
                                    @if from > 0 { " (" (roughly(until.saturating_sub(from))) ")" }
                                }
                            }
                        }
                    }
                }
                @if all.len() >= MAX_SHOWN { p.muted { "These are the latest " (MAX_SHOWN) "." } }
            }
            (parts::lost(lost))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_release_ends_the_allocation_of_its_own_attachment() {
        use EventKind::{Allocated, Collected, Lost, Released};
        let of = |id: &str| Some(v1::Attachment { container_id: id.into(), ..Default::default() });
        let now = v1::Allocation { attachment: of("a"), made_wall_ms: 60, ..Default::default() };
        let log = [
            (60, Allocated, "a"),
            (55, Lost, "a"),
            (50, Released, "a"),
            (40, Collected, "b"),
            (30, Allocated, "a"),
        ];
        let log = log.map(|(wall_ms, kind, id)| v1::Event {
            wall_ms,
            kind: kind.into(),
            attachment: of(id),
            ..Default::default()
        });
        let all = with_past(vec![Holding::present("", "", &now)], &log);
        let times: Vec<_> = all.iter().map(|one| (one.from_ms, one.end)).collect();
        assert_eq!(
            times,
            [(Some(60), None), (Some(30), Some((50, Released))), (None, Some((40, Collected)))]
        );
    }
}
