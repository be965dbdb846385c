//! `Explain`: tries an ADD without making it.

use quorate_proto::v1;
use quorate_state::Refusal;
use quorate_state::command::Allocate;
use quorate_state::explain::Trial;

use crate::api::doubt;
use crate::api::edge::{Call, Edge};
use crate::api::ipam::not_allocated;
use crate::api::route::{Answer, Handler, Route};
use crate::codec::{Malformed, command, refusal, usage};
use crate::runtime::Runtime;
use crate::storage::StateMachine;

/// Stands for a container, or a cluster, that the state does not know.
const UNKNOWN: &str = "(new)";

impl Handler for v1::ExplainRequest {
    fn route(&self) -> Route {
        Route::read(self.consistency())
    }

    async fn handle<RT: Runtime>(self, edge: &Edge<RT>, call: Call<'_, RT>) -> Answer<Self> {
        let mut message = self.add.unwrap_or_default();
        message.creates_no_pools = !edge.ranges_create_pools;
        let add = complete_add(&edge.replica.machine, &mut message)?;
        let now = edge.replica.cluster_time();
        let (header, (outcome, trials, retired_machines)) = edge.read(|state| {
            let retired = state.retired_machines(&add.attachment.node);
            (state.would_get(&add, now), state.trials(&add, now), retired)
        });
        let pools = trials.into_iter().map(view_trial).collect();
        let mut response =
            v1::ExplainResponse { header, pools, retired_machines, ..Default::default() };
        match outcome {
            Ok(addresses) => {
                response.addresses = addresses.iter().map(ToString::to_string).collect();
                response.advice = doubt::warning(edge, call).await.unwrap_or_default();
            }
            Err(refusal) => {
                let status = not_allocated(edge, call, &message, &refusal);
                response.reason = refusal::name(&refusal).to_owned();
                response.message = refusal.to_string();
                let advice = status.message().strip_prefix(&format!("{refusal}; "));
                response.advice = match &refusal {
                    Refusal::NoPoolFits(unfit) => unfit.why.remedy(),
                    _ => advice.unwrap_or_default(),
                }
                .to_owned();
            }
        }
        Ok(response)
    }
}

/// Fills in what only the plugin of a node could know.
fn complete_add(
    machine: &StateMachine,
    add: &mut v1::AllocateRequest,
) -> Result<Allocate, Malformed> {
    add.stamp = Some(v1::Stamp { epoch: 1, boot_ns: 1 });
    let attachment = add.attachment.get_or_insert_default();
    let node = attachment.node.get_or_insert_default();
    if node.cluster.is_empty() {
        node.cluster = only_cluster_of(machine, &node.name)?;
    }
    for name in [&mut node.name, &mut attachment.container_id] {
        if name.is_empty() {
            UNKNOWN.clone_into(name);
        }
    }
    command::allocate(add)
}

/// The cluster that has a node of this name, or else the only cluster. It decides which addresses wait for a pod.
fn only_cluster_of(machine: &StateMachine, name: &str) -> Result<String, Malformed> {
    let mut clusters = machine.read(|state| state.clusters_for(name));
    if clusters.len() > 1 {
        let problem = if name.is_empty() {
            "is needed, since there are several clusters; give it as CLUSTER/NODE"
        } else {
            "could be in several clusters; give it as CLUSTER/NODE"
        };
        return Err(Malformed::new("node", name, problem));
    }
    Ok(clusters.pop_first().unwrap_or_else(|| UNKNOWN.to_owned()))
}

fn view_trial(trial: Trial) -> v1::PoolTrial {
    let holder = |(name, addresses)| v1::Holder { name, addresses };
    v1::PoolTrial {
        slot: trial.slot.try_into().unwrap_or(u32::MAX),
        space: trial.pool.space,
        pool: trial.pool.name,
        available: trial.available,
        disabled: trial.disabled,
        unfit: trial.misfit.is_some(),
        problem: (trial.misfit.map(|why| why.to_string()))
            .or(trial.problem.map(|problem| problem.to_string()))
            .unwrap_or_default(),
        group: trial.group,
        new_subnet: trial.is_new_subnet,
        usage: usage::usage(trial.usage),
        nodes: trial.holders.nodes.into_iter().map(holder).collect(),
        namespaces: trial.holders.namespaces.into_iter().map(holder).collect(),
        counted: trial.holders.counted,
        range: trial.bounds.map(|(first, last)| format!("{first}-{last}")).unwrap_or_default(),
    }
}
