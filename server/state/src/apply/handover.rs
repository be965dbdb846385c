//! Begins, changes and ends handovers.

use std::sync::Arc;

use quorate_proto::limits::{MAX_HANDOVER_BYTES, MAX_HANDOVERS};

use crate::apply::Apply;
use crate::command::HandoverSpec;
use crate::outcome::{Done, Outcome, Refusal};
use crate::record::Handover;
use crate::types::Revision;
use crate::write::Write;

/// Most bytes that a network takes in a response.
const NETWORK_BYTES: usize = 45;

impl Apply<'_> {
    pub(super) fn set_handover(
        &mut self,
        spec: &HandoverSpec,
        if_revision: Option<Revision>,
        end: bool,
    ) -> Outcome {
        let old = self.state.handover_in(&spec.space, spec.cidr);
        if let Some(other) = old.map(|old| old.spec.cidr).filter(|other| *other != spec.cidr) {
            return Err(refuse(spec, &format!("overlaps the handover of {other}")));
        }
        if old.map(|old| old.revision) != if_revision {
            return Err(Refusal::HandoverChanged(spec.cidr));
        }
        if end && self.state.cluster.recovering.is_some() {
            return Err(Refusal::Recovering);
        }
        let new = if end { None } else { Some(self.checked(spec)?) };
        self.write(Write::Handover(spec.key(), new.clone()));
        Ok(Done::Handover(new))
    }

    /// The record of a handover, unless all of them together would exceed a limit.
    fn checked(&self, spec: &HandoverSpec) -> Result<Arc<Handover>, Refusal> {
        let stored = self.state.handovers().map(|one| &one.spec);
        let all: Vec<_> = stored.filter(|one| one.key() != spec.key()).chain([spec]).collect();
        let bytes = all.iter().map(|one| one.progress.len() + one.part.len() * NETWORK_BYTES);
        if all.len() > MAX_HANDOVERS || bytes.sum::<usize>() > MAX_HANDOVER_BYTES {
            let mib = MAX_HANDOVER_BYTES >> 20;
            let problem =
                format!("would exceed {MAX_HANDOVERS} handovers, or {mib} MiB for all of them");
            return Err(refuse(spec, &problem));
        }
        Ok(Arc::new(Handover {
            spec: spec.clone(),
            revision: self.at.revision,
            changed: self.now(),
        }))
    }
}

fn refuse(spec: &HandoverSpec, problem: &str) -> Refusal {
    Refusal::BadRange {
        field: "handover.cidr",
        value: spec.cidr.to_string(),
        problem: format!("{problem}: first finish what was begun, with `quoratectl takeover`"),
    }
}
