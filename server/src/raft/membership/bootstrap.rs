//! Initializes a cluster: an explicit act that happens once
//! (docs/develop/replication.md#initialization).
//!
//! The replica that receives the request asks every named member who it is. Only if all respond and all are empty do
//! they store the id of the new cluster, and Raft starts among them. The first leader then writes the first entry of the
//! log. It is safe to ask again after a crash at any point: the next attempt takes over an id that has no data yet, and
//! existing data is never replaced.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use quorate_proto::raft::v1::{AdoptRequest, IdentifyRequest, IdentifyResponse};
use quorate_proto::storage::v1::{Birth, Command, command};
use quorate_state::{LOWEST_VERSION, Refusal};

use super::join;
use crate::incarnation;
use crate::raft::replica::{Leading, Replica};
use crate::raft::transport::peers::{BadAddress, Purpose, causes, is_certificate};
use crate::runtime::Runtime;
use crate::settings::PeerAddress;
use crate::types::{Member, Moment};

/// What an operator has to do where there is no cluster yet.
pub const NOT_INITIALIZED: &str = "this replica belongs to no cluster yet. If the cluster's disks are lost, run \
                                   `quoratectl recover`. For a new installation, run `quoratectl cluster init` once";

/// Why a cluster was not initialized.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// There is a cluster already.
    #[error("replica {name} already belongs to cluster {cluster_id}; nothing was changed")]
    AlreadyInitialized {
        /// Name of a replica with data.
        name: String,
        /// Id of its cluster.
        cluster_id: String,
    },
    /// A new cluster has to begin with that state.
    #[error("replica {0} has kept the state of a lost cluster: run `quoratectl recover`")]
    KeptState(String),
    /// No members were named.
    #[error("no members given: name them with --member, or start the replicas with --peer")]
    NoMembers,
    /// Two members with one name or one id.
    #[error("member {0} is named twice; name each member once")]
    Duplicate(String),
    /// Another replica responds at that address.
    #[error("the replica at {address} is {found:?}, not {expected:?}; correct the address")]
    WrongName {
        /// The address.
        address: String,
        /// Name of the member that should be there.
        expected: String,
        /// Name of the replica that is there.
        found: String,
    },
    /// The address of a member is malformed.
    #[error(transparent)]
    Address(#[from] BadAddress),
    /// All members must respond before a cluster is initialized.
    #[error("member {name} at {address} does not respond ({}); start it first", causes(.status))]
    Unreachable {
        /// Name of the member.
        name: String,
        /// Its address.
        address: String,
        /// Result of the call.
        status: Box<tonic::Status>,
    },
    /// A certificate is wrong, here or there. Trying again does not help.
    #[error("cannot connect to member {name} at {address}: {}", causes(.status))]
    Certificate {
        /// Name of the member.
        name: String,
        /// Its address.
        address: String,
        /// Result of the call.
        status: Box<tonic::Status>,
    },
    /// Raft did not start.
    #[error("raft did not start: {0}")]
    Raft(String),
    /// The members are set up, but none leads yet.
    #[error(
        "the cluster is initialized but has no leader yet. Check `quoratectl cluster status` in a few seconds"
    )]
    NoLeader,
}

/// Initializes a cluster of these members, or of the configured replicas if none are given, and returns the members by
/// Raft id. Unless the cluster is `fresh`, it starts in recovery, because nodes may still hold addresses of a cluster
/// whose disks are lost (docs/develop/semantics.md#recovery).
pub async fn init<RT: Runtime>(
    replica: &Replica<RT>,
    members: Vec<PeerAddress>,
    fresh: bool,
    deadline: Moment<RT>,
) -> Result<BTreeMap<u64, Member>, BootstrapError> {
    let members = if members.is_empty() { replica.configured.clone() } else { members };
    if members.is_empty() {
        return Err(BootstrapError::NoMembers);
    }
    if !replica.log.is_empty() {
        return Err(BootstrapError::AlreadyInitialized {
            name: replica.identity.name.clone(),
            cluster_id: replica.identity.cluster_id(),
        });
    }
    refuse_second_cluster(replica).await?;
    let mut founders = BTreeMap::new();
    let mut present_ids = BTreeMap::new();
    let mut version = replica.supports;
    for member in &members {
        let found = identify(replica, member, deadline).await?;
        if found.name != member.name {
            return Err(BootstrapError::WrongName {
                address: member.address.clone(),
                expected: member.name.clone(),
                found: found.name,
            });
        }
        if found.has_data {
            return Err(already_initialized(found));
        }
        if found.has_kept_state {
            return Err(BootstrapError::KeptState(found.name));
        }
        let founder = Member { name: member.name.clone(), address: member.address.clone() };
        if founders.insert(found.id, founder).is_some() {
            return Err(BootstrapError::Duplicate(member.name.clone()));
        }
        present_ids.insert(found.id, (found.cluster_id, found.learnt));
        version = version.min(found.supports);
    }
    // An unfinished attempt may have left cluster ids on some disks. Taking the highest makes all later attempts agree.
    // An id that a replica learned from its peers is not reused: its cluster may still be running.
    let unfinished = present_ids.values().filter(|(id, learnt)| !id.is_empty() && !learnt);
    let cluster_id = unfinished.map(|(id, _)| id.clone()).max().unwrap_or_else(random_id::<RT>);
    for (id, member) in &founders {
        let (replaces, _) = present_ids.get(id).cloned().unwrap_or_default();
        let cluster_id = cluster_id.clone();
        let request = AdoptRequest {
            cluster_id,
            target: *id,
            replaces,
            fresh,
            version,
            ..AdoptRequest::default()
        };
        adopt(replica, member, request, deadline).await?;
    }
    tracing::info!(cluster_id, members = founders.len(), "initializing the cluster");
    replica
        .raft
        .initialize(founders.clone())
        .await
        .map_err(|error| BootstrapError::Raft(error.to_string()))?;
    wait_until_initialized(replica, deadline).await?;
    Ok(founders)
}

