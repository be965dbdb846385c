//! The status of the cluster and its replicas.

use quorate_client::{CallError, Endpoint};
use quorate_proto::v1;
use quorate_text::view::{Style, Value, View, grid};
use quorate_text::words::{escape, or_dash};
use serde::Serialize;
use tonic::Code;

use super::member::Member;
use super::parts::some;
use crate::error::{PartError, Result};

/// Why the replicas are not a working cluster.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// Replicas answer, and none of them leads.
    #[error(
        "no leader: {0} of {1} replicas answer. A majority must run and reach each other. If the disks of a majority \
         are lost for good, start these replicas with empty data folders, and run `quoratectl recover`"
    )]
    NoLeader(usize, usize),
    /// The same, and some of them report what they are waiting for.
    #[error("no leader: {0} of {1} replicas answer; see above for what each one is waiting for")]
    Waits(usize, usize),
    /// Replicas of a majority run with empty disks.
    #[error(
        "no leader: the disks of {} of {voters} voters are lost ({}), which is a majority. If the old disks still \
         exist, start these replicas with them. If not, run `quoratectl recover`",
        .lost.len(), .lost.join(", ")
    )]
    DisksLost {
        /// Names of the voters that run without their data.
        lost: Vec<String>,
        /// How many voters the cluster has.
        voters: usize,
    },
    /// All replicas that answer are empty.
    #[error(
        "the cluster is not initialized. If its disks are lost, run `quoratectl recover`. For a new installation, \
         run `quoratectl cluster init`"
    )]
    Unborn,
    /// Data is lost, and the controller takes care of that.
    #[error(
        "the cluster has lost data. The controller is healing it, which usually takes less than a minute"
    )]
    Healing,
    /// No replica answers.
    #[error(
        "none of the {0} replicas answers. Check --endpoints, and that the replicas run. Give a \
         longer --timeout if they are slow"
    )]
    Unreachable(usize),
    /// No replica answers, and some handshakes fail because of a certificate.
    #[error(
        "{0} of {1} replicas cannot be used because of a certificate, theirs or yours. The line of each replica says \
         which one, and what to do"
    )]
    Certificates(usize, usize),
    /// Replicas answer, and refuse to show their status to this certificate.
    #[error(
        "{0} of {1} replicas refuse your certificate. Give the certificate of an admin or a \
         viewer as --tls-cert and --tls-key"
    )]
    Refused(usize, usize),
}

impl PartError for ClusterError {
    fn exit_code(&self) -> u8 {
        if matches!(
            self,
            ClusterError::Unreachable(_)
                | ClusterError::Certificates(..)
                | ClusterError::Refused(..)
        ) {
            3
        } else {
            1
        }
    }
}

/// The status that a replica reports of itself.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ReplicaReport {
    id: u64,
    id_text: String,
    role: String,
    term: u64,
    last_log_index: u64,
    committed_index: u64,
    applied_index: u64,
    checkpoint_index: u64,
    purged_index: u64,
    allocations: u64,
    digest: Option<String>,
    version: Option<String>,
    cluster_clock_ms: u64,
    /// What a joining replica is waiting for; null for a member.
    waits_for: Option<String>,
}

/// A replica, by the endpoint at which it was asked.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Replica {
    name: String,
    address: String,
    /// Null if it did not report.
    report: Option<ReplicaReport>,
    /// Why it did not report.
    error: Option<String>,
    #[serde(skip)]
    code: Code,
}

/// The cluster, as its replicas see it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterStatus {
    /// Null if the cluster is not initialized, or no replica answers.
    pub cluster_id: Option<String>,
    incarnation: Option<String>,
    /// Name of the replica that leads in the highest term. If it is none of those that were asked, the one that they
    /// name.
    leader: Option<String>,
    /// The cluster assigns no new address until every node has reported.
    recovering: bool,
    replicas: Vec<Replica>,
    /// Members, by the newest membership that a replica reported, that are at none of the endpoints.
    not_asked: Vec<Member>,
    #[serde(skip)]
    voters: Voters,
    #[serde(skip)]
    healing: v1::Healing,
}

