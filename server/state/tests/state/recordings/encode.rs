//! Turns commands into log entries. The replica only needs the other direction.

use quorate_proto::storage::v1::{self as storage, command::Command as Message};
use quorate_proto::v1;
use quorate_server::codec::{placement, view};
use quorate_state::access::{AccessCommand, CertificateId, Proof, TokenIssuer};
use quorate_state::command::{
    Allocate, CheckedBy, Collect, Command, Confirm, Declaration, DeclaredPool, Foreign,
    HandoverSpec, LabelChange, NodeReport, PoolChoice, Release, ReportedAddress,
    ReportedAttachment,
};
use quorate_state::types::{Kept, NodeKey, Revision};

/// A message with these fields, and defaults for the others.
macro_rules! message {
    ($module:ident::$name:ident { $($field:ident: $value:expr),* $(,)? }) => {{
        #[allow(clippy::needless_update, clippy::useless_conversion, reason = "depends on the message")]
        $module::$name { $($field: $value.into(),)* ..Default::default() }
    }};
}

#[expect(clippy::too_many_lines, reason = "one arm for each command")]
pub(super) fn command(command: &Command) -> storage::Command {
    let message = match command {
        Command::Allocate(ask) => Message::Allocate(allocate(ask)),
        Command::Release(end) => Message::Release(release(end)),
        Command::Abort(end) => Message::Abort(abort(end)),
        Command::Collect(all) => Message::Collect(collect(all)),
        Command::CreatePool(spec) => Message::CreatePool(view::pool_spec(spec)),
        Command::UpdatePool { pool, if_revision } => Message::UpdatePool(storage::UpdatePool {
            spec: Some(declared(pool)),
            if_revision: if_revision.map(view::revision),
        }),
        Command::DeletePool(key) => {
            Message::DeletePool(message!(storage::PoolKey { space: &key.space, name: &key.name }))
        }
        Command::Declare(all) => Message::ApplyPools(declaration(all)),
        Command::ReleaseAddress { place, attachment, if_revision } => {
            Message::ReleaseAddress(message!(v1::ReleaseAddressRequest {
                space: &place.space,
                address: place.address.to_string(),
                attachment: view::attachment(attachment),
                if_revision: view::revision(*if_revision)
            }))
        }
        Command::EndWait { place, identity } => end_wait(place, identity),
        Command::SetWorkloads { existing, deleted, deleted_at } => {
            workloads(existing, deleted, *deleted_at)
        }
        Command::SetHandover { spec, if_revision, end, checked_by } => {
            handover(spec, *if_revision, *end, checked_by.as_ref())
        }
        Command::AgentChecked { node, revision } => Message::AgentChecked(storage::AgentChecked {
            node: Some(view::node(node)),
            revision: Some(view::revision(*revision)),
        }),
        Command::Import(all) => {
            Message::Import(message!(v1::ImportRequest { attachments: each(all, foreign) }))
        }
        Command::ConfirmImports(all) => Message::ConfirmImports(confirm(all)),
        Command::Access(change) => access(change),
        Command::Note => Message::Note(v1::Operation::default()),
        Command::CreateReservation(spec) => {
            Message::CreateReservation(view::reservation_spec(spec))
        }
        Command::DeleteReservation { space, first, last } => {
            let (space, first, last) = (space.clone(), first.to_string(), last.to_string());
            Message::DeleteReservation(storage::ReservationKey { space, first, last })
        }
        Command::RetireNode { node, machine_id, silent_at } => retire(node, machine_id, *silent_at),
        Command::ReleaseNode { node, silent_at } => Message::ReleaseNode(storage::ReleaseNode {
            node: Some(view::node(node)),
            silent_at: Some(view::revision(*silent_at)),
        }),
        Command::ReleaseSubnets(node) => Message::ReleaseSubnets(view::node(node)),
        Command::AcceptNode { node, machine_id } => Message::AcceptNode(storage::AcceptNode {
            node: Some(view::node(node)),
            machine_id: machine_id.clone(),
        }),
        Command::SetNamespaces(all) => namespaces(all),
        Command::LabelNode { node, change } => Message::LabelNode(label(node, change.as_ref())),
        Command::Report(part) => Message::Report(report(part)),
        Command::BeginRecovery { of, incarnation } => {
            Message::BeginRecovery(message!(storage::BeginRecovery {
                of: of,
                incarnation: incarnation
            }))
        }
        Command::CloseRecovery(incarnation) => Message::CloseRecovery(incarnation.clone()),
        Command::SkipNode(node) => Message::ExcuseNode(view::node(node)),
        Command::SkipNodeByForce(node) => Message::SkipNodeByForce(view::node(node)),
        Command::SettingsKept => Message::SettingsKept(storage::SettingsKept {}),
        Command::PoolsChecked(revision) => Message::PoolsChecked(view::revision(*revision)),
        Command::SkipSilentNode { incarnation, node, addresses, owners } => {
            skip_silent(incarnation, node, addresses, owners)
        }
        Command::FinishRecovery { nodes } => {
            Message::FinishRecovery(message!(v1::FinishRecoveryRequest {
                nodes: each(nodes, view::node)
            }))
        }
        Command::RaiseVersion(version) => Message::RaiseVersion(*version),
        &Command::Initialize { ref cluster_id, ref incarnation, version, recovering } => {
            let (cluster_id, incarnation) = (cluster_id.clone(), incarnation.clone());
            Message::Birth(storage::Birth { cluster_id, incarnation, version, recovering })
        }
    };
    message!(storage::Command { command: message })
}

