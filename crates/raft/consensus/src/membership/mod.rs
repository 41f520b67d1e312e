//! Keeps the membership in line with the data directories and addresses that the masters actually have.
//!
//! Raft is safe only if a voter remembers its vote and its acknowledgements. The membership therefore records the id of each member's
//! data directory, every vote request and append names the id that its sender expects, and a node with another directory refuses it.
//!
//! ```text
//! voter, directory A  --disk lost-->  refuses all calls, directory B
//!   leader probes it: 1. demotes it to a rejoining learner (a majority of the others commits this)
//!                     2. records directory B, which lets replication resume
//!                     3. promotes it when it has caught up
//! ```
//! Each step follows from the membership and one probe, so any later leader continues where an earlier one stopped.
//!
//! Map: `directory` this node's identity | `founding` the first membership | `discovery` probes | `repair` what the leader does about
//! their results | `reconfigure` the one path by which the membership changes

pub(crate) mod directory;
pub(crate) mod discovery;
mod founding;
mod reconfigure;
mod repair;

pub(crate) use directory::Directory;
pub(crate) use discovery::Discovery;
pub(crate) use reconfigure::Edit;
