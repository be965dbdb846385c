//! The kinds of findings of an audit.

use quorate_ctl_core::doctor::diagnosis::Severity;
use serde::Serialize;

/// What is wrong. The most urgent kind comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Problem {
    Duplicate,
    Unrecorded,
    Gateway,
    Full,
    NearlyFull,
    PossibleDuplicate,
    Leaked,
    Overlap,
    SharedRange,
    Unmanaged,
    Unchecked,
}

impl Problem {
    pub(super) fn severity(self) -> Severity {
        match self {
            Self::Duplicate | Self::Unrecorded | Self::Gateway | Self::Full => Severity::Critical,
            Self::NearlyFull | Self::PossibleDuplicate | Self::Leaked | Self::Overlap => {
                Severity::Warning
            }
            Self::SharedRange | Self::Unmanaged | Self::Unchecked => Severity::Note,
        }
    }

    /// The heading of its findings, and what to do about them.
    pub(crate) fn texts(self) -> (&'static str, &'static str) {
        match self {
            Self::Duplicate => (
                "Addresses with two owners",
                "Delete one of the pods. Keep the one for which the address is recorded.",
            ),
            Self::Unrecorded => (
                "Addresses in use that are not recorded for their pod",
                "A new pod can get the same address. Delete the pod, so that it gets a recorded one.",
            ),
            Self::Gateway => (
                "Pods that have the address of a gateway",
                "Unless the pod is that router, exclude the address in the definition, and then delete the pod.",
            ),
            Self::Full => (
                "Ranges that are full",
                "New pods get no address there. Remove leaked records, or add addresses.",
            ),
            Self::NearlyFull => {
                ("Ranges that are nearly full", "Remove leaked records, or add addresses.")
            }
            Self::PossibleDuplicate => (
                "Addresses that two pods may share",
                "Check on their nodes whether both pods run and have the address.",
            ),
            Self::Leaked => (
                "Addresses of pods that are gone",
                "They stay taken until their records are removed. First check that the pod no longer \
                 runs: a pod that was deleted by force can.",
            ),
            Self::Overlap => (
                "Definitions that can assign the same address",
                "Separate their ranges, unless the networks are not connected.",
            ),
            Self::SharedRange => {
                ("Definitions that overlap", "There is nothing to do if this is intended.")
            }
            Self::Unmanaged => (
                "Addresses without a record",
                "No new pod gets them now: a reservation keeps them, no definition assigns them, or their pod is terminating.",
            ),
            Self::Unchecked => ("Not fully checked", "There may be more problems here."),
        }
    }
}
