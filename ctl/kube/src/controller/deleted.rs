//! Tells the leader which nodes Kubernetes no longer has, releases their empty subnets, and retires them if that is switched on.
//!
//! The leader decides when one is due (docs/develop/semantics.md#deleted-nodes). This task keeps no time.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Node;
use kube::api::ListParams;
use quorate_client::Reason;
use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::query;
use quorate_proto::limits::MAX_NODES;
use quorate_proto::v1::{self, DeletionReason};
use quorate_text::words::counted;
use tokio::time::{sleep, timeout};

use super::nodes::{self, MAX_READS, NODES};
use super::{Controller, ControllerError, RETRY};

/// The fields of a Node that are not in its metadata.
#[derive(Clone, Debug, Default)]
struct Details {
    resource_version: String,
    created_ms: u64,
    is_out_of_service: bool,
    machine_id: String,
    /// An agent has reported with that id. It need not be the last to report: the old machine may still run.
    has_agent: bool,
}

impl Details {
    /// Keeps what an earlier reading of the same Node has shown.
    fn after(self, before: Option<&Details>) -> Details {
        let is_same =
            |it: &&Details| (it.created_ms, &it.machine_id) == (self.created_ms, &self.machine_id);
        Details { has_agent: before.filter(is_same).is_some_and(|it| it.has_agent), ..self }
    }

    fn note_report(&mut self, info: &v1::NodeInfo) {
        self.has_agent |= self.machine_id == info.last_machine_id;
    }
}

/// The state that lasts from one round to the next.
#[derive(Default)]
struct Memory {
    /// The details that have been read, by name.
    known: BTreeMap<String, Details>,
    /// The names and machine ids in the last list.
    listed: BTreeSet<(String, String)>,
    was_recovering: bool,
}

impl From<Node> for Details {
    fn from(node: Node) -> Details {
        let is_out_of_service = nodes::is_out_of_service(&node);
        let created = node.metadata.creation_timestamp.map(|time| time.0.as_millisecond());
        let machine = node.status.and_then(|status| status.node_info);
        Details {
            resource_version: node.metadata.resource_version.unwrap_or_default(),
            created_ms: created.and_then(|ms| ms.try_into().ok()).unwrap_or_default(),
            is_out_of_service,
            machine_id: machine.map(|info| info.machine_id).unwrap_or_default(),
            has_agent: false,
        }
    }
}

pub(super) async fn run(controller: &Controller) {
    let (mut memory, mut nodes) = (Memory::default(), controller.nodes.subscribe());
    loop {
        // A missing listing is a failure, but none that a second report would explain better.
        drop(nodes.wait_for(Option::is_some).await);
        let result = round(controller, &mut memory).await;
        let pause = controller.end_round("deleted_nodes", result);
        // The status has the problems of the other tasks. Those of a recovery should not be shown long after it.
        sleep(if memory.was_recovering { pause.min(RETRY) } else { pause }).await;
    }
}

