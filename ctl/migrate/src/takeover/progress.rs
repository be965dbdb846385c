//! The state of a takeover. It is stored in the handovers, so that any later run can continue.

use std::collections::BTreeSet;
use std::time::Duration;

use ipnet::IpNet;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::session::Session;
use quorate_netconf::addresses::AddressSet;
use quorate_proto::limits::MAX_PARTS;
use quorate_proto::v1;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::calls;
use crate::handover::HandoverError;
use crate::handover::edit::Division;
use crate::handover::owners::order;
use crate::handover::scope::{SharedRange, overlap};
use crate::import::agents::Agents;

/// What comes next. Each stage can be repeated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Stage {
    #[default]
    Exclude,
    Wait,
    Copy,
    Switch,
    WaitAgain,
    CopyAgain,
    Open,
}

impl Stage {
    /// Its number in the manual, and what it does.
    pub(super) fn step(self, back: bool) -> (u8, &'static str) {
        match (self, back) {
            (Stage::Exclude, false) => (1, "whereabouts excludes Quorate's part"),
            (Stage::Exclude, true) => (1, "Quorate assigns from its part only"),
            (Stage::Wait, _) => (2, "wait for running ADDs"),
            (Stage::Copy, false) => (3, "import the addresses"),
            (Stage::Copy, true) => (3, "export the addresses"),
            (Stage::Switch, _) => (4, "switch the definitions"),
            (Stage::WaitAgain, _) => (5, "wait for running ADDs"),
            (Stage::CopyAgain, false) => (5, "import the difference"),
            (Stage::CopyAgain, true) => (5, "export the difference"),
            (Stage::Open, false) => (6, "open the whole range"),
            (Stage::Open, true) => (6, "leave the whole range to whereabouts"),
        }
    }
}

/// The field `progress` of a handover.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Progress {
    pub(super) back: bool,
    pub(super) stage: Stage,
    pub(super) division: Division,
    /// A hash of the definitions' versions when the wait began.
    pub(super) versions: u64,
    /// The revision after the last import, as index and position. The agents must have checked since then.
    #[serde(default)]
    pub(super) imported: Option<(u64, u32)>,
}

/// How much of a range is marked as given back to whereabouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Returned {
    No,
    Partly,
    Wholly,
}

/// One range of the takeover.
#[derive(Clone)]
pub(super) struct MovingRange {
    pub(super) range: SharedRange,
    pub(super) handover: v1::Handover,
    pub(super) progress: Progress,
    /// As it was when this run began.
    pub(super) returned: Returned,
    read_at: Instant,
}

impl MovingRange {
    pub(super) async fn load(
        session: &Session,
        ranges: &[SharedRange],
    ) -> Result<Vec<MovingRange>> {
        let (mut all, returned) = (Vec::new(), calls::returned(session).await?);
        for (range, handover) in ranges.iter().zip(calls::of(session, ranges).await?) {
            let progress = match handover.progress.as_str() {
                "" => Progress::default(),
                text => serde_json::from_str(text).or(Err(HandoverError::Unreadable(range.net)))?,
            };
            let mut old =
                returned.iter().map(|(old, _)| old).filter(|old| old.space == range.space);
            let returned = match old.find(|old| overlap(old.net, range.net)) {
                None => Returned::No,
                Some(old) if old.net.contains(&range.net) => Returned::Wholly,
                Some(_) => Returned::Partly,
            };
            all.push(MovingRange {
                returned,
                range: range.clone(),
                handover,
                progress,
                read_at: Instant::now(),
            });
        }
        Ok(all)
    }

    /// The handover as it will be when its whole part is open.
    pub(super) fn planned(&self) -> Result<v1::Handover> {
        Ok(v1::Handover {
            part: self.progress.division.part.iter().map(ToString::to_string).collect(),
            progress: serde_json::to_string(&self.progress)?,
            ..self.handover.clone()
        })
    }

    pub(super) async fn save(&mut self, session: &Session) -> Result<()> {
        self.handover.progress = serde_json::to_string(&self.progress)?;
        calls::save(session, &mut self.handover).await?;
        self.read_at = Instant::now();
        Ok(())
    }

    /// Opens these addresses, if the cluster agrees that the agents have checked since the revision. Otherwise it stays
    /// as it is, also in memory: a later `save` has no condition.
    pub(super) async fn open_if_checked(
        &mut self,
        session: &Session,
        agents: &mut Agents<'_>,
        since: Option<v1::Revision>,
        open: &AddressSet,
    ) -> Result<bool> {
        let mut opened = self.clone();
        opened.set_open(open);
        opened.progress.imported = Some(order(since));
        opened.handover.progress = serde_json::to_string(&opened.progress)?;
        let is_open = agents.open(session, since, &mut opened.handover, false).await?;
        if is_open {
            *self = MovingRange { read_at: Instant::now(), ..opened };
        }
        Ok(is_open)
    }

    /// The revision that the agents must have reached before the handover ends. Release 0.2.0 did not note it.
    pub(super) fn imported(&self) -> Option<v1::Revision> {
        let noted =
            self.progress.imported.map(|(index, position)| v1::Revision { index, position });
        noted.or(self.handover.revision)
    }

    /// The record that marks the range as given back.
    pub(super) fn as_returned(&self) -> v1::Handover {
        let v1::Handover { space, cidr, revision, .. } = self.handover.clone();
        v1::Handover { space, cidr, revision, returned: true, ..Default::default() }
    }

    pub(super) fn is_stored(&self) -> bool {
        self.handover.revision.is_some()
    }

    pub(super) fn has_begun(&self) -> bool {
        !self.handover.progress.is_empty()
    }

    /// The time since it was saved.
    pub(super) fn age(&self) -> Duration {
        Duration::from_millis(self.handover.age_ms) + self.read_at.elapsed()
    }

    /// The addresses that whereabouts is to exclude.
    pub(super) fn part(&self) -> AddressSet {
        AddressSet::of(self.progress.division.part.iter().copied())
    }

    /// The addresses of the part that Quorate gives.
    pub(super) fn open(&self) -> AddressSet {
        AddressSet::of(self.handover.part.iter().filter_map(|net| net.parse::<IpNet>().ok()))
    }

    /// Of a set with too many holes, only the largest pieces are opened.
    pub(super) fn set_open(&mut self, open: &AddressSet) {
        let mut nets = open.nets();
        nets.sort_by_key(IpNet::prefix_len);
        let largest: BTreeSet<_> = nets.into_iter().take(MAX_PARTS).collect();
        self.handover.part = largest.iter().map(ToString::to_string).collect();
    }
}
