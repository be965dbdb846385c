//! Converts requests to commands of the state machine.

use std::fmt::Display;
use std::net::IpAddr;

use ipnet::IpNet;
use quorate_proto::limits::{
    MAX_CLAIMS, MAX_KEPT, MAX_LIST, MAX_NODES, MAX_RETIREMENTS, MAX_SHOWN, MAX_SHOWN_OWNERS,
    MAX_SLOTS, MAX_VICTIMS,
};
use quorate_proto::{storage::v1 as storage, v1};
use quorate_state::access::AccessCommand;
use quorate_state::command::{
    Allocate, Collect, Command, DeclaredPool, InlineRange, NodeReport, PoolChoice, PoolSpec,
    ProbeAnswer, Release, ReportedAddress, ReportedAttachment, ReservationSpec, Retirements, Slot,
};
use quorate_state::types::{
    AddressKey, AttachmentKey, Dns, Kept, Netns, NodeKey, Order, Pod, PoolKey, Revision, Route,
    Stamp,
};

use super::parse::{self, Malformed, bounded, optional_name, required};
use super::{access, declare, handover, identity, placement, waits};

/// Default cool-down of a pool in milliseconds.
pub const DEFAULT_COOL_DOWN_MS: u64 = 30_000;

/// A command of the log.
pub fn command(message: &storage::Command) -> Result<Command, Malformed> {
    use storage::command::Command as Message;
    let command = required("command", &message.command)?;
    Ok(match command {
        Message::Allocate(request) => Command::Allocate(Box::new(allocate(request)?)),
        Message::Release(request) => Command::Release(release(request)?),
        Message::Abort(request) => Command::Abort(abort(request)?),
        Message::Collect(request) => Command::Collect(collect(request)?),
        Message::CreatePool(spec) => Command::CreatePool(pool_spec(spec)?),
        Message::UpdatePool(update) => Command::UpdatePool {
            pool: declared_pool(required("spec", &update.spec)?)?,
            if_revision: parse::revision(&update.if_revision),
        },
        Message::ApplyPools(request) => Command::Declare(declare::declaration(request)?),
        Message::ReleaseAddress(request) => release_address(request)?,
        Message::EndWait(request) => waits::end_wait(request)?,
        Message::SetWorkloads(request) => waits::set_workloads(request)?,
        Message::SetNamespaces(request) => placement::set_namespaces(request)?,
        Message::SetHandover(request) => handover::set(request)?,
        Message::Import(request) => Command::Import(handover::import(request)?),
        Message::ConfirmImports(request) => Command::ConfirmImports(handover::confirm(request)?),
        Message::AgentChecked(checked) => handover::agent_checked(checked)?,
        Message::PoolsChecked(at) => Command::PoolsChecked(revision_of(*at)),
        Message::SettingsKept(_) => Command::SettingsKept,
        Message::Enrol(enrol) => AccessCommand::Enrol(access::enrol(enrol)?).into(),
        Message::Invite(invite) => access::invite(invite)?.into(),
        Message::Revoke(revoke) => access::revoke(revoke)?.into(),
        Message::RegisterCluster(register) => access::register(register)?.into(),
        Message::ForgetCluster(name) => AccessCommand::Forget(parse::name("name", name)?).into(),
        Message::LabelNode(request) => placement::label_node(request)?,
        Message::Note(_) => Command::Note,
        Message::DeletePool(key) => Command::DeletePool(pool_key(&key.space, &key.name)?),
        Message::CreateReservation(reservation) => {
            Command::CreateReservation(reservation_spec(reservation)?)
        }
        Message::DeleteReservation(key) => delete_reservation(key)?,
        Message::RetireNode(retire) => retire_node(retire)?,
        Message::ReleaseNode(release) => Command::ReleaseNode {
            node: parse::node("node", &release.node)?,
            silent_at: parse::revision(&release.silent_at).unwrap_or_default(),
        },
        Message::ReleaseSubnets(node) => Command::ReleaseSubnets(node_of(node)?),
        Message::AcceptNode(accept) => Command::AcceptNode {
            node: parse::node("node", &accept.node)?,
            machine_id: parse::name("machine_id", &accept.machine_id)?,
        },
        Message::Report(request) => Command::Report(report(request)?),
        Message::BeginRecovery(begin) => Command::BeginRecovery {
            of: parse::name("of", &begin.of)?,
            incarnation: parse::name("incarnation", &begin.incarnation)?,
        },
        Message::CloseRecovery(of) => Command::CloseRecovery(parse::name("incarnation", of)?),
        Message::ExcuseNode(node) => Command::SkipNode(node_of(node)?),
        Message::SkipNodeByForce(node) => Command::SkipNodeByForce(node_of(node)?),
        Message::SkipSilentNode(request) => skip_silent_node(request)?,
        Message::FinishRecovery(request) => finish_recovery(request)?,
        Message::RaiseVersion(version) => Command::RaiseVersion(*version),
        Message::Birth(birth) => Command::Initialize {
            cluster_id: parse::name("cluster_id", &birth.cluster_id)?,
            incarnation: parse::name("incarnation", &birth.incarnation)?,
            version: birth.version,
            recovering: birth.recovering,
        },
    })
}

