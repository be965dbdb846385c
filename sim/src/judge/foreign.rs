//! Which sandboxes have addresses from whereabouts, and since when the cluster must know them. It judges nothing.

use std::collections::BTreeMap;
use std::net::IpAddr;

use quorate_state::VERSION;

use crate::event::{Attachment, HandoverStep, LeaderState, Moment, RangeService};

/// A running sandbox with an address from whereabouts.
#[derive(Clone, Debug)]
pub(super) struct ForeignSandbox {
    pub address: IpAddr,
    pub since: Moment,
    /// When its window closed.
    pub known: Option<Moment>,
}

/// The range that whereabouts and Quorate share.
#[derive(Clone, Debug, Default)]
pub(super) struct SharedRange {
    pub running: BTreeMap<Attachment, ForeignSandbox>,
    /// Since when Quorate serves it without a break.
    served: Option<Moment>,
    /// A call that gives it back may still take effect.
    is_returning: bool,
    /// Somebody else than `quoratectl` has changed the definition, or the cluster has lost data.
    pub is_disturbed: bool,
    /// A leader has had a cluster version without doubt, or the cluster has lost data.
    pub may_lack_doubt: bool,
}

impl SharedRange {
    pub(super) fn starts(&mut self, attachment: &Attachment, address: IpAddr, at: Moment) {
        self.running.insert(attachment.clone(), ForeignSandbox { address, since: at, known: None });
    }

    /// A whole round closes the windows that were open when it began.
    pub(super) fn round_ends(&mut self, node: &str, began: Moment, at: Moment) {
        if self.served.is_some_and(|since| since <= began) {
            self.close_windows(at, |of, sandbox| of.node == node && sandbox.since <= began);
        }
    }

    pub(super) fn handover_begins(&mut self, step: HandoverStep) {
        if step == HandoverStep::Return {
            self.is_returning = true;
            self.forget();
        }
    }

    pub(super) fn handover_is_done(&mut self, step: HandoverStep, at: Moment) {
        self.is_returning = false;
        // A takeover opens the range only after every node has checked.
        if step == HandoverStep::End && !self.is_disturbed {
            self.close_windows(at, |_, _| true);
        }
    }

    pub(super) fn leader_holds(&mut self, state: &LeaderState, cluster_began: Moment, at: Moment) {
        self.may_lack_doubt |= state.version < VERSION;
        match state.range {
            _ if self.is_returning => self.forget(),
            RangeService::Returned => self.forget(),
            RangeService::Unserved => self.served = None,
            RangeService::Served => {
                self.served.get_or_insert(at);
                // A recovery has no window for the ranges that it knows.
                if state.is_recovering {
                    self.close_windows(cluster_began, |_, sandbox| sandbox.since < cluster_began);
                }
            }
        }
    }

    /// What was known stays so, since the ledgers bring it back.
    pub(super) fn cluster_is_lost(&mut self) {
        self.served = None;
        (self.is_disturbed, self.may_lack_doubt) = (true, true);
    }

    fn close_windows(&mut self, at: Moment, is_it: impl Fn(&Attachment, &ForeignSandbox) -> bool) {
        for (attachment, sandbox) in &mut self.running {
            if is_it(attachment, sandbox) {
                sandbox.known.get_or_insert(at);
            }
        }
    }

    fn forget(&mut self) {
        self.served = None;
        self.running.values_mut().for_each(|sandbox| sandbox.known = None);
    }
}
