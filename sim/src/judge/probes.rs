//! No ADD gets an address that a probe has reserved. If it was beyond a limit, it cools down, also for the pod that has probed.
//! `g01_skipped` checks that no pod uses the address of a device.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::Finding;
use super::cool_down::{FASTEST, FORCED_MS};
use crate::event::{Action, Answer, CallId, Event, Moment, Probed, RunEvent};

/// The addresses for which a device has answered.
#[derive(Debug, Default)]
pub(super) struct Answers {
    /// From when and until when no ADD may get each.
    kept: BTreeMap<IpAddr, (Moment, Moment)>,
    /// When each open ADD began.
    adds: BTreeMap<CallId, Moment>,
    lost: Moment,
}

impl Answers {
    pub(super) fn observe(&mut self, event: &Event) -> Option<Finding> {
        let finding =
            |calls, message| Some(Finding { guarantee: "probe", at: event.at, calls, message });
        match &event.kind {
            RunEvent::Probed(Probed::Aborted { address, is_kept_back, began })
                if *began > self.lost =>
            {
                let until = if *is_kept_back {
                    Moment::MAX
                } else {
                    began + FORCED_MS * 1_000_000 / FASTEST
                };
                self.kept.insert(*address, (event.at, until));
            }
            RunEvent::Probed(Probed::StillReserved(address)) => {
                return finding(
                    Vec::new(),
                    format!("{address} is still reserved, although its pod is reported"),
                );
            }
            RunEvent::AllDisksLost => (self.kept, self.lost) = (BTreeMap::new(), event.at),
            RunEvent::CallBegan { call, action: Action::Add { .. }, .. } => {
                self.adds.extend([(*call, event.at)]);
            }
            RunEvent::CallEnded { call, answer } => {
                let (began, Answer::Allocated { addresses, .. }) =
                    (self.adds.remove(call)?, answer)
                else {
                    return None;
                };
                let is_kept = |it: &&IpAddr| {
                    self.kept
                        .get(it)
                        .is_some_and(|(from, until)| *from < began && event.at < *until)
                };
                let address = addresses.iter().find(is_kept)?;
                return finding(
                    vec![*call],
                    format!("an ADD got {address} again, although a device has answered for it"),
                );
            }
            _ => {}
        }
        None
    }
}
