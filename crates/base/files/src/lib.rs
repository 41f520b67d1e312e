//! Packs and unpacks file trees as tar archives, confined to a root directory.
//!
//! ```text
//! container files --pack--> archive chunks ~~> unpack --> local files, and the reverse
//! ```
//!
//! Archives are untrusted, and a container can modify its files during a copy. To prevent time-of-check to
//! time-of-use races, the kernel resolves each path once, beneath an open directory.
//!
//! **Invariants**
//! - No link or name gives access to files outside the root or on kernel pseudo file systems (`/proc`,
//!   `/sys`), because the copying process may have more privileges than the container.
//! - Files are replaced atomically.
//! - A truncated archive is always detected.
//! - The memory used for the metadata of a tar entry is bounded.
//!
//! **Not here**: image layers and their whiteouts (`barque-image`); sockets, which tar cannot represent.
//!
//! **Modules**
//! - [`pack`](mod@pack) and [`unpack`](mod@unpack) copy files, and [`archive`] streams the archive between
//!   them.
//! - [`volume`] copies a whole volume, including its hard links, holes and extended attributes.
//! - [`path`] resolves paths, `kernel` detects pseudo file systems, and `entries` parses untrusted archives.
//! - [`durable`] replaces a single file atomically.

pub mod archive;
pub mod durable;
mod entries;
mod error;
mod kernel;
mod options;
pub mod pack;
pub mod path;
pub mod unpack;
pub mod volume;

pub use archive::{Archive, Chunk};
pub use entries::{Contents, Entry, METADATA_BYTES_MAX, entries};
pub use error::FilesError;
pub use options::{BYTES_MAX, Ownership, TopLevel};
pub use pack::pack;
pub use path::{FileKind, FileStat, confined_components, open_in_root, stat};
pub use unpack::unpack;
