//! The types with which openraft is instantiated, and short names for its generic ones.

use bytes::Bytes;
use openraft::{OptionalSend, RaftTypeConfig, impls};
use serde::{Deserialize, Serialize};
use std::fmt;
use tokio::sync::oneshot;

/// Barque's instance of openraft.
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
        = Fate<T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = impls::InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = impls::BoxedErrorSource;
}

/// Position of an entry: leadership (term, node) and index.
pub type LogId = openraft::alias::LogIdOf<TypeConfig>;
/// Who was voted for, and whether a quorum did.
pub type Vote = openraft::alias::VoteOf<TypeConfig>;
/// Term and node id of a leader.
pub type LeaderId = openraft::alias::LeaderIdOf<TypeConfig>;
/// One entry of the log.
pub type Entry = openraft::alias::EntryOf<TypeConfig>;
/// Voters and learners.
pub type Membership = openraft::Membership<u64, Node>;
/// Voters and learners with the entry that set them.
pub type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
/// What a snapshot covers.
pub type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;

/// A member of the cluster: where it listens and where it stands.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// Name as people know it, for example `master-1`.
    pub name: String,
    /// `host:port` at which the other masters reach it.
    pub raft_addr: String,
    /// `host:port` of the gRPC API for clients and agents.
    pub control_addr: String,
    /// `host:port` of the AWS-compatible endpoint.
    pub aws_addr: String,
    /// Availability zone, for example `us-east-1a`.
    pub zone: String,
    /// It never gets a vote.
    pub non_voter: bool,
    /// The [`DirectoryIdentity::id`] of its data directory; 0 until a leader has recorded one.
    pub directory_id: u64,
    /// It lost its vote along with its data, and gets it back when it has caught up.
    pub is_rejoining: bool,
}

impl Node {
    /// Whether both describe the same master, ignoring the fields that the leader maintains.
    pub fn has_same_settings(&self, other: &Self) -> bool {
        *self == Self { directory_id: self.directory_id, is_rejoining: self.is_rejoining, ..other.clone() }
    }
}

/// Distinguishes a data directory from every other that the same master has had. It is stored in the log, so that it is lost whenever
/// the entries and the vote are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirectoryIdentity {
    /// Random, and never 0.
    pub id: u64,
    /// A committed membership has recorded the id, or the directory already held a member's data when it got the id.
    pub is_established: bool,
}

impl DirectoryIdentity {
    /// Whether this is the directory that a membership means by `recorded`. Memberships of earlier releases record 0, which stands for
    /// any directory that holds a member's data.
    pub const fn matches(self, recorded: u64) -> bool {
        recorded == self.id || (recorded == 0 && self.is_established)
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}, {})", self.name, self.raft_addr, self.zone)
    }
}

/// The bytes of a proposal. Storage neither reads nor changes them.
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

/// openraft's answer to a proposal. It says nothing: outcomes reach their waiters past openraft, from the state
/// machine of the node that asked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied;

/// Tells a proposer what openraft made of his entry. Mostly he has gone by then, because his outcome has reached him past openraft:
/// openraft's own responders would warn of that each time.
#[derive(Debug)]
pub struct Fate<T>(oneshot::Sender<T>);

impl<T> Fate<T> {
    /// One that answers through the receiver.
    #[must_use]
    pub fn channel() -> (Self, oneshot::Receiver<T>) {
        let (sender, receiver) = oneshot::channel();
        (Self(sender), receiver)
    }
}

impl<T: OptionalSend + 'static> openraft::raft::responder::Responder<TypeConfig, T> for Fate<T> {
    fn on_complete(self, result: T) {
        drop(self.0.send(result));
    }
}

/// openraft asks for serde on every type it carries; the real encodings are in [`crate::wire`].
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