impl ClusterStatus {
    /// Puts the answers of the replicas together, in the order of the endpoints.
    pub fn new(
        answers: Vec<(Endpoint, Result<v1::GetStatusResponse, CallError>)>,
    ) -> ClusterStatus {
        let (mut cluster_id, mut incarnation) = (None, None);
        let mut leader: Option<(u64, String)> = None;
        let (mut others, mut recovering) = (PeerReports::default(), false);
        let mut replicas = Vec::with_capacity(answers.len());
        let statuses = answers.iter().filter_map(|(_, answer)| answer.as_ref().ok());
        let healing = statuses.map(v1::GetStatusResponse::healing).max().unwrap_or_default();
        for (endpoint, answer) in answers {
            let status = match answer {
                Ok(status) => status,
                Err(error) => {
                    replicas.push(Replica::without_report(endpoint, error));
                    continue;
                }
            };
            let header = status.header.as_ref();
            if let Some(header) = header.filter(|header| !header.cluster_id.is_empty()) {
                cluster_id.get_or_insert_with(|| header.cluster_id.clone());
                incarnation.get_or_insert_with(|| header.incarnation.clone());
                others.add(&status, header);
            }
            recovering |= status.recovering;
            // A leader that was cut off may still believe that it leads: the higher term is right.
            if status.role == "leader"
                && leader.as_ref().is_none_or(|(term, _)| *term < status.term)
            {
                leader = Some((status.term, status.name.clone()));
            }
            replicas.push(Replica::with_report(endpoint, status));
        }
        let leader = leader.map(|(_term, name)| name).or_else(|| others.leader(&replicas));
        let members = others.members.map(|(_at, members)| members).unwrap_or_default();
        let not_asked = not_asked(&members, &replicas);
        let voters = Voters::new(&members, &replicas);
        let incarnation = incarnation.and_then(some);
        ClusterStatus {
            cluster_id,
            incarnation,
            leader,
            recovering,
            replicas,
            not_asked,
            voters,
            healing,
        }
    }

    /// Notes for stderr: why replicas did not report, and what the others are waiting for.
    pub fn notes(&self) -> Vec<String> {
        let error =
            |replica: &Replica| Some(format!("{}: {}", replica.name, replica.error.as_ref()?));
        let waits = |replica: &Replica| {
            let what = replica.report.as_ref()?.waits_for.as_ref()?;
            Some(format!("{} is joining; it is waiting for {what}", replica.name))
        };
        let mut notes: Vec<String> = self.replicas.iter().filter_map(error).collect();
        notes.extend(self.replicas.iter().filter_map(waits));
        if self.recovering {
            let next = match self.heals() {
                true => "The controller then ends the recovery",
                false => "`quoratectl recover` shows the progress, and ends the recovery",
            };
            notes.push(format!(
                "the cluster is recovering: it assigns no new address until every node has reported the ones that \
                 it holds. {next}"
            ));
        }
        if self.leader.is_none() {
            let note = |member: &Member| {
                format!("{}: not asked. Is it missing in --endpoints?", member.name)
            };
            notes.extend(self.not_asked.iter().map(note));
        }
        notes
    }

    /// Whether the controller takes care of a loss of data, if there is one.
    pub(crate) fn heals(&self) -> bool {
        matches!(self.healing, v1::Healing::Ready | v1::Healing::Busy)
    }

    /// Fails if there is no leader, and says what to do.
    pub fn verdict(self) -> Result<()> {
        let (heals, is_busy) = (self.heals(), self.healing == v1::Healing::Busy);
        self.check().map_err(|error| match error {
            ClusterError::Unborn | ClusterError::DisksLost { .. } if heals => {
                ClusterError::Healing.into()
            }
            ClusterError::NoLeader(..) | ClusterError::Waits(..) if is_busy => {
                ClusterError::Healing.into()
            }
            error => error.into(),
        })
    }

