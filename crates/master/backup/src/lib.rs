//! Creates, verifies and retains backups of the masters' state in a store that the operator configures.
//!
//! ```text
//! replica --state at one index--> file: keys and state, encrypted --> store --read back--> retained, old ones deleted
//! ```
//!
//! **Invariants**
//! - A backup is the state at one log index, including every write acknowledged before it began. It also
//!   contains the installation's CA, which is needed to continue from it.
//! - A backup gets its final name only after it has been read back from the store and fully decoded.
//! - A backup is unreadable without the operator's secret, and restoring it does not depend on any master's
//!   disk.
//! - Only this installation's backups are deleted, and never the newest complete one.
//! - An incomplete backup says so in its name, and counts towards neither the schedule nor the retention.
//! - The leader creates scheduled backups. The schedule is derived from the store's contents, so a new leader
//!   continues it without creating extra backups.
//!
//! **Not here**: the meaning of the state (`barque-state`), creating a cluster from it (`barque-replica`),
//! `barque restore` (`barque`).
//!
//! Modules: `file` defines the format, `store` accesses a directory or S3, `name` handles naming and
//! retention, `scheduler` creates backups, and `alarm` reports those that fail or are overdue. [`volume`] stores the backups
//! of persistent volumes.

mod alarm;
mod error;
mod file;
mod name;
mod scheduler;
mod store;
pub mod volume;

pub use error::BackupError;
pub use file::Backup;
pub use name::{StoredBackup, attachments_name};
pub use scheduler::{Attachments, BackupPolicy, BackupScheduler, Backups, Origin};
pub use store::{S3, Store};
