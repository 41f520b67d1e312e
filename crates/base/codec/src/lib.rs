//! Encodes and decodes Raft log entries and snapshots.
//!
//! ```text
//! Command --encode_entry--> bytes in the Raft log --decode_entry--> Entry --State::apply-->
//! StateParts --encode_snapshot--> header, record, record... --decode_snapshot--> StateParts
//! ```
//!
//! **Invariants**
//! - Every encoded value can be decoded. Otherwise one accepted request could halt every master.
//! - An unknown command, enum value, message or field is an error
//!   ([`barque_model_codec::DecodeError::needs_upgrade`]). A master that finds one in its log must stop,
//!   because skipping it would make its state diverge.
//! - Each value has one encoding, and the meaning of persisted bytes never changes (`tests/golden`).
//! - No input causes a panic.
//!
//! **Not here**: applying commands (`barque-state`); deciding which commands may be proposed, beyond the
//! table in [`feature_level`]; checksums, compression and files (`barque-storage`).
//!
//! **Modules**: [`entry`] and `command` encode the log; [`snapshot`], `rejection` and `request` encode
//! snapshots. `barque-model-codec` converts the model types inside both.

mod command;
pub mod entry;
pub mod feature_level;
mod marker;
mod rejection;
mod request;
mod row;
pub mod snapshot;

pub use entry::{ProposedEntry, decode_entry, encode_entry};
pub use feature_level::{FEATURE_LEVEL, level_of, supports};
pub use snapshot::{SnapshotError, decode_snapshot, encode_snapshot};