fn node_of(node: &v1::Node) -> Result<NodeKey, Malformed> {
    parse::node("node", &Some(node.clone()))
}

fn revision_of(v1::Revision { index, position }: v1::Revision) -> Revision {
    Revision { index, position }
}

fn skip_silent_node(request: &v1::SkipSilentNodeRequest) -> Result<Command, Malformed> {
    Ok(Command::SkipSilentNode {
        incarnation: parse::name("incarnation", &request.incarnation)?,
        node: parse::node("node", &request.node)?,
        addresses: parse::each("addresses", &request.addresses, MAX_SHOWN, |field, it| {
            parse::address(field, it)
        })?,
        owners: parse::each("owners", &request.owners, MAX_SHOWN_OWNERS, shown_owner)?
            .into_iter()
            .collect(),
    })
}

/// An address, with the pod and the interface that show it.
pub fn shown_owner(
    field: &dyn Display,
    owner: &v1::ShownOwner,
) -> Result<(IpAddr, (Pod, String)), Malformed> {
    let address = parse::address(format_args!("{field}.address"), &owner.address)?;
    let ifname = parse::name(format_args!("{field}.ifname"), &owner.ifname)?;
    Ok((address, (pod(owner.pod.as_ref())?, ifname)))
}

fn finish_recovery(request: &v1::FinishRecoveryRequest) -> Result<Command, Malformed> {
    if request.nodes.is_empty() {
        let problem =
            "must list all nodes of every cluster; this cluster may not know some of them";
        return Err(Malformed::new("nodes", "", problem));
    }
    let nodes = parse::each("nodes", &request.nodes, MAX_NODES, |field, node| {
        parse::node(field, &Some(node.clone()))
    })?;
    Ok(Command::FinishRecovery { nodes })
}

/// An ADD.
pub fn allocate(request: &v1::AllocateRequest) -> Result<Allocate, Malformed> {
    bounded("requested", &request.requested, MAX_SLOTS)?;
    if request.slots.is_empty() {
        return Err(Malformed::new(
            "slots",
            "",
            "must contain at least one slot; name a pool or a range",
        ));
    }
    let mut requested = Vec::with_capacity(request.requested.len());
    for (i, address) in request.requested.iter().enumerate() {
        requested.push(parse::address(format_args!("requested[{i}]"), address)?);
    }
    Ok(Allocate {
        attachment: parse::attachment("attachment", &request.attachment)?,
        stamp: parse::stamp("stamp", &request.stamp)?,
        space: parse::space("space", &request.space)?,
        slots: slots(&request.slots)?,
        requested,
        pod: pod(request.pod.as_ref())?,
        netns: netns(request.netns.as_ref())?,
        boot_id: optional_name("boot_id", &request.boot_id)?,
        machine_id: optional_name("machine_id", &request.machine_id)?,
        replaces: request.replaces.as_ref().map(|id| optional_name("replaces", id)).transpose()?,
        live_migration: request.live_migration,
        vm_start: request.vm_start,
        creates_no_pools: request.creates_no_pools,
        routers: routers("routers", &request.routers)?,
        bridge_is_gateway: request.bridge_is_gateway,
        exclude: exclusions("exclude", &request.exclude)?,
        name_servers: parse::each(
            "name_servers",
            &request.name_servers,
            MAX_LIST,
            |field, text| parse::address(field, text),
        )?,
        among: parse::each("among", &request.among, MAX_LIST, among)?,
    })
}

