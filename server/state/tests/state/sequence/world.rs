//! Turns steps into commands.

use std::net::{IpAddr, Ipv6Addr};

use ipnet::IpNet;
use quorate_proto::mac::Mac;
use quorate_state::command::{
    Allocate, Collect, Command, DeclaredPool, InlineRange, PoolChoice, PoolSpec, ProbeAnswer,
    Release, ReservationSpec, Slot,
};
use quorate_state::placement::Placement;
use quorate_state::record::Assigned;
use quorate_state::types::{
    AddressKey, AttachmentKey, ClusterTime, Dns, Netns, Order, PoolKey, Revision, Route, Stamp,
};
use quorate_state::{At, State};

use super::names::{self, address, machine, network, node};
use super::steps::{Action, Ask, Bounds, Choice, Moment, NOW, Pool, RevisionPick, SlotSpace, Step};
use crate::model::addresses_of;

/// Nanoseconds of a node's clock between two steps.
const NANOS_A_STEP: u64 = 10;

/// A link-local router, which is outside every pool's network.
const LINK_LOCAL: IpAddr = IpAddr::V6(Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 1));

/// Number of epochs for each boot. Those after the first are used when a node that is alive is
/// retired.
const EPOCHS_A_BOOT: u64 = 16;

/// The nodes, the leader's clock, and all earlier commands.
pub(crate) struct World {
    step: u64,
    clock_ms: i64,
    epochs: [u64; 2],
    sent: Vec<Command>,
}

impl World {
    pub(crate) fn new() -> World {
        World { step: 0, clock_ms: 1_000, epochs: [1, 1], sent: Vec::new() }
    }

    /// The next command, or `None` if the step does nothing. Reads from the state what a node would
    /// know: its attachments and their revisions.
    pub(crate) fn next(&mut self, step: &Step, state: &State) -> Option<(Command, At)> {
        self.step += 1;
        self.clock_ms = (self.clock_ms + step.clock_ms).max(0);
        let command = self.command(&step.action, state)?;
        self.sent.push(command.clone());
        Some((command, self.at()))
    }

    fn at(&self) -> At {
        let clock = ClusterTime(self.clock_ms.unsigned_abs() * 1_000_000);
        // A day for each step, so that anything that expired by the wall clock would show.
        At { wall_ms: self.step * 86_400_000, ..crate::at(self.step, clock) }
    }

    fn command(&mut self, action: &Action, state: &State) -> Option<Command> {
        match action {
            Action::Nothing => None,
            Action::Allocate(ask) => Some(self.allocate(ask)),
            Action::Again(earlier) => pick(&self.sent, *earlier).cloned(),
            Action::AgainNewer(earlier) => {
                let ask = self.earlier_add(*earlier)?;
                Some(self.again(ask, NOW))
            }
            Action::AgainElsewhere { earlier, container } => {
                let mut ask = self.earlier_add(*earlier)?;
                ask.attachment.container_id = format!("ctr{container}");
                Some(self.again(ask, NOW))
            }
            Action::AgainForPod { earlier, container, stamp } => {
                let ask = Allocate { pod: names::pod(*container), ..self.earlier_add(*earlier)? };
                Some(self.again(ask, *stamp))
            }
            Action::Release { who, stamp, spooled } => {
                let end = self.end(who.key(), *stamp);
                Some(Command::Release(Release { spooled: *spooled, ..end }))
            }
            Action::ReleaseOf { earlier, stamp, network } => {
                self.release_of(*earlier, *stamp, *network, state)
            }
            Action::AbortOf { earlier, off } => self.abort_of(*earlier, *off),
            Action::Answered { is_new, bounds } => self.answered(*is_new, *bounds, state),
            Action::Collect { node, stamp, machine, picks } => {
                Some(self.collect(*node, *stamp, *machine, picks, state))
            }
            Action::ReleaseAddress(earlier) => self.release_address(*earlier, state),
            Action::Switch(pool) => switch(*pool, state),
            Action::Widen { pool, network } => widen(*pool, *network, state),
            Action::CreatePool(pool) => Some(Command::CreatePool(pool_spec(pool))),
            Action::Place(placing) => placing.command(state),
            Action::UpdatePool { pool, revision } => Some(update(pool, *revision, state)),
            Action::DeletePool { space, name } => {
                Some(Command::DeletePool(pool_key(*space, *name)))
            }
            Action::Reserve { space, network, first, length, identity } => {
                Some(Command::CreateReservation(reservation(
                    *space, *network, *first, *length, *identity,
                )))
            }
            Action::Unreserve(index) => unreserve(*index, state),
            Action::Upgrade { version } => Some(Command::RaiseVersion(*version)),
            Action::Birth { version } => Some(Command::Initialize {
                cluster_id: "c".into(),
                incarnation: format!("i{}", self.step),
                // A real cluster is initialized first, so this changes the rules for no record.
                version: match state.cluster().version {
                    0 => *version,
                    present => present,
                },
                recovering: false,
            }),
            Action::Retire { node, machine, lives } => {
                Some(self.retire(*node, *machine, *lives, state))
            }
            Action::SwitchedOff { .. } | Action::Workload { .. } | Action::EndWait(_) => {
                of_version_5(action, state).filter(|_| state.has_version_5())
            }
            Action::Deleted { node, machine, ago } => Some(deleted(*node, *machine, *ago, state)),
            Action::Accept { node: index, machine: now } => {
                Some(Command::AcceptNode { node: node(*index), machine_id: machine(*now) })
            }
            Action::Reboot { node } => {
                self.reboot(*node);
                None
            }
        }
    }

