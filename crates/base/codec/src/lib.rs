//! What the log, snapshots and the agent protocol hold, as values of the model and back.
//!
//! ```text
//! Command --encode_entry--> bytes in the Raft log --decode_entry--> Entry --State::apply-->
//! StateParts --encode_snapshot--> header, record, record... --decode_snapshot--> StateParts
//! a noun --ToProto--> its message (agent protocol, control API) --FromProto--> the noun
//! ```
//!
//! **Invariants**
//! - What encodes, decodes: no value of the model encodes to bytes that this crate refuses. Otherwise one accepted
//!   call could halt every master.
//! - What is not understood is an error and never passed over: an unknown command, word, message or field
//!   ([`DecodeError::needs_upgrade`]). A master that met one in its log must stop: to skip it would be to diverge.
//! - One value has one encoding, and bytes that were ever written keep their meaning (`tests/golden`).
//! - No input panics.
//!
//! **Not here**: what commands do (`barque-state`), who may propose what and when, beyond the table of
//! [`feature_level`]; checksums, compression and files (`barque-storage`).
//!
//! Map: [`entry`] and `command/` the log, [`release`] what a program says of itself, [`snapshot`] with `rejection` and `request` what only snapshots hold, one
//! file per noun (`account_setting`, `cluster`, `capacity_provider`, `task_definition`, `container_definition`,
//! `container_instance`, `task`, `report`, `service`, `deployment`, `rollout`, `task_set`, `network`, `placement`, `resource`,
//! `volume`, `user`, `audit`, `describe`), [`convert`] the two traits, [`error`] what can be wrong.

mod account_setting;
mod audit;
pub mod batch;
mod capacity_provider;
mod cluster;
mod command;
mod container_definition;
mod container_instance;
pub mod convert;
mod deployment;
mod describe;
pub mod entry;
pub mod error;
pub mod feature_level;
mod id;
mod network;
mod past_event;
mod placement;
mod rejection;
pub mod release;
mod report;
mod request;
mod resource;
mod rollout;
mod security_group;
mod service;
pub mod snapshot;
mod task;
mod task_definition;
mod task_set;
mod user;
mod volume;

pub use convert::{FromProto, ToProto};
pub use entry::{ProposedEntry, decode_entry, encode_entry};
pub use error::DecodeError;
pub use feature_level::{FEATURE_LEVEL, level_of, supports};
pub use release::Release;
pub use snapshot::{SnapshotError, decode_snapshot, encode_snapshot};