/// Gateways and next hops.
pub(super) fn routers(field: impl Display, texts: &[String]) -> Result<Vec<IpAddr>, Malformed> {
    parse::each(field, texts, MAX_LIST, |field, text| parse::address(field, text))
}

/// The slots of a request, which can be empty.
pub fn slots(slots: &[v1::Slot]) -> Result<Vec<Slot>, Malformed> {
    parse::each("slots", slots, MAX_SLOTS, parse_slot)
}

fn parse_slot(field: &dyn Display, slot: &v1::Slot) -> Result<Slot, Malformed> {
    let choices_field = format_args!("{field}.choices");
    if slot.choices.is_empty() {
        return Err(Malformed::new(choices_field, "", "must contain at least one pool or range"));
    }
    let choices = parse::each(choices_field, &slot.choices, MAX_SLOTS, |field, choice| {
        use v1::pool_choice::Choice;
        Ok(match required(field, &choice.choice)? {
            Choice::Pool(name) => {
                PoolChoice::Named(parse::name(format_args!("{field}.pool"), name)?)
            }
            Choice::Range(range) => {
                PoolChoice::Inline(inline_range(format_args!("{field}.range"), range)?)
            }
        })
    })?;
    let space = match slot.space.as_str() {
        "" => None,
        named => Some(parse::space(format_args!("{field}.space"), named)?),
    };
    Ok(Slot { space, choices })
}

fn inline_range(field: impl Display, range: &v1::InlineRange) -> Result<InlineRange, Malformed> {
    Ok(InlineRange {
        cidr: parse::network(format_args!("{field}.cidr"), &range.cidr)?,
        first: parse::optional_address(format_args!("{field}.first"), &range.first)?,
        last: parse::optional_address(format_args!("{field}.last"), &range.last)?,
        exclude: exclusions(format_args!("{field}.exclude"), &range.exclude)?,
        gateway: parse::optional_address(format_args!("{field}.gateway"), &range.gateway)?,
        whole_prefix: range.whole_prefix,
        lenient: range.lenient,
    })
}

fn exclusions(field: impl Display, list: &[String]) -> Result<Vec<IpNet>, Malformed> {
    parse::each(field, list, MAX_LIST, |field, text| parse::network_or_address(field, text))
}

fn release(request: &v1::ReleaseRequest) -> Result<Release, Malformed> {
    let previous = parse::each("previous", &request.previous, MAX_SLOTS, |field, text| {
        parse::address(field, text)
    })?;
    Ok(Release {
        attachment: parse::attachment("attachment", &request.attachment)?,
        stamp: parse::stamp("stamp", &request.stamp)?,
        spooled: request.spooled,
        boot_id: optional_name("boot_id", &request.boot_id)?,
        previous,
        answers: Vec::new(),
        was_alone: request.was_alone,
    })
}

fn retire_node(retire: &storage::RetireNode) -> Result<Command, Malformed> {
    Ok(Command::RetireNode {
        node: parse::node("node", &retire.node)?,
        machine_id: Some(optional_name("machine_id", &retire.machine_id)?)
            .filter(|id| !id.is_empty()),
        silent_at: parse::revision(&retire.silent_at),
    })
}

fn release_address(request: &v1::ReleaseAddressRequest) -> Result<Command, Malformed> {
    Ok(Command::ReleaseAddress {
        place: AddressKey {
            space: parse::space("space", &request.space)?,
            address: parse::address("address", &request.address)?,
        },
        attachment: parse::attachment("attachment", &request.attachment)?,
        if_revision: *required("if_revision", &parse::revision(&request.if_revision))?,
    })
}

fn delete_reservation(key: &storage::ReservationKey) -> Result<Command, Malformed> {
    let first = parse::address("first", &key.first)?;
    Ok(Command::DeleteReservation {
        space: parse::space("space", &key.space)?,
        first,
        last: parse::optional_address("last", &key.last)?.unwrap_or(first),
    })
}

fn among(field: &dyn Display, part: &v1::Among) -> Result<(IpAddr, IpAddr), Malformed> {
    let first = parse::address(format_args!("{field}.first"), &part.first)?;
    let last = parse::address(format_args!("{field}.last"), &part.last)?;
    if first.is_ipv4() != last.is_ipv4() || first > last {
        let problem = format!("must be {first} or a higher address of the same family");
        return Err(Malformed::new(format_args!("{field}.last"), &part.last, problem));
    }
    Ok((first, last))
}

