//! A naive model of the state machine, written from its rules and not from its code.
//!
//! It scans plain maps and vectors, address by address: slow, but easy to verify. It uses only the
//! types of commands and outcomes from the crate.
//!
//! Reading order: here, [`range`], [`fit`], [`kept_back`], [`order`], [`subnet`], [`moves`], [`allocate`], [`release`], [`guest`], [`workload`], [`probe`], [`node`], [`availability`],
//! [`admin`], [`expected`], [`agree`], [`reached`].

mod admin;
mod agree;
mod allocate;
mod availability;
mod expected;
mod fit;
mod guest;
mod kept_back;
mod moves;
mod node;
mod order;
mod probe;
mod range;
mod reached;
mod release;
pub(crate) mod search;
mod subnet;
mod workload;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_state::command::{Command, PoolSpec, ReservationSpec};
use quorate_state::placement::Labels;
use quorate_state::record::Rank;
use quorate_state::types::{AttachmentKey, Kept, NodeKey, Pod, PoolKey, Revision, Stamp};
use quorate_state::{At, Hold};

pub(crate) use agree::assert_agrees;
pub(crate) use expected::{Expected, Kind};
pub(crate) use range::addresses_of;
pub(crate) use reached::EVERY_NAME;

const NANOS_A_MS: u64 = 1_000_000;
const FENCE_MS: u64 = 600_000;
const REUSE_AFTER_MS: u64 = 5_000;
const WAIT_MS: u64 = 30 * 86_400_000;

/// A pool, with the last address that it gave.
#[derive(Clone, Debug)]
pub(crate) struct Pool {
    pub(crate) spec: PoolSpec,
    pub(crate) updated: Revision,
    pub(crate) cursor: Option<IpAddr>,
    /// The cluster has made it.
    pub(crate) is_made: bool,
}

/// An address with the pool that gave it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Given {
    pub(crate) address: IpAddr,
    pub(crate) prefix_len: u8,
    pub(crate) pool: PoolKey,
    /// Its gateway and next hops.
    pub(crate) routers: BTreeSet<IpAddr>,
    /// Set if it is not on the interface.
    pub(crate) kept: Option<Kept>,
}

/// The allocation of an attachment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Holding {
    pub(crate) pod: Pod,
    pub(crate) machine_id: String,
    pub(crate) boot_id: String,
    pub(crate) made: Stamp,
    pub(crate) latest: Stamp,
    pub(crate) revision: Revision,
    /// The log entry that has made it.
    pub(crate) born: u64,
    pub(crate) given: Vec<Given>,
    /// A numbered pod that got a waiting address back.
    pub(crate) has_returned: bool,
}

impl Holding {
    /// The addresses on the interface.
    fn own(&self) -> impl Iterator<Item = &Given> {
        self.given.iter().filter(|given| given.kept.is_none())
    }
}

/// A released address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Resting {
    pub(crate) released: u64,
    pub(crate) attachment: AttachmentKey,
    /// Empty if the address waits for an identity.
    pub(crate) pod_uid: String,
    pub(crate) waits_for: Option<&'static str>,
    pub(crate) rank: Rank,
    /// A device has answered for it.
    pub(crate) may_be_used: bool,
}

/// A node's epoch and floor, its last seen boot with that boot's first epoch, the highest epoch
/// that a retirement ended, and the retired machines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeFacts {
    pub(crate) epoch: u64,
    pub(crate) floor: Stamp,
    pub(crate) boot: String,
    pub(crate) first: u64,
    pub(crate) retired: u64,
    pub(crate) dead: Vec<String>,
}

/// How far an epoch may exceed the highest one seen.
const EPOCH_STEP: u64 = 1_000_000;