    fn release_of(
        &self,
        earlier: usize,
        stamp: Moment,
        network: Option<u8>,
        state: &State,
    ) -> Option<Command> {
        let mut attachment = self.earlier_add(earlier)?.attachment;
        let held = state.allocation(&attachment);
        let held = held.iter().flat_map(|allocation| &allocation.addresses);
        let previous = held.map(|assigned| assigned.address.addr()).collect();
        if let Some(network) = network {
            attachment.network = format!("lan{network}");
        }
        let end = self.end(attachment, stamp);
        Some(Command::Release(Release { previous, was_alone: !earlier.is_multiple_of(4), ..end }))
    }

    fn release_address(&self, earlier: usize, state: &State) -> Option<Command> {
        let attachment = self.earlier_add(earlier)?.attachment;
        let held = state.allocation(&attachment)?;
        let one = held.addresses.last()?;
        let place = AddressKey { space: one.pool.space.clone(), address: one.address.addr() };
        Some(Command::ReleaseAddress { place, attachment, if_revision: held.revision })
    }

    fn abort_of(&self, earlier: usize, off: i8) -> Option<Command> {
        let ask = self.earlier_add(earlier)?;
        let boot_ns = ask.stamp.boot_ns.saturating_add_signed(i64::from(off));
        let stamp = Stamp { boot_ns, ..ask.stamp };
        Some(Command::Abort(Release {
            attachment: ask.attachment,
            stamp,
            spooled: true,
            boot_id: boot(stamp),
            ..Release::default()
        }))
    }

    fn answered(&self, is_new: bool, bounds: Option<(u8, u8)>, state: &State) -> Option<Command> {
        let Command::Allocate(ask) = self.sent.last()? else { return None };
        let answer = |held: &Assigned| {
            let all = addresses_of(held.address.trunc());
            let at =
                all.iter().position(|it| *it == held.address.addr()).expect("it is in its network");
            ProbeAnswer {
                space: held.pool.space.clone(),
                address: held.address.addr(),
                mac: Mac([2, 0, 0, 0, 0, self.step.to_le_bytes()[0]]),
                is_new,
                first: bounds
                    .and_then(|(before, _)| all.get(at.checked_sub(before.into())?).copied()),
                last: bounds.and_then(|(_, after)| all.get(at + usize::from(after)).copied()),
            }
        };
        let answers = state.allocation(&ask.attachment)?.addresses.iter().map(answer).collect();
        let Allocate { attachment, stamp, boot_id, .. } = (**ask).clone();
        Some(Command::Abort(Release { attachment, stamp, boot_id, answers, ..Release::default() }))
    }

    fn retire(&mut self, index: u8, dead: Option<u8>, lives: bool, state: &State) -> Command {
        let node = node(index);
        if let (true, Some(epoch)) = (lives, self.epochs.get_mut(usize::from(index))) {
            // The epoch that the error will have, plus one.
            let known = state.node(&node).map_or(0, |node| node.epoch);
            *epoch = (known + 2).max(*epoch);
        }
        Command::RetireNode { node, machine_id: dead.map(machine), silent_at: None }
    }

    fn reboot(&mut self, index: u8) {
        let epoch = &mut self.epochs[usize::from(index % 2)];
        *epoch = (*epoch / EPOCHS_A_BOOT + 1) * EPOCHS_A_BOOT;
    }