async fn round(controller: &Controller, memory: &mut Memory) -> Result<()> {
    let Memory { known, listed, was_recovering } = memory;
    let Controller { kubernetes, session, settings, .. } = controller;
    *was_recovering = controller.standing().await?.recovering;
    // First, so that the listing has every node that is new in Quorate.
    let mut infos = query::node_infos_of(session, &settings.cluster).await?;
    infos.retain(|info| !info.retired);
    // The list is cut, and nodes that hold nothing stay in it until they are retired.
    infos.sort_by_key(|info| (info.attachments == 0, !info.has_subnet));
    // A watch is silent too if the API server hangs.
    let (api, one) = (kubernetes.cluster_api::<Node>(), ListParams::default().limit(1));
    kubernetes.request("list nodes".into(), api.list_metadata(&one)).await?;
    // They are listed again whenever pools use other labels.
    drop(timeout(RETRY, controller.nodes.subscribe().wait_for(Option::is_some)).await);
    let nodes = controller.nodes.listing(NODES)?;
    if nodes.is_empty() {
        return Err(ControllerError::Unlisted(NODES).into());
    }
    known.retain(|name, _| nodes.contains_key(name));
    let (mut deleted, mut reads) = (Vec::new(), 0..MAX_READS);
    let after_ms = settings.retire_after.as_millis().try_into().unwrap_or(u64::MAX);
    for info in &infos {
        let Some(node) = nodes.get(name_of(info)) else {
            deleted.extend(judge(info, None));
            continue;
        };
        let details = known.get(name_of(info));
        let is_current = details.is_some_and(|it| it.resource_version == node.resource_version);
        let is_suspect = info.silent_ms >= after_ms / 5
            || other_machines(info, &info.last_machine_id).next().is_some()
            || details.is_some_and(|it| it.is_out_of_service);
        if is_suspect && !is_current && reads.next().is_some() {
            let now = read(controller, name_of(info)).await?.unwrap_or_default();
            known.insert(name_of(info).to_owned(), now.after(details));
        }
        if let Some(details) = known.get_mut(name_of(info)) {
            details.note_report(info);
            deleted.extend(judge(info, Some(details)));
        }
    }
    deleted.truncate(MAX_NODES);
    log_new(&deleted, listed);
    controller.health.set_nodes(nodes.len(), deleted.len());
    let rule = v1::RetirementRule { after_ms, apart_ms: 3_600_000 / settings.retire_per_hour };
    let rule = settings.retire_nodes.then_some(rule);
    let cluster = settings.cluster.clone();
    let status = Some(controller.health.status(settings.interval));
    let subnets_after_ms = (!settings.keep_subnets).then_some(after_ms);
    let request =
        v1::PublishDeletedNodesRequest { cluster, nodes: deleted, rule, status, subnets_after_ms };
    let answer = session.client.publish_deleted_nodes(request, session.budget()).await;
    let answer = answer.map_err(Error::call("the deleted nodes were not published"))?;
    // Whatever the mirror says, the API server has the last word.
    for name in answer.with_empty_subnets.iter().take(MAX_READS) {
        if read(controller, name).await?.is_none() {
            release_subnets(controller, name, after_ms).await?;
        }
    }
    let infos = BTreeMap::from_iter(infos.iter().map(|info| (name_of(info), info)));
    let due = answer.due.iter().filter_map(|due| Some((due, *infos.get(due.name.as_str())?)));
    let (empty, others): (Vec<_>, Vec<_>) =
        due.partition(|(_, info)| info.attachments == 0 && !info.unreported);
    // The leader would refuse a second node with addresses.
    for (due, info) in others.into_iter().take(1).chain(empty).take(MAX_READS) {
        let now = read(controller, &due.name).await?.map(|now| now.after(known.get(&due.name)));
        if judge(info, now.as_ref()).contains(due) {
            retire(controller, due, rule).await?;
        }
    }
    Ok(())
}

async fn release_subnets(controller: &Controller, name: &str, after_ms: u64) -> Result<()> {
    let session = &controller.session;
    let request = v1::ReleaseSubnetsRequest { node: Some(controller.node(name)), after_ms };
    let released = match session.client.release_subnets(request, session.budget()).await {
        Ok(answer) => answer.released,
        // The node has called.
        Err(error) if error.reason == Some(Reason::RevisionMismatch) => Vec::new(),
        Err(error) => {
            return Err(Error::call(format!("the subnets of node {name} were not released"))(
                error,
            ));
        }
    };
    if !released.is_empty() {
        tracing::info!(
            node = name,
            subnets = released.join(", "),
            "released the empty subnets of a deleted Node"
        );
        controller.health.count("subnets_released");
    }
    Ok(())
}

/// Logs each node once, when it enters the list.
fn log_new(deleted: &[v1::DeletedNode], listed: &mut BTreeSet<(String, String)>) {
    let now =
        BTreeSet::from_iter(deleted.iter().map(|it| (it.name.clone(), it.machine_id.clone())));
    for (node, machine) in now.difference(listed) {
        let machine = Some(machine.as_str()).filter(|id| !id.is_empty());
        tracing::info!(
            node,
            machine,
            "Kubernetes no longer has this node, or it is out of service"
        );
    }
    *listed = now;
}