impl NodeFacts {
    /// Makes a stamp comparable: stamps of the same boot are compared by time alone.
    fn stand(&mut self, stamp: Stamp, boot: &str, spooled: bool) -> Result<Stamp, Kind> {
        if stamp.epoch > self.epoch + EPOCH_STEP {
            return Err(Kind::BadRange);
        }
        let unsaid = boot.is_empty() && self.first <= stamp.epoch && stamp.epoch <= self.epoch;
        // A boot that started over refuses what it had sent before.
        let before = boot == self.boot && stamp.epoch < self.first;
        let over = !spooled && (stamp.epoch <= self.retired || before);
        if !over && !self.boot.is_empty() && (boot == self.boot || unsaid) {
            self.epoch = self.epoch.max(stamp.epoch);
            return Ok(Stamp { epoch: self.first, boot_ns: stamp.boot_ns });
        }
        let nobody_said = boot.is_empty() || self.boot.is_empty();
        let news = stamp.epoch > self.epoch;
        if news || (!over && stamp.epoch == self.epoch && nobody_said) {
            if news || !boot.is_empty() {
                self.epoch = stamp.epoch;
                self.first = stamp.epoch;
                self.boot = boot.to_owned();
            }
            return Ok(stamp);
        }
        if !spooled {
            return Err(Kind::StaleEpoch(self.epoch));
        }
        // A stamp of another boot is older than all stamps of this one, which count under its first
        // epoch.
        let among_this_boots = !nobody_said && stamp.epoch >= self.first;
        let last_before = Stamp { epoch: self.first.saturating_sub(1), boot_ns: stamp.boot_ns };
        Ok(if among_this_boots { last_before } else { stamp })
    }
}

/// The model.
#[derive(Clone, Debug, Default)]
pub(crate) struct Model {
    pub(crate) clock: u64,
    pub(crate) born: bool,
    /// Version of the cluster.
    pub(crate) version: u32,
    pub(crate) pools: BTreeMap<PoolKey, Pool>,
    /// Pools as they were before they were deleted or widened, the oldest first.
    pub(crate) former: Vec<PoolSpec>,
    pub(crate) holdings: BTreeMap<AttachmentKey, Holding>,
    /// The stamp of each fence, and when it expires, in nanoseconds.
    pub(crate) fences: BTreeMap<AttachmentKey, (Stamp, u64)>,
    /// Fenced attachments that have ended. An abort may only have undone an ADD.
    pub(crate) ended: BTreeSet<AttachmentKey>,
    pub(crate) resting: BTreeMap<(String, IpAddr), Resting>,
    pub(crate) nodes: BTreeMap<NodeKey, NodeFacts>,
    pub(crate) labels: BTreeMap<NodeKey, Labels>,
    /// The labels of each `CLUSTER/NAMESPACE`.
    pub(crate) namespaces: BTreeMap<String, Labels>,
    /// The keys of the labels that a controller has copied.
    pub(crate) copied: BTreeMap<NodeKey, BTreeSet<String>>,
    pub(crate) reservations: Vec<ReservationSpec>,
    /// The identity of each workload's pods, and when it was last used.
    pub(crate) workloads: BTreeMap<&'static str, Revision>,
    /// The addresses that may count as vacated. The state may forget more.
    pub(crate) vacated: BTreeSet<(String, IpAddr)>,
}

impl Model {
    /// Applies a command, and returns the expected outcome.
    pub(crate) fn apply(&mut self, command: &Command, at: At) -> Expected {
        self.clock = self.clock.max(at.clock.0);
        self.let_time_pass();
        let command = match self.with_its_stamp_in_place(command) {
            Ok(command) => &command.clone(),
            Err(kind) => return Expected::Refused(kind),
        };
        let mut draft = self.clone();
        match draft.carry_out(command, at) {
            Ok(expected) => {
                *self = draft;
                self.drop_unassigned();
                self.let_time_pass();
                expected
            }
            Err(kind) => Expected::Refused(kind),
        }
    }

    /// The command with a comparable stamp.
    fn with_its_stamp_in_place(&mut self, command: &Command) -> Result<Command, Kind> {
        let mut command = command.clone();
        let (node, stamp, boot, spooled) = match &mut command {
            Command::Allocate(ask) => {
                (&ask.attachment.node, &mut ask.stamp, ask.boot_id.clone(), false)
            }
            Command::Release(ask) | Command::Abort(ask) => {
                (&ask.attachment.node, &mut ask.stamp, ask.boot_id.clone(), ask.spooled)
            }
            Command::Collect(ask) => (&ask.node, &mut ask.stamp, ask.boot_id.clone(), false),
            _ => return Ok(command),
        };
        let facts = self.nodes.entry(node.clone()).or_default();
        *stamp = facts.stand(*stamp, &boot, spooled)?;
        Ok(command)
    }

