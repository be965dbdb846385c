//! Why a replica refuses the message of another one.

use std::fmt::Display;

use openraft::raft::VoteRequest;
use quorate_proto::raft::v1 as pb;
use quorate_proto::reason::Reason;
use tonic::{Code, Status};

use crate::api::status;
use crate::codec::peer;
use crate::raft::replica::Replica;
use crate::runtime::Runtime;
use crate::types::TypeConfig;

/// Refuses a message for another cluster or replica.
pub(super) fn accept<RT: Runtime>(
    replica: &Replica<RT>,
    envelope: Option<&pb::Envelope>,
) -> Result<(), Status> {
    replica.identity.accept(envelope).map_err(wrong_replica)
}

/// The request of a candidate that this replica may vote for.
pub(super) fn candidate<RT: Runtime>(
    replica: &Replica<RT>,
    message: &pb::VoteRequest,
) -> Result<VoteRequest<TypeConfig<RT>>, Status> {
    accept(replica, message.envelope.as_ref())?;
    let request = peer::parse_vote_request::<RT>(message, replica.log.position().0)?;
    if !replica.trust.may_vote_for(request.last_log_id) {
        return Err(untrusted());
    }
    Ok(request)
}

/// The error for a message that is meant for another replica.
pub(super) fn wrong_replica(error: impl Display) -> Status {
    status::refused(Code::FailedPrecondition, Reason::WrongReplica, &error)
}

/// The error while this replica must not acknowledge anything from its disk.
pub(super) fn untrusted() -> Status {
    Status::unavailable(
        "this replica has just started, and is still checking with the other replicas whether its disk is up to date",
    )
}

/// The error after Raft has stopped; the process is about to end.
pub(super) fn stopped(error: impl Display) -> Status {
    Status::unavailable(format!("raft has stopped on this replica: {error}"))
}