fn abort(request: &v1::AbortRequest) -> Result<Release, Malformed> {
    Ok(Release {
        attachment: parse::attachment("attachment", &request.attachment)?,
        stamp: parse::stamp("stamp", &request.stamp)?,
        spooled: request.spooled,
        boot_id: optional_name("boot_id", &request.boot_id)?,
        previous: Vec::new(),
        answers: parse::each("answers", &request.answers, MAX_SLOTS, probe_answer)?,
        was_alone: false,
    })
}

/// What a device has answered to a probe.
pub fn probe_answer(
    field: &dyn Display,
    answer: &v1::ProbeAnswer,
) -> Result<ProbeAnswer, Malformed> {
    Ok(ProbeAnswer {
        space: parse::space(format_args!("{field}.space"), &answer.space)?,
        address: parse::address(format_args!("{field}.address"), &answer.address)?,
        mac: parse::mac(format_args!("{field}.mac"), &answer.mac)?,
        is_new: answer.is_new,
        first: parse::optional_address(format_args!("{field}.first"), &answer.first)?,
        last: parse::optional_address(format_args!("{field}.last"), &answer.last)?,
    })
}

fn collect(request: &v1::CollectRequest) -> Result<Collect, Malformed> {
    bounded("victims", &request.victims, MAX_VICTIMS)?;
    let node = parse::node("node", &request.node)?;
    let mut victims = Vec::with_capacity(request.victims.len());
    for (i, victim) in request.victims.iter().enumerate() {
        let key = AttachmentKey {
            node: node.clone(),
            container_id: parse::name(
                format_args!("victims[{i}].container_id"),
                &victim.container_id,
            )?,
            ifname: parse::name(format_args!("victims[{i}].ifname"), &victim.ifname)?,
            network: parse::name(format_args!("victims[{i}].network"), &victim.network)?,
        };
        let revision = parse::revision(&victim.revision).ok_or_else(|| {
            Malformed::new(
                format_args!("victims[{i}].revision"),
                "",
                "is missing; use the one from ListAttachments",
            )
        })?;
        victims.push((key, revision));
    }
    Ok(Collect {
        node,
        stamp: parse::stamp("stamp", &request.stamp)?,
        boot_id: optional_name("boot_id", &request.boot_id)?,
        machine_id: optional_name("machine_id", &request.machine_id)?,
        victims,
    })
}

/// The key of a pool.
pub fn pool_key(space: &str, name: &str) -> Result<PoolKey, Malformed> {
    Ok(PoolKey { space: parse::space("space", space)?, name: parse::name("name", name)? })
}

/// The definition of a pool.
pub fn pool_spec(spec: &v1::PoolSpec) -> Result<PoolSpec, Malformed> {
    let cidr = parse::network("spec.cidr", &spec.cidr)?;
    let name = if spec.name.is_empty() { cidr.to_string() } else { spec.name.clone() };
    let is_cidr = name.parse::<IpNet>().is_ok();
    if is_cidr && name != cidr.to_string() {
        let problem = format!(
            "is a CIDR, but the pool's own is {cidr}; choose another name. A pool that is named after its network \
             cannot be widened: create a second pool with the wider network, and use that one"
        );
        return Err(Malformed::new("spec.name", &name, problem));
    }
    let order = match v1::Order::try_from(spec.order) {
        Ok(v1::Order::Unspecified | v1::Order::Lowest) => Order::Lowest,
        Ok(v1::Order::Sequential) => Order::Sequential,
        Err(prost::UnknownEnumValue(number)) => {
            let problem = "is not a valid order; use lowest or sequential";
            return Err(Malformed::new("spec.order", &number.to_string(), problem));
        }
    };
    Ok(PoolSpec {
        key: PoolKey {
            space: parse::space("spec.space", &spec.space)?,
            name: parse::name("spec.name", &name)?,
        },
        cidr,
        first: parse::optional_address("spec.first", &spec.first)?,
        last: parse::optional_address("spec.last", &spec.last)?,
        exclude: exclusions("spec.exclude", &spec.exclude)?,
        gateway: parse::optional_address("spec.gateway", &spec.gateway)?,
        allocate_gateway: spec.allocate_gateway,
        whole_prefix: spec.whole_prefix,
        routes: routes(&spec.routes)?,
        dns: dns(spec.dns.as_ref())?,
        order,
        cool_down_ms: spec.cool_down_ms.unwrap_or(DEFAULT_COOL_DOWN_MS),
        disabled: spec.disabled(),
        placement: placement::parse(spec)?,
    })
}

