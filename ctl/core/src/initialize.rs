//! Initializes a cluster, for `quoratectl cluster init` and for the chart.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_client::{CallError, Effect, Endpoint, Reason};
use quorate_proto::v1;
use quorate_text::view::{Style, Value, View, fields, grid};
use quorate_text::words::{escape, or_dash};
use serde::Serialize;
use tokio::time::Instant;

use crate::error::{Error, PartError, Result};
use crate::output::{self, print_note};
use crate::query::replicas::ask_briefly;
use crate::session::Session;
use crate::time::until;
use crate::view::cluster::ClusterError;
use crate::view::member::Member;

/// Why the cluster is not what was asked for.
#[derive(Debug, thiserror::Error)]
enum InitError {
    #[error("member {0} has no name: write it as --member NAME=HOST:PORT")]
    UnnamedMember(Endpoint),
    #[error(
        "this cluster is already initialized with different members ({present}; you named {asked}). `cluster init` \
         runs once per cluster; nothing was changed"
    )]
    OtherMembers { present: String, asked: String },
    #[error(
        "the cluster is initialized, but has no leader after {0:?}. `quoratectl cluster status` shows what the \
         replicas are waiting for"
    )]
    NoLeaderInTime(Duration),
}

impl PartError for InitError {
    fn exit_code(&self) -> u8 {
        match self {
            InitError::OtherMembers { .. } => 1,
            InitError::UnnamedMember(_) => 2,
            InitError::NoLeaderInTime(_) => 3,
        }
    }
}

/// Pause between two questions about the status.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);

/// Always sends the request, whatever the replicas report of themselves: only the replica that gets it can tell a cluster
/// from the remains of an initialization that broke off.
pub async fn run(session: &Session, named: &[Endpoint], fresh: bool) -> Result<()> {
    if let Some(member) = named.iter().find(|member| member.name == member.address) {
        return Err(InitError::UnnamedMember(member.clone()).into());
    }
    let deadline = Instant::now() + session.init_budget();
    await_a_replica(session, deadline).await?;

    let (mut already_initialized, mut unanswered) = (false, None);
    match initialize(session, named, fresh, deadline).await? {
        InitOutcome::Initialized => print_note("the cluster is initialized; waiting for a leader"),
        InitOutcome::Already => {
            print_note("the cluster is initialized already; looking for its leader");
            already_initialized = true;
        }
        InitOutcome::Unknown(error) => {
            print_note("the answer was lost; checking whether the cluster is initialized");
            unanswered = Some(error);
        }
    }

    let Some(leader) = await_leader(session, deadline).await else {
        return Err(match unanswered {
            Some(source) => Error::call("the cluster may not be initialized")(source),
            None => InitError::NoLeaderInTime(session.init_budget()).into(),
        });
    };
    let cluster = initialized(leader, already_initialized)?;
    let present = names(cluster.members.iter().map(|member| (&member.name, &member.address)));
    let asked = names(named.iter().map(|member| (&member.name, &member.address)));
    // Checked after a lost answer too: another operator may have been faster.
    if !asked.is_empty() && present != asked {
        let text = |names: BTreeSet<String>| names.into_iter().collect::<Vec<_>>().join(", ");
        return Err(InitError::OtherMembers { present: text(present), asked: text(asked) }.into());
    }
    output::write(session.output, &cluster)?;
    if cluster.recovering {
        let fresh = match fresh {
            true => " (it was initialized without --fresh, which changes nothing now)",
            false => "",
        };
        print_note(&format!(
            "the cluster assigns no addresses until every node has reported the ones that it holds{fresh}: run \
             `quoratectl recover`"
        ));
    }
    Ok(())
}

