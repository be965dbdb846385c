//! The questions of other replicas about this one, and their ways into the cluster.

use quorate_proto::raft::v1 as pb;
use quorate_proto::reason::Reason;
use tonic::{Code, Response, Status};

use super::check::wrong_replica;
use crate::api::status;
use crate::codec::{Malformed, parse, raft as codec};
use crate::raft::membership::applicants::{self, Applicant, Step};
use crate::raft::membership::form::MAX_REPLACED;
use crate::raft::membership::identity::Misdirected;
use crate::raft::membership::startup_check;
use crate::raft::replica::{Leading, Replica};
use crate::raft::transport::peers::Purpose;
use crate::runtime::Runtime;
use crate::storage::disk::InitOptions;
use crate::types::Member;

/// Longest address of a replica. A host name has at most 253 characters.
const MAX_ADDRESS: usize = 300;

/// Who this replica is.
pub(super) fn identify<RT: Runtime>(replica: &Replica<RT>) -> pb::IdentifyResponse {
    let (on_disk, is_learnt) = (replica.disk.identity(), replica.disk.is_learnt());
    pb::IdentifyResponse {
        id: replica.identity.id,
        name: replica.identity.name.clone(),
        address: replica.identity.address.clone(),
        cluster_id: replica.identity.cluster_id(),
        has_data: !replica.log.is_empty(),
        short_of_room: replica.disk_space.is_short(),
        supports: replica.supports,
        learnt: is_learnt || on_disk.formed,
        founder: !is_learnt,
        replaced: on_disk.replaced,
        has_kept_state: replica.sources.kept().is_some(),
        duty: replica.duty().into(),
        answering: replica.answering(),
    }
}

/// What this replica knows about the disk of one that starts.
pub(super) async fn consult<RT: Runtime>(
    replica: &Replica<RT>,
    message: pb::ConsultRequest,
) -> pb::ConsultResponse {
    let who = identify(replica);
    if who.cluster_id != message.cluster_id {
        return pb::ConsultResponse { who: Some(who), ..pb::ConsultResponse::default() };
    }
    let standing = startup_check::standing(replica, message.id).await;
    let seen = replica.peer_progress.of(message.id).unwrap_or_default();
    let (vote, last) = replica.log.position();
    let leader = match replica.leading() {
        Leading::There(leader) => leader,
        Leading::Here | Leading::Unknown => Member::default(),
    };
    pb::ConsultResponse {
        who: Some(who),
        standing: standing.into(),
        seen_term: seen.term,
        seen_last: seen.last.as_ref().map(codec::log_id),
        membership: replica.machine.membership().log_id().as_ref().map(codec::log_id),
        leader_name: leader.name,
        leader_address: leader.address,
        vote: vote.as_ref().map(codec::vote),
        last: last.as_ref().map(codec::log_id),
        applied: replica.machine.applied().as_ref().map(codec::log_id),
        cannot_lead: startup_check::cannot_lead(replica),
    }
}

/// Takes the next step for a replica that asks to join.
pub(super) async fn join<RT: Runtime>(
    replica: &Replica<RT>,
    message: pb::JoinRequest,
) -> Result<pb::JoinResponse, Status> {
    let own = replica.identity.cluster_id();
    if own.is_empty() || own != message.cluster_id {
        return Err(wrong_replica(Misdirected::Cluster { own, given: message.cluster_id }));
    }
    let name = parse::name("name", &message.name)?;
    if message.id == 0 || message.address.len() > MAX_ADDRESS {
        return Err(Malformed::new("address", &message.address, "is not HOST:PORT").into());
    }
    // The new replica may not know the leader, because the members have changed since it was configured.
    if let Leading::There(leader) = replica.leading()
        && !message.passed_on
    {
        let client = replica.peers.raft(&leader.name, &leader.address, Purpose::Control);
        let mut client =
            client.map_err(|bad| status::refused(Code::Unavailable, Reason::NoLeader, &bad))?;
        let passed_on = pb::JoinRequest { passed_on: true, ..message };
        return client.join(passed_on).await.map(Response::into_inner);
    }
    let member = Member { name, address: message.address };
    let applicant = Applicant { id: message.id, member, supports: message.supports };
    let step = applicants::admit(replica, applicant).await.map_err(status::change)?;
    let (member, waits_for) = match step {
        Step::Done => (true, String::new()),
        Step::Waits(what) => (false, what),
    };
    Ok(pb::JoinResponse { member, waits_for })
}

/// Gives an empty replica the id of the cluster that is being initialized.
pub(super) fn adopt<RT: Runtime>(
    replica: &Replica<RT>,
    message: &pb::AdoptRequest,
) -> Result<(), Status> {
    if message.target != replica.identity.id {
        let (own, target) = (replica.identity.id, message.target);
        return Err(wrong_replica(format!("this replica has id {own}, not {target}")));
    }
    let known = replica.identity.cluster_id() == message.cluster_id;
    if !known && !replica.log.is_empty() {
        return Err(status::refused(
            Code::FailedPrecondition,
            Reason::AlreadyInitialized,
            &format!("replica {} already has data of a cluster", replica.identity.name),
        ));
    }
    parse::bounded("replaced", &message.replaced, MAX_REPLACED)?;
    let replaced =
        message.replaced.iter().map(|id| parse::name("replaced", id)).collect::<Result<_, _>>()?;
    let options = InitOptions {
        fresh: message.fresh,
        version: message.version,
        formed: message.formed,
        replaced,
    };
    let persist = || replica.disk.adopt(&message.cluster_id, options);
    let taken = replica
        .identity
        .adopt(&message.replaces, &message.cluster_id, persist)
        .map_err(status::storage_failed)?;
    if !taken {
        return Err(status::refused(
            Code::Aborted,
            Reason::AlreadyInitialized,
            &"another `cluster init` is in progress. Check `quoratectl cluster status`, then try again",
        ));
    }
    Ok(())
}