fn name_of(info: &v1::NodeInfo) -> &str {
    info.node.as_ref().map_or("", |node| &node.name)
}

async fn read(controller: &Controller, name: &str) -> Result<Option<Details>> {
    Ok(nodes::read(controller, name).await?.map(Details::from))
}

/// The machines that hold addresses of the node, other than the present one.
fn other_machines<'a>(
    info: &'a v1::NodeInfo,
    present: &'a str,
) -> impl Iterator<Item = &'a v1::NodeMachine> {
    let is_other = move |id: &String| !present.is_empty() && !id.is_empty() && id != present;
    info.machines.iter().filter(move |machine| is_other(&machine.machine_id))
}

/// What Kubernetes no longer has of a node. `node` is `None` if it has no Node of that name.
fn judge(info: &v1::NodeInfo, node: Option<&Details>) -> Vec<v1::DeletedNode> {
    let entry = |reason: DeletionReason, machine_id: &str| v1::DeletedNode {
        name: name_of(info).to_owned(),
        reason: reason.into(),
        machine_id: machine_id.to_owned(),
    };
    match node {
        None => vec![entry(DeletionReason::Unspecified, "")],
        Some(node) if node.is_out_of_service => vec![entry(DeletionReason::OutOfService, "")],
        // A kubelet may read another id than the agent, and a running machine can get a new one. Neither is a new machine.
        Some(node) if !node.has_agent => Vec::new(),
        Some(node) => other_machines(info, &node.machine_id)
            .filter(|old| (1..node.created_ms).contains(&old.newest_wall_ms))
            .map(|old| entry(DeletionReason::Replaced, &old.machine_id))
            .collect(),
    }
}

async fn retire(
    controller: &Controller,
    due: &v1::DeletedNode,
    rule: Option<v1::RetirementRule>,
) -> Result<()> {
    let (session, node) = (&controller.session, Some(controller.node(&due.name)));
    let request = v1::RetireDeletedNodeRequest { node, machine_id: due.machine_id.clone(), rule };
    let released = match session.client.retire_deleted_node(request, session.budget()).await {
        Ok(answer) => counted(answer.released.len(), "attachment"),
        // The node has called, or another controller was faster.
        Err(error) if error.reason == Some(Reason::RevisionMismatch) => return Ok(()),
        Err(error) => return Err(Error::call(format!("node {} was not retired", due.name))(error)),
    };
    controller.health.count("node_retired");
    let what = match due.machine_id.as_str() {
        "" => "the node".to_owned(),
        id => format!("its earlier machine {id}"),
    };
    let note = format!("Quorate has retired {what}, and released {released}");
    controller.announce_node(&due.name, "Retired", &note).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_machine_needs_a_newer_node_whose_agent_reports() {
        let machine = |id: &str, newest_wall_ms| v1::NodeMachine {
            machine_id: id.into(),
            attachments: 1,
            newest_wall_ms,
        };
        let machines = vec![machine("", 5), machine("old", 5), machine("new", 20)];
        for (reports, kubelet, created_ms, expected) in [
            ("new", "new", 10, &["old"][..]),
            ("new old", "new", 10, &["old"]),
            ("new", "new", 4, &[]),
            ("new", "other", 10, &[]),
            ("old", "new", 10, &[]),
            ("", "new", 10, &[]),
            ("", "", 10, &[]),
        ] {
            let mut info = v1::NodeInfo { machines: machines.clone(), ..Default::default() };
            let read = || Details { created_ms, machine_id: kubelet.into(), ..Details::default() };
            let mut node = read();
            for machine in reports.split(' ') {
                info.last_machine_id = machine.to_owned();
                node = read().after(Some(&node));
                node.note_report(&info);
            }
            let found =
                Vec::from_iter(judge(&info, Some(&node)).into_iter().map(|it| it.machine_id));
            assert_eq!(found, expected, "{reports} {kubelet} {created_ms}");
            assert!(!Details { created_ms: 99, ..read() }.after(Some(&node)).has_agent);
        }
    }
}
