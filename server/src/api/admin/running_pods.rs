//! Nothing is freed under a machine that is heard (docs/develop/semantics.md#machines-that-are-heard).

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_bugs::planted;
use quorate_proto::{resource_claim, v1};
use quorate_state::State;
use quorate_state::record::Allocation;
use quorate_state::types::NodeKey;
use tonic::Status;

use crate::api::edge::Edge;
use crate::api::status;
use crate::codec::{parse, view};
use crate::nodes::living::Boot;
use crate::runtime::Runtime;

pub(super) fn check_retirement<RT: Runtime>(
    edge: &Edge<RT>,
    request: &v1::RetireNodeRequest,
) -> Result<(), Status> {
    let v1::RetireNodeRequest { node, machine_id, force } = request;
    if *force {
        Ok(())
    } else {
        check_no_pods_run(edge, node, |id| machine_id.is_empty() || id == machine_id)
    }
}

pub(super) fn check_acceptance<RT: Runtime>(
    edge: &Edge<RT>,
    request: &v1::AcceptNodeRequest,
) -> Result<(), Status> {
    let v1::AcceptNodeRequest { node, machine_id, force } = request;
    if *force { Ok(()) } else { check_no_pods_run(edge, node, |id| id != machine_id) }
}

/// Refuses if a machine that `would_lose` its addresses has lately reported running pods or claims.
pub(super) fn check_no_pods_run<RT: Runtime>(
    edge: &Edge<RT>,
    node: &Option<v1::Node>,
    would_lose: impl Fn(&str) -> bool,
) -> Result<(), Status> {
    let node = parse::node("node", node)?;
    check_old_name(edge, &node, &would_lose)?;
    check_present_name(edge, &node, &would_lose)
}

/// An agent reports a claim under its node's new name only while it sees the claim's pod run. The others need the old name.
///
/// Containers do not count here. Those that run are in every report, and an enrolled node cannot release the ended ones, so its
/// old name would always need `--force`.
fn check_old_name<RT: Runtime>(
    edge: &Edge<RT>,
    node: &NodeKey,
    would_lose: impl Fn(&str) -> bool,
) -> Result<(), Status> {
    planted!(FreesClaimsOfOldName => return Ok(()));
    for (boot_id, claim) in edge.replica.machine.read(|state| claims_only_under(state, node)) {
        let Some(new_name) = edge.living.new_name(node, &boot_id) else { continue };
        let living = edge.living.of(&new_name, edge.uptime());
        if living.iter().any(|it| it.id == boot_id && would_lose(&it.machine_id)) {
            return Err(status::pods_running(&format_args!(
                "node {node} is alive under the name {new_name}, and only its old name has the addresses of claim {claim}. \
                 Other pods would get them. Compare both names with `quoratectl node show`, delete the pods that only the old \
                 name has, and try again. If those pods are gone, add --force"
            )));
        }
    }
    Ok(())
}

/// For each boot of a node, the uid of one claim that no other name has.
fn claims_only_under(state: &State, node: &NodeKey) -> BTreeMap<String, String> {
    state
        .allocations_of_node(node, None)
        .filter(|it| resource_claim::name(&view::netns(&it.netns)).is_some())
        .filter(|it| !state.is_under_two_names(it))
        .map(|it| (it.boot_id.clone(), it.attachment.container_id.clone()))
        .collect()
}

fn check_present_name<RT: Runtime>(
    edge: &Edge<RT>,
    node: &NodeKey,
    would_lose: impl Fn(&str) -> bool,
) -> Result<(), Status> {
    let now = edge.uptime();
    let has_addresses = |boot: &Boot| {
        let is_renamed = edge.living.new_name(node, &boot.id).is_some();
        // A wrong `node accept` gives a claim another machine id, and no report may correct that.
        let is_own = |it: &Arc<Allocation>| {
            it.machine_id == boot.machine_id || !boot.id.is_empty() && it.boot_id == boot.id
        };
        edge.replica.machine.read(|state| {
            let mut own = state.allocations_of_node(node, None).filter(is_own);
            own.any(|it| !(is_renamed && state.is_under_two_names(&it)))
        })
    };
    let mut living = edge.living.of(node, now).into_iter().rev();
    let Some(boot) = living.find(|it| would_lose(&it.machine_id) && has_addresses(it)) else {
        return Ok(());
    };
    let machine = if boot.machine_id.is_empty() {
        "a machine".to_owned()
    } else {
        format!("machine {}", boot.machine_id)
    };
    Err(status::pods_running(&format_args!(
        "{machine} of node {node} is alive: it reported running pods or claims {} s ago, and other pods would get their \
         addresses. Check what you have typed. If you have switched that machine off since, add --force",
        now.saturating_sub(boot.last_heard).as_secs()
    )))
}
