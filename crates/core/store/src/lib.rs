//! The resource store: ordered, versioned rows with opaque bodies, for the AWS services other than ECS.
//!
//! A service reads a snapshot of the [`Store`], decides, and proposes a [`Commit`] that lists what it read and
//! what it writes. [`Store::commit`] checks the reads again and applies all writes or none. No service code
//! runs here, so a service cannot make replicas diverge, and backups need no knowledge of services.
//!
//! **Invariants**
//! - A rejected commit changes nothing.
//! - A row's version is the log index of the commit that last wrote it.
//! - Every [`Reference`] points to an existing row.
//! - No other row of the same kind shares a unique [`IndexEntry`].
//! - No owner can use up the store or the quota of a kind.
//! - The work of a commit is bounded by [`limits`], however large the store is.
//! - Cloning takes constant time, and a clone is isolated from later commits.
//!
//! **Not here**: the meaning of bodies, encryption and retries (`barque-service-kit`), the encoding
//! (`barque-codec`), and high-rate data such as log events, metrics and image layers.
//!
//! The tests are in `barque-state`, which applies commits.
#![no_std]
#![warn(missing_docs)]

extern crate alloc;

mod commit;
pub mod limits;
mod rejection;
mod row;
mod store;
mod write;

pub use commit::{Commit, Condition, Selector, Write};
pub use rejection::StoreRejection;
pub use row::{IndexEntry, Key, OnDelete, Reference, Row, VersionedRow};
pub use store::Store;

/// The lowest feature level. A new state supports it without a `RaiseFeatureLevel` command.
pub const BASE_LEVEL: u32 = 1;
