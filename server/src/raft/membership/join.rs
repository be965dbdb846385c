//! How a replica joins an existing cluster, and notices that it was removed from it.
//!
//! An empty replica takes the cluster's id from its peers, and asks the leader once a second to let it in. The leader
//! decides: [`super::applicants`]. A replica that lost its disk replaces its former self in this way, under a new Raft
//! id and without an operator (docs/develop/replication.md#members).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use quorate_bugs::planted;
use quorate_proto::raft::v1::{IdentifyRequest, IdentifyResponse, JoinRequest, JoinResponse};

use super::trust::Trust;
use super::{lost_cluster, sole_voter, startup_check};
use crate::raft::replica::Replica;
use crate::raft::transport::peers::{Purpose, causes};
use crate::runtime::Runtime;
use crate::settings::PeerAddress;
use crate::storage::StopReason;
use crate::storage::disk::InitOptions;

/// How often a replica checks its membership, and asks to join if it has none.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long a peer may take to say who it is.
const IDENTIFY_TIMEOUT: Duration = Duration::from_millis(500);
/// How long the leader may take to handle a request to join.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);
/// After this many checks without a message from a leader, or as a leader without a majority, a replica asks whether it is still a member.
const SILENT_CHECKS: u32 = 3;

/// What this replica is waiting for before it takes part. Clones share it.
#[derive(Clone, Debug)]
pub struct Joining(Arc<Mutex<Option<String>>>);

impl Joining {
    /// For a replica that has just started. If it `must_ask` the others, it waits before its first question, too.
    pub(crate) fn at_start(must_ask: bool) -> Joining {
        let waits_for =
            "answers from the other replicas, which can tell whether its disk is an older copy";
        Joining(Arc::new(Mutex::new(must_ask.then(|| waits_for.to_owned()))))
    }

    /// The end of a sentence that begins with "waiting for"; `None` once it takes part.
    pub fn waits_for(&self) -> Option<String> {
        self.0.lock().clone()
    }

    pub(super) fn set(&self, waits_for: Option<String>) {
        let mut now = self.0.lock();
        if *now != waits_for {
            match &waits_for {
                Some(waits_for) => tracing::info!("waiting for {waits_for}"),
                None => tracing::info!("this replica is a member of the cluster"),
            }
            *now = waits_for;
        }
    }
}

/// Asks to join whenever this replica is not a member, and stops it if it was removed.
pub async fn run<RT: Runtime>(replica: Replica<RT>) {
    // openraft reports the membership on the disk shortly after its start.
    drop(RT::timeout(INTERVAL, replica.raft.metrics().changed()).await);
    let (mut appends, mut silent) = (replica.peer_progress.appends(), 0);
    warn_of_old_address(&replica);
    sole_voter::wait_for_peers(&replica).await;
    loop {
        if !replica.trust.may_follow() && !replica.log.is_empty() {
            // `trust` reports what this replica is waiting for.
            RT::sleep(INTERVAL).await;
            continue;
        }
        if replica.is_settled() {
            replica.joining.set(None);
            lost_cluster::forget_kept_state(&replica);
        } else if !replica.log.is_empty()
            && let Some(reason) = reason_to_leave(&replica).await
        {
            // It has to start again with a new id: the old one may not come back.
            replica.log.fail(reason);
            return;
        } else {
            let waits_for = ask_to_join(&replica).await;
            // The replica may have become a member while it asked.
            replica.joining.set(waits_for.filter(|_| !replica.is_settled()));
        }
        let now = replica.peer_progress.appends();
        // The leader of a lost cluster never steps down by itself, so it has to ask too.
        let is_silent = now == appends && !replica.has_majority();
        silent = if is_silent && !replica.log.is_empty() { silent + 1 } else { 0 };
        appends = now;
        if silent >= SILENT_CHECKS {
            silent = 0;
            if let Some(reason) = reason_to_leave(&replica).await {
                replica.log.fail(reason);
                return;
            }
        }
        RT::sleep(INTERVAL).await;
    }
}

/// Peers use the address in the membership, unless their own settings have another one.
fn warn_of_old_address<RT: Runtime>(replica: &Replica<RT>) {
    let (membership, own) = (replica.membership(), &replica.identity);
    let known = membership.get_node(&own.id).map(|member| &member.address);
    if let Some(known) = known.filter(|known| **known != own.address) {
        tracing::warn!(
            known,
            own = own.address,
            "the other members have an old address for this replica: restart each of them with the new one in --peer"
        );
    }
}

async fn reason_to_leave<RT: Runtime>(replica: &Replica<RT>) -> Option<StopReason> {
    let (identity, configured) = (&replica.identity, &replica.configured);
    let answers = startup_check::ask_peers::<RT>(identity, configured, &replica.peers).await;
    lost_cluster::reason_to_leave(replica, &answers, configured)
}

