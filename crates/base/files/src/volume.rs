//! Exact copies of a volume, as pax archives.
//!
//! Unlike [`pack`](fn@crate::pack) and [`unpack`](fn@crate::unpack), these functions keep hard links, holes, extended
//! attributes, special files and nanoseconds, and fail if they cannot. They omit only sockets, access times, times
//! before 1970, and the attributes that belong to the host.
//!
//! **Invariants**
//! - No symbolic link is followed, and no name is resolved outside the root.
//! - [`import`] replaces nothing, and accepts every archive that [`export`] writes.

mod export;
mod import;

pub use export::export;
pub use import::import;

use std::ffi::OsStr;
use std::os::fd::{AsFd, AsRawFd};
use std::path::PathBuf;

/// Maximum directory nesting. Each level holds open file descriptors.
const DEPTH_MAX: usize = 128;

/// Returns a path of the entry `name` in an open directory, for system calls that accept no directory descriptor.
fn path_in(directory: impl AsFd, name: &OsStr) -> PathBuf {
    PathBuf::from(format!("/proc/self/fd/{}", directory.as_fd().as_raw_fd())).join(name)
}
