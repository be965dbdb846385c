//! Reads what `doctor` judges. A part that cannot be read does not stop the others.

use std::collections::{BTreeMap, HashSet};

use futures::future::join;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_client::{Endpoint, Reason};
use quorate_ctl_recovery::Reports;
use quorate_proto::v1::{self, Consistency};
use quorate_tls::UNCONFIRMED;

use crate::error::{Error, Result};
use crate::query::placement::{label_conditions, subnets, subnets_of_nodes};
use crate::query::replicas::{Answer, ask_responsive};
use crate::query::{self, spaces};
use crate::session::Session;
use crate::time;
use crate::view::cluster::ClusterStatus;
use crate::view::duplicate::Duplicates;
use crate::view::findings::OUTDATED_MS;
use crate::view::parts::range_name;
use crate::view::placement::absence;

/// How far back refused ADDs count.
pub(super) const RECENT_MS: u64 = 10 * 60_000;
/// Most refused ADDs that are read.
pub const MAX_REFUSALS: usize = 1_000;
/// Number of the fullest pools whose trend is read: each takes a call.
const MAX_TRENDS: usize = 200;
/// A forecast looks back six days, and at the last count before them.
const TREND_MS: u64 = 14 * 86_400_000;

/// The cluster at one time. A part is `None` if it was not read.
#[derive(Debug, Default)]
pub struct Survey {
    /// The time before the replicas were asked.
    pub(crate) asked_ms: u64,
    /// The time after that.
    pub now_ms: u64,
    pub(crate) own_certificate_expires_s: u64,
    /// For further reads: stale if there is no leader.
    pub consistency: i32,
    /// The answer of each endpoint.
    pub replicas: Vec<(Endpoint, Answer)>,
    /// The members, if they could be read.
    pub members: Option<v1::ListMembersResponse>,
    /// How far a recovery is. Read only during one.
    pub reports: Option<Reports>,
    /// With their findings.
    pub agents: Option<Vec<v1::AgentInfo>>,
    /// Addresses that several pods use.
    pub duplicates: Option<Duplicates>,
    /// The reservations for conflicts that an early release has made. Read only outside a recovery.
    pub old_conflicts: Vec<v1::Reservation>,
    /// The reservations that probes have made.
    pub(crate) answered: Vec<v1::Reservation>,
    /// Which certificates wait for `certs confirm`, in words. Read only outside a recovery.
    pub(crate) unconfirmed: Option<String>,
    /// Of all spaces.
    pub pools: Option<Vec<v1::PoolStatus>>,
    /// Empty until [`Survey::read_subnets`] is called.
    pub(crate) declared_subnets: Vec<v1::PoolStatus>,
    /// Those of the nodes that may be gone. Also empty until then.
    pub(crate) subnets_of_absent: Vec<v1::PoolStatus>,
    /// The nodes whose labels have been set. Read only if a pool depends on labels.
    pub labelled: Option<Vec<v1::NodeLabels>>,
    /// Those that are open.
    pub handovers: Vec<v1::Handover>,
    /// The hourly counts of the fullest pools.
    pub trends: BTreeMap<String, v1::GetPoolTrendResponse>,
    /// The ADDs that were refused lately.
    pub refusals: Option<Vec<v1::Event>>,
    /// The errors of the reads that failed.
    pub failures: Vec<String>,
}

