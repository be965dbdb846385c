//! The pods of a StatefulSet and of a virtual machine stop in a small pool before the cluster loses its data. Afterwards,
//! other pods want their addresses.

use std::cell::Cell;
use std::net::IpAddr;
use std::time::Duration;

use quorate_proto::v1;
use quorate_proto::v1::admin_client::AdminClient;
use quorate_proto::v1::controller_client::ControllerClient;
use quorate_state::record::{Key, Rank};
use quorate_state::{FORCED_REUSE_AFTER_MS, Record, State};
use serde_json::{Value, json};

use super::losses::retry;
use super::operator::{GaveUp, NAME, timed};
use super::{Cluster, Crash};
use crate::event::{Attachment, LostAddress, RunEvent};
use crate::node::plugin::CniCall;
use crate::node::{Node, Role};
use crate::runtime::world::{self, chance};
use crate::wire::{CLUSTER, node_to_wire};

/// Deadline of a call.
const PATIENCE: Duration = Duration::from_millis(500);
/// Name of the pool, the network and the namespace.
const POOL: &str = "steady";
/// Each workload with the beginning of its pod's name.
const WORKLOADS: [(&str, &str); 2] =
    [("steady/db-", "db-0"), ("steady/virt-launcher-erp", "virt-launcher-erp-")];
/// The cut name of a virtual machine for which no policy speaks.
const CUT_NAME: &str = "virt-launcher-a-name-that-is-too-long-for-kubernetes-to-k-";
/// The addresses of the pool.
const SIZE: usize = 5;
const ALL: &str = "10.94.0.1-10.94.0.5";

const KEPT: &str = "workloads: their addresses wait in a full pool";
const RETURNED: &str = "workloads: they start again with their addresses";
const FREED: &str = "workloads: the addresses of deleted ones come back";
/// What happens here. A campaign must have seen all of it.
pub(crate) const STEPS: [&str; 3] = [KEPT, RETURNED, FREED];

/// A running pod.
pub(super) struct Pod {
    /// Its name without the part that each start changes.
    pub(super) workload: &'static str,
    pub(super) attachment: Attachment,
    pub(super) address: IpAddr,
}

impl Pod {
    /// Makes one sandbox. The name of the pool is that of the network and the namespace too. `of_pod` has its `cni-args`.
    pub(super) async fn try_start(
        node: &Node,
        pool: &str,
        workload: &'static str,
        of_pod: Value,
    ) -> Option<Pod> {
        let uid = format!("{}-{}", node.name(), world::now());
        let end = format!("{:05}", world::now() / 1_000_000 % 100_000);
        let name =
            if workload.ends_with('-') { format!("{workload}{end}") } else { workload.to_owned() };
        let container = format!("{name}-{}", world::now());
        let pod = v1::Pod { namespace: pool.into(), name, uid, identity: None };
        let attachment = Attachment {
            node: node.name(),
            network: pool.into(),
            container: container.clone(),
            ifname: "eth0".into(),
        };
        node.start_sandbox(&container, &pod);
        let config = json!({"ipam": {"pools": [pool]}, "args": {"cni": of_pod}});
        let call = CniCall { config, pod, ..CniCall::default() };
        let Some(address) =
            node.add(&attachment, call).await.ok().and_then(|mut it| it.pop_first())
        else {
            node.stop_sandbox(&container);
            node.del(&attachment, false).await;
            return None;
        };
        node.record(RunEvent::PodUses { pod: container, address: Some(address.to_string()) });
        Some(Pod { workload, attachment, address })
    }

    /// If its DEL is lost, the agent has to release the address.
    async fn stop(&self, node: &Node, is_del_lost: bool) {
        node.record(RunEvent::PodUses { pod: self.attachment.container.clone(), address: None });
        node.stop_sandbox(&self.attachment.container);
        if !is_del_lost {
            node.del(&self.attachment, false).await;
        }
        node.unlist(&self.attachment.container);
    }
}