/// Waits until a replica answers, since all of them may still be starting. A refusal is an answer as well.
async fn await_a_replica(session: &Session, deadline: Instant) -> Result<()> {
    let mut explained = false;
    loop {
        let answers = ask_briefly(session, until(deadline).min(session.budget())).await;
        let answered = |error: &CallError| error.reason == Some(Reason::PermissionDenied);
        if answers.iter().any(|(_, answer)| answer.as_ref().err().is_none_or(answered)) {
            return Ok(());
        }
        if !explained {
            print_note("waiting for a replica to answer");
            for (endpoint, answer) in &answers {
                if let Err(error) = answer {
                    print_note(&format!("{endpoint}: {}", error.message));
                }
            }
            explained = true;
        }
        if Instant::now() + PROBE_INTERVAL >= deadline {
            return Err(ClusterError::Unreachable(session.endpoints.len()).into());
        }
        tokio::time::sleep(PROBE_INTERVAL).await;
    }
}

/// What the request to initialize the cluster led to.
enum InitOutcome {
    Initialized,
    /// The cluster was initialized before.
    Already,
    /// The answer was lost.
    Unknown(CallError),
}

async fn initialize(
    session: &Session,
    members: &[Endpoint],
    fresh: bool,
    deadline: Instant,
) -> Result<InitOutcome> {
    let member = |member: &Endpoint| v1::InitMember {
        name: member.name.clone(),
        address: member.address.clone(),
    };
    let request = v1::InitClusterRequest { members: members.iter().map(member).collect(), fresh };
    print_note("initializing the cluster");
    match session.client.init_cluster(request, until(deadline)).await {
        Ok(_) => Ok(InitOutcome::Initialized),
        Err(error) if error.reason == Some(Reason::AlreadyInitialized) => Ok(InitOutcome::Already),
        Err(error) if error.effect == Effect::Unknown => Ok(InitOutcome::Unknown(error)),
        Err(error) => Err(Error::call("the cluster was not initialized")(error)),
    }
}

/// The status of the leader, as soon as there is one.
async fn await_leader(session: &Session, deadline: Instant) -> Option<v1::GetStatusResponse> {
    loop {
        let answers = ask_briefly(session, until(deadline).min(session.budget())).await;
        let statuses = answers.into_iter().filter_map(|(_, answer)| answer.ok());
        let leader =
            statuses.filter(|status| status.role == "leader").max_by_key(|status| status.term);
        if leader.is_some() {
            return leader;
        }
        if Instant::now() + PROBE_INTERVAL >= deadline {
            return None;
        }
        tokio::time::sleep(PROBE_INTERVAL).await;
    }
}

fn initialized(
    leader: v1::GetStatusResponse,
    already_initialized: bool,
) -> Result<InitializedCluster> {
    let header = leader.header.ok_or(Error::Incomplete("header"))?;
    let mut members: Vec<Member> = leader.members.into_iter().map(Member::from).collect();
    members.sort();
    Ok(InitializedCluster {
        cluster_id: header.cluster_id,
        incarnation: header.incarnation,
        leader: leader.name,
        already_initialized,
        recovering: leader.recovering,
        members,
    })
}

fn names<'a>(pairs: impl Iterator<Item = (&'a String, &'a String)>) -> BTreeSet<String> {
    pairs.map(|(name, address)| format!("{name}={address}")).collect()
}

/// A cluster that is initialized, by this command or before.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct InitializedCluster {
    pub(crate) cluster_id: String,
    pub(crate) incarnation: String,
    pub(crate) leader: String,
    /// The cluster was initialized before this command.
    pub(crate) already_initialized: bool,
    /// The cluster assigns no address until every node has reported.
    pub(crate) recovering: bool,
    pub(crate) members: Vec<Member>,
}

impl View for InitializedCluster {
    fn table(&self, style: Style) -> String {
        let cluster = fields(
            style,
            [
                ("Cluster", escape(&self.cluster_id).into()),
                ("Incarnation", or_dash(&self.incarnation).into()),
                ("Leader", Value::Good(escape(&self.leader))),
                ("Initialized", if self.already_initialized { "before" } else { "now" }.into()),
            ],
        );
        let row = |member: &Member| -> [Value; 4] {
            [
                escape(&member.name).into(),
                member.id.into(),
                if member.voter { "voter" } else { "learner" }.into(),
                escape(&member.address).into(),
            ]
        };
        let header = ["NAME", "ID", "ROLE", "ADDRESS"];
        let members = grid(style, header, self.members.iter().map(row), "no members");
        format!("{cluster}\n\n{members}")
    }
}