fn each<T, U>(all: &[T], encode: impl Fn(&T) -> U) -> Vec<U> {
    all.iter().map(encode).collect()
}

fn texts(all: &[impl ToString]) -> Vec<String> {
    each(all, ToString::to_string)
}

fn text(value: &Option<impl ToString>) -> String {
    value.as_ref().map(ToString::to_string).unwrap_or_default()
}

fn allocate(ask: &Allocate) -> v1::AllocateRequest {
    let slots = each(&ask.slots, |slot| v1::Slot {
        space: text(&slot.space),
        choices: each(&slot.choices, choice),
    });
    message!(v1::AllocateRequest {
        attachment: view::attachment(&ask.attachment),
        stamp: view::stamp(ask.stamp),
        space: &ask.space,
        slots: slots,
        requested: texts(&ask.requested),
        pod: view::pod(&ask.pod),
        netns: view::netns(&ask.netns),
        boot_id: &ask.boot_id,
        machine_id: &ask.machine_id,
        replaces: ask.replaces.clone(),
        live_migration: ask.live_migration,
        bridge_is_gateway: ask.bridge_is_gateway,
        is_in_ledger: false,
        exclude: texts(&ask.exclude),
        name_servers: texts(&ask.name_servers),
        vm_start: ask.vm_start,
        creates_no_pools: ask.creates_no_pools,
        among: Vec::from_iter(
            ask.among.iter().map(|(first, last)| v1::Among {
                first: first.to_string(),
                last: last.to_string()
            })
        ),
        routers: texts(&ask.routers)
    })
}

fn choice(choice: &PoolChoice) -> v1::PoolChoice {
    use v1::pool_choice::Choice;
    let choice = match choice {
        PoolChoice::Named(name) => Choice::Pool(name.clone()),
        PoolChoice::Inline(range) => Choice::Range(message!(v1::InlineRange {
            cidr: range.cidr.to_string(),
            first: text(&range.first),
            last: text(&range.last),
            exclude: texts(&range.exclude),
            gateway: text(&range.gateway),
            whole_prefix: range.whole_prefix,
            lenient: range.lenient
        })),
    };
    v1::PoolChoice { choice: Some(choice) }
}

fn release(end: &Release) -> v1::ReleaseRequest {
    message!(v1::ReleaseRequest {
        attachment: view::attachment(&end.attachment),
        stamp: view::stamp(end.stamp),
        spooled: end.spooled,
        boot_id: &end.boot_id,
        previous: texts(&end.previous),
        was_alone: end.was_alone
    })
}

fn abort(end: &Release) -> v1::AbortRequest {
    let v1::ReleaseRequest { attachment, stamp, spooled, boot_id, .. } = release(end);
    let bound =
        |bound: Option<std::net::IpAddr>| bound.map(|it| it.to_string()).unwrap_or_default();
    let answers = each(&end.answers, |it| v1::ProbeAnswer {
        space: it.space.clone(),
        address: it.address.to_string(),
        mac: it.mac.to_string(),
        is_new: it.is_new,
        first: bound(it.first),
        last: bound(it.last),
    });
    v1::AbortRequest { attachment, stamp, spooled, boot_id, answers, caller: None, doubt: None }
}

fn collect(all: &Collect) -> v1::CollectRequest {
    let victims = each(&all.victims, |(key, revision)| {
        message!(v1::Victim {
            network: &key.network,
            container_id: &key.container_id,
            ifname: &key.ifname,
            revision: view::revision(*revision)
        })
    });
    message!(v1::CollectRequest {
        node: view::node(&all.node),
        stamp: view::stamp(all.stamp),
        boot_id: &all.boot_id,
        machine_id: &all.machine_id,
        victims: victims
    })
}

