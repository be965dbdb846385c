//! What the planted bugs of `apply` do.

use std::ops::Bound;
use std::sync::Arc;

use crate::model::outcome::EventKind;
use crate::model::record::Allocation;
use crate::model::types::{AttachmentKey, Pod};
use crate::rules::apply::Apply;

impl Apply<'_> {
    /// `FreesBySilence`: a lease that expires by the wall clock.
    pub(crate) fn free_the_silent(&mut self) {
        const SILENCE_MS: u64 = 3_000;
        let now = self.at.wall_ms;
        let silent = |held: &Arc<Allocation>| held.made_wall_ms + SILENCE_MS < now;
        let silent: Vec<_> =
            self.state.allocations.range(Bound::Unbounded).filter(silent).collect();
        for allocation in silent {
            self.end(&allocation, EventKind::Released);
        }
    }

    /// `MovesByName` and `ReleasesShared`: ends an allocation with the
    /// identity of this pod, if that `is_vm` or is not.
    pub(crate) fn end_namesakes(&mut self, attachment: &AttachmentKey, pod: &Pod, is_vm: bool) {
        let Some(identity) = self.state.returning_identity(attachment, pod) else { return };
        let namesake = self.state.allocations.range(Bound::Unbounded).find(|other| {
            self.state.returning_identity(&other.attachment, &other.pod).as_ref() == Some(&identity)
                && self.state.is_same_vm(attachment, pod, other) == is_vm
        });
        if let Some(namesake) = namesake {
            self.end(&namesake, EventKind::Released);
        }
    }
}
