//! Forms a recovering cluster of empty replicas from backups (docs/develop/replication.md#forming-a-cluster).
//!
//! As in an [initialization](super::bootstrap), each replica swaps the cluster id that the caller has seen for a new one. So
//! a late copy of the request fails, and of two requests at most one gets a majority. The replica that was called then installs
//! the first state as a snapshot. Only it can win the election, and it sends the snapshot to the others.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use futures::future::join_all;
use openraft::Instant as _;
use quorate_bugs::planted;
use quorate_proto::backup::BackupError;
use quorate_proto::raft::v1::{AdoptRequest, IdentifyResponse};
use quorate_proto::sources;
use quorate_proto::v1::{BackupHead, ReplicaId};
use quorate_state::LOWEST_VERSION;

use super::bootstrap::{self, BootstrapError, random_id};
use super::join;
use crate::codec::raft::Membership;
use crate::incarnation;
use crate::raft::replica::{Leading, Replica};
use crate::runtime::Runtime;
use crate::settings::PeerAddress;
use crate::storage::Snapshot;
use crate::storage::sources::Source;
use crate::storage::state::{RestoreError, RestoreTarget};
use crate::types::{Member, Moment, Vote};

/// Most ids of replaced clusters that a cluster remembers.
pub(crate) const MAX_REPLACED: usize = 16;
/// How long the replicas may take to store the new id, and then to elect a leader.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Why no cluster was formed.
#[derive(Debug, thiserror::Error)]
pub enum FormError {
    /// A replica is not as the caller has seen it.
    #[error(
        "replica {0} has data, or has changed since it was inspected: run `quoratectl recover` again"
    )]
    Changed(String),
    /// Too few replicas are there.
    #[error(
        "only {present} of {configured} replicas answer, and a majority must. Start the others, with empty data folders if theirs are lost"
    )]
    TooFew {
        /// Those that answer.
        present: usize,
        /// Those in the configuration.
        configured: usize,
    },
    /// A backup was not uploaded, or the replica has started again since.
    #[error("this replica does not have the backup {0}: run `quoratectl recover` again")]
    NoUpload(String),
    /// A backup cannot be used.
    #[error(transparent)]
    Restore(#[from] RestoreError),
    /// The new id did not reach a replica, or Raft has stopped.
    #[error(transparent)]
    Start(#[from] BootstrapError),
}

impl From<BackupError> for FormError {
    fn from(error: BackupError) -> FormError {
        FormError::Restore(error.into())
    }
}

/// A configured replica, with its answer if it gave one.
type Found = (PeerAddress, Option<IdentifyResponse>);

/// Forms a cluster of all configured replicas, if those that answer are the `seen` ones.
pub async fn form<RT: Runtime>(
    replica: &Replica<RT>,
    seen: &[ReplicaId],
    uploads: &[String],
) -> Result<(), FormError> {
    let found = find(replica, seen).await?;
    let mut backups = Vec::from_iter(replica.sources.open_kept()?);
    for name in uploads {
        backups.push(
            replica.sources.open_upload(name)?.ok_or_else(|| FormError::NoUpload(name.clone()))?,
        );
    }
    let heads = Vec::from_iter(backups.iter().map(Source::head));
    let (target, replaced) = (target::<RT>(&found, &heads)?, replaced_by(&found, &heads));
    let (cluster_id, version, machine) =
        (target.cluster_id.clone(), target.version, replica.machine.clone());
    let snapshot = RT::spawn_blocking(move || machine.first_state(backups, target));
    let snapshot = snapshot.await.map_err(RestoreError::Io)??;

    let deadline = Moment::<RT>::now() + STEP_TIMEOUT;
    let request = AdoptRequest {
        cluster_id: cluster_id.clone(),
        version,
        formed: true,
        replaced,
        ..AdoptRequest::default()
    };
    for (peer, who) in found.into_iter().filter_map(|(peer, who)| Some((peer, who?))) {
        let request = AdoptRequest { target: who.id, replaces: who.cluster_id, ..request.clone() };
        bootstrap::adopt(
            replica,
            &Member { name: peer.name, address: peer.address },
            request,
            deadline,
        )
        .await?;
    }
    // In a task of its own, since the caller may give up.
    let installed = RT::spawn(install(replica.clone(), cluster_id, snapshot));
    installed.await.map_err(|error| BootstrapError::Raft(error.to_string()))??;
    // So that the new log can record this call.
    drop(
        replica
            .raft
            .wait(Some(STEP_TIMEOUT))
            .metrics(|_| replica.leading() != Leading::Unknown, "a leader")
            .await,
    );
    Ok(())
}

/// The configured replicas, or this one alone if it has no peers.
pub(crate) fn configured<RT: Runtime>(replica: &Replica<RT>) -> Vec<PeerAddress> {
    let (mut all, own) = (replica.configured.clone(), &replica.identity);
    if all.iter().all(|peer| peer.name != own.name) {
        all.push(PeerAddress { name: own.name.clone(), address: own.address.clone() });
    }
    all.sort_by(|one, other| one.name.cmp(&other.name));
    all
}

async fn find<RT: Runtime>(
    replica: &Replica<RT>,
    seen: &[ReplicaId],
) -> Result<Vec<Found>, FormError> {
    let all = configured(replica);
    let answers = join_all(all.iter().map(|peer| join::identify(replica, peer))).await;
    for (peer, answer) in all.iter().zip(&answers) {
        let is_as_seen = match (answer, seen.iter().find(|it| it.name == peer.name)) {
            (Some(who), Some(seen)) => {
                !who.has_data && (who.id, &who.cluster_id) == (seen.id, &seen.cluster_id)
            }
            (None, None) => peer.name != replica.identity.name,
            _ => false,
        };
        if !is_as_seen {
            return Err(FormError::Changed(peer.name.clone()));
        }
    }
    planted!(FormsWithMinority => return Ok(all.into_iter().zip(answers).filter(|it| it.1.is_some()).collect()));
    let present = answers.iter().flatten().count();
    if 2 * present <= all.len() {
        return Err(FormError::TooFew { present, configured: all.len() });
    }
    Ok(all.into_iter().zip(answers).collect())
}

fn target<RT: Runtime>(
    found: &[Found],
    heads: &[&BackupHead],
) -> Result<RestoreTarget, RestoreError> {
    let supports =
        found.iter().filter_map(|(_, who)| Some(who.as_ref()?.supports)).min().unwrap_or(0);
    let version =
        heads.iter().map(|head| head.version).max().unwrap_or(supports).max(LOWEST_VERSION);
    if version > supports {
        return Err(RestoreError::Version { found: version, supports });
    }
    // A silent replica gets an id that none has. So it joins later like a voter that has lost its disk.
    let members = BTreeMap::from_iter(found.iter().map(|(peer, who)| {
        let member = Member { name: peer.name.clone(), address: peer.address.clone() };
        (who.as_ref().map_or_else(RT::draw_id, |who| who.id), member)
    }));
    let membership = Membership::new(vec![members.keys().copied().collect()], members)
        .map_err(io::Error::other)?;
    // The first one gives the origin, by which nodes recognize their installation.
    let first = sources::newest_settings(heads).map(|at| &heads[at]);
    let earlier =
        Vec::from_iter(first.into_iter().chain(heads).map(|head| head.incarnation.as_str()));
    Ok(RestoreTarget {
        cluster_id: random_id::<RT>(),
        incarnation: incarnation::after::<RT>(&earlier),
        membership,
        version,
    })
}

/// The clusters of the backups, and those that they had replaced. Also those that the empty replicas know: a silent replica may
/// have data of one, for example from an earlier attempt.
fn replaced_by(found: &[Found], heads: &[&BackupHead]) -> Vec<String> {
    let replicas = found.iter().filter_map(|(_, who)| who.as_ref());
    let known = heads.iter().map(|it| (&it.cluster_id, &it.replaced));
    let (latest, earlier): (Vec<_>, Vec<_>) =
        known.chain(replicas.map(|it| (&it.cluster_id, &it.replaced))).unzip();
    let mut all = Vec::new();
    for id in latest.into_iter().chain(earlier.into_iter().flatten()) {
        if all.len() < MAX_REPLACED && !id.is_empty() && !all.contains(id) {
            all.push(id.clone());
        }
    }
    all
}

/// Installs the snapshot as if a leader had sent it that has died since.
async fn install<RT: Runtime>(
    replica: Replica<RT>,
    cluster_id: String,
    snapshot: Snapshot,
) -> Result<(), FormError> {
    // Otherwise another request could give this replica its id, and two different states would count as one cluster.
    if !replica.identity.pin(&cluster_id) {
        return Err(FormError::Changed(replica.identity.name.clone()));
    }
    let meta = snapshot.meta().clone();
    let vote =
        Vote::new_committed(meta.last_log_id.map_or(1, |last| last.leader_id.term), RT::draw_id());
    let installed =
        replica.raft.install_full_snapshot(vote, openraft::Snapshot { meta, snapshot }).await;
    installed.map_err(|fatal| BootstrapError::Raft(fatal.to_string()))?;
    tracing::warn!(
        cluster_id,
        "formed a new cluster, which assigns no address until its nodes have reported"
    );
    if let Err(error) = replica.sources.forget_uploads() {
        tracing::warn!(%error, "cannot delete the uploaded backups; the next start will");
    }
    Ok(())
}
