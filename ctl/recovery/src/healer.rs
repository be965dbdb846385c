//! What the controller decides in place of a person (docs/develop/replication.md#healing).
//!
//! It remembers only what it waits for, and since when. Its caller gives it the time.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_bugs::planted;
use quorate_proto::v1::{
    BackupHead, CertificateKind, DiskContent, FinishHealingRequest, ListedNode, Node,
    NodeCondition, NodeInfo, NodeList, ReportStanding, SkipSilentNodeRequest,
};

use crate::look::{Look, Obstacle, Step};
use crate::nodes::{Reports, by_name, expected_nodes, key};
use crate::restarting::Restarting;

/// How long the controller waits.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    /// Before it replaces a cluster whose replicas answer as empty. Their volumes may only be missing for a moment.
    pub for_disks: Duration,
    /// Before it goes on without a silent replica. That may be starting, and have the newest data.
    pub for_replicas: Duration,
    /// Before it skips any node, or does without a cluster's list. Every agent that runs calls within this time.
    pub for_agents: Duration,
    /// Before it skips a node whose addresses are unknown, if that may run or the cluster version is below 5. `None`
    /// if only a person may do that.
    pub for_unknown: Option<Duration>,
}

/// How far the replacement of a cluster is.
#[derive(Debug)]
enum Progress {
    Nothing,
    /// Every look since then has found the cluster lost.
    Lost {
        since: Duration,
    },
    /// It has taken a step. Replicas restart for that, which must not begin the wait again.
    Replacing,
    /// This leader has waited for reports since then. Another one would not have the lists of nodes yet.
    Recovering {
        incarnation: String,
        term: u64,
        since: Duration,
        /// The cluster keeps pods from the addresses that a skipped node may use.
        doubts_skipped: bool,
    },
}

/// The decisions of one controller.
#[derive(Debug)]
pub struct Healer {
    /// Its own Kubernetes cluster.
    cluster: String,
    patience: Patience,
    progress: Progress,
    restarting: Restarting,
    /// When a replica last answered with the data of a lost cluster.
    saw_lost_data: Duration,
    /// The replicas that do not answer, and since when.
    silent: BTreeMap<String, Duration>,
}

/// The calls that end a recovery, in their order.
#[derive(Debug, PartialEq)]
pub struct Ending {
    /// One for each node that has not reported.
    pub skips: Vec<SkipSilentNodeRequest>,
    /// The last call.
    pub finish: FinishHealingRequest,
}

/// Why a recovery does not end yet.
#[derive(Debug, PartialEq)]
pub enum Awaited {
    /// Agents or controllers have not had the time to call.
    Calls,
    /// Kubernetes calls these nodes ready, but they have not reported.
    ReadyNodes(Vec<Node>),
    /// These nodes have not reported, and their addresses are unknown.
    UnknownNodes(Vec<Node>),
}

impl Healer {
    /// For the controller of this Kubernetes cluster.
    pub fn new(cluster: &str, patience: Patience) -> Healer {
        Healer {
            cluster: cluster.to_owned(),
            patience,
            progress: Progress::Nothing,
            restarting: Restarting::default(),
            saw_lost_data: Duration::ZERO,
            silent: BTreeMap::new(),
        }
    }

    /// The next step with the settings that the controller has kept.
    pub fn next_step(&mut self, look: &Look, settings: Option<&BackupHead>, now: Duration) -> Step {
        if !look.with(DiskContent::Lost).is_empty() {
            self.saw_lost_data = now;
        } else if now.saturating_sub(self.saw_lost_data) >= self.patience.for_replicas {
            // Its own settings are only seconds older, so no pod should wait for a replica that does not start.
            self.restarting = Restarting::default();
        }
        let starting = self.note_silent(look, now);
        // If the configured replicas are outdated, the silent ones can be a majority of a cluster that still runs.
        let may_lack = match settings.and_then(|head| look.silent_majority_of(head)) {
            Some(_) => Vec::new(),
            None => look.silent(),
        };
        let step = look.next_step(settings.as_slice(), &may_lack);
        let step = match self.restarting.check(look, step.clone()) {
            Step::Wait(Obstacle::Silent(names)) if step == Step::AwaitReports => {
                Step::Wait(Obstacle::Starting(names))
            }
            step @ (Step::Nothing | Step::Wait(_)) => step,
            _ if settings.is_none() => Step::Wait(Obstacle::NoSettings),
            step => step,
        };
        match (&step, &self.progress) {
            (Step::Wait(_), Progress::Replacing) => {}
            (Step::Nothing | Step::Wait(_), _) => self.progress = Progress::Nothing,
            (Step::AwaitReports, _) => return self.await_reports(look, now),
            (Step::Close(_), _) | (_, Progress::Replacing) if !starting.is_empty() => {
                return Step::Wait(Obstacle::Starting(starting));
            }
            (Step::Close(_), _) | (_, Progress::Replacing) => self.progress = Progress::Replacing,
            (Step::SetAside(_) | Step::Form { .. }, progress) => {
                let since = if let Progress::Lost { since } = progress { *since } else { now };
                self.progress = Progress::Lost { since };
                if now.saturating_sub(since) < self.patience.for_disks {
                    return Step::Wait(Obstacle::TooEarly);
                }
                if !starting.is_empty() {
                    return Step::Wait(Obstacle::Starting(starting));
                }
                self.progress = Progress::Replacing;
            }
        }
        step
    }

