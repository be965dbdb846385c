//! The operator, with the calls of the admin CLI: initializes the cluster, creates pools, retires nodes and lists
//! addresses.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use quorate_proto::v1::admin_client::AdminClient;
use quorate_proto::v1::{self, ListAddressesRequest};
use tonic::{Code, Request, Status};

use super::Cluster;
use crate::event::{Action, Answer, Attachment, Moment, Pool, Revision, RunEvent};
use crate::network::Wire;
use crate::pods::controller::LAUNCHER;
use crate::runtime::world::{self, chance};
use crate::wire;

/// Names of the IPv4 and the IPv6 pool.
const POOLS: [&str; 2] = ["pods", "pods-v6"];
/// Name of the operator in the network and in events.
pub(super) const NAME: &str = "operator";
/// Deadline of a call.
pub(super) const PATIENCE: Duration = Duration::from_secs(2);
/// Pause between two attempts.
pub(super) const PAUSE: Duration = Duration::from_millis(100);
/// Number of attempts.
const TRIES: usize = 100;
/// Largest number of rows in a listing: more than any pool has here.
const PAGE: u32 = 1_000;

/// The operator gave up, since every attempt failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the operator could not {doing}: all {tries} attempts failed, the last one with: {last}")]
pub struct GaveUp {
    /// What failed.
    pub doing: &'static str,
    /// Number of attempts.
    pub tries: usize,
    /// The last error.
    pub last: String,
}

impl Cluster {
    pub(super) fn admin(&self, seat: usize) -> AdminClient<Wire> {
        AdminClient::new(self.net().channel(0, NAME, &self.address(seat)))
    }

    /// Initializes the cluster. Unless it is `fresh`, it then waits for the nodes' reports.
    ///
    /// # Errors
    /// No attempt succeeded.
    pub async fn initialize(&self, fresh: bool) -> Result<(), GaveUp> {
        // After a loss, a controller that heals may form the cluster first.
        let may_exist = !fresh && self.plan().healings > 0;
        let mut last = String::new();
        for _ in 0..TRIES {
            let request = v1::InitClusterRequest { fresh, ..Default::default() };
            let request = timed(request, Duration::from_secs(10));
            match self.admin(0).init_cluster(request).await {
                Ok(_) => return Ok(()),
                Err(status) if may_exist && status.code() == Code::AlreadyExists => return Ok(()),
                Err(status) => status.message().clone_into(&mut last),
            }
            world::sleep(PAUSE).await;
        }
        Err(GaveUp { doing: "initialize the cluster", tries: TRIES, last })
    }

    /// Creates the pools of the plan. Every pod asks for one address from each.
    ///
    /// # Errors
    /// No attempt succeeded.
    pub async fn make_pools(&self) -> Result<(), GaveUp> {
        for (spec, pool) in self.planned_pools() {
            self.retry("create a pool", Action::CreatePool(pool), async |mut admin| {
                let request = timed(v1::CreatePoolRequest { spec: Some(spec.clone()) }, PATIENCE);
                Ok(admin.create_pool(request).await?.into_inner().header)
            })
            .await?;
        }
        Ok(())
    }

    /// The pools of the plan, for the cluster and for the judges.
    pub(super) fn planned_pools(&self) -> Vec<(v1::PoolSpec, Pool)> {
        let (v4, v6) = (self.plan().addresses, self.plan().addresses_v6);
        let of_v4 = |at: u32| IpAddr::V4((u32::from(Ipv4Addr::new(10, 7, 0, 0)) + at).into());
        let of_v6 = |at: u32| {
            let network = u128::from(Ipv6Addr::new(0xfd00, 7, 0, 0, 0, 0, 0, 0));
            IpAddr::V6((network + u128::from(at)).into())
        };
        let mut all = vec![self.pool(POOLS[0], "10.7.0.0/16", (1..=v4).map(of_v4).collect())];
        all.extend(
            (v6 > 0).then(|| self.pool(POOLS[1], "fd00:7::/64", (1..=v6).map(of_v6).collect())),
        );
        all
    }

