//! Waits for the reports of the nodes, and ends the recovery.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::query;
use quorate_ctl_core::replicas::names;
use quorate_ctl_core::replicas::progress;
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::placement::node_name;
use quorate_ctl_recovery::{Reports, expected_nodes};
use quorate_proto::v1;
use tokio::time::{Instant, sleep};

use super::super::recovery::finish::NoSettings;
use super::cluster::Replacement;
use super::questions::{self, Fates};
use super::view::{Losses, Outcome};
use super::{RecoverError, say};

/// Pause between two looks at the reports.
const PAUSE: Duration = Duration::from_secs(1);

/// What the operator and Kubernetes know, and the cluster may not.
#[derive(Default)]
pub(super) struct Knowledge {
    /// The nodes that the operator has named.
    pub(super) listed: Vec<v1::Node>,
    pub(super) of_kubernetes: Option<v1::NodeList>,
    /// A controller has kept the settings, so at most the last seconds are lost.
    pub(super) has_current_settings: bool,
}

/// The nodes at one time.
struct Nodes {
    known: Vec<v1::NodeInfo>,
    /// Those that the operator, Kubernetes or a controller names.
    listed: Vec<v1::Node>,
}

impl Nodes {
    async fn read(session: &Session, knowledge: &Knowledge) -> Result<Nodes> {
        let (known, mut lists) =
            (query::node_infos(session).await?, query::node_lists(session).await?);
        lists.extend(knowledge.of_kubernetes.clone());
        let listed = [&knowledge.listed[..], &expected_nodes(&known, &lists)].concat();
        Ok(Nodes { known, listed })
    }

    fn reports(&self) -> Reports {
        Reports::of(&self.known, &self.listed)
    }

    /// Whether a Kubernetes cluster has no list, and so may have further nodes.
    fn may_lack_some(&self) -> bool {
        let with_list = BTreeSet::from_iter(self.listed.iter().map(|node| &node.cluster));
        with_list.is_empty()
            || self.reports().all().iter().any(|node| !with_list.contains(&node.cluster))
    }
}

/// Ends the recovery. `None` if the caller has to look again: the cluster has changed, or the operator wants to wait.
pub(super) async fn finish(
    replacement: &Replacement<'_>,
    knowledge: &mut Knowledge,
) -> Result<Option<Outcome>> {
    let Replacement { session, arguments, .. } = *replacement;
    let asks = arguments.asks()?;
    let Some(nodes) = wait(replacement, knowledge).await? else { return Ok(None) };
    let (reports, asked_about) = (nodes.reports(), incarnation(session).await?);
    if reports.all().is_empty() {
        return Err(RecoverError::NoNodes.into());
    }
    // A person is shown the nodes, but `--yes` would confirm them unseen.
    if !asks && nodes.may_lack_some() {
        return Err(RecoverError::NoList(names(&reports.all())).into());
    }
    explain_incomplete(session, &reports.silent).await?;
    let Some(fates) = questions::about_silent(arguments, &reports.silent).await? else {
        return Ok(None);
    };
    let losses = Losses::read(session).await?;
    if !asks
        && losses.include_all_settings()
        && !arguments.without_backup
        && arguments.backups.is_empty()
    {
        return Err(NoSettings.into());
    }
    if asks && (nodes.may_lack_some() || !knowledge.has_current_settings || losses.need_attention())
    {
        let others = questions::before_finishing(&losses, &reports.all()).await?;
        if others.iter().any(|node| !reports.all().contains(node)) {
            // With the known ones, since a list counts as complete.
            knowledge.listed = [reports.all(), others].concat();
            return Ok(None);
        }
    }
    // The questions may have taken so long that the disks were lost again. The answers do not count for another recovery,
    // but it must wait for the same nodes.
    if !replacement.still_waits_once_settled().await? || incarnation(session).await? != asked_about
    {
        if asks {
            knowledge.listed = reports.all();
        }
        say(
            "",
            "The cluster has changed meanwhile, so the recovery was not finished. Looking again.",
        );
        return Ok(None);
    }
    end(session, knowledge, fates).await.map(Some)
}