/// Workloads whose addresses wait.
pub struct Stopped {
    node: Node,
    /// The first pods of the StatefulSet and of the virtual machine.
    pods: [Pod; 2],
    /// The first pod of a virtual machine with a cut name, and the running one that has its guest.
    unknown: [Pod; 2],
    /// That first pod has ended already.
    has_migrated: Cell<bool>,
}

impl Stopped {
    async fn end_migration(&self) {
        if !self.has_migrated.get() {
            self.unknown[0].stop(&self.node, false).await;
            self.has_migrated.set(true);
        }
    }
}

async fn start(node: &Node, workload: &'static str, of_pod: Value) -> Result<Pod, GaveUp> {
    retry("start a pod", async || Pod::try_start(node, POOL, workload, of_pod.clone()).await).await
}

async fn start_workloads(node: &Node) -> Result<[Pod; 2], GaveUp> {
    let replica = start(node, WORKLOADS[0].1, json!({"among": [ALL]})).await?;
    Ok([replica, start(node, WORKLOADS[1].1, json!({"vmStart": true})).await?])
}

impl Cluster {
    /// The controller sees both workloads once, and then pauses until they are deleted. `None` below cluster version 5.
    ///
    /// # Errors
    /// A pod does not start, or its address is not released.
    pub async fn stop_workloads(&self) -> Result<Option<Stopped>, GaveUp> {
        if !self.leader_knows(State::has_version_5) {
            return Ok(None);
        }
        let (cidr, last) = ("10.94.0.0/29".into(), format!("10.94.0.{SIZE}"));
        let spec = v1::PoolSpec { name: POOL.into(), cidr, last, ..Default::default() };
        let request = v1::CreatePoolRequest { spec: Some(spec) };
        let create =
            async |wire| AdminClient::new(wire).create_pool(timed(request.clone(), PATIENCE)).await;
        self.repeat("create a pool", create).await?;
        let node = Node::new(self, Role::Scripted, node_to_wire("w"), "w");
        node.boot();
        node.start_agent();
        let pods = start_workloads(&node).await?;
        self.set_workloads(false).await?;
        let source = start(&node, CUT_NAME, json!({})).await?;
        // The policy may have come since the start.
        let of_target = if chance(50) { json!({"identity": "long"}) } else { json!({}) };
        let unknown = [source, start(&node, CUT_NAME, of_target).await?];
        let last =
            start(&node, if chance(50) { WORKLOADS[1].1 } else { "job-1" }, json!({})).await?;
        let has_migrated = chance(30);
        let mut ended = vec![&pods[0], &pods[1], &last];
        ended.extend(has_migrated.then_some(&unknown[0]));
        for pod in &ended {
            pod.stop(&node, chance(30)).await;
        }
        if chance(30) {
            self.end(self.leader().as_slice(), Crash::Power, PATIENCE);
        }
        self.until_released(&ended).await?;
        Ok(Some(Stopped { node, pods, unknown, has_migrated: has_migrated.into() }))
    }

    /// The migration may end while there is no leader. No copy of the settings then has the wait, but only the target's ledger.
    pub async fn migrate_in_outage(&self, stopped: Option<&Stopped>) {
        if let Some(stopped) = stopped.filter(|_| chance(60)) {
            while self.leader().is_some() {
                world::pause(20, 50).await;
            }
            stopped.end_migration().await;
        }
    }

