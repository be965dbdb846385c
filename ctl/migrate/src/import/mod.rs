//! `quoratectl import`

pub(crate) mod agents;
mod summary;

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::output::{self, print_note};
use quorate_ctl_core::session::Session;
use quorate_proto::limits::MAX_IMPORTS;
use quorate_proto::v1::{self, ImportOutcome};
use quorate_text::words::some_of;

use crate::arguments::{ClusterName, Consent, network};
use crate::calls;
use crate::foreign::{Inventory, Kind, Kubectl};
use crate::handover::HandoverError;
use crate::handover::imports::{Imports, PodAddress};
use crate::handover::scope::Scope;
use agents::{Agents, Wait};
use summary::{ImportRemark, ImportSummary};

/// Record the addresses that pods have from whereabouts
///
/// The command shows a plan, then writes an allocation for each address. The agents release it when its container is
/// gone. It is safe to repeat. quoratectl takeover does this for you.
///
/// Quorate assigns no address of a range during the import. If a definition of the range still uses whereabouts, it stays
/// so until a takeover, or until you switch the definitions and import again.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl import default/blue --dry-run")]
pub struct ImportArgs {
    /// NetworkAttachmentDefinitions [default: all that use whereabouts]
    #[arg(value_name = "NAMESPACE/NETWORK", value_parser = network)]
    pub(crate) networks: Vec<String>,
    /// Read definitions, IPPools and pods from this output of kubectl get -o json; can be repeated
    #[arg(short, long = "file", alias = "filename", value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Open the range without the check of this node's agent; can be repeated
    #[arg(long, value_name = "NAME")]
    pub(crate) skip_node: Vec<String>,
    #[command(flatten)]
    pub(crate) cluster: ClusterName,
    #[command(flatten)]
    pub(crate) consent: Consent,
}

/// Pods come last, so that the pod of every entry is listed unless it is gone.
pub(crate) const KINDS: [Kind; 3] = [Kind::Definitions, Kind::Pools, Kind::Pods];

/// Runs `quoratectl import`.
pub async fn run(session: &Session, kubectl: &Kubectl, arguments: ImportArgs) -> Result<()> {
    calls::check_not_recovering(session).await?;
    let inventory = Inventory::read(kubectl, &arguments.files, &KINDS)?;
    let scope = Scope::named_or_all(&inventory, &arguments.networks, "whereabouts")?;
    if inventory.pods.is_empty() && !arguments.files.is_empty() {
        return Err(HandoverError::NoPods.into());
    }
    if inventory.pools.is_empty() && !arguments.files.is_empty() {
        return Err(HandoverError::NoPools.into());
    }
    scope.check_readable()?;
    let cluster = calls::cluster(session, &arguments.cluster).await?;
    let imports = Imports::of(&scope);
    let mut agents = Agents::new(session, &cluster, &arguments.skip_node).await?;
    agents.expect(&imports);
    let plan = plan(session, &cluster, &scope, &imports).await?;
    let possible =
        async { calls::check_room(session, &calls::of(session, &scope.ranges).await?).await };
    if arguments.consent.dry_run {
        if let Err(error) = possible.await {
            print_note(&format!("warning: without --dry-run, this would be refused: {error}"));
        }
        return output::write(session.output, &plan);
    }
    possible.await?;
    if !arguments.consent.yes {
        calls::show(session, &plan);
    }
    let statement = "Quorate assigns no address of these ranges until the import is complete and whereabouts has left them.";
    calls::ask(&arguments.consent, statement, "import").await?;
    let mut stored = calls::of(session, &scope.ranges).await?;
    for handover in &mut stored {
        handover.importing = true;
        calls::save(session, handover).await?;
    }
    let summary = send(session, &cluster, &scope, &imports, false).await.inspect_err(|_| {
        print_note("The import is incomplete, so its ranges assign no address. Run it again.");
    })?;
    let mut left = Vec::new();
    for (range, mut handover) in scope.ranges.iter().zip(stored) {
        let has_takeover = !handover.progress.is_empty();
        if !has_takeover && !scope.whereabouts_gives(range) {
            left.push(handover);
            continue;
        }
        handover.importing = false;
        calls::save(session, &mut handover).await?;
        if !has_takeover {
            print_note(&format!(
                "whereabouts still assigns addresses of {}, so Quorate assigns none. Go on with `quoratectl takeover`.",
                range.net
            ));
        }
    }
    open(session, &mut agents, left).await?;
    output::write(session.output, &summary)
}

