//! Trees of files as tar archives: read and written below a root that nothing leads out of.
//!
//! ```text
//! files of a container --pack--> pieces of an archive ~~> unpack --> files of a person, and back
//! ```
//!
//! Containers change their files while others read and write them, and an archive may say anything. So no path is gone twice: the
//! kernel resolves each below an open directory, and what was looked at is what is opened.
//!
//! **Invariants**
//! - Whatever links and names there are: nothing outside of the root is read or written, and nothing that the kernel makes up as it is
//!   asked (`/proc`, `/sys`), for whoever copies may have more rights than the container.
//! - A file is replaced whole or not at all.
//! - An archive that broke off is never taken for a whole one.
//! - Whatever an archive says about a file before it comes, only so much of it gets into memory.
//!
//! **Not here**: layers of images, which hide files of others (`barque-image`); hard links, which are packed as files of their own;
//! extended attributes; sockets, which no archive knows.
//!
//! Map: [`path`] what is where, [`pack`](mod@pack) and [`unpack`](mod@unpack) the two ways, [`archive`] what travels between them,
//! `entries` what is in one that anybody may have written, [`durable`] atomic replacement of a single file.

pub mod archive;
pub mod durable;
mod entries;
mod error;
mod kernel;
mod options;
pub mod pack;
pub mod path;
pub mod unpack;

pub use archive::{Archive, Chunk};
pub use entries::{METADATA_BYTES_MAX, entries};
pub use error::FilesError;
pub use options::{BYTES_MAX, Ownership, TopLevel};
pub use pack::pack;
pub use path::{FileKind, FileStat, confined_components, open_in_root, stat};
pub use unpack::{header_number, unpack};
