//! Waits for the reports of the nodes, asks about the silent ones, and ends the recovery.

use std::time::Duration;

use quorate_ctl_core::confirm;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::query::{self, RECORDING_VERSION};
use quorate_ctl_core::session::Session;
use quorate_ctl_core::view::node::full_name;
use quorate_ctl_core::{parse, time};
use quorate_ctl_recovery::Reports;
use quorate_proto::v1;
use quorate_text::words::{counted, escape, some_of};
use tokio::time::{Instant, sleep};

use super::cluster::Replacement;
use super::view::Outcome;
use super::{Recover, RecoverError, say};

/// Pause between two looks at the reports.
const PAUSE: Duration = Duration::from_secs(1);
/// In this time every agent that runs has called twice. Only then does it mean something that a node is missing.
const TWO_CALLS: Duration = Duration::from_secs(35);

/// What the operator knows of a silent node.
enum Fate {
    Dead,
    Unknown,
    WaitFor,
}

/// Ends the recovery. `None` if the caller has to look again: the cluster has changed, or the operator wants to wait.
pub(super) async fn finish(
    replacement: &Replacement<'_>,
    listed: &mut Vec<v1::Node>,
) -> Result<Option<Outcome>> {
    let Replacement { session, arguments, .. } = *replacement;
    let asks = arguments.asks()?;
    let Some(reports) = wait(replacement, listed).await? else { return Ok(None) };
    let standing = query::first_node(session, "").await?;
    if !reports.silent.is_empty()
        && standing.header.clone().unwrap_or_default().cluster_version < RECORDING_VERSION
    {
        return Err(RecoverError::OldVersion(names(&reports.silent)).into());
    }
    if reports.all().is_empty() {
        return Err(RecoverError::NoNodes.into());
    }
    let (mut dead, mut unknown) = (Vec::new(), Vec::new());
    for node in &reports.silent {
        match fate_of(arguments, node, &reports)? {
            Fate::Dead => dead.push(node.clone()),
            Fate::Unknown => unknown.push(node.clone()),
            Fate::WaitFor => return Ok(None),
        }
    }
    if asks {
        let others = ask_for_others(&standing)?;
        if others.iter().any(|node| !reports.all().contains(node)) {
            // With the known ones, since a list counts as complete.
            *listed = [reports.all(), others].concat();
            return Ok(None);
        }
    }
    // The questions may have taken long.
    if !replacement.still_waits().await? {
        return Ok(None);
    }
    let known = query::node_infos(session).await?;
    let now = Reports::of(&known, listed);
    dead.retain(|node| now.silent.contains(node));
    for node in dead.iter().filter(|node| known.iter().any(|it| it.node.as_ref() == Some(node))) {
        retire(session, node).await?;
    }
    for node in unknown.iter().filter(|node| now.silent.contains(node)) {
        let answer = session
            .client
            .excuse_node(v1::ExcuseNodeRequest { node: Some(node.clone()) }, session.budget())
            .await;
        answer.map_err(Error::call(format!("{} was not skipped", name(node))))?;
    }
    listed.retain(|node| !dead.contains(node));
    let last = Reports::of(&query::node_infos(session).await?, listed);
    let answer = session
        .client
        .finish_recovery(v1::FinishRecoveryRequest { nodes: last.all() }, session.budget())
        .await;
    answer.map_err(Error::call("the recovery was not finished"))?;
    Ok(Some(Outcome::recovered(standing, &dead, &last.skipped)))
}