    /// The stamp of an invocation on that node.
    fn now(&self, node: &str, moment: Moment) -> Stamp {
        let epoch = self.epochs[usize::from(node == "n1")];
        Stamp {
            epoch: epoch.saturating_sub(moment.late_boots * EPOCHS_A_BOOT),
            boot_ns: (1_000 + self.step * NANOS_A_STEP).saturating_sub(moment.late_ns),
        }
    }

    fn earlier_add(&self, index: usize) -> Option<Allocate> {
        let adds: Vec<&Allocate> = self
            .sent
            .iter()
            .filter_map(|command| match command {
                Command::Allocate(ask) => Some(&**ask),
                _ => None,
            })
            .collect();
        pick(&adds, index).map(|ask| (*ask).clone())
    }

    /// An earlier ADD with a new stamp.
    fn again(&self, mut ask: Allocate, moment: Moment) -> Command {
        ask.stamp = self.now(&ask.attachment.node.name, moment);
        ask.boot_id = boot(ask.stamp);
        Command::Allocate(Box::new(ask))
    }

    fn end(&self, attachment: AttachmentKey, moment: Moment) -> Release {
        let stamp = self.now(&attachment.node.name, moment);
        Release { attachment, stamp, boot_id: boot(stamp), ..Release::default() }
    }

    fn allocate(&self, ask: &Ask) -> Command {
        let device = ask.router.map(|(net, offset)| address(network(net), offset));
        let device_if =
            |machines: &[u8]| Vec::from_iter(device.filter(|_| machines.contains(&ask.machine)));
        let attachment = ask.who.key();
        let requested: Vec<IpAddr> =
            ask.requested.iter().map(|(net, offset)| address(network(*net), *offset)).collect();
        Command::Allocate(Box::new(Allocate {
            stamp: self.now(&attachment.node.name, ask.stamp),
            attachment,
            space: names::space(ask.space),
            slots: ask
                .slots
                .iter()
                .map(|slot| Slot {
                    space: slot.space.and_then(|place| place_of(ask.space, place, &slot.choices)),
                    choices: slot.choices.iter().map(pool_choice).collect(),
                })
                .collect(),
            requested,
            pod: names::pod(ask.who.container),
            netns: Netns::default(),
            boot_id: boot(self.now(&ask.who.key().node.name, ask.stamp)),
            machine_id: machine(ask.machine),
            live_migration: ask.machine != 3,
            vm_start: ask.who.container.is_multiple_of(2) && ask.who.node % 2 == 1,
            bridge_is_gateway: ask.machine == 2,
            creates_no_pools: ask.machine == 1 && ask.who.container % 3 == 2,
            // Some name the other sandbox of their pod, which is wrong if they are repeated elsewhere.
            replaces: (ask.machine == 1).then(|| format!("ctr{}", ask.who.container ^ 1)),
            routers: device_if(&[0, 2]),
            name_servers: device_if(&[1]),
            among: device_if(&[3]).into_iter().map(four_around).collect(),
            exclude: device_if(&[3]).into_iter().map(IpNet::from).collect(),
        }))
    }

    fn collect(
        &self,
        index: u8,
        stamp: Moment,
        machine_index: u8,
        picks: &[super::steps::Pick],
        state: &State,
    ) -> Command {
        let key = node(index);
        let held: Vec<_> = state.allocations_of_node(&key, None).collect();
        let victims = picks
            .iter()
            .filter_map(|wanted| {
                let allocation = pick(&held, wanted.index)?;
                let mut revision = allocation.revision;
                if !wanted.true_revision {
                    revision.index = revision.index.saturating_sub(1);
                }
                Some((allocation.attachment.clone(), revision))
            })
            .collect();
        Command::Collect(Collect {
            stamp: self.now(&key.name, stamp),
            boot_id: boot(self.now(&key.name, stamp)),
            node: key,
            machine_id: machine(machine_index),
            victims,
        })
    }
}

pub(super) fn pick<T>(all: &[T], index: usize) -> Option<&T> {
    all.get(index.checked_rem(all.len())?)
}

/// Fourteen names: three of their own, each network's CIDR, and that of the group.
fn pool_name(index: u8) -> String {
    match names::POOLS.get(usize::from(index)) {
        Some(name) => (*name).to_owned(),
        None if index == 13 => names::GROUP.to_owned(),
        None => network(index - 3).to_string(),
    }
}

