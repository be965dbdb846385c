//! Waits for replicas that restart to set their data aside.

use std::collections::BTreeSet;

use quorate_bugs::planted;
use quorate_proto::v1::DiskContent;

use crate::look::{Look, Obstacle, Step};

/// The replicas that had the data of a lost cluster when they last answered. It can be newer than that of a recovering cluster.
#[derive(Clone, Debug, Default)]
pub struct Restarting(BTreeSet<String>);

impl Restarting {
    /// Takes every look, and the step that was chosen from it. Returns that step, unless it would go on without such a replica.
    pub fn check(&mut self, look: &Look, step: Step) -> Step {
        planted!(ForgetsSurvivor => return step);
        self.0.retain(|name| !look.has_answer_of(name));
        self.0.extend(look.with(DiskContent::Lost).into_iter().map(str::to_owned));
        match (step, self.silent(look)) {
            (Step::AwaitReports, silent) if !silent.is_empty() => {
                Step::Wait(Obstacle::Silent(silent))
            }
            (step, _) => step,
        }
    }

    /// Those that have not answered in this look.
    pub fn silent(&self, look: &Look) -> Vec<String> {
        self.0.iter().filter(|name| !look.has_answer_of(name)).cloned().collect()
    }
}
