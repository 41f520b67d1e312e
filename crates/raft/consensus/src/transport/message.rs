//! Conversions between openraft's requests and responses and those of `barque.raft.v1`.

use crate::lease::GRANT_MS;
use barque_proto::raft::v1 as proto;
use barque_storage::types::TypeConfig;
use barque_storage::wire::{self, Malformed};
use openraft::raft::{
    AppendEntriesRequest, StreamAppendError, StreamAppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};

pub(super) fn append_request(request: &AppendEntriesRequest<TypeConfig>) -> proto::AppendRequest {
    proto::AppendRequest {
        vote: Some(wire::vote(&request.vote)),
        previous: wire::log_id_option(request.prev_log_id.as_ref()),
        entries: request.entries.iter().map(wire::entry).collect(),
        leader_commit: wire::log_id_option(request.leader_commit.as_ref()),
    }
}

pub(super) fn read_append_request(
    request: proto::AppendRequest,
) -> Result<AppendEntriesRequest<TypeConfig>, Malformed> {
    Ok(AppendEntriesRequest {
        vote: wire::read_vote(request.vote)?,
        prev_log_id: wire::read_log_id_option(request.previous)?,
        entries: request.entries.into_iter().map(wire::read_entry).collect::<Result<_, _>>()?,
        leader_commit: wire::read_log_id_option(request.leader_commit)?,
    })
}

pub(super) fn append_response(result: StreamAppendResult<TypeConfig>) -> proto::AppendResponse {
    use proto::append_response::Result as Reply;
    let lease_ms = if result.is_ok() { GRANT_MS } else { 0 };
    let outcome = match result {
        Ok(matching) => {
            Reply::Accepted(proto::AppendAccepted { matching: wire::log_id_option(matching.as_ref()) })
        }
        Err(StreamAppendError::Conflict(log_id)) => Reply::Conflict(wire::log_id(&log_id)),
        Err(StreamAppendError::HigherVote(vote)) => Reply::HigherVote(wire::vote(&vote)),
    };
    proto::AppendResponse { result: Some(outcome), lease_ms }
}

pub(super) fn read_append_response(
    response: proto::AppendResponse,
) -> Result<StreamAppendResult<TypeConfig>, Malformed> {
    use proto::append_response::Result as Reply;
    Ok(match response.result.ok_or(Malformed("append response"))? {
        Reply::Accepted(accepted) => Ok(wire::read_log_id_option(accepted.matching)?),
        Reply::Conflict(log_id) => Err(StreamAppendError::Conflict(wire::read_log_id(log_id)?)),
        Reply::HigherVote(vote) => Err(StreamAppendError::HigherVote(wire::read_vote(Some(vote))?)),
    })
}

pub(super) fn vote_request(request: &VoteRequest<TypeConfig>, pre_vote: bool) -> proto::VoteRequest {
    proto::VoteRequest {
        vote: Some(wire::vote(&request.vote)),
        last_log_id: wire::log_id_option(request.last_log_id.as_ref()),
        leadership_transfer: request.leadership_transfer,
        pre_vote,
    }
}

pub(super) fn read_vote_request(request: proto::VoteRequest) -> Result<VoteRequest<TypeConfig>, Malformed> {
    Ok(VoteRequest {
        vote: wire::read_vote(request.vote)?,
        last_log_id: wire::read_log_id_option(request.last_log_id)?,
        leadership_transfer: request.leadership_transfer,
    })
}

pub(super) fn vote_response(response: &VoteResponse<TypeConfig>) -> proto::VoteResponse {
    proto::VoteResponse {
        vote: Some(wire::vote(&response.vote)),
        granted: response.vote_granted,
        last_log_id: wire::log_id_option(response.last_log_id.as_ref()),
    }
}

pub(super) fn read_vote_response(
    response: proto::VoteResponse,
) -> Result<VoteResponse<TypeConfig>, Malformed> {
    Ok(VoteResponse {
        vote: wire::read_vote(response.vote)?,
        vote_granted: response.granted,
        last_log_id: wire::read_log_id_option(response.last_log_id)?,
    })
}

pub(super) fn transfer_request(request: &TransferLeaderRequest<TypeConfig>) -> proto::TransferLeaderRequest {
    proto::TransferLeaderRequest {
        from_leader: Some(wire::vote(request.from_leader())),
        to_node_id: *request.to_node_id(),
        last_log_id: wire::log_id_option(request.last_log_id()),
    }
}

pub(super) fn read_transfer_request(
    request: proto::TransferLeaderRequest,
) -> Result<TransferLeaderRequest<TypeConfig>, Malformed> {
    let from = wire::read_vote(request.from_leader)?;
    Ok(TransferLeaderRequest::new(from, request.to_node_id, wire::read_log_id_option(request.last_log_id)?))
}

pub(super) fn transfer_response(
    response: TransferLeaderResponse<TypeConfig>,
) -> proto::TransferLeaderResponse {
    use proto::transfer_leader_response::Result as Reply;
    let outcome = match response {
        Ok(()) => Reply::Accepted(proto::Empty {}),
        Err(TransferLeaderError::VoteChanged { actual, .. }) => Reply::VoteChanged(wire::vote(&actual)),
        Err(TransferLeaderError::LogNotFlushed { actual, .. }) => {
            Reply::LogNotFlushed(proto::LogNotFlushed { last_log_id: wire::log_id_option(actual.as_ref()) })
        }
    };
    proto::TransferLeaderResponse { result: Some(outcome) }
}

pub(super) fn read_transfer_response(
    response: proto::TransferLeaderResponse,
    request: &TransferLeaderRequest<TypeConfig>,
) -> Result<TransferLeaderResponse<TypeConfig>, Malformed> {
    use proto::transfer_leader_response::Result as Reply;
    Ok(match response.result.ok_or(Malformed("transfer response"))? {
        Reply::Accepted(proto::Empty {}) => Ok(()),
        Reply::VoteChanged(actual) => Err(TransferLeaderError::VoteChanged {
            expected: *request.from_leader(),
            actual: wire::read_vote(Some(actual))?,
        }),
        Reply::LogNotFlushed(actual) => Err(TransferLeaderError::LogNotFlushed {
            expected: request.last_log_id().copied(),
            actual: wire::read_log_id_option(actual.last_log_id)?,
        }),
    })
}
