//! Releases the addresses of a node that is switched off, and lets its pods' successors wait for that
//! (docs/develop/semantics.md#nodes-that-are-off).

use std::time::Duration;

use openraft::Instant as _;
use quorate_proto::identity::Identity;
use quorate_proto::limits::MAX_NODES;
use quorate_proto::reason::Reason;
use quorate_proto::storage::v1::ReleaseNode;
use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use quorate_state::command::Allocate;
use quorate_state::types::NodeKey;
use quorate_state::{Done, State};
use tonic::{Code, Status};

use super::edge::{Call, Edge};
use super::route::{Answer, Handler, Route};
use super::{doubt, status};
use crate::codec::{command, parse, view};
use crate::nodes::silent::Questions;
use crate::runtime::Runtime;
use crate::types::Moment;

/// The pause between two looks whether a successor may go on.
const LOOK_EVERY: Duration = Duration::from_millis(100);
const REMEDY: &str = "the pod waits for its earlier address; the ADD is retried";

fn can_release(state: &State) -> bool {
    state.has_version_5() && !state.is_recovering()
}

impl Handler for v1::AskAboutNodesRequest {
    fn route(&self) -> Route {
        // The call must prove that the leader has a majority.
        Route::Read
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, _: Call<'_, RT>) -> Answer<Self> {
        let cluster = parse::name("cluster", &self.cluster)?;
        parse::bounded("in_service", &self.in_service, MAX_NODES)?;
        let (header, can_release) = edge.read(can_release);
        if !can_release {
            return Ok(v1::AskAboutNodesResponse { header, ..Default::default() });
        }
        let (machine, now) = (&edge.replica.machine, edge.replica.tenure());
        let key = |name: &str| NodeKey { cluster: cluster.clone(), name: name.to_owned() };
        let known = |state: &State| {
            let before_all = key("");
            let own = state.active_nodes(Some(&before_all)).take_while(|it| it.cluster == cluster);
            own.map(|it| it.name).collect()
        };
        let Questions { mut silent, awaited } =
            edge.silent.ask(&cluster, &self.in_service, now, || machine.read(known));
        let is_empty = |name: &mut String| {
            let node = key(name);
            machine.read(|state| !state.may_hold_any(&node) && !state.is_unreported(&node))
        };
        silent.extract_if(.., is_empty).for_each(|name| edge.silent.forget(&key(&name)));
        Ok(v1::AskAboutNodesResponse { header, silent, awaited })
    }
}

impl Handler for v1::ReleaseNodeRequest {
    fn route(&self) -> Route {
        Route::change(|call| call.node(&self.node))
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let key = parse::node("node", &self.node)?;
        // Read first: the state then refuses the command if an ADD has slipped in after the check of the silence.
        let (revision, has_version_5) =
            edge.replica.machine.read(|state| (state.cluster().revision, state.has_version_5()));
        if !has_version_5 || !edge.silent.is_silent(&key, edge.replica.tenure()) {
            let message =
                format!("node {key} keeps its addresses: it has not been silent for long enough");
            return Err(status::refused(Code::Aborted, Reason::RevisionMismatch, &message));
        }
        let release = ReleaseNode { node: self.node, silent_at: Some(view::revision(revision)) };
        let (header, done) = edge.write(Command::ReleaseNode(release), call).await?;
        let Done::Collected(released) = done else { return Err(status::unexpected(&done)) };
        edge.checks.forget(&key);
        Ok(v1::ReleaseNodeResponse { header, released: released.len() as u64 })
    }
}

/// Whether an ADD may have to wait for a predecessor. Most need not, and this tells without parsing them.
pub(super) fn may_wait<RT: Runtime>(edge: &Edge<RT>, request: &v1::AllocateRequest) -> bool {
    let node = request.attachment.as_ref().and_then(|it| it.node.as_ref());
    let returns = |pod: &v1::Pod| Identity::of(&pod.name, pod.identity.as_deref()).returns();
    request.pod.as_ref().is_some_and(returns)
        && node.is_some_and(|it| edge.silent.has_controller(&it.cluster))
}

/// Waits while the pod's predecessor has an address on a node that may be switched off. Refuses the call just before its deadline.
pub(super) async fn wait_for_predecessors<RT: Runtime>(
    edge: &Edge<RT>,
    call: Call<'_, RT>,
    request: &v1::AllocateRequest,
) -> Result<(), Status> {
    let request = command::allocate(request)?;
    // A new leader may not have applied the predecessor's ADD yet.
    let applied = edge.replica.machine.applied();
    if applied.is_none_or(|it| it.leader_id.term != edge.replica.tenure().term) {
        edge.linearize(call).await?;
    }
    while let Some(node) = awaited(edge, &request) {
        if Moment::<RT>::now() + 2 * LOOK_EVERY >= call.deadline {
            let message = format!(
                "{} has the address of this pod's predecessor, and may be switched off. This ends within two minutes",
                doubt::name(call, &node)
            );
            return Err(status::in_doubt(REMEDY, &message));
        }
        RT::sleep(LOOK_EVERY).await;
        // Only the leader hears the nodes.
        edge.linearize(call).await?;
    }
    Ok(())
}

fn awaited<RT: Runtime>(edge: &Edge<RT>, request: &Allocate) -> Option<NodeKey> {
    let of = |state: &State| can_release(state).then(|| state.predecessors(request));
    let (predecessors, now) = (edge.replica.machine.read(of)?, edge.replica.tenure());
    // Asks about all of them, so that their waits run at the same time.
    let waiting = predecessors.into_iter().filter(|(node, it)| edge.silent.waits(node, *it, now));
    waiting.map(|(node, _)| node).min()
}
