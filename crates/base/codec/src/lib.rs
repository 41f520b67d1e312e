//! What the log, snapshots and the agent protocol hold, as values of the model and back.
//!
//! ```text
//! Command --encode_entry--> bytes in the Raft log --decode_entry--> Entry --State::apply-->
//! StateParts --encode_snapshot--> header, record, record... --decode_snapshot--> StateParts
//! ```
//!
//! **Invariants**
//! - What encodes, decodes: no value of the model encodes to bytes that this crate refuses. Otherwise one accepted
//!   call could halt every master.
//! - What is not understood is an error and never passed over: an unknown command, word, message or field
//!   ([`barque_model_codec::DecodeError::needs_upgrade`]). A master that met one in its log must stop: to skip it would be to diverge.
//! - One value has one encoding, and bytes that were ever written keep their meaning (`tests/golden`).
//! - No input panics.
//!
//! **Not here**: what commands do (`barque-state`), who may propose what and when, beyond the table of
//! [`feature_level`]; checksums, compression and files (`barque-storage`).
//!
//! Map: [`entry`] and `command/` encode the log; [`snapshot`], `rejection` and `request` encode snapshots. The model types
//! inside both are converted by `barque-model-codec`.

mod command;
pub mod entry;
pub mod feature_level;
mod marker;
mod rejection;
mod request;
pub mod snapshot;

pub use entry::{ProposedEntry, decode_entry, encode_entry};
pub use feature_level::{FEATURE_LEVEL, level_of, supports};
pub use snapshot::{SnapshotError, decode_snapshot, encode_snapshot};
