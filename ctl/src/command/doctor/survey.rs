//! Reads what `doctor` judges. A part that cannot be read does not stop the others.

use std::collections::BTreeMap;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_client::{Endpoint, Reason};
use quorate_proto::v1::{self, Consistency};
use tonic::Code;

use super::duplicates;
use super::pools::{name, share_taken};
use crate::command::address::finder::Finder;
use crate::command::replicas::{Answer, ask_responsive};
use crate::command::{handovers, leaks, pages, spaces};
use crate::error::{Error, Result};
use crate::session::Session;
use crate::time;
use crate::view::ClusterStatus;
use crate::view::duplicate::Duplicates;

/// How far back refused ADDs count.
pub(super) const RECENT_MS: u64 = 10 * 60_000;
/// Most refused ADDs that are read.
pub(super) const MAX_REFUSALS: usize = 1_000;
/// Number of the fullest pools whose trend is read: each takes a call.
const MAX_TRENDS: usize = 200;
/// A forecast looks back six days, and at the last count before them.
const TREND_MS: u64 = 14 * 86_400_000;

/// The cluster at one time. A part is `None` if it was not read.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    /// The time before and after the replicas were asked.
    pub(crate) asked_ms: u64,
    pub(crate) now_ms: u64,
    pub(crate) own_certificate_expires_s: u64,
    /// For further reads: stale if there is no leader.
    pub(crate) consistency: i32,
    pub(crate) replicas: Vec<(Endpoint, Answer)>,
    pub(crate) members: Option<v1::ListMembersResponse>,
    pub(crate) agents: Option<Vec<v1::AgentInfo>>,
    pub(crate) duplicates: Option<Duplicates>,
    pub(crate) pools: Option<Vec<v1::PoolStatus>>,
    pub(crate) handovers: Vec<v1::Handover>,
    /// The hourly counts of the fullest pools.
    pub(crate) trends: BTreeMap<String, v1::GetPoolTrendResponse>,
    pub(crate) refusals: Option<Vec<v1::Event>>,
    /// The errors of the reads that failed.
    pub(crate) failures: Vec<String>,
}

impl Survey {
    pub(crate) async fn read(session: &Session) -> Survey {
        let mut survey = Survey {
            asked_ms: time::now_ms(),
            replicas: ask_responsive(session).await,
            now_ms: time::now_ms(),
            own_certificate_expires_s: session.certificate_expires_s,
            consistency: Consistency::Stale.into(),
            ..Survey::default()
        };
        if survey.cluster().cluster_id.is_none() {
            return survey;
        }
        if survey.cluster().verdict().is_ok() {
            let members = session
                .client
                .list_members(v1::ListMembersRequest::default(), session.budget())
                .await;
            survey.members = survey.keep(members.map_err(Error::call("members were not listed")));
        }
        if survey.members.is_some() {
            survey.consistency = session.consistency;
            survey.agents = survey.keep(leaks::agents(session, None).await);
        }
        if survey.agents.is_some() {
            // Replicas that support this version look for duplicates. The empty answer of others must not pass for health.
            let all_look = survey.statuses().all(|one| one.supports >= handovers::WATCHING_VERSION);
            // An agent of an earlier release counts the containers that lack their addresses, and does not name them.
            let mut statuses = survey.agents.iter().flatten().filter_map(|one| one.status.as_ref());
            let all_look = all_look
                && !statuses
                    .any(|one| one.ledger_differences > 0 && one.checked_incarnation.is_empty());
            let found = survey.keep(duplicates::read(session).await);
            survey.duplicates = found.filter(|found| all_look || found.count > 0);
        }
        let session = &survey.session(session);
        survey.pools = survey.keep(spaces::pools(session, "", session.budget()).await);
        survey.handovers = survey.keep(handovers::list(session).await).unwrap_or_default();
        let trends = survey.trends(session).await;
        survey.trends = survey.keep(trends).unwrap_or_default();
        let filter =
            v1::EventFilter { kinds: vec![v1::EventKind::Refused.into()], ..Default::default() };
        let log =
            newest_events(session, filter, survey.now_ms.saturating_sub(RECENT_MS), MAX_REFUSALS)
                .await;
        survey.refusals =
            survey.keep(log).filter(|log| log.cluster_version >= 2).map(|log| log.events);
        survey
    }