/// Shows the progress until all nodes have reported, or the time is over. `None` if the cluster has changed.
async fn wait(replacement: &Replacement<'_>, listed: &[v1::Node]) -> Result<Option<Reports>> {
    let Replacement { session, arguments, .. } = *replacement;
    let (began, mut shown) = (Instant::now(), String::new());
    loop {
        if !replacement.still_waits().await? {
            return Ok(None);
        }
        let reports = Reports::of(&query::node_infos(session).await?, listed);
        let mut progress =
            format!("{} of {} reported", reports.done.len(), counted(reports.all().len(), "node"));
        if !reports.silent.is_empty() {
            progress += &format!(", waiting for {}", names(&reports.silent));
        } else if listed.is_empty() {
            progress += ", waiting briefly for unknown ones";
        }
        if progress != shown {
            say("Nodes", &progress);
            shown = progress;
        }
        let needed = match reports.silent.iter().all(|node| is_dead(arguments, node)) {
            true if reports.silent.is_empty() && !listed.is_empty() => Duration::ZERO,
            true if !reports.all().is_empty() => TWO_CALLS.min(arguments.wait),
            _ => arguments.wait,
        };
        if began.elapsed() >= needed {
            return Ok(Some(reports));
        }
        sleep(PAUSE).await;
    }
}

fn is_dead(arguments: &Recover, node: &v1::Node) -> bool {
    arguments.dead.iter().any(|(cluster, name)| (cluster, name) == (&node.cluster, &node.name))
}

fn fate_of(arguments: &Recover, node: &v1::Node, reports: &Reports) -> Result<Fate> {
    if is_dead(arguments, node) {
        return Ok(Fate::Dead);
    }
    if arguments.skip_silent {
        return Ok(Fate::Unknown);
    }
    if !arguments.asks()? {
        let open =
            Vec::from_iter(reports.silent.iter().filter(|node| !is_dead(arguments, node)).cloned());
        return Err(RecoverError::Silent(names(&open)).into());
    }
    let question = format!(
        "{} has not reported. What do you know?\n  dead     its machine is gone for good, so its addresses are free\n  \
         unknown  it may run or return. New pods get the addresses that it is least likely to use\n  wait     it will \
         report soon\nType dead, unknown or wait: ",
        name(node)
    );
    loop {
        match confirm::question(&question)?.to_lowercase().as_str() {
            "dead" => return Ok(Fate::Dead),
            "unknown" => return Ok(Fate::Unknown),
            "wait" => return Ok(Fate::WaitFor),
            _ => {}
        }
    }
}

/// The last question, before new pods get addresses. Returns the nodes that the operator adds.
fn ask_for_others(standing: &v1::ListNodesResponse) -> Result<Vec<v1::Node>> {
    match standing.survived_wall_ms {
        0 => say("Lost", "all pools and reservations."),
        ms => say(
            "Lost",
            &format!(
                "changes of pools and reservations after {}, if there were any.",
                time::local(ms)
            ),
        ),
    }
    if !standing.lost_pools.is_empty() {
        say("", &format!("Running pods use these lost pools: {}.", some_of(&standing.lost_pools)));
    }
    say(
        "",
        "Create them now in another terminal: new pods can get an address whose reservation is missing.",
    );
    loop {
        let answer = confirm::question(
            "Name any other node that may run pods, as CLUSTER/NODE, or press Enter to finish: ",
        )?;
        match answer
            .split([' ', ','])
            .filter(|word| !word.is_empty())
            .map(parse::node)
            .collect::<Result<Vec<_>, _>>()
        {
            Ok(nodes) => {
                return Ok(nodes
                    .into_iter()
                    .map(|(cluster, name)| v1::Node { cluster, name })
                    .collect());
            }
            Err(problem) => say("", &escape(&problem.to_string())),
        }
    }
}

async fn retire(session: &Session, node: &v1::Node) -> Result<()> {
    let request = v1::RetireNodeRequest { node: Some(node.clone()), ..Default::default() };
    let answer = session.client.retire_node(request, session.budget()).await;
    answer.map(drop).map_err(Error::call(format!("node {} was not retired", name(node))))
}

pub(super) fn name(node: &v1::Node) -> String {
    full_name(&node.cluster, &node.name)
}

fn names(nodes: &[v1::Node]) -> String {
    some_of(nodes.iter().map(name))
}