fn end_wait(place: &quorate_state::types::AddressKey, identity: &str) -> Message {
    let (space, address, waits_for) =
        (place.space.clone(), place.address.to_string(), identity.into());
    Message::EndWait(v1::ReleaseAddressRequest { space, address, waits_for, ..Default::default() })
}

fn workloads(existing: &[String], deleted: &[String], at: Revision) -> Message {
    let cluster = existing.iter().chain(deleted).find_map(|it| it.split('/').next()).unwrap_or("c");
    let short = |all: &[String]| all.iter().map(|it| it[cluster.len() + 1..].to_owned()).collect();
    Message::SetWorkloads(v1::SetWorkloadsRequest {
        cluster: cluster.to_owned(),
        existing: short(existing),
        deleted: short(deleted),
        deleted_at: Some(view::revision(at)),
    })
}

fn namespaces(all: &[(String, quorate_state::placement::Labels)]) -> Message {
    let cluster = all.iter().find_map(|(it, _)| it.split('/').next()).unwrap_or("c").to_owned();
    let namespaces = each(all, |(name, labels)| v1::Namespace {
        name: name[cluster.len() + 1..].to_owned(),
        labels: placement::label_messages(labels),
    });
    Message::SetNamespaces(v1::SetNamespacesRequest { cluster, namespaces })
}

fn skip_silent(
    incarnation: &str,
    node: &NodeKey,
    addresses: &[std::net::IpAddr],
    owners: &std::collections::BTreeMap<std::net::IpAddr, (quorate_state::types::Pod, String)>,
) -> Message {
    let owners = owners.iter().map(|(address, (pod, ifname))| v1::ShownOwner {
        address: address.to_string(),
        pod: Some(view::pod(pod)),
        ifname: ifname.clone(),
    });
    Message::SkipSilentNode(v1::SkipSilentNodeRequest {
        incarnation: incarnation.to_owned(),
        node: Some(view::node(node)),
        addresses: texts(addresses),
        owners: owners.collect(),
    })
}

fn retire(node: &NodeKey, machine_id: &Option<String>, silent_at: Option<Revision>) -> Message {
    Message::RetireNode(storage::RetireNode {
        node: Some(view::node(node)),
        machine_id: text(machine_id),
        silent_at: silent_at.map(view::revision),
    })
}

fn declared(pool: &DeclaredPool) -> v1::PoolSpec {
    let spec = view::pool_spec(&pool.spec);
    let mut selection = spec.selection.clone().unwrap_or_default();
    selection.namespace_selector = (!pool.keeps_namespace_selector)
        .then(|| selection.namespace_selector.take().unwrap_or_default());
    v1::PoolSpec {
        disabled: (!pool.keeps_disabled).then_some(pool.spec.disabled),
        placement: (!pool.keeps_placement).then(|| spec.placement.unwrap_or_default()),
        selection: (!pool.keeps_selection).then_some(selection),
        moved_from: text(&pool.moved_from.map(|net| net.to_string())),
        ..spec
    }
}

fn declaration(all: &Declaration) -> v1::ApplyPoolsRequest {
    message!(v1::ApplyPoolsRequest {
        pools: each(&all.pools, declared),
        reservations: each(&all.reservations, view::reservation_spec),
        prune: all.prune,
        if_diff: text(&all.if_diff.map(|id| format!("{id:x}")))
    })
}

fn label(node: &NodeKey, change: Option<&LabelChange>) -> v1::LabelNodeRequest {
    let LabelChange { set, remove, replaces, is_copy } = change.cloned().unwrap_or_default();
    message!(v1::LabelNodeRequest {
        node: view::node(node),
        set: placement::node_labels(node, &set).labels,
        remove: remove,
        replace: replaces,
        copy: is_copy,
        forget: change.is_none()
    })
}

fn handover(
    spec: &HandoverSpec,
    revision: Option<Revision>,
    end: bool,
    checked_by: Option<&CheckedBy>,
) -> Message {
    let handover = message!(v1::Handover {
        space: &spec.space,
        cidr: spec.cidr.to_string(),
        part: texts(&spec.part),
        importing: spec.importing,
        progress: &spec.progress,
        returned: spec.returned,
        revision: revision.map(view::revision)
    });
    let checked_by = checked_by.map(|by| {
        message!(v1::CheckedBy {
            cluster: &by.cluster,
            since: view::revision(by.since),
            skipped: Vec::from_iter(by.skipped.clone())
        })
    });
    Message::SetHandover(message!(v1::SetHandoverRequest {
        handover: handover,
        end: end,
        checked_by: checked_by
    }))
}