/// Asks the configured replicas to let this one in. Returns what it has to wait for before it asks again.
async fn ask_to_join<RT: Runtime>(replica: &Replica<RT>) -> Option<String> {
    // As long as this replica has no data, the cluster that it belongs to may change.
    if replica.log.is_empty()
        && let Err(waits_for) = adopt(replica).await
        && (waits_for.is_some() || replica.identity.cluster_id().is_empty())
    {
        return waits_for;
    }
    let request = JoinRequest {
        cluster_id: replica.identity.cluster_id(),
        id: replica.identity.id,
        name: replica.identity.name.clone(),
        address: replica.identity.address.clone(),
        supports: replica.supports,
        passed_on: false,
    };
    let mut refusals = Vec::new();
    for peer in others(replica) {
        match ask(replica, peer, request.clone()).await {
            Ok(response) if response.member => return Some("the log of the cluster".to_owned()),
            Ok(response) => return Some(response.waits_for),
            Err(refusal) => refusals.push(refusal),
        }
    }
    if refusals.is_empty() {
        refusals.push("no other replica is named with --peer".to_owned());
    }
    Some(format!("a leader ({})", refusals.join("; ")))
}

fn others<RT: Runtime>(replica: &Replica<RT>) -> impl Iterator<Item = &PeerAddress> {
    replica.configured.iter().filter(|peer| peer.name != replica.identity.name)
}

async fn ask<RT: Runtime>(
    replica: &Replica<RT>,
    peer: &PeerAddress,
    request: JoinRequest,
) -> Result<JoinResponse, String> {
    let client = replica.peers.raft(&peer.name, &peer.address, Purpose::Control);
    let mut client = client.map_err(|bad| bad.to_string())?;
    match RT::timeout(JOIN_TIMEOUT, client.join(request)).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(format!("{}: {}", peer.name, causes(&status))),
        Err(_elapsed) => Err(format!("{} does not respond", peer.name)),
    }
}

/// Takes over the cluster id of the other replicas. The error says what to wait for, or nothing if there is no cluster
/// yet.
async fn adopt<RT: Runtime>(replica: &Replica<RT>) -> Result<(), Option<String>> {
    let mut with_data = others_with_data(replica).await;
    let replaced = Vec::from_iter(with_data.iter().flat_map(|who| who.replaced.clone()));
    with_data.retain(|who| !replaced.contains(&who.cluster_id));
    let clusters: BTreeSet<&str> = with_data.iter().map(|who| who.cluster_id.as_str()).collect();
    let mut clusters = clusters.into_iter();
    let cluster_id = match (clusters.next(), clusters.next()) {
        (None, _) => return Err(None),
        (Some(cluster_id), None) => cluster_id,
        (Some(one), Some(other)) => {
            return Err(Some(format!(
                "an operator: the replicas named with --peer belong to different clusters, {one} and {other}. Wipe \
                 those that are left from before a restore, or restart this replica with the --peer flags of one cluster"
            )));
        }
    };
    let own = replica.identity.cluster_id();
    if own == cluster_id {
        return Ok(());
    }
    // The disk may be a copy from before this replica had a vote in that cluster.
    let may_be_copy = own.is_empty();
    planted!(ReusesNodeId => let may_be_copy = false);
    if may_be_copy {
        replica.trust.set(Trust::Unknown);
    }
    let persist = || {
        let replaced = with_data.iter().map(|who| who.replaced.clone()).max().unwrap_or_default();
        replica.disk.adopt(cluster_id, InitOptions { replaced, ..InitOptions::default() })
    };
    match replica.identity.adopt(&own, cluster_id, persist) {
        Ok(true) => Ok(()),
        // `cluster init` has just given it another id; the next check sees the result.
        Ok(false) => Err(Some("`quoratectl cluster init` to finish".to_owned())),
        Err(error) => Err(Some(format!("its disk: {error}"))),
    }
}

/// The configured replicas that respond and have data of a cluster.
pub(super) async fn others_with_data<RT: Runtime>(replica: &Replica<RT>) -> Vec<IdentifyResponse> {
    let responses = join_all(others(replica).map(|peer| identify(replica, peer))).await;
    responses.into_iter().flatten().filter(|who| who.has_data).collect()
}

/// Asks a replica who it is. `None` if it does not answer in time.
pub(crate) async fn identify<RT: Runtime>(
    replica: &Replica<RT>,
    peer: &PeerAddress,
) -> Option<IdentifyResponse> {
    let mut client = replica.peers.raft(&peer.name, &peer.address, Purpose::Control).ok()?;
    let request = IdentifyRequest { name: replica.identity.name.clone() };
    let response = RT::timeout(IDENTIFY_TIMEOUT, client.identify(request)).await.ok()?;
    Some(response.ok()?.into_inner())
}

impl<RT: Runtime> Replica<RT> {
    /// The membership that this replica acts by, committed or not.
    pub fn membership(&self) -> crate::codec::raft::Membership {
        self.raft.metrics().borrow_watched().membership_config.membership().clone()
    }

    /// Whether joining is complete: it takes part, and is a voter or the only member with its name.
    pub fn is_settled(&self) -> bool {
        if !self.trust.may_follow() {
            return false;
        }
        let membership = self.membership();
        if membership.voter_ids().any(|id| id == self.identity.id) {
            return true;
        }
        let named = |(_, member): &(&u64, &crate::types::Member)| member.name == self.identity.name;
        membership.get_node(&self.identity.id).is_some()
            && membership.nodes().filter(named).count() == 1
    }
}
