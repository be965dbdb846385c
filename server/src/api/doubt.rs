//! Tells a plugin when a running pod may already use its addresses, and asks the agents for the checks that end such a doubt
//! (docs/develop/semantics.md#doubt).

use std::time::Duration;

use openraft::Instant as _;
use parking_lot::MutexGuard;
use quorate_bugs::planted;
use quorate_proto::reason::IN_DOUBT;
use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1::{self, DoubtCause};
use quorate_state::outcome::Vacancy;
use quorate_state::placement::UNREPORTED_REMEDY;
use quorate_state::record::Allocation;
use quorate_state::types::{NodeKey, Revision};
use quorate_state::{Rival, State};
use tonic::Status;

use super::edge::{Call, Edge};
use super::privacy::Privacy;
use super::status;
use crate::codec::{change, parse, view};
use crate::nodes::checks::{Awaited, Tally};
use crate::raft::replica::Leading;
use crate::runtime::Runtime;
use crate::types::Moment;

const RETRIED: &str = "the ADD is retried";
const ENDS_SOON: &str = "this ends within a minute; the ADD is retried";
/// The pause between two looks whether the doubt after a start has ended.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// The doubt about an allocation whose pod does not run yet. `vacancy` is from its ADD.
pub(super) async fn about<RT: Runtime>(
    edge: &Edge<RT>,
    call: Call<'_, RT>,
    allocation: &Allocation,
    vacancy: Vacancy,
) -> Option<v1::Doubt> {
    let unchecked = edge.replica.machine.read(|state| state.unchecked(allocation));
    let awaited = awaited(edge, call, unchecked).await;
    // Only now, so that the state has what the agents have found.
    let (rival, unreported) = edge.replica.machine.read(|state| {
        let unreported = state.doubted_node().filter(|_| vacancy == Vacancy::InDoubt);
        (state.rival_of_new(allocation), unreported.cloned())
    });
    let (cause, remedy, details) = match (rival, unreported, awaited) {
        (Some(Rival::Recovery), ..) => {
            (DoubtCause::Overtaken, RETRIED, "the cluster has noticed a loss of data".to_owned())
        }
        (Some(Rival::Pod(address)), ..) => {
            (DoubtCause::Overtaken, RETRIED, format!("another pod uses {address}"))
        }
        (Some(Rival::Space(address, space)), ..) => {
            let network = &allocation.attachment.network;
            let details = format!(
                "a pod of network {network} has {address} in space {space}. If these are two networks, give them \
                 different names"
            );
            (DoubtCause::OtherSpace, "undo the change of space, or delete the older pods", details)
        }
        (None, Some(node), _) => {
            let details =
                format!("{} has not reported, and may use the address", name(call, &node));
            (DoubtCause::UnreportedNode, UNREPORTED_REMEDY, details)
        }
        (None, None, awaited) => (DoubtCause::Agents, ENDS_SOON, describe(call, &awaited?)),
    };
    Some(v1::Doubt { cause: cause.into(), remedy: remedy.to_owned(), details })
}

/// A doubt from an abort as the log keeps it. Below cluster version 5, some replicas would leave it out of their events.
pub(super) fn for_log<RT: Runtime>(edge: &Edge<RT>, doubt: v1::Doubt) -> Option<v1::Doubt> {
    let (remedy, details) = (change::cut(doubt.remedy), change::cut(doubt.details));
    let is_known = edge.replica.machine.read(State::has_version_5);
    is_known.then_some(v1::Doubt { remedy, details, ..doubt })
}

/// For `explain`: the node because of which an ADD may fail, although it would get an address.
pub(super) async fn warning<RT: Runtime>(edge: &Edge<RT>, call: Call<'_, RT>) -> Option<String> {
    let why = match edge.replica.machine.read(|state| state.doubted_node().cloned()) {
        Some(node) => format!("{} is skipped", name(call, &node)),
        // Only the leader hears the agents.
        None if !matches!(edge.replica.leading(), Leading::Here) => return None,
        None => {
            describe(call, &pending(edge, call).await.filter(|it| *it != Awaited::Connections)?)
        }
    };
    Some(format!("{why}, so a pod whose network cannot probe may fail with {IN_DOUBT}"))
}