    fn carry_out(&mut self, command: &Command, at: At) -> Result<Expected, Kind> {
        match command {
            Command::Allocate(ask) => self.allocate(ask, at.revision),
            Command::Release(ask) => Ok(self.release(ask)),
            Command::Abort(ask) => Ok(self.abort(ask)),
            Command::Collect(ask) => Ok(self.collect(ask)),
            Command::RetireNode { node, machine_id, silent_at } => {
                self.retire(node, machine_id.as_deref(), *silent_at, at.revision)
            }
            Command::ReleaseNode { node, silent_at } => self.release_node(node, *silent_at),
            Command::ReleaseSubnets(node) => Ok(self.release_subnets(node)),
            Command::SetNamespaces(all) => {
                self.namespaces.extend(all.iter().cloned());
                Ok(Expected::Noted)
            }
            Command::LabelNode { node, change } => Ok(self.label(node, change.as_ref())),
            Command::AcceptNode { node, machine_id } => self.accept(node, machine_id, at.revision),
            Command::CreatePool(spec) => self.create_pool(spec, at.revision),
            Command::UpdatePool { pool, if_revision } => {
                self.update_pool(pool, *if_revision, at.revision)
            }
            Command::ReleaseAddress { place, attachment, if_revision } => {
                self.release_address(place, attachment, *if_revision)
            }
            Command::EndWait { place, identity } => self.end_wait(place, identity),
            Command::SetWorkloads { existing, deleted, deleted_at } => {
                Ok(self.set_workloads((existing, deleted), *deleted_at, at.revision))
            }
            Command::DeletePool(key) => self.delete_pool(key),
            Command::CreateReservation(spec) => self.create_reservation(spec),
            Command::DeleteReservation { space, first, last } => {
                self.delete_reservation(space, *first, *last)
            }
            Command::RaiseVersion(version) => {
                self.version = self.version.max(*version);
                Ok(Expected::Version(self.version))
            }
            Command::Initialize { .. } if self.born => Err(Kind::AlreadyInitialized),
            Command::Initialize { version, .. } => {
                self.born = true;
                self.version = *version;
                Ok(Expected::Initialized)
            }
            // Recoveries are tested in `guarantees/recovering.rs`, declarations in
            // `guarantees/declared.rs`. Handovers are tested in `guarantees/handover.rs`, and
            // certificates have their own model in `guarantees/enrolled.rs`.
            Command::Report(_)
            | Command::Declare(_)
            | Command::Note
            | Command::Access(_)
            | Command::AgentChecked { .. }
            | Command::SetHandover { .. }
            | Command::Import(_)
            | Command::ConfirmImports(_)
            | Command::BeginRecovery { .. }
            | Command::CloseRecovery(_)
            | Command::SkipNode(_)
            | Command::SkipNodeByForce(_)
            | Command::PoolsChecked(_)
            | Command::SettingsKept
            | Command::SkipSilentNode { .. }
            | Command::FinishRecovery { .. } => unreachable!("no sequence says this"),
        }
    }

    /// Merges expired fences into floors, and frees addresses after their cool-down.
    fn let_time_pass(&mut self) {
        for (attachment, (stamp, until)) in self.fences.clone() {
            if until <= self.clock {
                self.fences.remove(&attachment);
                self.ended.remove(&attachment);
                let facts = self.nodes.entry(attachment.node).or_default();
                facts.floor = facts.floor.max(stamp);
            }
        }
        for (space, address) in self.resting.clone().into_keys() {
            if self.rests_until(&space, address) <= self.clock {
                self.resting.remove(&(space, address));
            }
        }
    }

    /// When a cooling address becomes free. The longest cool-down of the pools that contain it
    /// counts.
    pub(crate) fn rests_until(&self, space: &str, address: IpAddr) -> u64 {
        let resting = &self.resting[&(space.to_owned(), address)];
        let longest = self
            .pools
            .values()
            .filter(|pool| pool.spec.key.space == space && pool.spec.cidr.contains(&address))
            .map(|pool| pool.spec.cool_down_ms)
            .max();
        let ms = match longest.unwrap_or(0) {
            _ if resting.may_be_used && longest.is_some() => WAIT_MS,
            0 => return 0,
            _ if resting.waits_for.is_some() => WAIT_MS,
            cool_down_ms => cool_down_ms,
        };
        if resting.rank == Rank::Workload { u64::MAX } else { resting.released + ms * NANOS_A_MS }
    }