    fn check(self) -> Result<(), ClusterError> {
        let (asked, voters) = (self.replicas.len(), self.voters);
        let count = |is: fn(&Replica) -> bool| self.replicas.iter().filter(|one| is(one)).count();
        let answering = count(|replica| replica.report.is_some());
        let refusing = count(|replica| replica.code == Code::PermissionDenied);
        let untrusted = count(|replica| replica.code == Code::Unauthenticated);
        let waiting = count(|replica| {
            replica.report.as_ref().is_some_and(|report| report.waits_for.is_some())
        });
        match self.leader {
            Some(_leader) => Ok(()),
            None if answering == 0 && refusing > 0 => Err(ClusterError::Refused(refusing, asked)),
            None if answering == 0 && untrusted > 0 => {
                Err(ClusterError::Certificates(untrusted, asked))
            }
            None if answering == 0 => Err(ClusterError::Unreachable(asked)),
            None if count(|replica| replica.has_role("unborn")) == answering => {
                Err(ClusterError::Unborn)
            }
            // If the disks are lost one after the other, the first empty replicas still wait to join the last one.
            None if asked > 1 && count(Replica::is_empty) == asked => {
                let lost = self.replicas.iter().map(|replica| replica.name.clone()).collect();
                Err(ClusterError::DisksLost { lost, voters: asked })
            }
            None if !voters.is_majority(voters.all - voters.lost.len()) => {
                Err(ClusterError::DisksLost { lost: voters.lost, voters: voters.all })
            }
            // The others may be gone for good as well: then waiting does not help.
            None if !voters.lost.is_empty() && !voters.is_majority(voters.answering) => {
                Err(ClusterError::NoLeader(answering, asked))
            }
            None if waiting > 0 => Err(ClusterError::Waits(answering, asked)),
            None => Err(ClusterError::NoLeader(answering, asked)),
        }
    }
}

/// What replicas report about each other. It counts only for replicas that were not asked themselves.
#[derive(Default)]
struct PeerReports {
    /// Term, name and address of the leader, from the report with the highest term. Empty in the report of a candidate
    /// that reaches no other replica.
    leader: Option<(u64, String, String)>,
    /// Members, with the term and log index of the report. The highest is the newest.
    members: Option<((u64, u64), Vec<v1::Member>)>,
}

impl PeerReports {
    fn add(&mut self, status: &v1::GetStatusResponse, header: &v1::Header) {
        let term = status.term;
        if !header.leader.is_empty() && self.leader.as_ref().is_none_or(|(old, ..)| *old < term) {
            self.leader = Some((term, header.leader.clone(), header.leader_address.clone()));
        }
        let at = (term, status.applied_index);
        if self.members.as_ref().is_none_or(|(old, _)| *old < at) {
            self.members = Some((at, status.members.clone()));
        }
    }

    /// The leader, unless it was asked: then its own report says whether it leads.
    fn leader(&self, asked: &[Replica]) -> Option<String> {
        let (_term, name, address) = self.leader.as_ref()?;
        let was_asked = asked.iter().any(|replica| replica.is(name, address));
        (!was_asked).then(|| name.clone())
    }
}

fn not_asked(members: &[v1::Member], asked: &[Replica]) -> Vec<Member> {
    let was_asked =
        |member: &&v1::Member| asked.iter().any(|one| one.is(&member.name, &member.address));
    let members = members.iter().filter(|member| !was_asked(member));
    let mut members: Vec<Member> = members.cloned().map(Member::from).collect();
    members.sort();
    members
}

/// Voters, and those of them that are known to have their data or to have lost it.
#[derive(Debug, Default)]
struct Voters {
    all: usize,
    /// Voters that answer.
    answering: usize,
    /// Names of voters in whose place a replica with an empty disk answers.
    lost: Vec<String>,
}