/// Whether this replica only waits for `cluster init`: it has no data, and no peer has shown it a cluster. An id from
/// an unfinished initialization is not a cluster.
pub async fn is_awaited<RT: Runtime>(replica: &Replica<RT>) -> bool {
    let has_seen_cluster = !replica.identity.cluster_id().is_empty() && replica.disk.is_learnt();
    // The peers are asked now, because a wiped replica may not have asked them yet.
    replica.log.is_empty() && !has_seen_cluster && join::others_with_data(replica).await.is_empty()
}

/// Refuses if any configured replica has data, even one that is not to be a member: this replica is meant to join that
/// cluster. Replicas that do not respond are ignored.
async fn refuse_second_cluster<RT: Runtime>(replica: &Replica<RT>) -> Result<(), BootstrapError> {
    match join::others_with_data(replica).await.pop() {
        Some(other) => Err(already_initialized(other)),
        None => Ok(()),
    }
}

fn already_initialized(replica: IdentifyResponse) -> BootstrapError {
    let IdentifyResponse { name, cluster_id, .. } = replica;
    BootstrapError::AlreadyInitialized { name, cluster_id }
}

async fn wait_until_initialized<RT: Runtime>(
    replica: &Replica<RT>,
    deadline: Moment<RT>,
) -> Result<(), BootstrapError> {
    let mut metrics = replica.raft.metrics();
    let initialized = async {
        while !has_first_entry(replica) {
            if metrics.changed().await.is_err() {
                return Err(BootstrapError::Raft("it has stopped".to_owned()));
            }
        }
        Ok(())
    };
    RT::timeout_at(deadline, initialized).await.unwrap_or(Err(BootstrapError::NoLeader))
}

/// Whether the first entry of the cluster, which names it, has been applied.
fn has_first_entry<RT: Runtime>(replica: &Replica<RT>) -> bool {
    replica.machine.read(|state| !state.cluster().cluster_id.is_empty())
}

async fn identify<RT: Runtime>(
    replica: &Replica<RT>,
    member: &PeerAddress,
    deadline: Moment<RT>,
) -> Result<IdentifyResponse, BootstrapError> {
    let peers = replica.peers.without_configured();
    let mut client = peers.raft(&member.name, &member.address, Purpose::Control)?;
    let request = IdentifyRequest { name: replica.identity.name.clone() };
    let response = RT::timeout_at(deadline, client.identify(request)).await;
    let response = response.unwrap_or_else(late);
    Ok(response.map_err(unreachable(&member.name, &member.address))?.into_inner())
}

pub(super) async fn adopt<RT: Runtime>(
    replica: &Replica<RT>,
    member: &Member,
    request: AdoptRequest,
    deadline: Moment<RT>,
) -> Result<(), BootstrapError> {
    let peers = replica.peers.without_configured();
    let mut client = peers.raft(&member.name, &member.address, Purpose::Control)?;
    let response = RT::timeout_at(deadline, client.adopt(request)).await;
    response.unwrap_or_else(late).map_err(unreachable(&member.name, &member.address))?;
    Ok(())
}

fn late<T, E>(_elapsed: E) -> Result<T, tonic::Status> {
    Err(tonic::Status::deadline_exceeded("no response in time"))
}

fn unreachable(name: &str, address: &str) -> impl FnOnce(tonic::Status) -> BootstrapError {
    let (name, address) = (name.to_owned(), address.to_owned());
    move |status| {
        let status = Box::new(status);
        if is_certificate(&status) {
            BootstrapError::Certificate { name, address, status }
        } else {
            BootstrapError::Unreachable { name, address, status }
        }
    }
}

/// Writes the first entry of a new cluster into its log, if this replica is the first leader. Returns once the entry is
/// there.
pub async fn write_first_entry<RT: Runtime>(replica: Replica<RT>) {
    let mut metrics = replica.raft.metrics();
    while !has_first_entry(&replica) {
        if replica.leading() == Leading::Here {
            let on_disk = replica.disk.identity();
            let first = Birth {
                cluster_id: on_disk.cluster_id,
                incarnation: incarnation::after::<RT>(&[]),
                version: on_disk.version.max(LOWEST_VERSION),
                recovering: !on_disk.fresh,
            };
            let command =
                Command { command: Some(command::Command::Birth(first)), ..Command::default() };
            let deadline = Moment::<RT>::now() + Duration::from_secs(1);
            match replica.propose(command, deadline).await.map(|committed| committed.outcome) {
                Ok(Ok(_) | Err(Refusal::AlreadyInitialized)) => return,
                Ok(Err(refusal)) => {
                    tracing::error!(%refusal, "the first entry of the cluster was refused");
                }
                Err(error) => tracing::debug!(%error, "writing the first log entry again"),
            }
        }
        if metrics.changed().await.is_err() {
            return;
        }
    }
}

/// 128 random bits in hex, for the id of a cluster.
pub(crate) fn random_id<RT: Runtime>() -> String {
    format!("{:032x}", RT::draw_bits())
}