fn pool_key(space: u8, name: u8) -> PoolKey {
    PoolKey { space: names::space(space), name: pool_name(name) }
}

/// A slot without a range cannot use a range's own space.
fn place_of(base: u8, place: SlotSpace, choices: &[Choice]) -> Option<String> {
    let named = match place {
        SlotSpace::Named(space) => return Some(names::space(space)),
        SlotSpace::Own { named } => named,
    };
    let range = choices.iter().find_map(|choice| match choice {
        Choice::Inline { bounds, .. } => Some(network(bounds.network)),
        Choice::Named(_) => None,
    })?;
    let base = names::space(base);
    let base = if base == "default" && !named { "" } else { &base };
    Some(format!("own:{base}:{range}"))
}

fn pool_choice(choice: &Choice) -> PoolChoice {
    match choice {
        Choice::Named(name) => PoolChoice::Named(pool_name(*name)),
        Choice::Inline { bounds, lenient } => {
            PoolChoice::Inline(InlineRange { lenient: *lenient, ..in_numbers(bounds) })
        }
    }
}

fn pool_spec(pool: &Pool) -> PoolSpec {
    let mut bounds = pool.bounds.clone();
    // The server accepts a CIDR as a name only for the pool with that network.
    if usize::from(pool.name) >= names::POOLS.len() {
        bounds.network = pool.name - 3;
    }
    let range = in_numbers(&bounds);
    let name_server = pool.sequential.then(|| address(range.cidr, 2));
    PoolSpec {
        key: pool_key(pool.space, pool.name),
        cidr: range.cidr,
        first: range.first,
        last: range.last,
        exclude: range.exclude,
        gateway: if pool.link_local { Some(LINK_LOCAL) } else { range.gateway },
        allocate_gateway: pool.allocate_gateway,
        whole_prefix: bounds.whole_prefix,
        routes: pool.next_hops.iter().map(|(net, offset)| route(network(*net), *offset)).collect(),
        dns: Dns {
            nameservers: Vec::from_iter(name_server.map(|it| it.to_string())),
            ..Dns::default()
        },
        order: if pool.sequential { Order::Sequential } else { Order::Lowest },
        cool_down_ms: pool.cool_down_ms,
        disabled: false,
        placement: Placement::default(),
    }
}

/// A default route with that next hop.
fn route(net: IpNet, offset: u8) -> Route {
    Route { dst: "::/0".into(), gw: address(net, offset).to_string(), ..Route::default() }
}

fn update(pool: &Pool, revision: RevisionPick, state: &State) -> Command {
    let mut spec = pool_spec(pool);
    let stored = state.pool(&spec.key);
    // Mostly the pool's own network. With another one, the bounds may be outside.
    if let (Some(stored), true) = (stored, pool.cool_down_ms > 0) {
        let mut bounds = pool.bounds.clone();
        if let Some(index) = names::NETWORKS.iter().position(|n| *n == stored.spec.cidr.to_string())
        {
            bounds.network = u8::try_from(index).expect("a dozen");
            let range = in_numbers(&bounds);
            spec = PoolSpec {
                cidr: range.cidr,
                first: range.first,
                last: range.last,
                exclude: range.exclude,
                gateway: if pool.link_local { spec.gateway } else { range.gateway },
                ..spec
            };
        }
    }
    let if_revision = match revision {
        RevisionPick::Any => None,
        RevisionPick::True => stored.map(|pool| pool.updated),
        RevisionPick::Other => Some(Revision { index: 1_000_000, position: 1 }),
    };
    Command::UpdatePool { pool: without_optional_fields(spec), if_revision }
}

/// A definition that leaves some stored settings as they are.
fn without_optional_fields(spec: PoolSpec) -> DeclaredPool {
    let spec = PoolSpec { disabled: false, placement: Placement::default(), ..spec };
    DeclaredPool {
        keeps_disabled: true,
        keeps_placement: true,
        keeps_selection: true,
        keeps_namespace_selector: true,
        ..spec.into()
    }
}

fn switch(index: usize, state: &State) -> Option<Command> {
    let all: Vec<_> = state.pools(None, None).collect();
    let mut spec = pick(&all, index)?.spec.clone();
    spec.disabled ^= true;
    Some(Command::UpdatePool { pool: spec.into(), if_revision: None })
}

