//! The transactional outbox: events and calls that a service commits together with the change that causes them.
//!
//! ```text
//! publish --> PendingEvent --rules--> Delivery --> target
//! deliver --------------------------------^
//! ```
//!
//! # Invariants
//! - An event or a delivery exists if and only if its transaction committed.
//! - No event is stored while no rule could match it.
//! - Every queue is bounded in length and bytes, and a full queue never fails the caller's transaction.
//! - A payload above [`INLINE_BYTES_MAX`] is encrypted and kept out of the Raft log.
//!
//! # Not here
//! Matching events and making the calls (`barque-events`).
#![warn(missing_docs)]

mod budget;
mod delivery;
mod event;
mod payload;

/// The stored messages.
#[allow(missing_docs, reason = "prost generates the items")]
pub mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.outbox.v1.rs"));
}

pub use budget::{admit, set_budget};
pub use delivery::{
    Authority, BLOB_INDEX, QUEUE_INDEX, QUEUE_LENGTH_MAX, Retry, Target, deliver, deliver_in_generation,
};
pub use event::{Event, format_time, publish};
pub use payload::{BLOB_DIRECTORY, INLINE_BYTES_MAX, Payload};

use barque_service_kit::Kind;

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// The resource kinds of this crate.
pub const KINDS: [Kind; 3] = [
    Kind::of::<stored::Subscription>(DESCRIPTORS),
    Kind::of::<stored::PendingEvent>(DESCRIPTORS),
    Kind::of::<stored::Delivery>(DESCRIPTORS),
];

/// Generates the ID of a new row of a kind, which sorts after those of the earlier rows.
fn next_id<R: barque_service_kit::Resource>(tx: &mut barque_service_kit::Transaction<'_>) -> String {
    format!("{:013}-{:05}-{}", tx.now().0, tx.total::<R>(), tx.uuid())
}
