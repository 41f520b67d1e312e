//! Conversions between openraft's types and `barque.raft.v1`, the encoding used on disk and on the network.
//!
//! Decoding never trusts its input: a missing field is a [`Malformed`] error, not a default value.

use crate::types::{Entry, LeaderId, LogId, Membership, Node, Payload, SnapshotMeta, StoredMembership, Vote};
use barque_proto::raft::v1 as proto;
use openraft::EntryPayload;
use std::collections::{BTreeMap, BTreeSet};

/// A protobuf message that parses but lacks a required field or is inconsistent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed {0}")]
pub struct Malformed(pub &'static str);

/// Encodes a leader ID.
pub fn leadership(id: &LeaderId) -> proto::Leadership {
    proto::Leadership { term: id.term, node_id: id.node_id }
}

/// Decodes a leader ID.
///
/// # Errors
///
/// Returns [`Malformed`] if it is missing.
pub fn read_leadership(leadership: Option<proto::Leadership>) -> Result<LeaderId, Malformed> {
    let leadership = leadership.ok_or(Malformed("leadership"))?;
    Ok(LeaderId { term: leadership.term, node_id: leadership.node_id })
}

/// Encodes a log ID.
pub fn log_id(id: &LogId) -> proto::LogId {
    proto::LogId { leadership: Some(leadership(&id.leader_id)), index: id.index }
}

/// Encodes an optional log ID.
pub fn log_id_option(id: Option<&LogId>) -> Option<proto::LogId> {
    id.map(log_id)
}

/// Decodes a log ID.
///
/// # Errors
///
/// Returns [`Malformed`] if the leader ID is missing.
pub fn read_log_id(id: proto::LogId) -> Result<LogId, Malformed> {
    Ok(LogId::new(read_leadership(id.leadership)?, id.index))
}

/// Decodes an optional log ID.
///
/// # Errors
///
/// Returns [`Malformed`] if a log ID is present without a leader ID.
pub fn read_log_id_option(id: Option<proto::LogId>) -> Result<Option<LogId>, Malformed> {
    id.map(read_log_id).transpose()
}

/// Encodes a vote.
pub fn vote(vote: &Vote) -> proto::HardVote {
    proto::HardVote { leadership: Some(leadership(&vote.leader_id)), committed: vote.committed }
}

/// Decodes a vote.
///
/// # Errors
///
/// Returns [`Malformed`] if the vote or its leader ID is missing.
pub fn read_vote(vote: Option<proto::HardVote>) -> Result<Vote, Malformed> {
    let vote = vote.ok_or(Malformed("vote"))?;
    Ok(Vote { leader_id: read_leadership(vote.leadership)?, committed: vote.committed })
}

/// Encodes a member.
pub fn node(node: &Node) -> proto::Node {
    proto::Node {
        name: node.name.clone(),
        raft_addr: node.raft_addr.clone(),
        control_addr: node.control_addr.clone(),
        aws_addr: node.aws_addr.clone(),
        zone: node.zone.clone(),
        non_voter: node.non_voter,
        directory_id: node.directory_id,
        is_rejoining: node.is_rejoining,
    }
}

/// Decodes a member.
pub fn read_node(node: proto::Node) -> Node {
    Node {
        name: node.name,
        raft_addr: node.raft_addr,
        control_addr: node.control_addr,
        aws_addr: node.aws_addr,
        zone: node.zone,
        non_voter: node.non_voter,
        directory_id: node.directory_id,
        is_rejoining: node.is_rejoining,
    }
}

/// Encodes a membership.
pub fn membership(membership: &Membership) -> proto::Membership {
    let voter_sets = membership.get_joint_config().iter();
    proto::Membership {
        voter_sets: voter_sets
            .map(|set| proto::VoterSet { node_ids: set.iter().copied().collect() })
            .collect(),
        nodes: membership.nodes().map(|(id, member)| (*id, node(member))).collect(),
    }
}

/// Decodes a membership.
///
/// # Errors
///
/// Returns [`Malformed`] if it is inconsistent, for example if a voter is not a member.
pub fn read_membership(membership: proto::Membership) -> Result<Membership, Malformed> {
    let nodes: BTreeMap<u64, Node> =
        membership.nodes.into_iter().map(|(id, member)| (id, read_node(member))).collect();
    if membership.voter_sets.is_empty() && nodes.is_empty() {
        return Ok(Membership::default());
    }
    let voters: Vec<BTreeSet<u64>> =
        membership.voter_sets.into_iter().map(|set| set.node_ids.into_iter().collect()).collect();
    Membership::new(voters, nodes).map_err(|_| Malformed("membership"))
}

/// Encodes a membership with its log ID.
pub fn stored_membership(stored: &StoredMembership) -> proto::StoredMembership {
    proto::StoredMembership {
        log_id: log_id_option(stored.log_id().as_ref()),
        membership: Some(membership(stored.membership())),
    }
}

/// Decodes a membership with its log ID.
///
/// # Errors
///
/// Returns [`Malformed`] if either is invalid.
pub fn read_stored_membership(stored: proto::StoredMembership) -> Result<StoredMembership, Malformed> {
    let membership = read_membership(stored.membership.unwrap_or_default())?;
    Ok(StoredMembership::new(read_log_id_option(stored.log_id)?, membership))
}

/// Encodes an entry. The command's bytes are shared, not copied.
pub fn entry(entry: &Entry) -> proto::LogEntry {
    let payload = match &entry.payload {
        EntryPayload::Blank => None,
        EntryPayload::Normal(Payload(bytes)) => Some(proto::log_entry::Payload::Command(bytes.clone())),
        EntryPayload::Membership(members) => Some(proto::log_entry::Payload::Membership(membership(members))),
    };
    proto::LogEntry { id: Some(log_id(&entry.log_id)), payload }
}

/// Decodes an entry.
///
/// # Errors
///
/// Returns [`Malformed`] if its log ID or membership is missing or invalid.
pub fn read_entry(entry: proto::LogEntry) -> Result<Entry, Malformed> {
    let log_id = read_log_id(entry.id.ok_or(Malformed("log entry"))?)?;
    let payload = match entry.payload {
        None => EntryPayload::Blank,
        Some(proto::log_entry::Payload::Command(bytes)) => EntryPayload::Normal(Payload(bytes)),
        Some(proto::log_entry::Payload::Membership(members)) => {
            EntryPayload::Membership(read_membership(members)?)
        }
    };
    Ok(Entry { log_id, payload })
}

/// Encodes a snapshot's metadata.
pub fn snapshot_header(cluster_id: &str, meta: &SnapshotMeta) -> proto::SnapshotHeader {
    proto::SnapshotHeader {
        frame_version: crate::snapshot::FRAME_VERSION,
        cluster_id: cluster_id.to_owned(),
        last_log_id: log_id_option(meta.last_log_id.as_ref()),
        membership: Some(stored_membership(&meta.last_membership)),
        former_cluster_ids: Vec::new(),
    }
}

/// Decodes a snapshot's metadata.
///
/// # Errors
///
/// Returns [`Malformed`] if the membership is missing or any part is invalid.
pub fn read_snapshot_meta(header: proto::SnapshotHeader) -> Result<SnapshotMeta, Malformed> {
    let membership = header.membership.ok_or(Malformed("snapshot membership"))?;
    Ok(SnapshotMeta {
        last_log_id: read_log_id_option(header.last_log_id)?,
        last_membership: read_stored_membership(membership)?,
    })
}