impl Survey {
    /// Reads all that it can, and notes what it cannot.
    pub async fn read(session: &Session) -> Survey {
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
            survey.agents = survey.keep(query::agents(session, None).await);
        }
        if survey.members.is_some() && survey.statuses().any(|it| it.recovering) {
            survey.reports =
                survey.keep(query::node_infos(session).await).map(|it| Reports::of(&it, &[]));
        }
        if survey.agents.is_some() {
            // An empty answer must not pass for health while ledgers are unchecked.
            let all_look = super::nodes::unchecked(&survey).is_empty();
            let found = survey.keep(query::duplicates(session).await);
            survey.duplicates = found.filter(|found| all_look || found.count > 0);
            survey.read_reservations(session).await;
            survey.read_revocations(session).await;
        }
        let session = &survey.session(session);
        survey.pools = survey.keep(spaces::pools(session, "", session.budget()).await);
        survey.read_labels(session).await;
        survey.handovers = survey.keep(query::handovers(session).await).unwrap_or_default();
        let trends = survey.trends(session).await;
        survey.trends = survey.keep(trends).unwrap_or_default();
        let filter =
            v1::EventFilter { kinds: vec![v1::EventKind::Refused.into()], ..Default::default() };
        let log = query::newest_events(
            session,
            filter,
            survey.now_ms.saturating_sub(RECENT_MS),
            MAX_REFUSALS,
        )
        .await;
        survey.refusals = survey.keep(log).map(|log| log.events);
        survey
    }

    async fn read_reservations(&mut self, session: &Session) {
        let all = query::reservations(session, "", true).await;
        let all = self.keep(all).unwrap_or_default().into_iter();
        (self.answered, self.old_conflicts) = all.partition(|it| it.responder.is_some());
        let is_recovering = self.statuses().any(|it| it.recovering);
        self.old_conflicts.retain(|it| !is_recovering && quorate_proto::is_conflict_note(&it.note));
    }

    async fn read_revocations(&mut self, session: &Session) {
        if !self.statuses().any(|it| it.recovering) {
            let all = self.keep(query::revocations(session).await).unwrap_or_default().revocations;
            self.unconfirmed =
                all.into_iter().find(|it| it.subject == UNCONFIRMED).map(|it| it.note);
        }
    }

    /// A session whose reads are stale if there is no leader.
    pub fn session(&self, session: &Session) -> Session {
        let mut session = session.clone();
        session.consistency = self.consistency;
        session
    }

    /// Records the error of a read.
    pub fn keep<T>(&mut self, read: Result<T>) -> Option<T> {
        if let Err(error) = &read {
            self.failures.push(error.to_string());
        }
        read.ok()
    }

    /// The replicas as `cluster status` shows them.
    pub fn cluster(&self) -> ClusterStatus {
        ClusterStatus::new(self.replicas.clone())
    }

    /// The statuses of the replicas that answer.
    pub fn statuses(&self) -> impl Iterator<Item = &v1::GetStatusResponse> {
        self.replicas.iter().filter_map(|(_, answer)| answer.as_ref().ok())
    }

    /// The status of the leader, if it answers.
    pub fn leader(&self) -> Option<&v1::GetStatusResponse> {
        self.statuses().filter(|status| status.role == "leader").max_by_key(|status| status.term)
    }

    /// Number of the replicas that [take part](takes_part).
    pub fn taking_part(&self) -> usize {
        self.statuses().filter(|status| takes_part(status)).count()
    }

    /// Whether the controller takes care of a loss of data, if there is one.
    pub(super) fn heals(&self) -> bool {
        self.cluster().heals()
    }

    /// The nodes whose agents have reported in the last minutes.
    pub fn reporting_nodes(&self) -> HashSet<&v1::Node> {
        let agents = self.agents.iter().flatten();
        let reporting = agents.filter(|agent| agent.status.is_some() && agent.age_ms < OUTDATED_MS);
        reporting.filter_map(|agent| agent.node.as_ref()).collect()
    }

    async fn read_labels(&mut self, session: &Session) {
        let mut specs = self.pools.iter().flatten().flat_map(|pool| &pool.spec);
        if specs.any(|spec| label_conditions(spec).next().is_some()) {
            self.labelled = self.keep(query::placement::labels(session, None).await);
        }
    }

    /// Reads the subnets that the checks need. Even those can be thousands, which is too many for a page that is reloaded all
    /// the time.
    pub async fn read_subnets(&mut self, session: &Session) {
        let mut counts = self.pools.iter().flatten().filter_map(|pool| pool.subnets);
        if counts.all(|it| it.assigned == 0) {
            return;
        }
        let session = &self.session(session);
        let agents = self.agents.iter().flatten();
        let absent = agents.filter(|agent| absence(agent).is_some()).flat_map(|agent| &agent.node);
        let (declared, of_absent) = join(
            subnets(session, v1::ListPoolsRequest { declared: true, ..Default::default() }),
            subnets_of_nodes(session, &Vec::from_iter(absent)),
        )
        .await;
        let both = declared.and_then(|declared| Ok((declared, of_absent?)));
        (self.declared_subnets, self.subnets_of_absent) = self.keep(both).unwrap_or_default();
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

/// Whether a replica is a working member of the cluster. One that answers may have lost its disk.
pub fn takes_part(status: &v1::GetStatusResponse) -> bool {
    ["leader", "follower", "learner"].contains(&status.role.as_str())
}

/// `SPACE:NAME` of a pool.
pub fn name(pool: &v1::PoolStatus) -> String {
    pool.spec.as_ref().map(|spec| format!("{}:{}", spec.space, spec.name)).unwrap_or_default()
}

/// The share of a pool or of its fullest range that is used or reserved; 0 if it is disabled. Addresses in cool-down
/// count as free, because a full pool assigns them.
pub fn share_taken(pool: &v1::PoolStatus) -> f64 {
    shares(pool).map(|(_, share)| share).fold(0.0, f64::max)
}

/// The name and the share of a pool and of each of its ranges; nothing if it is disabled.
pub(super) fn shares(pool: &v1::PoolStatus) -> impl Iterator<Item = (String, f64)> {
    let number = |text: &str| text.parse::<f64>().unwrap_or(0.0);
    let share = move |usage: &Option<v1::PoolUsage>| {
        let (taken, capacity) = match usage {
            Some(usage) => {
                (usage.allocated as f64 + number(&usage.reserved), number(&usage.capacity))
            }
            None => (pool.allocated as f64, pool.capacity as f64),
        };
        if taken < capacity { taken / capacity } else { 1.0 }
    };
    let ranges = pool.ranges.iter().map(move |v1::RangeStatus { network, first, last, usage }| {
        (format!("{}, {}", name(pool), range_name(network, first, last)), share(usage))
    });
    let all = std::iter::once((name(pool), share(&pool.usage))).chain(ranges);
    all.filter(|_| !pool.spec.as_ref().is_some_and(v1::PoolSpec::disabled))
}
