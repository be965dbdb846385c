//! The `Admin` calls that read the log of changes.

use std::sync::Arc;

use quorate_proto::limits::MAX_LIST;
use quorate_proto::reason::Reason;
use quorate_proto::space::DEFAULT_SPACE;
use quorate_proto::v1;
use quorate_state::types::Revision;
use tonic::{Code, Status};

use super::queries::no_pool;
use super::route::{Edge, version_too_low};
use super::{pages, status};
use crate::codec::{Malformed, batch, command, parse, view};
use crate::runtime::Runtime;
use crate::storage::state::changes::{Filter, Start};
use crate::storage::{Line, LoadError, StateMachine};

impl<RT: Runtime> Edge<RT> {
    pub(super) async fn view_events(
        &self,
        request: &v1::ListEventsRequest,
    ) -> Result<v1::ListEventsResponse, Status> {
        let filter = Filter {
            since_ms: request.since_wall_ms,
            until_ms: (request.until_wall_ms != 0).then_some(request.until_wall_ms),
            ..filter(request.filter.as_ref()).map_err(|e| status::malformed(&e))?
        };
        let end = match request.page_token.as_str() {
            "" => None,
            token => Some(parse_token(token).ok_or_else(|| pages::bad_token(token))?),
        };
        let size = pages::size(request.page_size);
        let lost =
            self.replica.machine.lost_times(filter.since_ms, filter.until_ms.unwrap_or(u64::MAX));
        let found = self.read_disk(move |machine| {
            let search = machine.changes();
            let page = search.before(&filter, end, size)?;
            Ok((machine.add_older_calls(page, &filter, (end, size))?, search.cluster))
        });
        let (page, cluster) = found.await?;
        let token = page.next.map(|line| format!("{}.{}", line.revision, line.ordinal));
        Ok(v1::ListEventsResponse {
            header: Some(self.header_of(&cluster, cluster.revision)),
            events: page.events,
            next_page_token: token.unwrap_or_default(),
            start: Some(v1::LogStart {
                revision: page.start.oldest.map(view::revision),
                wall_ms: page.start.wall_ms,
                trimmed: page.start.dropped.is_some(),
            }),
            cluster_version: cluster.version,
            lost,
        })
    }

    pub(super) async fn view_trend(
        &self,
        request: &v1::GetPoolTrendRequest,
    ) -> Result<v1::GetPoolTrendResponse, Status> {
        let pool =
            command::pool_key(&request.space, &request.name).map_err(|e| status::malformed(&e))?;
        let (header, version) =
            self.read(|state| state.pool(&pool).map(|_| state.cluster().version));
        let version = version.ok_or_else(|| no_pool(pool.clone()))?;
        if version < batch::SECOND {
            return Err(version_too_low(batch::SECOND, version));
        }
        let (since_ms, now_ms) = (request.since_wall_ms, RT::wall_ms());
        let hours = self.read_disk(move |machine| machine.pool_hours(&pool, since_ms, now_ms));
        let (hours, ranges) = hours.await?;
        let lost = self.replica.machine.lost_times(since_ms, u64::MAX);
        Ok(v1::GetPoolTrendResponse { header, hours, ranges, lost })
    }

    pub(super) fn refuse_lost_time(&self, wall_ms: u64) -> Result<(), Status> {
        if !self.replica.machine.lost_times(wall_ms, wall_ms).is_empty() {
            let message = "the changes of that time are unknown: the cluster has lost them, and was recovered or restored \
                           from an older backup";
            return Err(status::refused(Code::OutOfRange, Reason::LogTrimmed, &message));
        }
        Ok(())
    }

    /// Runs a short read that blocks. It must not do so on the threads that handle votes.
    pub(super) async fn read_disk<T: Send + 'static>(
        &self,
        read: impl FnOnce(&StateMachine) -> Result<T, LoadError> + Send + 'static,
    ) -> Result<T, Status> {
        let permit = Arc::clone(&self.disk_reads).acquire_owned().await;
        let machine = self.replica.machine.clone();
        let result = RT::spawn_blocking(move || {
            let _held = permit;
            read(&machine)
        });
        let result = result.await.unwrap_or_else(|error| Err(error.into()));
        result.map_err(|error| status::refused(Code::Internal, Reason::StorageFailed, &error))
    }
}

fn parse_token(token: &str) -> Option<Line> {
    let (index, rest) = token.split_once('.')?;
    let (position, ordinal) = rest.split_once('.')?;
    let revision = Revision { index: index.parse().ok()?, position: position.parse().ok()? };
    Some(Line { revision, ordinal: ordinal.parse().ok()? })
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
        let cluster = parse::optional_name("filter.node.cluster", &node.cluster)?;
        filter.node =
            Some(v1::Node { cluster, name: parse::name("filter.node.name", &node.name)? });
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
pub(super) fn trimmed(start: Start) -> Status {
    let revision = start.oldest.or(start.dropped).unwrap_or_default();
    let message = format!(
        "the log of changes begins at revision {revision}, and older changes were dropped. To keep more from now on, \
         raise --history-limit and --history-days of the replicas"
    );
    let facts = vec![("revision", revision.to_string()), ("wall_ms", start.wall_ms.to_string())];
    status::with_metadata(Code::OutOfRange, Reason::LogTrimmed, &message, facts)
}
