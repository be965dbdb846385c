//! Three nodes of two Kubernetes clusters, with real agents and plugins. Their pods keep a small pool full, so that an address
//! which the cluster has forgotten is assigned again at once.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::net::IpAddr;

use futures::future::join_all;
use futures::lock::Mutex;
use quorate_proto::reason::IN_DOUBT;
use quorate_proto::sources::serial;
use quorate_proto::v1::admin_client::AdminClient;
use quorate_proto::v1::{self, NodeCondition};
use quorate_shim::failure::ADDRESS_IN_USE;
use quorate_shim::node::NodeFile;
use serde_json::json;

use crate::cluster::Cluster;
use crate::cluster::losses::retry;
use crate::cluster::operator::{GaveUp, PATIENCE, timed};
use crate::event::{AfterLoss, Attachment, Moment, RunEvent};
use crate::node::plugin::CniCall;
use crate::node::{Node, Role};
use crate::runtime::world::{self, chance};
use crate::wire::CLUSTER;

/// The Kubernetes cluster without the replicas.
pub(super) const WEST: &str = "west";
/// Name of the pool, the network and the namespace.
const NAME: &str = "small";

/// How a node is. Its pods run in any case.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition {
    Well,
    /// Its agent and its kubelet have stopped.
    Down,
    /// Only its agent has.
    Broken,
}

struct Machine {
    node: Node,
    kubernetes: &'static str,
    condition: Cell<Condition>,
    /// The running pods, the oldest first.
    pods: RefCell<VecDeque<(Attachment, IpAddr)>>,
    /// Held while a pod starts or ends.
    busy: Mutex<()>,
    /// When the last ADD began that has found the pool full.
    found_full: Cell<Moment>,
}

pub(super) struct Machines([Machine; 3]);

impl Machines {
    pub(super) async fn start(cluster: &Cluster) -> Result<Machines, GaveUp> {
        let spec = v1::PoolSpec {
            name: NAME.into(),
            cidr: "10.99.0.0/29".into(),
            cool_down_ms: Some(0),
            ..Default::default()
        };
        let request = v1::CreatePoolRequest { spec: Some(spec) };
        let create =
            async |wire| AdminClient::new(wire).create_pool(timed(request.clone(), PATIENCE)).await;
        cluster.repeat("create a pool", create).await?;
        let machines =
            Machines([(WEST, "a"), (CLUSTER, "b"), (CLUSTER, "c")].map(|(kubernetes, name)| {
                let node = Node::new(
                    cluster,
                    Role::Scripted,
                    v1::Node { cluster: kubernetes.into(), name: name.into() },
                    name,
                );
                node.boot();
                node.start_agent();
                let (pods, busy, found_full) = Default::default();
                Machine {
                    node,
                    kubernetes,
                    condition: Cell::new(Condition::Well),
                    pods,
                    busy,
                    found_full,
                }
            }));
        machines.until_all_have_reported().await.map(|()| machines)
    }

    /// Starts and ends pods for ever.
    pub(super) async fn churn(&self) {
        join_all(self.0.iter().map(Machine::churn)).await;
    }

    /// Sets the condition of the last node.
    pub(super) async fn set_last(&self, condition: Condition) {
        let [.., last] = &self.0;
        let _busy = last.busy.lock().await;
        match (last.condition.replace(condition), condition) {
            (Condition::Well, Condition::Well) => {}
            (_, Condition::Well) => last.node.start_agent(),
            _ => last.node.kill_agent(),
        }
    }

    /// What a Kubernetes cluster knows of its nodes.
    pub(super) fn listed(&self, kubernetes: &str) -> Vec<v1::ListedNode> {
        let listed = |it: &Machine| {
            let (condition, addresses) = match it.condition.get() {
                Condition::Down => (
                    NodeCondition::AddressesKnown,
                    it.pods.borrow().iter().map(|(_, it)| it.to_string()).collect(),
                ),
                Condition::Well | Condition::Broken => (NodeCondition::Ready, Vec::new()),
            };
            let (name, condition) = (it.node.name(), condition.into());
            v1::ListedNode { name, condition, addresses, owners: Vec::new() }
        };
        self.0.iter().filter(|it| it.kubernetes == kubernetes).map(listed).collect()
    }

    pub(super) async fn until_all_have_reported(&self) -> Result<(), GaveUp> {
        let since = world::now();
        retry("wait for the reports", async || {
            self.0.iter().all(|it| it.node.has_reported(since)).then_some(())
        })
        .await
    }

    /// Waits until the cluster answers the ADDs of all nodes that are well, and has given them all that it has.
    pub(super) async fn until_pool_is_full(&self) -> Result<(), GaveUp> {
        let since = world::now();
        let is_done =
            |it: &Machine| it.condition.get() != Condition::Well || it.found_full.get() > since;
        retry("wait for the healing", async || self.0.iter().all(is_done).then_some(())).await
    }
}

impl Machine {
    async fn churn(&self) {
        let mut newest = None;
        for number in 0..u32::MAX {
            world::pause(50, 400).await;
            let _busy = self.busy.lock().await;
            if self.condition.get() != Condition::Well {
                continue;
            }
            let oldest = self.pods.borrow_mut().pop_front_if(|_| chance(25));
            match oldest {
                Some((attachment, _)) => self.end_pod(&attachment).await,
                None => self.start_pod(format!("{}{number}", self.node.name())).await,
            }
            let pinned = NodeFile::read(&self.node.files().node_file())
                .ok()
                .and_then(|it| serial(&it.incarnation));
            if pinned.is_some() && pinned < newest {
                self.node.record(RunEvent::AfterLoss(AfterLoss::PinnedOlderCluster {
                    node: self.node.name(),
                }));
            }
            newest = newest.max(pinned);
        }
    }

    async fn start_pod(&self, name: String) {
        let attachment = Attachment {
            node: self.node.name(),
            network: NAME.into(),
            container: name.clone(),
            ifname: "eth0".into(),
        };
        let pod = v1::Pod {
            namespace: NAME.into(),
            name: name.clone(),
            uid: name.clone(),
            identity: None,
        };
        self.node.start_sandbox(&name, &pod);
        let (call, began) = (
            CniCall { config: json!({"ipam": {"pools": [NAME]}}), pod, ..CniCall::default() },
            world::now(),
        );
        match self.node.add(&attachment, call).await.map(|mut addresses| addresses.pop_first()) {
            Ok(Some(address)) => {
                self.node
                    .record(RunEvent::PodUses { pod: name, address: Some(address.to_string()) });
                return self.pods.borrow_mut().push_back((attachment, address));
            }
            // These pods probe, so a doubt refuses them only the addresses that are kept back.
            Err("POOL_EXHAUSTED" | IN_DOUBT) => self.found_full.set(began),
            Err(ADDRESS_IN_USE) => self.node.record(RunEvent::AssignedInUse { pod: name }),
            Ok(None) | Err(_) => {}
        }
        self.end_pod(&attachment).await;
    }

    async fn end_pod(&self, attachment: &Attachment) {
        self.node.record(RunEvent::PodUses { pod: attachment.container.clone(), address: None });
        self.node.stop_sandbox(&attachment.container);
        self.node.del(attachment, false).await;
    }
}