fn addresses_and_spaces(all: &[ReportedAddress]) -> (Vec<String>, Vec<String>) {
    all.iter().map(|one| (one.address.to_string(), one.space.clone())).unzip()
}

fn foreign(one: &Foreign) -> v1::ForeignAttachment {
    let (addresses, spaces) = addresses_and_spaces(&one.addresses);
    message!(v1::ForeignAttachment {
        attachment: view::attachment(&one.attachment),
        pod: view::pod(&one.pod),
        netns: view::netns(&one.netns),
        addresses: addresses,
        spaces: spaces,
        routers: texts(&one.routers)
    })
}

fn confirm(all: &Confirm) -> v1::ConfirmImportsRequest {
    let confirmations = each(&all.confirmations, |one| {
        let replaces = each(&one.replaces, |(key, revision)| {
            message!(v1::Allocation {
                attachment: view::attachment(key),
                revision: view::revision(*revision)
            })
        });
        message!(v1::Confirmation { replaces: replaces, attachment: foreign(&one.foreign) })
    });
    message!(v1::ConfirmImportsRequest {
        node: view::node(&all.node),
        stamp: view::stamp(all.stamp),
        boot_id: &all.boot_id,
        machine_id: &all.machine_id,
        confirmations: confirmations
    })
}

fn report(part: &NodeReport) -> v1::ReportRequest {
    message!(v1::ReportRequest {
        node: view::node(&part.node),
        machine_id: &part.machine_id,
        claims: each(&part.records, record),
        more: !part.last,
        waits: part.waits,
        unclear: part.unclear,
        incarnation: &part.begun,
        foreign: each(&part.foreign, record),
        began: part.began.map(view::revision),
        opened: part.opened.map(view::revision),
        retirements: (!part.retirements.machines.is_empty())
            .then(|| view::retirements(part.retirements.clone()))
    })
}

fn record(one: &ReportedAttachment) -> v1::Claim {
    let (addresses, spaces) = addresses_and_spaces(&one.addresses);
    let kept = each(&one.kept, |(kept, why)| v1::KeptAddress {
        cidr: kept.address.to_string(),
        space: kept.space.clone(),
        spare: *why == Kept::Spare,
        unowned: one.unowned.contains(kept),
    });
    message!(v1::Claim {
        attachment: view::attachment(&one.attachment),
        stamp: view::stamp(one.stamp),
        boot_id: &one.boot_id,
        pod: view::pod(&one.pod),
        netns: view::netns(&one.netns),
        gone: one.gone,
        running: one.running,
        imported: one.imported,
        addresses: addresses,
        spaces: spaces,
        kept: kept,
        routers: texts(&one.routers),
        pools: one.pools.clone(),
        gateways: each(&one.gateways, text)
    })
}

fn access(change: &AccessCommand) -> Message {
    let certificate = |CertificateId { serial, key }| storage::CertificateId { serial, key };
    match change.clone() {
        AccessCommand::Enrol(enrol) => {
            let proof = match enrol.proof {
                Proof::ServiceAccount(uid) => storage::enrol::Proof::ServiceAccount(uid),
                Proof::Invitation(hash) => storage::enrol::Proof::Invitation(hash),
                Proof::Certificate(old) => storage::enrol::Proof::Renews(certificate(old)),
            };
            Message::Enrol(message!(storage::Enrol {
                node: view::node(&enrol.node),
                machine_id: enrol.machine_id,
                machine_hash: enrol.machine_hash,
                certificate: certificate(enrol.certificate),
                lifetime_ms: enrol.lifetime_ms,
                proof: proof
            }))
        }
        AccessCommand::Invite { node, token_hash } => {
            Message::Invite(storage::Invite { node: Some(view::node(&node)), token_hash })
        }
        AccessCommand::Revoke { subject, note, serial } => Message::Revoke(storage::Revoke {
            request: Some(v1::RevokeRequest { subject, note, ..Default::default() }),
            serial,
        }),
        AccessCommand::Unrevoke(subject) => Message::Revoke(storage::Revoke {
            request: Some(v1::RevokeRequest { subject, undo: true, ..Default::default() }),
            serial: 0,
        }),
        AccessCommand::Register { name, tokens, may_rename } => {
            let TokenIssuer { uid, issuer, account, keys } = tokens;
            let cluster = Some(v1::KubernetesCluster { name, uid, issuer, account, keys });
            Message::RegisterCluster(storage::RegisterCluster { cluster, may_rename })
        }
        AccessCommand::Forget(name) => Message::ForgetCluster(name),
    }
}