/// Names the nodes that only look silent, because their reports cannot count.
async fn explain_incomplete(session: &Session, silent: &[v1::Node]) -> Result<()> {
    let mut agents = query::agents(session, None).await?;
    agents
        .retain(|agent| agent.status.as_ref().is_some_and(|status| status.unreadable_records > 0));
    let incomplete = Vec::from_iter(
        agents.into_iter().filter_map(|agent| agent.node).filter(|node| silent.contains(node)),
    );
    if !incomplete.is_empty() {
        let text = format!(
            "The reports of these nodes are incomplete, because records of their ledgers are damaged: {}. On each, \
             `quorate-agent status` names the files. Delete their pods, and then the files that are left.",
            names(&incomplete)
        );
        say("Nodes", &text);
    }
    Ok(())
}

async fn incarnation(session: &Session) -> Result<String> {
    Ok(query::first_node(session, "").await?.header.unwrap_or_default().incarnation)
}

/// Retires and skips the nodes that are still silent, and finishes the recovery.
async fn end(
    session: &Session,
    knowledge: &Knowledge,
    Fates { mut dead, unknown }: Fates,
) -> Result<Outcome> {
    let before = Nodes::read(session, knowledge).await?;
    let silent = before.reports().silent;
    dead.retain(|node| silent.contains(node));
    for node in
        dead.iter().filter(|node| before.known.iter().any(|it| it.node.as_ref() == Some(node)))
    {
        let request = v1::RetireNodeRequest { node: Some(node.clone()), ..Default::default() };
        let answer = session.client.retire_node(request, session.budget()).await;
        answer.map_err(Error::call(format!("node {} was not retired", node_name(node))))?;
    }
    for node in unknown.iter().filter(|node| silent.contains(node)) {
        skip(session, node).await?;
    }
    let (mut after, losses) =
        (Nodes::read(session, knowledge).await?, Losses::read(session).await?);
    after.listed.retain(|node| !dead.contains(node));
    let reports = after.reports();
    let settings_may_be_old = !knowledge.has_current_settings;
    let request = v1::FinishRecoveryRequest { nodes: reports.all(), settings_may_be_old };
    let answer = session.client.finish_recovery(request, session.budget()).await;
    let finished = answer.map_err(Error::call("the recovery was not finished"))?;
    Ok(Outcome::recovered(&finished, losses, &dead, &reports.skipped))
}

/// If a controller has published what the node's pods show, these addresses are kept back.
async fn skip(session: &Session, node: &v1::Node) -> Result<()> {
    let list = query::node_lists(session)
        .await?
        .into_iter()
        .find(|it| it.cluster == node.cluster)
        .unwrap_or_default();
    let v1::ListedNode { addresses, owners, .. } =
        list.nodes.into_iter().find(|it| it.name == node.name).unwrap_or_default();
    let (failed, node) =
        (Error::call(format!("{} was not skipped", node_name(node))), Some(node.clone()));
    let answer = if addresses.is_empty() {
        session
            .client
            .excuse_node(v1::ExcuseNodeRequest { node, force: false }, session.budget())
            .await
            .map(drop)
    } else {
        let request =
            v1::SkipSilentNodeRequest { incarnation: list.incarnation, node, addresses, owners };
        session.client.skip_silent_node(request, session.budget()).await.map(drop)
    };
    answer.map_err(failed)
}

/// Shows the progress until all nodes have reported, or the time is over. `None` if the cluster has changed.
async fn wait(replacement: &Replacement<'_>, knowledge: &Knowledge) -> Result<Option<Nodes>> {
    let Replacement { session, arguments, .. } = *replacement;
    let (began, mut shown) = (Instant::now(), String::new());
    while replacement.still_waits().await? {
        let nodes = Nodes::read(session, knowledge).await?;
        let reports = nodes.reports();
        let mut line = progress(&reports);
        if reports.silent.is_empty() && nodes.may_lack_some() {
            line += ". Waiting briefly for nodes that the cluster does not know yet";
        }
        if !reports.silent.is_empty() && began.elapsed() >= arguments.agents_call_within {
            let limit = arguments.wait.as_secs();
            line += &format!(". Check the agents there. This waits at most {limit} s in total");
        }
        if line != shown {
            say("Nodes", &line);
            shown = line;
        }
        let needed = match reports.silent.iter().all(|node| arguments.is_dead(node)) {
            true if reports.silent.is_empty() && !nodes.may_lack_some() => Duration::ZERO,
            true if !reports.all().is_empty() => arguments.agents_call_within,
            _ => arguments.wait,
        };
        if began.elapsed() >= needed {
            return Ok(Some(nodes));
        }
        sleep(PAUSE).await;
    }
    Ok(None)
}
