//! Keeps the membership consistent with the masters' actual data directories and addresses.
//!
//! Raft is safe only if a voter remembers its vote and its acknowledgements. The membership therefore records
//! the ID of each member's data directory, every vote request and append names the ID that its sender
//! expects, and a node with another directory rejects the call.
//!
//! ```text
//! voter, directory A  --disk lost-->  rejects all calls, directory B
//!   leader probes it: 1. demotes it to a rejoining learner (a quorum of the others commits this)
//!                     2. records directory B, which lets replication resume
//!                     3. promotes it when it has caught up
//! ```
//! Each step follows from the membership and one probe, so any later leader continues where an earlier one
//! stopped.
//!
//! Modules: `directory` holds this node's identity, `bootstrap` writes the first membership, `discovery`
//! probes peers, `repair` acts on probe results on the leader, and `reconfigure` is the only path that
//! changes the membership.

mod bootstrap;
pub(crate) mod directory;
pub(crate) mod discovery;
mod reconfigure;
mod repair;

pub(crate) use directory::Directory;
pub(crate) use discovery::Discovery;
pub(crate) use reconfigure::Edit;