    /// Names of the pools, in the order of the slots of an ADD.
    pub fn pools(&self) -> &'static [&'static str] {
        if self.plan().addresses_v6 > 0 { &POOLS } else { &POOLS[..1] }
    }

    fn pool(&self, name: &str, cidr: &str, addresses: BTreeSet<IpAddr>) -> (v1::PoolSpec, Pool) {
        let end = |end: Option<&IpAddr>| end.map(ToString::to_string).unwrap_or_default();
        let spec = v1::PoolSpec {
            name: name.to_owned(),
            cidr: cidr.to_owned(),
            first: end(addresses.first()),
            last: end(addresses.last()),
            cool_down_ms: Some(self.plan().cool_down_ms),
            ..v1::PoolSpec::default()
        };
        let cool_down_ms = self.plan().cool_down_ms;
        (spec, Pool { name: name.to_owned(), addresses, cool_down_ms })
    }

    /// Retires a dead node.
    ///
    /// # Errors
    /// No attempt succeeded.
    pub async fn retire(&self, node: &str) -> Result<(), GaveUp> {
        self.retire_machine(node, "").await
    }

    /// Retires one machine of a node, or all if the id is empty.
    pub(crate) async fn retire_machine(&self, node: &str, machine_id: &str) -> Result<(), GaveUp> {
        let action = Action::RetireNode { node: node.to_owned() };
        self.retry("retire a node", action, async |mut admin| {
            let node = Some(wire::node_to_wire(node));
            let message = v1::RetireNodeRequest {
                node,
                machine_id: machine_id.to_owned(),
                force: chance(50),
            };
            match admin.retire_node(timed(message, PATIENCE)).await {
                Ok(answer) => Ok(answer.into_inner().header),
                // The cluster does not know the node, so it has no addresses to release.
                Err(unknown) if unknown.code() == Code::NotFound => Ok(None),
                Err(status) => Err(status),
            }
        })
        .await
    }

    /// Lets a recovery go on without the report of a node.
    pub(super) async fn skip(&self, node: &str) -> Result<(), GaveUp> {
        self.retry("skip a node", Action::SkipNode { node: node.to_owned() }, async |mut admin| {
            let node = Some(wire::node_to_wire(node));
            let request = timed(v1::ExcuseNodeRequest { node, force: false }, PATIENCE);
            Ok(admin.excuse_node(request).await?.into_inner().header)
        })
        .await
    }

    /// Repeats a change until it is done, and records each attempt.
    async fn retry(
        &self,
        doing: &'static str,
        action: Action,
        send: impl AsyncFn(AdminClient<Wire>) -> Result<Option<v1::Header>, Status>,
    ) -> Result<(), GaveUp> {
        self.repeat(doing, async |wire| {
            let call = self.begin(action.clone());
            let result = send(AdminClient::new(wire)).await.map(revision);
            let answer = match &result {
                Ok(revision) => Answer::Done { revision: *revision },
                Err(status) => Answer::Unknown { why: status.message().to_owned() },
            };
            self.record(RunEvent::CallEnded { call, answer });
            result.map(drop)
        })
        .await
    }

    /// Calls one replica after the other, until that succeeds.
    pub(super) async fn repeat<T>(
        &self,
        doing: &'static str,
        send: impl AsyncFn(Wire) -> Result<T, Status>,
    ) -> Result<T, GaveUp> {
        let mut last = String::new();
        for at in 0..TRIES {
            match send(self.net().channel(0, NAME, &self.address(at % self.size()))).await {
                Ok(answer) => return Ok(answer),
                Err(status) => status.message().clone_into(&mut last),
            }
            world::sleep(PAUSE).await;
        }
        Err(GaveUp { doing, tries: TRIES, last })
    }

    /// Lists all addresses with a linearizable read.
    pub async fn list_all(&self, seat: usize) {
        let (call, began) = (self.begin(Action::List { node: None }), world::now());
        let message = ListAddressesRequest { page_size: PAGE, ..ListAddressesRequest::default() };
        let answer = match self.admin(seat).list_addresses(timed(message, PATIENCE)).await {
            Ok(answer) => {
                let answer = answer.into_inner();
                self.record(listed(began, &answer.addresses));
                let revision = revision(answer.header);
                Answer::Listed { rows: answer.addresses.iter().filter_map(row).collect(), revision }
            }
            Err(status) => Answer::NotDone { why: status.message().to_owned() },
        };
        self.record(RunEvent::CallEnded { call, answer });
    }

    pub(super) fn begin(&self, action: Action) -> u64 {
        let call = self.event_log().next_call();
        let within = world::nanos(PATIENCE * 2);
        self.record(RunEvent::CallBegan { call, by: NAME.to_owned(), action, within });
        call
    }
}

pub(crate) fn timed<T>(message: T, time: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(time);
    request
}

pub(crate) fn revision(header: Option<v1::Header>) -> Revision {
    wire::revision(header.and_then(|header| header.revision))
}

fn listed(began: Moment, all: &[v1::AddressInfo]) -> RunEvent {
    let [mut addresses, mut of_guests, mut of_others] = <[BTreeSet<IpAddr>; 3]>::default();
    for info in all {
        let (Ok(address), Some(owner)) = (info.address.parse(), &info.allocation) else { continue };
        addresses.insert(address);
        if owner.pod.as_ref().is_some_and(|pod| pod.name.starts_with(LAUNCHER)) {
            of_guests.insert(address);
        } else if owner.origin() == v1::Origin::Unspecified {
            of_others.insert(address);
        }
    }
    RunEvent::AddressesListed { began, addresses, of_guests, of_others }
}

/// `None` for an address that is imported, or only kept for a guest.
fn row(info: &v1::AddressInfo) -> Option<(IpAddr, Attachment)> {
    let address: IpAddr = info.address.parse().ok()?;
    wire::given_rows(info.allocation.as_ref()?).find(|(given, _)| *given == address)
}