/// Waits until the doubt after a start has ended, or refuses the call just before its deadline.
pub(super) async fn wait_after_start<RT: Runtime>(
    edge: &Edge<RT>,
    call: Call<'_, RT>,
) -> Result<(), Status> {
    if since_start(edge).is_none() {
        return Ok(());
    }
    // A new leader may not have applied the records of all nodes yet.
    edge.linearize(call).await?;
    while let Some(awaited) = awaited(edge, call, None).await {
        if Moment::<RT>::now() + 2 * LOOK_EVERY >= call.deadline {
            return Err(status::in_doubt(ENDS_SOON, &describe(call, &awaited)));
        }
        RT::sleep(LOOK_EVERY).await;
        // Only the leader hears the agents.
        edge.linearize(call).await?;
    }
    Ok(())
}

fn describe<RT: Runtime>(call: Call<'_, RT>, awaited: &Awaited) -> String {
    match awaited {
        Awaited::Connections => "the agents are still connecting".to_owned(),
        Awaited::Node(node) => {
            format!("the agent of {} has not checked its containers yet", name(call, node))
        }
    }
}

/// How a node is named to this caller.
pub(super) fn name<RT: Runtime>(call: Call<'_, RT>, node: &NodeKey) -> String {
    match Privacy::of(call.caller).shows(&node.cluster, &node.name) {
        true => format!("node {node}"),
        false => "another node".to_owned(),
    }
}

/// Handles the ping of an agent. Returns the check that it has to make, and its longest pause in milliseconds.
pub(super) async fn on_ping<RT: Runtime>(
    edge: &Edge<RT>,
    call: Call<'_, RT>,
    node: NodeKey,
    checked: &v1::Check,
) -> (Option<v1::Check>, u32) {
    let revision = edge.replica.machine.read(|state| state.cluster().revision);
    let (check, pause) = {
        let (mut tally, now) = (tally(edge), edge.replica.tenure().elapsed);
        tally.wanted = tally.wanted.max(since_start(edge));
        let checked = parse::revision(&checked.revision).filter(|_| checked.leader == tally.id);
        let check = v1::Check { leader: tally.id, revision: Some(view::revision(revision)) };
        (tally.hear(node, checked, now).then_some(check), tally.pause())
    };
    // The end of a doubt must reach the other replicas, also if no further ADD comes.
    pending(edge, call).await;
    (check, pause.as_millis().try_into().unwrap_or(u32::MAX))
}

/// What any doubt waits for.
async fn pending<RT: Runtime>(edge: &Edge<RT>, call: Call<'_, RT>) -> Option<Awaited> {
    let pools_checked = edge.replica.machine.read(|state| state.cluster().pools_checked);
    let unchecked = tally(edge).wanted.filter(|wanted| *wanted > pools_checked.unwrap_or_default());
    awaited(edge, call, unchecked).await
}

/// What the doubt after a start waits for, or else that about the pools of a revision. Ends those that wait for nothing.
async fn awaited<RT: Runtime>(
    edge: &Edge<RT>,
    call: Call<'_, RT>,
    unchecked: Option<Revision>,
) -> Option<Awaited> {
    let awaited = |revision| tally(edge).awaited(revision, edge.replica.tenure().elapsed);
    let (after_start, for_pools) = (since_start(edge).map(awaited), unchecked.and_then(awaited));
    if after_start == Some(None) {
        tracing::info!("the agents have reported since the cluster has started");
        edge.replica.identity.confirm();
    }
    if let (Some(revision), None) = (unchecked, &for_pools) {
        // If this fails, the next call tries again.
        drop(Box::pin(edge.write(Command::PoolsChecked(view::revision(revision)), call)).await);
    }
    after_start.flatten().or(for_pools)
}

/// Set during the doubt after a start, which a check of any revision ends.
fn since_start<RT: Runtime>(edge: &Edge<RT>) -> Option<Revision> {
    planted!(TrustsRestartedCluster => return None);
    edge.replica.identity.may_be_old().then(Revision::default)
}

fn tally<RT: Runtime>(edge: &Edge<RT>) -> MutexGuard<'_, Tally> {
    let with_agents = |state: &State| {
        let is_expected = |it: &NodeKey| state.checked(it).is_some() && !state.is_unreported(it);
        state.active_nodes(None).filter(is_expected).collect()
    };
    edge.checks.of(edge.replica.term(), || (RT::draw_id(), edge.replica.machine.read(with_agents)))
}