fn widen(index: usize, to: u8, state: &State) -> Option<Command> {
    let named: Vec<_> =
        state.pools(None, None).filter(|pool| !pool.spec.key.name.contains('/')).collect();
    let spec = PoolSpec { cidr: network(to), ..pick(&named, index)?.spec.clone() };
    Some(Command::UpdatePool { pool: without_optional_fields(spec), if_revision: None })
}

fn unreserve(index: usize, state: &State) -> Option<Command> {
    let all: Vec<_> = state.reservations(None).collect();
    let ReservationSpec { space, first, last, .. } = pick(&all, index)?.spec.clone();
    Some(Command::DeleteReservation { space, first, last })
}

fn in_numbers(bounds: &Bounds) -> InlineRange {
    let cidr = network(bounds.network);
    let strange: IpNet = if cidr.network().is_ipv4() { "fd00::/124" } else { "10.0.0.0/28" }
        .parse()
        .expect("a constant");
    let base = if bounds.other_family { strange } else { cidr };
    let exclude = |(offset, wide): &(u8, bool)| {
        let at = address(base, *offset);
        let prefix_len = base.max_prefix_len() - if *wide { 2 } else { 0 };
        IpNet::new(at, prefix_len).expect("a length of that family").trunc()
    };
    InlineRange {
        cidr,
        first: bounds.first.map(|offset| address(cidr, offset)),
        last: bounds.last.map(|offset| address(base, offset)),
        exclude: bounds.exclude.iter().map(exclude).collect(),
        gateway: bounds.gateway.map(|offset| address(base, offset)),
        whole_prefix: bounds.whole_prefix,
        lenient: false,
    }
}

fn reservation(space: u8, net: u8, first: u8, length: u8, identity: u8) -> ReservationSpec {
    let cidr = network(net);
    ReservationSpec {
        space: names::space(space),
        first: address(cidr, first),
        last: address(cidr, first + length),
        identity: ["ns/web-0", "ns/web-x7k2p", "c/ns/virt-launcher-vm", "west/ns/web-0", "ns/*"]
            .get(usize::from(identity))
            .map(|identity| (*identity).to_owned()),
        note: String::new(),
    }
}

/// The boot in which a stamp was taken. The scenarios cover unusual combinations of epoch and boot.
pub(crate) fn boot(stamp: Stamp) -> String {
    format!("boot{}", stamp.epoch / EPOCHS_A_BOOT)
}

/// Key to compare stamps: the boot, and the time in it.
pub(crate) fn in_order(stamp: Stamp) -> (u64, u64) {
    (stamp.epoch / EPOCHS_A_BOOT, stamp.boot_ns)
}

/// A controller's retirement of a node that was silent `ago` entries earlier.
fn deleted(index: u8, dead: Option<u8>, ago: u64, state: &State) -> Command {
    let (node, machine_id) = (node(index), dead.map(machine));
    Command::RetireNode { node, machine_id, silent_at: Some(revision_before(ago, state)) }
}

fn revision_before(ago: u64, state: &State) -> Revision {
    let now = state.cluster().revision;
    Revision { index: now.index.saturating_sub(ago), ..now }
}

fn of_version_5(action: &Action, state: &State) -> Option<Command> {
    Some(match *action {
        Action::SwitchedOff { node: index, ago } => {
            Command::ReleaseNode { node: node(index), silent_at: revision_before(ago, state) }
        }
        Action::Workload { is_vm, deleted: ago } => {
            let name = vec![names::WORKLOADS[usize::from(is_vm)].0.to_owned()];
            let (existing, deleted) =
                if ago.is_some() { (Vec::new(), name) } else { (name, Vec::new()) };
            Command::SetWorkloads {
                existing,
                deleted,
                deleted_at: revision_before(ago.unwrap_or(0), state),
            }
        }
        Action::EndWait(index) => {
            let waits = state.records().filter_map(|record| match record {
                (
                    quorate_state::record::Key::Cooling(place),
                    quorate_state::Record::Cooling(it),
                ) => Some(Command::EndWait { place, identity: state.waits_for(&it)?.to_owned() }),
                _ => None,
            });
            pick(&Vec::from_iter(waits), index)?.clone()
        }
        _ => return None,
    })
}

/// First and last of the four addresses of the smallest such network around this one.
fn four_around(address: IpAddr) -> (IpAddr, IpAddr) {
    let net = IpNet::new_assert(address, IpNet::from(address).prefix_len() - 2);
    (net.network(), net.broadcast())
}