/// The definition of a pool that may exist, and then keeps the settings that are not set.
pub(super) fn declared_pool(spec: &v1::PoolSpec) -> Result<DeclaredPool, Malformed> {
    let moved_from = Some(&spec.moved_from).filter(|text| !text.is_empty());
    Ok(DeclaredPool {
        spec: pool_spec(spec)?,
        keeps_disabled: spec.disabled.is_none(),
        keeps_placement: spec.placement.is_none(),
        keeps_selection: spec.selection.is_none(),
        keeps_namespace_selector: spec.selection.iter().all(|it| it.namespace_selector.is_none()),
        moved_from: moved_from.map(|text| parse::network("spec.moved_from", text)).transpose()?,
    })
}

/// Routes of a pool.
pub fn routes(routes: &[v1::Route]) -> Result<Vec<Route>, Malformed> {
    parse::each("routes", routes, MAX_LIST, |field, route| {
        parse::network_or_address(format_args!("{field}.dst"), &route.dst)?;
        parse::optional_address(format_args!("{field}.gw"), &route.gw)?;
        Ok(Route {
            dst: route.dst.clone(),
            gw: route.gw.clone(),
            mtu: route.mtu,
            advmss: route.advmss,
            priority: route.priority,
            table: route.table,
            scope: route.scope,
        })
    })
}

/// Resolver settings of a pool.
pub fn dns(dns: Option<&v1::Dns>) -> Result<Dns, Malformed> {
    let Some(dns) = dns else { return Ok(Dns::default()) };
    let names = |field: &str, list: &[String]| -> Result<Vec<String>, Malformed> {
        bounded(field, list, MAX_LIST)?;
        list.iter().map(|value| optional_name(field, value)).collect()
    };
    Ok(Dns {
        nameservers: names("dns.nameservers", &dns.nameservers)?,
        domain: optional_name("dns.domain", &dns.domain)?,
        search: names("dns.search", &dns.search)?,
        options: names("dns.options", &dns.options)?,
    })
}

/// A pod. All fields are empty if the message is missing.
pub fn pod(pod: Option<&v1::Pod>) -> Result<Pod, Malformed> {
    let Some(pod) = pod else { return Ok(Pod::default()) };
    Ok(Pod {
        namespace: optional_name("pod.namespace", &pod.namespace)?,
        name: optional_name("pod.name", &pod.name)?,
        uid: optional_name("pod.uid", &pod.uid)?,
        identity: pod.identity.as_deref().map(identity::of_pod).transpose()?,
    })
}

/// A network namespace. All fields are empty if the message is missing.
pub fn netns(netns: Option<&v1::Netns>) -> Result<Netns, Malformed> {
    let Some(netns) = netns else { return Ok(Netns::default()) };
    Ok(Netns {
        path: parse::text("netns.path", &netns.path)?,
        device: netns.device,
        inode: netns.inode,
    })
}

/// The definition of a reservation.
pub fn reservation_spec(reservation: &v1::Reservation) -> Result<ReservationSpec, Malformed> {
    let first = parse::address("reservation.first", &reservation.first)?;
    let identity = optional_name("reservation.identity", &reservation.identity)?;
    Ok(ReservationSpec {
        space: parse::space("reservation.space", &reservation.space)?,
        first,
        last: parse::optional_address("reservation.last", &reservation.last)?.unwrap_or(first),
        identity: (!identity.is_empty()).then_some(identity),
        note: parse::text("reservation.note", &reservation.note)?,
    })
}

/// A report of the addresses that a node holds. All records must be for attachments of that node.
pub fn report(request: &v1::ReportRequest) -> Result<NodeReport, Malformed> {
    let node = parse::node("node", &request.node)?;
    let records =
        |field, all| parse::each(field, all, MAX_CLAIMS, |field, one| record_of(&node, field, one));
    Ok(NodeReport {
        records: records("claims", &request.claims)?,
        foreign: records("foreign", &request.foreign)?,
        began: parse::revision(&request.began),
        opened: parse::revision(&request.opened),
        node,
        machine_id: optional_name("machine_id", &request.machine_id)?,
        last: !request.more,
        waits: request.waits,
        unclear: request.unclear,
        begun: optional_name("incarnation", &request.incarnation)?,
        retirements: request.retirements.as_ref().map(retirements).transpose()?.unwrap_or_default(),
    })
}

