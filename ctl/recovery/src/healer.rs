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
    /// A recovery waits equally long for a replica that restarts to set its data aside.
    pub for_disks: Duration,
    /// Before it skips any node, or does without a cluster's list. Every agent that runs calls within this time.
    pub for_agents: Duration,
    /// Before it skips a node whose addresses are unknown. `None` if only a person may do that.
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
        }
    }

    /// The next step with the settings that the controller has kept. Unlike a person, it forms no cluster while a replica is silent.
    pub fn next_step(&mut self, look: &Look, settings: Option<&BackupHead>, now: Duration) -> Step {
        if !look.with(DiskContent::Lost).is_empty() {
            self.saw_lost_data = now;
        } else if now.saturating_sub(self.saw_lost_data) >= self.patience.for_disks {
            // Its own settings are only seconds older, so no pod should wait for a replica that does not start.
            self.restarting = Restarting::default();
        }
        let step = match self.restarting.check(look, look.next_step(settings.as_slice(), &[])) {
            step @ (Step::Nothing | Step::Wait(_)) => step,
            _ if settings.is_none() => Step::Wait(Obstacle::NoSettings),
            step => step,
        };
        match (&step, &self.progress) {
            (Step::Wait(_), Progress::Replacing) => {}
            (Step::Nothing | Step::Wait(_), _) => self.progress = Progress::Nothing,
            (Step::AwaitReports, _) => return self.await_reports(look, now),
            (Step::Close(_), _) | (_, Progress::Replacing) => self.progress = Progress::Replacing,
            (Step::SetAside(_) | Step::Form { .. }, progress) => {
                let since = if let Progress::Lost { since } = progress { *since } else { now };
                if now.saturating_sub(since) < self.patience.for_disks {
                    self.progress = Progress::Lost { since };
                    return Step::Wait(Obstacle::TooEarly);
                }
                self.progress = Progress::Replacing;
            }
        }
        step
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
        let Progress::Recovering { incarnation, since, .. } = &self.progress else {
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
        if !unknown.is_empty() && self.patience.for_unknown.is_none_or(|patience| waited < patience)
        {
            return Err(Awaited::UnknownNodes(unknown));
        }
        let skips = reports.silent.iter().map(|node| SkipSilentNodeRequest {
            incarnation: incarnation.clone(),
            node: Some(node.clone()),
            addresses: listed.get(&key(node)).map(|it| it.addresses.clone()).unwrap_or_default(),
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
