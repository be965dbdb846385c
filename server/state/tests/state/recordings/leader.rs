//! What the leaders of cluster versions 1 to 4 let into the log. A recording has only the outcomes of those commands.

use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;

/// Removes the fields of a node's request that this cluster version does not have.
pub(super) fn drop_newer_fields(command: &mut storage::command::Command, version: u32) {
    if version < 4 {
        drop_fields_of_fourth(command);
    }
    if version < 3 {
        drop_fields_of_third(command);
    }
    if version < 2 {
        drop_fields_of_second(command);
    }
}

fn drop_fields_of_fourth(command: &mut storage::command::Command) {
    use storage::command::Command;
    match command {
        Command::Allocate(request) => request.bridge_is_gateway = false,
        Command::Abort(request) => request.answers.clear(),
        Command::Report(request) => {
            (request.began, request.has_running_pods) = (None, None);
            for record in request.claims.iter_mut().chain(&mut request.foreign) {
                (record.running, record.pools) = Default::default();
            }
        }
        _ => {}
    }
}

fn drop_fields_of_third(command: &mut storage::command::Command) {
    use storage::command::Command;
    match command {
        Command::Allocate(request) => request.routers.clear(),
        Command::Report(request) => {
            (request.foreign, request.opened) = (Vec::new(), None);
            for record in &mut request.claims {
                // The state is from before an upgrade, and would give the addresses of guests away.
                request.unclear |= !record.gone && !record.kept.is_empty();
                (record.kept, record.routers, record.gateways) = Default::default();
            }
        }
        Command::SetHandover(request) => request.checked_by = None,
        Command::Import(request) => {
            request.attachments.iter_mut().for_each(|one| one.routers.clear())
        }
        Command::ConfirmImports(request) => {
            let all = request.confirmations.iter_mut().filter_map(|one| one.attachment.as_mut());
            all.for_each(|one| one.routers.clear());
        }
        _ => {}
    }
}

fn drop_fields_of_second(command: &mut storage::command::Command) {
    use storage::command::Command;
    match command {
        Command::Allocate(request) => {
            request.replaces = None;
            request.live_migration = false;
            request.pod.iter_mut().for_each(|pod| pod.identity = None);
        }
        Command::Report(request) => {
            request.claims.iter_mut().for_each(|record| record.imported = false);
            let pods = request.claims.iter_mut().filter_map(|record| record.pod.as_mut());
            pods.for_each(|pod| pod.identity = None);
        }
        _ => {}
    }
}

/// The lowest cluster version that supports a command, once [`drop_newer_fields`] has been applied.
pub(super) fn version_of(command: &storage::Command) -> u32 {
    use storage::command::Command;
    match &command.command {
        // A replica that does not support the new version has to stop at this entry.
        Some(Command::RaiseVersion(version)) => *version,
        Some(Command::Birth(birth)) => birth.version.max(1),
        Some(
            Command::CloseRecovery(_) | Command::SkipSilentNode(_) | Command::ReleaseSubnets(_),
        ) => 4,
        Some(
            Command::PoolsChecked(_)
            | Command::SkipNodeByForce(_)
            | Command::SettingsKept(_)
            | Command::ReleaseNode(_)
            | Command::EndWait(_)
            | Command::SetWorkloads(_)
            | Command::SetNamespaces(_),
        ) => 5,
        Some(
            Command::AgentChecked(_)
            | Command::Enrol(_)
            | Command::Invite(_)
            | Command::Revoke(_)
            | Command::RegisterCluster(_)
            | Command::ForgetCluster(_)
            | Command::LabelNode(_),
        ) => 3,
        Some(Command::RetireNode(retire)) if retire.silent_at.is_some() => 3,
        Some(Command::ApplyPools(request)) => {
            request.pools.iter().map(version_of_pool).fold(2, u32::max)
        }
        Some(
            Command::CreatePool(spec)
            | Command::UpdatePool(storage::UpdatePool { spec: Some(spec), .. }),
        ) => version_of_pool(spec),
        Some(Command::SetHandover(request)) if request.handover.iter().any(|one| one.returned) => 3,
        Some(
            Command::ReleaseAddress(_)
            | Command::Note(_)
            | Command::SetHandover(_)
            | Command::Import(_)
            | Command::ConfirmImports(_),
        ) => 2,
        Some(
            Command::Allocate(_)
            | Command::Release(_)
            | Command::Abort(_)
            | Command::Collect(_)
            | Command::UpdatePool(_)
            | Command::DeletePool(_)
            | Command::CreateReservation(_)
            | Command::DeleteReservation(_)
            | Command::RetireNode(_)
            | Command::AcceptNode(_)
            | Command::Report(_)
            | Command::BeginRecovery(_)
            | Command::ExcuseNode(_)
            | Command::FinishRecovery(_),
        )
        | None => 1,
    }
}

fn version_of_pool(spec: &v1::PoolSpec) -> u32 {
    if spec.selection.iter().any(|it| *it != v1::Selection::default())
        || !spec.moved_from.is_empty()
    {
        4
    } else if spec.placement.iter().any(|it| *it != v1::Placement::default()) {
        3
    } else if spec.disabled() {
        2
    } else {
        1
    }
}