fn retirements(message: &v1::Retirements) -> Result<Retirements, Malformed> {
    let machines =
        parse::each("retirements.machines", &message.machines, MAX_RETIREMENTS, |field, it| {
            Ok((parse::name(field, &it.name)?, parse::name(field, &it.machine_id)?))
        })?;
    Ok(Retirements { revision: parse::revision(&message.revision).unwrap_or_default(), machines })
}

/// An attachment that must be of the calling node.
pub(super) fn own_attachment(
    node: &NodeKey,
    field: impl Display,
    attachment: &Option<v1::Attachment>,
) -> Result<AttachmentKey, Malformed> {
    let attachment = parse::attachment(format_args!("{field}.attachment"), attachment)?;
    if attachment.node != *node {
        let problem = format!("is not the reporting node, {node}");
        let value = attachment.node.to_string();
        return Err(Malformed::new(format_args!("{field}.attachment.node"), &value, problem));
    }
    Ok(attachment)
}

/// Addresses, each with its space.
pub(super) fn reported_addresses(
    field: impl Display,
    texts: &[String],
    spaces: &[String],
) -> Result<Vec<ReportedAddress>, Malformed> {
    bounded(format_args!("{field}.addresses"), texts, MAX_SLOTS)?;
    if spaces.len() != texts.len() {
        let problem = format!("must have one space per address, which are {}", texts.len());
        let count = spaces.len().to_string();
        return Err(Malformed::new(format_args!("{field}.spaces"), &count, problem));
    }
    let mut addresses = Vec::with_capacity(texts.len());
    for (i, (address, space)) in texts.iter().zip(spaces).enumerate() {
        addresses.push(ReportedAddress {
            space: parse::space(format_args!("{field}.spaces[{i}]"), space)?,
            address: parse::assigned_address(format_args!("{field}.addresses[{i}]"), address)?,
        });
    }
    Ok(addresses)
}

fn record_of(
    node: &NodeKey,
    field: impl Display,
    record: &v1::Claim,
) -> Result<ReportedAttachment, Malformed> {
    let attachment = own_attachment(node, &field, &record.attachment)?;
    let addresses = reported_addresses(&field, &record.addresses, &record.spaces)?;
    let kept = parse::each(format_args!("{field}.kept"), &record.kept, MAX_KEPT, |field, one| {
        let why = if one.spare { Kept::Spare } else { Kept::Guest };
        Ok((placed(field, &one.space, &one.cidr)?, why))
    })?;
    Ok(ReportedAttachment {
        attachment,
        // Not `parse::stamp`, because records in a node's ledger can be older than its rules.
        stamp: record
            .stamp
            .map(|s| Stamp { epoch: s.epoch, boot_ns: s.boot_ns })
            .unwrap_or_default(),
        boot_id: optional_name(format_args!("{field}.boot_id"), &record.boot_id)?,
        pod: pod(record.pod.as_ref())?,
        netns: netns(record.netns.as_ref())?,
        gone: record.gone,
        running: record.running,
        imported: record.imported,
        addresses,
        unowned: (kept.iter().zip(&record.kept))
            .filter(|(_, one)| one.unowned)
            .map(|((address, _), _)| address.clone())
            .collect(),
        kept,
        routers: routers(format_args!("{field}.routers"), &record.routers)?,
        pools: parse::each(
            format_args!("{field}.pools"),
            &record.pools,
            MAX_SLOTS,
            |field, name| optional_name(field, name),
        )?,
        gateways: parse::each(
            format_args!("{field}.gateways"),
            &record.gateways,
            MAX_SLOTS,
            |field, text| (!text.is_empty()).then(|| parse::address(field, text)).transpose(),
        )?,
    })
}

/// An address with its prefix length, from a message with the fields `space` and `cidr`.
pub fn placed(field: &dyn Display, space: &str, cidr: &str) -> Result<ReportedAddress, Malformed> {
    Ok(ReportedAddress {
        space: parse::space(format_args!("{field}.space"), space)?,
        address: parse::assigned_address(format_args!("{field}.cidr"), cidr)?,
    })
}

#[cfg(test)]
mod tests;