    /// The first owner of an address.
    pub(crate) fn owner(&self, space: &str, address: IpAddr) -> Option<&AttachmentKey> {
        self.owners(space, address).first().copied()
    }

    /// All owners of an address.
    pub(crate) fn owners(&self, space: &str, address: IpAddr) -> Vec<&AttachmentKey> {
        self.holdings
            .iter()
            .filter(|(_, holding)| holding.given.iter().any(|given| given.is(space, address)))
            .map(|(attachment, _)| attachment)
            .collect()
    }

    /// Whether an address is a gateway, a next hop or the router of an allocation, and must not be assigned.
    fn is_gateway(&self, space: &str, address: IpAddr) -> bool {
        let mut given = self.holdings.values().flat_map(|holding| &holding.given);
        if given.any(|given| given.pool.space == space && given.routers.contains(&address))
            && !self.may_be_router_pod(space, address)
        {
            return true;
        }
        let mut pools = self.pools.values().filter(|pool| pool.spec.key.space == space);
        pools.any(|pool| {
            let is_own = pool.spec.gateway == Some(address) && !pool.spec.allocate_gateway;
            is_own || is_next_hop(&pool.spec, address)
        })
    }

    /// The unused first and broadcast addresses of the pods' networks, except for those of `cidr` itself.
    fn inner_ends(&self, space: &str, cidr: IpNet) -> Vec<IpAddr> {
        let given = self.holdings.values().flat_map(|holding| &holding.given);
        let mut ends = Vec::new();
        for net in given.filter(|it| it.pool.space == space).map(Given::subnet) {
            match net {
                IpNet::V4(_) if net.prefix_len() <= 30 => {
                    ends.extend([net.network(), net.broadcast()])
                }
                IpNet::V6(_) if net.prefix_len() <= 126 => ends.push(net.network()),
                _ => {}
            }
        }
        ends.retain(|end| {
            ![cidr.network(), cidr.broadcast()].contains(end) && self.owner(space, *end).is_none()
        });
        ends
    }

    /// Whether an operator has allowed a pod to have this address although it is a router.
    fn may_be_router_pod(&self, space: &str, address: IpAddr) -> bool {
        let mut specs = self.pools.values().map(|pool| &pool.spec);
        self.reservation(space, address)
            .is_some_and(|kept| kept.identity.as_ref().is_some_and(|it| it != "ns/*"))
            || specs.any(|spec| {
                spec.key.space == space && spec.allocate_gateway && spec.cidr.contains(&address)
            })
    }

    fn reservation(&self, space: &str, address: IpAddr) -> Option<&ReservationSpec> {
        self.reservations
            .iter()
            .find(|r| r.space == space && r.first <= address && address <= r.last)
    }

    /// Name of an address's status, as in [`Hold`].
    pub(crate) fn status(&self, space: &str, address: IpAddr) -> &'static str {
        if self.owner(space, address).is_some() {
            "allocated"
        } else if self.resting.contains_key(&(space.to_owned(), address)) {
            "cooling"
        } else if self.reservation(space, address).is_some() {
            "reserved"
        } else if self.is_gateway(space, address) {
            "gateway"
        } else {
            "free"
        }
    }

    /// Number of used and cooling addresses in a network.
    pub(crate) fn counts(&self, space: &str, cidr: IpNet) -> (u64, u64) {
        let (mut allocated, mut cooling) = (0, 0);
        for address in addresses_of(cidr) {
            match self.status(space, address) {
                "allocated" => allocated += 1,
                "cooling" => cooling += 1,
                _ => {}
            }
        }
        (allocated, cooling)
    }
}

/// Whether an address is a next hop of the pool that must not be assigned.
fn is_next_hop(spec: &PoolSpec, address: IpAddr) -> bool {
    !spec.allocate_gateway && spec.routes.iter().any(|route| route.gw == address.to_string())
}

/// Name of a status, to compare with [`Model::status`].
pub(crate) fn word(status: &Option<Hold>) -> &'static str {
    match status {
        None => "free",
        Some(Hold::Owned(_)) => "allocated",
        Some(Hold::Cooling(_) | Hold::Waiting { .. }) => "cooling",
        Some(Hold::Reserved(_) | Hold::Conflict(_)) => "reserved",
        Some(Hold::Router) => "gateway",
        Some(_) => "withheld",
    }
}