    /// A session whose reads are stale if there is no leader.
    pub(crate) fn session(&self, session: &Session) -> Session {
        let mut session = session.clone();
        session.consistency = self.consistency;
        session
    }

    /// Records the error of a read, unless the replicas are only too old for it.
    pub(crate) fn keep<T>(&mut self, read: Result<T>) -> Option<T> {
        match &read {
            Err(Error::Call { source, .. })
                if source.code == Code::Unimplemented
                    || source.reason == Some(Reason::VersionUnsupported) => {}
            Err(error) => self.failures.push(error.to_string()),
            Ok(_) => {}
        }
        read.ok()
    }

    pub(crate) fn cluster(&self) -> ClusterStatus {
        ClusterStatus::new(self.replicas.clone())
    }

    /// The statuses of the replicas that answer.
    pub(crate) fn statuses(&self) -> impl Iterator<Item = &v1::GetStatusResponse> {
        self.replicas.iter().filter_map(|(_, answer)| answer.as_ref().ok())
    }

    async fn trends(
        &self,
        session: &Session,
    ) -> Result<BTreeMap<String, v1::GetPoolTrendResponse>> {
        let mut pools: Vec<_> =
            self.pools.iter().flatten().filter(|pool| share_taken(pool) > 0.0).collect();
        pools.sort_by(|one, other| share_taken(other).total_cmp(&share_taken(one)));
        let trends = pools.into_iter().take(MAX_TRENDS).map(async |pool| {
            let spec = pool.spec.clone().unwrap_or_default();
            let request = v1::GetPoolTrendRequest {
                space: spec.space,
                name: spec.name,
                since_wall_ms: self.now_ms.saturating_sub(TREND_MS),
                consistency: session.consistency,
            };
            match session.client.get_pool_trend(request, session.budget()).await {
                Ok(trend) => Ok(Some((name(pool), trend))),
                // It was deleted meanwhile.
                Err(error) if error.reason == Some(Reason::PoolNotFound) => Ok(None),
                Err(error) => Err(Error::call("the trend of a pool was not read")(error)),
            }
        });
        let trends: Vec<_> = stream::iter(trends).buffered(8).try_collect().await?;
        Ok(trends.into_iter().flatten().collect())
    }
}

/// The newest `most` events since a time, as one page.
pub(crate) async fn newest_events(
    session: &Session,
    filter: v1::EventFilter,
    since_wall_ms: u64,
    most: usize,
) -> Result<v1::ListEventsResponse> {
    let mut request = v1::ListEventsRequest {
        filter: Some(filter),
        since_wall_ms,
        consistency: session.consistency,
        page_size: most.try_into().unwrap_or(u32::MAX).min(pages::PAGE_SIZE),
        ..Default::default()
    };
    let mut events = Vec::new();
    loop {
        let page = session.client.list_events(request.clone(), session.budget()).await;
        let mut page = page.map_err(Error::call("the log of changes was not read"))?;
        events.append(&mut page.events);
        if events.len() >= most
            || !pages::turn(&mut request.page_token, page.next_page_token.clone())?
        {
            events.truncate(most);
            return Ok(v1::ListEventsResponse { events, ..page });
        }
    }
}

/// The first `most` addresses that a request finds in all spaces.
pub(crate) async fn addresses(
    session: &Session,
    request: v1::ListAddressesRequest,
    most: usize,
) -> Result<Vec<v1::AddressInfo>> {
    let (mut finder, mut found) = (Finder::new(session, request, most).await?, Vec::new());
    while let Some(lines) = finder.next().await? {
        found.extend(lines);
    }
    Ok(found)
}
