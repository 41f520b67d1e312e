//! Options and limits that packing and unpacking share.

use std::ffi::OsString;

/// Maximum total size of the files in one archive, in bytes. Guards against endless files.
pub const BYTES_MAX: u64 = 64 << 30;

/// How to treat file ownership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ownership {
    /// Preserves owners, as far as the unpacking process may change them, and the setuid, setgid and sticky
    /// bits.
    Kept,
    /// Assigns files to the unpacking user and clears the setuid, setgid and sticky bits.
    Dropped,
}

impl Ownership {
    /// Returns the mask of mode bits to preserve.
    pub(crate) const fn mode_bits(self) -> u32 {
        match self {
            Self::Kept => 0o7777,
            Self::Dropped => 0o777,
        }
    }
}

/// How to treat the top-level path component, which is the name of the requested file or directory and
/// prefixes every other entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TopLevel {
    /// Keeps the name. When unpacking, the archive may have any number of top-level names.
    Kept,
    /// Replaces the name with this one.
    Renamed(OsString),
    /// Strips the component, so that the directory's contents are copied into the destination.
    Dropped,
}
