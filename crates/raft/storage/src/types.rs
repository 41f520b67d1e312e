//! The openraft type configuration and aliases for its generic types.

use bytes::Bytes;
use openraft::{OptionalSend, RaftTypeConfig, impls};
use serde::{Deserialize, Serialize};
use std::fmt;
use tokio::sync::oneshot;

/// Barque's openraft type configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypeConfig;

impl RaftTypeConfig for TypeConfig {
    type D = Payload;
    type R = Applied;
    type NodeId = u64;
    type Node = Node;
    type Term = u64;
    type LeaderId = impls::leader_id_adv::LeaderId<u64, u64>;
    type Vote = impls::Vote<Self::LeaderId>;
    type Payload = openraft::EntryPayload<Payload, u64, Node>;
    type Entry = openraft::Entry<Self::LeaderId, Self::Payload>;
    type AsyncRuntime = impls::TokioRuntime;
    type Responder<T>
        = QuietResponder<T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = impls::InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = impls::BoxedErrorSource;
}

/// The ID of a log entry: its leader (term and node ID) and index.
pub type LogId = openraft::alias::LogIdOf<TypeConfig>;
/// The candidate voted for, and whether a quorum granted the vote.
pub type Vote = openraft::alias::VoteOf<TypeConfig>;
/// The term and node ID of a leader.
pub type LeaderId = openraft::alias::LeaderIdOf<TypeConfig>;
/// A log entry.
pub type Entry = openraft::alias::EntryOf<TypeConfig>;
/// Voters and learners.
pub type Membership = openraft::Membership<u64, Node>;
/// A membership with the ID of the entry that set it.
pub type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
/// The last log entry and membership in a snapshot.
pub type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;

/// A cluster member's name, addresses and placement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// Human-readable name, for example `master-1`.
    pub name: String,
    /// `host:port` of the Raft port, for other masters.
    pub raft_addr: String,
    /// `host:port` of the gRPC API for clients and agents.
    pub control_addr: String,
    /// `host:port` of the AWS-compatible endpoint.
    pub aws_addr: String,
    /// Availability zone, for example `us-east-1a`.
    pub zone: String,
    /// Whether the member is a permanent non-voter.
    pub non_voter: bool,
    /// The [`DirectoryIdentity::id`] of its data directory, or 0 until a leader has recorded one.
    pub directory_id: u64,
    /// Whether the member was demoted after losing its data, and will be promoted once it has caught up.
    pub is_rejoining: bool,
}

impl Node {
    /// Returns whether both describe the same master, ignoring the fields that the leader maintains.
    pub fn has_same_settings(&self, other: &Self) -> bool {
        *self == Self { directory_id: self.directory_id, is_rejoining: self.is_rejoining, ..other.clone() }
    }
}

/// Distinguishes a data directory from every other that the same master has had. It is stored in the log, so
/// it is lost whenever the entries and the vote are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirectoryIdentity {
    /// A random, non-zero ID.
    pub id: u64,
    /// Whether a committed membership has recorded the ID, or the directory already held a member's data when
    /// the ID was assigned.
    pub is_established: bool,
}

impl DirectoryIdentity {
    /// Returns whether this directory matches the ID `recorded` in a membership. Until a leader has
    /// recorded an ID it is 0, which matches any established directory.
    pub const fn matches(self, recorded: u64) -> bool {
        recorded == self.id || (recorded == 0 && self.is_established)
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}, {})", self.name, self.raft_addr, self.zone)
    }
}

/// The bytes of a proposal, which are opaque to storage.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payload(#[serde(with = "as_bytes")] pub Bytes);

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl fmt::Display for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// openraft's response to a proposal. It is empty, because outcomes come directly from the proposing node's
/// state machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied;

/// A responder that ignores a dropped receiver. The proposer has usually received its outcome from the state
/// machine already, and openraft's own responders would log a warning each time.
#[derive(Debug)]
pub struct QuietResponder<T>(oneshot::Sender<T>);

impl<T> QuietResponder<T> {
    /// Creates a responder and its receiver.
    #[must_use]
    pub fn channel() -> (Self, oneshot::Receiver<T>) {
        let (sender, receiver) = oneshot::channel();
        (Self(sender), receiver)
    }
}

impl<T: OptionalSend + 'static> openraft::raft::responder::Responder<TypeConfig, T> for QuietResponder<T> {
    fn on_complete(self, result: T) {
        drop(self.0.send(result));
    }
}

/// openraft requires serde on all of its types; the encodings actually used are in [`crate::wire`].
mod as_bytes {
    use bytes::Bytes;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(bytes: &Bytes, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(bytes)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
        Vec::<u8>::deserialize(deserializer).map(Bytes::from)
    }
}
