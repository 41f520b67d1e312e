//! Backups of the masters' state: made, proved and kept where the operator says.
//!
//! ```text
//! replica --the state at one index--> file: keys and state, encrypted --> store --read back--> kept, and old ones go
//! ```
//!
//! **Invariants**
//! - A backup holds everything that was acknowledged before it began, as it was at one index of the log, and what it takes to go on
//!   from there: the installation's authority.
//! - It counts only once it was read back from where it lies and understood to its end: until then it has another name.
//! - Nothing in it can be read without the secret of its operator, and a master's own disk does not have to outlive it.
//! - Only backups of this installation are ever deleted, and never the last one.
//! - The leader makes those that are due; when, the store says and not a memory: a new leader goes on, and makes none too many.
//!
//! **Not here**: what a state means (`barque-state`), how a cluster begins with one (`barque-replica`), `barque restore` (`barque`).
//!
//! Map: `file` the form | `store` a directory or S3 | `name` what they are called and which are outdated | `keeper` makes them

mod error;
mod file;
mod keeper;
mod name;
mod store;

pub use error::BackupError;
pub use file::Backup;
pub use keeper::{Backups, Keeper, Origin, Plan};
pub use name::Stored;
pub use store::{S3, Store};