/// Ends the handovers of ranges that whereabouts has left, after one round of the agents for all of them.
async fn open(
    session: &Session,
    agents: &mut Agents<'_>,
    mut left: Vec<v1::Handover>,
) -> Result<()> {
    let Some(last) = left.last_mut() else { return Ok(()) };
    // The agents must reach a revision after the import.
    calls::save(session, last).await?;
    let since = last.revision;
    let mut wait = Wait::after(since);
    loop {
        let missing = agents.unchecked(session, &wait).await?;
        if !missing.is_empty() {
            wait.pause(&missing).await?;
            continue;
        }
        // The cluster records checks only while the handover with that revision exists, so it ends last.
        while let Some(handover) = left.first_mut()
            && agents.open(session, since, handover, true).await?
        {
            left.remove(0);
        }
        if left.is_empty() {
            return Ok(());
        }
    }
}

/// Asks what an import would do, and warns of users of the ranges that a move would miss.
pub(crate) async fn plan(
    session: &Session,
    cluster: &str,
    scope: &Scope<'_>,
    imports: &Imports<'_>,
) -> Result<ImportSummary> {
    scope.doubts().for_each(|doubt| print_note(&doubt));
    if !imports.other_networks.is_empty() {
        print_note(&format!(
            "warning: pods also have addresses of these ranges through {}. Make sure that no new pod gets one that way",
            some_of(&imports.other_networks)
        ));
    }
    send(session, cluster, scope, imports, true).await
}

/// Sends the addresses in parts.
pub(crate) async fn send(
    session: &Session,
    cluster: &str,
    scope: &Scope<'_>,
    imports: &Imports<'_>,
    dry_run: bool,
) -> Result<ImportSummary> {
    let left_out = imports.stale.iter().map(|stale| ImportRemark {
        address: stale.entry.address,
        space: stale.space.to_owned(),
        pod: stale.entry.pod.clone(),
        reason: stale.why.to_owned(),
    });
    let mut summary = ImportSummary {
        dry_run,
        networks: scope.names(),
        left_out: left_out.collect(),
        ..Default::default()
    };
    let mut answers = Vec::new();
    for part in imports.parts(MAX_IMPORTS) {
        let attachments = part.iter().map(|import| import.to_wire(cluster)).collect();
        let answer = session
            .client
            .import(v1::ImportRequest { attachments, dry_run }, session.budget())
            .await;
        let results =
            answer.map_err(Error::call_or_dry_run("addresses were not imported", dry_run))?.results;
        if results.len() != part.len() {
            return Err(Error::Incomplete("result for every address"));
        }
        answers.extend(part.into_iter().zip(results));
    }
    let is_reused = |import, result: &v1::ImportResult| {
        result.outcome() == ImportOutcome::Conflict
            && imports.is_alone(import)
            && is_of_deleted_pod(result, cluster, scope)
    };
    let has_conflict = |import, result: &v1::ImportResult| {
        !matches!(result.outcome(), ImportOutcome::Imported | ImportOutcome::Known)
            && !is_reused(import, result)
    };
    // The first of two pods with one address has no rival yet when it is imported. It is a conflict all the same.
    let shared = answers
        .iter()
        .filter(|(import, result)| has_conflict(import, result) && !imports.is_alone(import));
    let shared: BTreeMap<_, _> =
        shared.map(|(import, _)| ((import.space, import.address), *import)).collect();
    summary.found = answers.len();
    for (import, result) in answers {
        let rival = shared.get(&(import.space, import.address));
        let reason = match rival {
            _ if has_conflict(import, &result) => reason(result),
            Some(PodAddress { pod, .. }) => format!("{} on {} has it too", pod.meta, pod.node),
            None if result.outcome() == ImportOutcome::Known => {
                summary.known += 1;
                continue;
            }
            None => {
                summary.imported += 1;
                summary.reused += usize::from(is_reused(import, &result));
                continue;
            }
        };
        let (space, pod) = (import.space.to_owned(), import.pod.meta.to_string());
        summary.conflicts.push(ImportRemark { address: import.address, space, pod, reason });
    }
    Ok(summary)
}

/// Whether the other owner is an imported pod that is gone. It is normal that whereabouts gives its address again.
fn is_of_deleted_pod(result: &v1::ImportResult, cluster: &str, scope: &Scope<'_>) -> bool {
    let Some(other) = &result.other else { return false };
    let node = other.attachment.as_ref().and_then(|attachment| attachment.node.as_ref());
    let Some((node, pod)) = node.zip(other.pod.as_ref()) else { return false };
    let listed = scope.inventory.pods.get(&format!("{}/{}", pod.namespace, pod.name));
    other.origin() != v1::Origin::Unspecified
        && node.cluster == cluster
        && listed.is_none_or(|listed| listed.uid != pod.uid)
}

fn reason(result: v1::ImportResult) -> String {
    let other = result.other.and_then(|other| Some((other.pod?, other.attachment?.node?)));
    match other.filter(|(pod, _)| !pod.name.is_empty()) {
        Some((pod, node)) => {
            format!("{} ({}/{} on {})", result.reason, pod.namespace, pod.name, node.name)
        }
        None => result.reason,
    }
}
