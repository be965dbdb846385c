//! The result of `quoratectl recover`, with what is left to do.

use quorate_ctl_core::time;
use quorate_proto::v1;
use quorate_text::view::{Style, View};
use quorate_text::words::{escape, some_of};
use serde::Serialize;

use super::nodes::name;

#[derive(Clone, Copy, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Done {
    #[default]
    Nothing,
    DryRun,
    Recovered,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Outcome {
    done: Done,
    /// The time of the last change that the cluster still has; null if it has none.
    last_surviving_change: Option<String>,
    #[serde(skip)]
    survived_wall_ms: u64,
    /// The pools that running pods use and the cluster lacks, as SPACE:NAME.
    lost_pools: Vec<String>,
    retired: Vec<String>,
    skipped: Vec<String>,
}

impl Outcome {
    pub(super) fn nothing_to_do() -> Outcome {
        Outcome::default()
    }

    pub(super) fn dry_run() -> Outcome {
        Outcome { done: Done::DryRun, ..Outcome::default() }
    }

    /// `standing` is from the last moment of the recovery.
    pub(super) fn recovered(
        standing: v1::ListNodesResponse,
        retired: &[v1::Node],
        skipped: &[v1::Node],
    ) -> Outcome {
        Outcome {
            done: Done::Recovered,
            last_surviving_change: time::rfc3339(standing.survived_wall_ms),
            survived_wall_ms: standing.survived_wall_ms,
            lost_pools: standing.lost_pools,
            retired: retired.iter().map(name).collect(),
            skipped: skipped.iter().map(name).collect(),
        }
    }

    fn left_to_do(&self) -> Vec<String> {
        let mut all = vec![match self.survived_wall_ms {
            0 => {
                "Create your pools and reservations again, and repeat your revocations.".to_owned()
            }
            ms => format!(
                "If you changed pools, reservations or revocations after {}, do that again.",
                time::local(ms)
            ),
        }];
        if !self.lost_pools.is_empty() {
            let pools = escape(&some_of(&self.lost_pools));
            all.push(format!(
                "Create these pools again. Their networks get no address until then: {pools}."
            ));
        }
        if !self.skipped.is_empty() {
            all.push(format!(
                "Start the agents of these nodes, or run `quoratectl node retire` for those that are dead. Until then a \
                 duplicate is unlikely, but possible: {}.",
                some_of(&self.skipped)
            ));
        }
        all.push("Make a new backup.".to_owned());
        all
    }
}

impl View for Outcome {
    fn table(&self, _: Style) -> String {
        match self.done {
            Done::Nothing => {
                "the cluster assigns addresses, so there is nothing to recover".to_owned()
            }
            Done::DryRun => "this was a dry run: nothing was changed".to_owned(),
            Done::Recovered => {
                format!(
                    "the cluster assigns new addresses again\n\nLeft to do:\n- {}",
                    self.left_to_do().join("\n- ")
                )
            }
        }
    }
}