    /// Other pods fill the pool, and ask for the waiting addresses. Then the workloads start again, or are deleted.
    ///
    /// # Errors
    /// A pod does not start, as if batch jobs had filled the pool or a deleted workload had kept its address.
    pub async fn want_addresses_of(&self, stopped: Option<Stopped>) -> Result<(), GaveUp> {
        let Some(stopped) = stopped else { return Ok(()) };
        stopped.end_migration().await;
        let Stopped { node, pods, unknown: [source, target], .. } = &stopped;
        let waiting = [&pods[0], &pods[1], source];
        world::sleep(Duration::from_millis(FORCED_REUSE_AFTER_MS * 11 / 10)).await;
        let mut others = vec![start(node, "job-2", json!({})).await?];
        let requests = waiting.iter().map(|it| json!({"ips": [it.address]}));
        for of_pod in requests.chain([json!({}), json!({"among": [ALL]})]) {
            others.extend(Pod::try_start(node, POOL, "web-", of_pod).await);
        }
        if let Some(pod) =
            waiting.iter().find(|pod| others.iter().any(|it| it.address == pod.address))
        {
            self.record(RunEvent::LostAddress(LostAddress::Taken(pod.workload.to_owned())));
            return Ok(());
        }
        self.record_step(KEPT);
        if chance(50) {
            for (new, old) in start_workloads(node).await?.iter().zip(pods) {
                if new.address != old.address {
                    self.record(RunEvent::LostAddress(LostAddress::OtherAddress(
                        old.workload.to_owned(),
                    )));
                }
            }
            self.record_step(RETURNED);
            return Ok(());
        }
        target.stop(node, chance(30)).await;
        self.until_released(&[target]).await?;
        self.set_workloads(true).await?;
        for _ in others.len()..SIZE {
            start(node, "web-", json!({})).await?;
        }
        self.record_step(FREED);
        Ok(())
    }

    async fn until_released(&self, pods: &[&Pod]) -> Result<(), GaveUp> {
        let is_empty = |state: &State| {
            pods.iter().all(|it| state.owners_of("default", it.address).next().is_none())
        };
        retry("wait for the releases", async || self.leader_knows(is_empty).then_some(())).await
    }

    async fn set_workloads(&self, are_deleted: bool) -> Result<(), GaveUp> {
        let mut names = WORKLOADS.map(|(name, _)| name.to_owned()).to_vec();
        names.push("steady/virt-launcher-long".into());
        let (existing, deleted) =
            if are_deleted { (Vec::new(), names) } else { (names, Vec::new()) };
        let send = async |wire| {
            let (mut client, cluster) = (ControllerClient::new(wire), CLUSTER.to_owned());
            let list = v1::ListWorkloadsRequest { cluster: cluster.clone(), after: String::new() };
            let header = client.list_workloads(timed(list, PATIENCE)).await?.into_inner().header;
            let (existing, deleted, deleted_at) =
                (existing.clone(), deleted.clone(), header.and_then(|it| it.revision));
            let request = v1::SetWorkloadsRequest { cluster, existing, deleted, deleted_at };
            client.set_workloads(timed(request, PATIENCE)).await
        };
        self.repeat("name the workloads", send).await.map(drop)
    }

    /// The operator ends every wait that a full pool would respect.
    ///
    /// # Errors
    /// One of them does not end.
    pub async fn end_waits(&self) -> Result<(), GaveUp> {
        let waits = |state: &State| {
            let all = state.records().filter_map(|record| match record {
                (Key::Cooling(place), Record::Cooling(it)) if it.rank > Rank::Unproven => {
                    let (space, address) = (place.space, place.address.to_string());
                    let waits_for = state.waits_for(&it)?.to_owned();
                    Some(v1::ReleaseAddressRequest {
                        space,
                        address,
                        waits_for,
                        ..Default::default()
                    })
                }
                _ => None,
            });
            Vec::from_iter(all.filter(|_| state.has_version_5()))
        };
        retry("end the waits", async || {
            let seat = self.leader()?;
            let requests = self.replica(seat)?.machine.read(waits);
            let mut client = AdminClient::new(self.net().channel(0, NAME, &self.address(seat)));
            for request in &requests {
                client.release_address(timed(request.clone(), PATIENCE)).await.ok()?;
            }
            Some(())
        })
        .await
    }
}
