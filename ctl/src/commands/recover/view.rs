//! The result of `quoratectl recover`, with what is left to do.

use quorate_ctl_core::error::Result;
use quorate_ctl_core::query::finder::Finder;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::placement::node_name;
use quorate_ctl_core::{query, time};
use quorate_proto::identity::LAUNCHER_PREFIX;
use quorate_proto::v1;
use quorate_text::view::{Style, View};
use quorate_text::words::{escape, some_of};
use serde::Serialize;

use crate::commands::certs::confirm::TO_CONFIRM;

#[derive(Clone, Copy, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Done {
    #[default]
    Nothing,
    DryRun,
    Recovered,
}

/// What no report brings back.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Losses {
    /// The time of the last change that the cluster still has; null if it has none.
    last_surviving_change: Option<String>,
    #[serde(skip)]
    survived_wall_ms: u64,
    /// The pools that running pods use and the cluster lacks, as SPACE:NAME.
    lost_pools: Vec<String>,
    /// A takeover is open, or pods have addresses from whereabouts.
    has_takeovers: bool,
    has_virtual_machines: bool,
}

impl Losses {
    /// Whether the recovery began with neither a backup nor a disk.
    pub(super) fn include_all_settings(&self) -> bool {
        self.survived_wall_ms == 0
    }

    /// Only a cluster that still recovers knows them.
    pub(super) async fn read(session: &Session) -> Result<Losses> {
        let v1::ListNodesResponse { survived_wall_ms, lost_pools, .. } =
            query::first_node(session, "").await?;
        let (mut has_takeovers, mut has_virtual_machines) =
            (!query::handovers(session).await?.is_empty(), false);
        let mut finder = Finder::new(session, v1::ListAddressesRequest::default(), 0).await?;
        while let Some(lines) = finder.next().await? {
            for owner in lines.iter().filter_map(|line| line.allocation.as_ref()) {
                has_takeovers |= owner.origin() != v1::Origin::Unspecified;
                has_virtual_machines |=
                    owner.pod.iter().any(|pod| pod.name.starts_with(LAUNCHER_PREFIX));
            }
        }
        let last_surviving_change = time::rfc3339(survived_wall_ms);
        Ok(Losses {
            last_surviving_change,
            survived_wall_ms,
            lost_pools,
            has_takeovers,
            has_virtual_machines,
        })
    }

    /// Whether there is something to do even if the settings are current.
    pub(super) fn need_attention(&self) -> bool {
        !self.lost_pools.is_empty() || self.has_takeovers || self.has_virtual_machines
    }

    pub(super) fn to_do(&self) -> Vec<String> {
        let mut all = vec![match self.survived_wall_ms {
            0 => "Create your pools and reservations again, and repeat your revocations and retirements.".to_owned(),
            ms => format!("If you changed pools or reservations, or revoked or retired anything after {}, do that again.", time::local(ms)),
        }];
        if !self.lost_pools.is_empty() {
            let pools = escape(&some_of(&self.lost_pools));
            all.push(format!(
                "Create these pools (SPACE:NAME) again, with their ranges, gateways and routes: {pools}. Their networks get no \
                 address until then. This list leaves out pools that give each node a subnet. To find those, compare \
                 `quoratectl pool list` with your network definitions."
            ));
        }
        if self.has_takeovers {
            let task = "If a takeover began or went on in the lost time, run its command again once the recovery has ended. \
                        Until then, whereabouts and Quorate may assign from one range.";
            all.push(task.to_owned());
        }
        if self.has_virtual_machines {
            let task = "If a virtual machine has migrated with an address from whereabouts, or under an early release, check its \
                        address: see docs/operate/live-migration.md#in-a-recovery in the manual.";
            all.push(task.to_owned());
        }
        all
    }
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Outcome {
    done: Done,
    #[serde(flatten)]
    losses: Losses,
    retired: Vec<String>,
    skipped: Vec<String>,
    /// Those of other people and tools are refused until `certs confirm`.
    certificates_wait: bool,
}

impl Outcome {
    pub(super) fn nothing_to_do() -> Outcome {
        Outcome::default()
    }

    pub(super) fn dry_run() -> Outcome {
        Outcome { done: Done::DryRun, ..Outcome::default() }
    }

    pub(super) fn recovered(
        finished: &v1::FinishRecoveryResponse,
        losses: Losses,
        retired: &[v1::Node],
        skipped: &[v1::Node],
    ) -> Outcome {
        Outcome {
            done: Done::Recovered,
            losses,
            retired: retired.iter().map(node_name).collect(),
            skipped: skipped.iter().map(node_name).collect(),
            certificates_wait: finished.certificates_wait,
        }
    }

    fn left_to_do(&self) -> Vec<String> {
        let mut all = self.losses.to_do();
        all.extend(self.certificates_wait.then(|| TO_CONFIRM.to_owned()));
        if !self.skipped.is_empty() {
            all.push(format!(
                "Start the agents of these nodes, or run `quoratectl node retire` for those that are dead. Until then pods \
                 get only a part of each pool, and only after a probe: {}.",
                escape(&some_of(&self.skipped))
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
                    "the cluster assigns new addresses again\n\nLeft to do, unless you have done it:\n- {}",
                    self.left_to_do().join("\n- ")
                )
            }
        }
    }
}
