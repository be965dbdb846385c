//! Reads the log of changes: filters, and errors for the times that it lacks.

use std::sync::Arc;

use quorate_proto::limits::MAX_LIST;
use quorate_proto::reason::Reason;
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;
use tonic::{Code, Status};

use crate::api::edge::Edge;
use crate::api::status;
use crate::codec::{Malformed, command, parse};
use crate::runtime::Runtime;
use crate::storage::state::changes::{Filter, Start};
use crate::storage::{LoadError, StateMachine};

/// Runs a short read that blocks. It must not do so on the threads that handle votes.
pub(super) async fn read<RT: Runtime, T: Send + 'static>(
    edge: &Edge<RT>,
    read: impl FnOnce(&StateMachine) -> Result<T, LoadError> + Send + 'static,
) -> Result<T, Status> {
    let permit = Arc::clone(&edge.disk_reads).acquire_owned().await;
    let machine = edge.replica.machine.clone();
    let result = RT::spawn_blocking(move || {
        let _held = permit;
        read(&machine)
    });
    result.await.unwrap_or_else(|error| Err(error.into())).map_err(status::storage_failed)
}

/// Parses the filter of a request.
pub(super) fn filter(message: Option<&v1::EventFilter>) -> Result<Filter, Malformed> {
    let mut filter = Filter::default();
    let Some(message) = message else { return Ok(filter) };
    if let Some(address) = parse::optional_address("filter.address", &message.address)? {
        (filter.address, filter.space) =
            (Some(address.to_string()), Some(DEFAULT_SPACE.to_owned()));
    }
    if !message.space.is_empty() {
        filter.space = Some(parse::space("filter.space", &message.space)?);
    }
    if !message.pod.is_empty() {
        let malformed = || Malformed::new("filter.pod", &message.pod, "must be NAMESPACE/NAME");
        let (namespace, name) = message.pod.split_once('/').ok_or_else(malformed)?;
        filter.pod = Some((
            parse::optional_name("filter.pod", namespace)?,
            parse::name("filter.pod", name)?,
        ));
    }
    if let Some(node) = &message.node {
        filter.node = Some(crate::codec::view::node(&parse::node_filter("filter.node", node)?));
    }
    if !message.pool.is_empty() {
        filter.pool = Some(command::pool_key(&message.space, &message.pool)?.name);
    }
    parse::bounded("filter.kinds", &message.kinds, MAX_LIST)?;
    for &kind in &message.kinds {
        let unknown =
            |_| Malformed::new("filter.kinds", &kind.to_string(), "is not a kind of event");
        filter.kinds.push(kind.try_into().map_err(unknown)?);
    }
    Ok(filter)
}

/// The error for a request about a time or revision before the log.
pub(super) fn trimmed(machine: &StateMachine, start: Start) -> Status {
    let revision = start.oldest.or(start.dropped).unwrap_or_default();
    // A backup of the settings has no log, so the time after it is lost too.
    let next_ms = start.dropped_wall_ms + 1;
    let why = if machine.lost_times(next_ms, next_ms).is_empty() {
        "were dropped. To keep more from now on, raise --history-limit and --history-days of the replicas"
    } else {
        "were lost with the disks, before the cluster recovered"
    };
    let message =
        format!("the log of changes begins at revision {revision}, and older changes {why}");
    let facts = vec![("revision", revision.to_string()), ("wall_ms", start.wall_ms.to_string())];
    status::with_metadata(Code::OutOfRange, Reason::LogTrimmed, &message, facts)
}

/// Fails for a time whose changes the cluster has lost.
pub(in crate::api) fn refuse_lost_time<RT: Runtime>(
    edge: &Edge<RT>,
    wall_ms: u64,
) -> Result<(), Status> {
    if !edge.replica.machine.lost_times(wall_ms, wall_ms).is_empty() {
        let message = "the changes of that time are unknown: the cluster has lost them, and was recovered or restored \
                       from an older backup";
        return Err(status::refused(Code::OutOfRange, Reason::LogTrimmed, &message));
    }
    Ok(())
}