impl Voters {
    fn new(members: &[v1::Member], replicas: &[Replica]) -> Voters {
        let mut voters = Voters::default();
        for member in members.iter().filter(|member| member.voter) {
            let has_id = |replica: &Replica| replica.id() == Some(member.id);
            // An empty replica draws a new id.
            let is_empty = |replica: &Replica| {
                replica.is(&member.name, &member.address)
                    && (replica.has_role("joining") || replica.has_role("unborn"))
            };
            voters.all += 1;
            if replicas.iter().any(has_id) {
                voters.answering += 1;
            } else if replicas.iter().any(is_empty) {
                voters.lost.push(member.name.clone());
            }
        }
        voters
    }

    /// Whether that many voters are a majority, or the voters are unknown.
    fn is_majority(&self, count: usize) -> bool {
        count > self.all / 2 || self.all == 0
    }
}

impl Replica {
    fn is_empty(&self) -> bool {
        let has_no_log = self.report.as_ref().is_some_and(|it| it.last_log_index == 0);
        has_no_log && (self.has_role("unborn") || self.has_role("joining"))
    }

    fn with_report(endpoint: Endpoint, status: v1::GetStatusResponse) -> Replica {
        let report = ReplicaReport {
            id: status.id,
            id_text: status.id.to_string(),
            role: status.role,
            term: status.term,
            last_log_index: status.last_log_index,
            committed_index: status.committed_index,
            applied_index: status.applied_index,
            checkpoint_index: status.checkpoint_index,
            purged_index: status.purged_index,
            allocations: status.allocations,
            digest: some(status.digest),
            version: some(status.version),
            cluster_clock_ms: status.cluster_clock_ms,
            waits_for: some(status.waits_for),
        };
        let name = some(status.name).unwrap_or(endpoint.name);
        let (report, code) = (Some(report), Code::Ok);
        Replica { name, address: endpoint.address, report, error: None, code }
    }

    fn without_report(endpoint: Endpoint, error: CallError) -> Replica {
        let Endpoint { name, address } = endpoint;
        // The message alone: the endpoint is in the same row, and reading changes nothing.
        let message = some(error.message).unwrap_or_else(|| error.code.to_string());
        Replica { name, address, report: None, error: Some(message), code: error.code }
    }

    /// Whether it has that name or that address.
    fn is(&self, name: &str, address: &str) -> bool {
        self.name == name || self.address == address
    }

    fn id(&self) -> Option<u64> {
        self.report.as_ref().map(|report| report.id)
    }

    fn has_role(&self, role: &str) -> bool {
        self.report.as_ref().is_some_and(|report| report.role == role)
    }

    fn row(&self) -> [Value; 9] {
        let name = escape(&self.name).into();
        let address = escape(&self.address).into();
        let Some(report) = &self.report else {
            let dash = || Value::from("-");
            let role = match self.code {
                Code::PermissionDenied | Code::Unauthenticated => "refused",
                _ => "unreachable",
            };
            let role = Value::Bad(role.to_owned());
            return [name, dash(), role, dash(), dash(), dash(), dash(), dash(), address];
        };
        let role = or_dash(&report.role);
        let role = if role == "leader" { Value::Good(role) } else { Value::Plain(role) };
        [
            name,
            report.id.into(),
            role,
            report.term.into(),
            report.last_log_index.into(),
            report.committed_index.into(),
            report.applied_index.into(),
            report.checkpoint_index.into(),
            address,
        ]
    }
}

impl View for ClusterStatus {
    fn table(&self, style: Style) -> String {
        let header =
            ["NAME", "ID", "ROLE", "TERM", "LAST", "COMMITTED", "APPLIED", "CHECKPOINT", "ADDRESS"];
        let not_asked = |member: &Member| -> [Value; 9] {
            let leads = self.leader.as_ref() == Some(&member.name);
            let role = if leads { "leader, not asked" } else { "not asked" };
            let dash = || Value::from("-");
            let (name, address) = (escape(&member.name).into(), escape(&member.address).into());
            let id = member.id.into();
            [name, id, role.into(), dash(), dash(), dash(), dash(), dash(), address]
        };
        let rows = self.replicas.iter().map(Replica::row);
        grid(style, header, rows.chain(self.not_asked.iter().map(not_asked)), "no replicas")
    }
}