    /// Returns the replicas that have not been silent for long enough to go on without them.
    fn note_silent(&mut self, look: &Look, now: Duration) -> Vec<String> {
        let since = |name: String| {
            let since = self.silent.get(&name).copied().unwrap_or(now);
            (name, since)
        };
        self.silent = look.silent().into_iter().map(since).collect();
        let is_new = |since: &Duration| now.saturating_sub(*since) < self.patience.for_replicas;
        self.silent
            .iter()
            .filter(|(_, since)| is_new(since))
            .map(|(name, _)| name.clone())
            .collect()
    }

    fn await_reports(&mut self, look: &Look, now: Duration) -> Step {
        let leader = look.leader().and_then(|it| Some((it.state.as_ref()?, it.term)));
        let Some((state, leader_term)) = leader.filter(|(state, _)| state.basis.is_some()) else {
            self.progress = Progress::Nothing;
            return Step::Wait(Obstacle::OldRecovery);
        };
        let is_same = matches!(&self.progress,
            Progress::Recovering { incarnation, term, .. } if *incarnation == state.incarnation && *term == leader_term);
        if !is_same {
            self.progress = Progress::Recovering {
                incarnation: state.incarnation.clone(),
                term: leader_term,
                since: now,
                doubts_skipped: state.version >= 5,
            };
        }
        Step::AwaitReports
    }

    /// After [`Step::AwaitReports`]: how to end the recovery, given the nodes that the cluster knows and the published lists.
    ///
    /// # Errors
    /// What it still waits for. No node is skipped meanwhile, since it may yet report.
    pub fn ending(
        &self,
        known: &[NodeInfo],
        lists: &[NodeList],
        now: Duration,
    ) -> Result<Ending, Awaited> {
        let Progress::Recovering { incarnation, since, doubts_skipped, .. } = &self.progress else {
            return Err(Awaited::Calls);
        };
        let has_list =
            |cluster: &str| lists.iter().any(|it| it.cluster == cluster && !it.nodes.is_empty());
        let (waited, reports) =
            (now.saturating_sub(*since), Reports::of(known, &expected_nodes(known, lists)));
        let is_complete =
            reports.silent.is_empty() && reports.done.iter().all(|node| has_list(&node.cluster));
        if !has_list(&self.cluster) || !is_complete && waited < self.patience.for_agents {
            return Err(Awaited::Calls);
        }
        let listed = BTreeMap::from_iter(lists.iter().flat_map(|list| {
            list.nodes.iter().map(|node| ((list.cluster.as_str(), node.name.as_str()), node))
        }));
        let known = by_name(known);
        let silent_with = |wanted| {
            let condition = |node| {
                self.condition(known.get(&key(node)).copied(), listed.get(&key(node)).copied())
            };
            Vec::from_iter(reports.silent.iter().filter(|node| condition(node) == wanted).cloned())
        };
        let (ready, unknown) =
            (silent_with(NodeCondition::Ready), silent_with(NodeCondition::AddressesUnknown));
        planted!(SkipsReadyNode => let ready = Vec::new());
        if !ready.is_empty() {
            return Err(Awaited::ReadyNodes(ready));
        }
        if !silent_with(NodeCondition::Unspecified).is_empty() {
            return Err(Awaited::Calls);
        }
        // Without a list of its cluster, nothing says that a node is down.
        let are_down = *doubts_skipped && unknown.iter().all(|node| has_list(&node.cluster));
        let may_skip = self.patience.for_unknown.is_some_and(|limit| are_down || waited >= limit);
        if !unknown.is_empty() && !may_skip {
            return Err(Awaited::UnknownNodes(unknown));
        }
        let skips = reports.silent.iter().map(|node| SkipSilentNodeRequest {
            incarnation: incarnation.clone(),
            node: Some(node.clone()),
            addresses: listed.get(&key(node)).map(|it| it.addresses.clone()).unwrap_or_default(),
            owners: listed.get(&key(node)).map(|it| it.owners.clone()).unwrap_or_default(),
        });
        Ok(Ending {
            skips: skips.collect(),
            finish: FinishHealingRequest { incarnation: incarnation.clone(), nodes: reports.all() },
        })
    }

    /// How a silent node counts. It is no use to wait for one that is revoked, or retired and gone.
    fn condition(&self, known: Option<&NodeInfo>, listed: Option<&ListedNode>) -> NodeCondition {
        let is_revoked = known.is_some_and(|it| it.certificate() == CertificateKind::Revoked);
        let is_retired = known.is_some_and(|it| it.standing() == ReportStanding::Over);
        match listed.map(ListedNode::condition) {
            None if is_retired => NodeCondition::AddressesKnown,
            _ if is_revoked && self.patience.for_unknown.is_some() => NodeCondition::AddressesKnown,
            condition => condition.unwrap_or(NodeCondition::AddressesUnknown),
        }
    }
}

#[cfg(test)]
mod tests;
