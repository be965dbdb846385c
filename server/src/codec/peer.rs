//! Converts openraft's requests and responses to messages between replicas, and back.

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};
use quorate_proto::raft::v1 as pb;

use super::raft::{entry, log_id, parse_entry, parse_log_id, parse_vote, vote};
use super::{Malformed, parse};
use crate::runtime::Runtime;
use crate::types::Durable;
use crate::types::{LogId, TypeConfig, Vote};

/// Most entries of one append request.
pub const MAX_ENTRIES: usize = 4096;

/// An append request. `synced` is how far the sender's log is durable, and `seen` is what the receiver has acknowledged to it.
pub fn append_request<RT: Runtime>(
    request: &AppendEntriesRequest<TypeConfig<RT>>,
    envelope: pb::Envelope,
    synced: Option<LogId>,
    seen: Durable,
) -> pb::AppendRequest {
    pb::AppendRequest {
        envelope: Some(envelope),
        vote: Some(vote(&request.vote)),
        prev: request.prev_log_id.as_ref().map(log_id),
        entries: request.entries.iter().map(entry).collect(),
        committed: request.leader_commit.as_ref().map(log_id),
        synced: synced.as_ref().map(log_id),
        seen_term: seen.term,
        seen_last: seen.last.as_ref().map(log_id),
    }
}

/// Parses an append request.
pub fn parse_append_request<RT: Runtime>(
    message: pb::AppendRequest,
) -> Result<AppendEntriesRequest<TypeConfig<RT>>, Malformed> {
    parse::bounded("entries", &message.entries, MAX_ENTRIES)?;
    Ok(AppendEntriesRequest {
        vote: parse_vote(parse::required("vote", &message.vote)?),
        prev_log_id: message.prev.as_ref().map(parse_log_id),
        entries: message.entries.into_iter().map(parse_entry).collect::<Result<_, _>>()?,
        leader_commit: message.committed.as_ref().map(parse_log_id),
    })
}

/// The response to an append request.
pub fn append_response<RT: Runtime>(result: &AppendResult<TypeConfig<RT>>) -> pb::AppendResponse {
    use pb::append_response::Result as Answer;
    let answer = match result {
        Ok(matched) => Answer::Matched(pb::Matched { log_id: matched.as_ref().map(log_id) }),
        // The hint would only shorten the search for the last common entry.
        Err(AppendError::Conflict { log_id: at, hint: _ }) => Answer::Conflict(log_id(at)),
        Err(AppendError::HigherVote(higher)) => Answer::HigherVote(vote(higher)),
    };
    pb::AppendResponse { result: Some(answer) }
}

/// Parses the response to an append request.
pub fn parse_append_response<RT: Runtime>(
    message: &pb::AppendResponse,
) -> Result<AppendResult<TypeConfig<RT>>, Malformed> {
    use pb::append_response::Result as Answer;
    Ok(match parse::required("result", &message.result)? {
        Answer::Matched(matched) => Ok(matched.log_id.as_ref().map(parse_log_id)),
        Answer::Conflict(at) => Err(AppendError::Conflict { log_id: parse_log_id(at), hint: None }),
        Answer::HigherVote(higher) => Err(AppendError::HigherVote(parse_vote(higher))),
    })
}

/// A vote request.
pub fn vote_request<RT: Runtime>(
    request: &VoteRequest<TypeConfig<RT>>,
    envelope: pb::Envelope,
) -> pb::VoteRequest {
    pb::VoteRequest {
        envelope: Some(envelope),
        vote: Some(vote(&request.vote)),
        last_log_id: request.last_log_id.as_ref().map(log_id),
        leadership_transfer: request.leadership_transfer_from.is_some(),
    }
}

/// Parses a vote request.
///
/// The message does not say which leader has handed over, so it counts for the one in the receiver's `own_vote`. A late
/// message can thus end another leader's lease. That is safe, because no read relies on a lease.
pub fn parse_vote_request<RT: Runtime>(
    message: &pb::VoteRequest,
    own_vote: Option<Vote>,
) -> Result<VoteRequest<TypeConfig<RT>>, Malformed> {
    Ok(VoteRequest {
        vote: parse_vote(parse::required("vote", &message.vote)?),
        last_log_id: message.last_log_id.as_ref().map(parse_log_id),
        leadership_transfer_from: own_vote.filter(|_| message.leadership_transfer),
    })
}

/// The response to a vote request.
pub fn vote_response<RT: Runtime>(response: &VoteResponse<TypeConfig<RT>>) -> pb::VoteResponse {
    pb::VoteResponse {
        vote: Some(vote(&response.vote)),
        granted: response.vote_granted,
        last_log_id: response.last_log_id.as_ref().map(log_id),
    }
}

/// Parses the response to a vote request.
pub fn parse_vote_response<RT: Runtime>(
    message: &pb::VoteResponse,
) -> Result<VoteResponse<TypeConfig<RT>>, Malformed> {
    Ok(VoteResponse {
        vote: parse_vote(parse::required("vote", &message.vote)?),
        vote_granted: message.granted,
        last_log_id: message.last_log_id.as_ref().map(parse_log_id),
    })
}

/// A leader's request to take over the leadership.
pub fn transfer_request<RT: Runtime>(
    request: &TransferLeaderRequest<TypeConfig<RT>>,
    envelope: pb::Envelope,
) -> pb::TransferLeaderRequest {
    pb::TransferLeaderRequest {
        envelope: Some(envelope),
        from: Some(vote(request.from_leader())),
        to: *request.to_node_id(),
        last_log_id: request.last_log_id().map(log_id),
    }
}

/// Parses a request to take over the leadership.
pub fn parse_transfer_request<RT: Runtime>(
    message: &pb::TransferLeaderRequest,
) -> Result<TransferLeaderRequest<TypeConfig<RT>>, Malformed> {
    Ok(TransferLeaderRequest::new(
        parse_vote(parse::required("from", &message.from)?),
        message.to,
        message.last_log_id.as_ref().map(parse_log_id),
    ))
}
