//! Options and limits that packing and unpacking share.

use std::ffi::OsString;

/// Bytes of the files in one archive at the most. More is no copy that somebody waits for, but a file without an end.
pub const BYTES_MAX: u64 = 64 << 30;

/// Whose files are afterwards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owners {
    /// As they are, as far as who unpacks may give files away; with the bits of a mode that lend rights.
    Kept,
    /// Whoever unpacks them. What lends the owner's rights to others does not go with them.
    Dropped,
}

impl Owners {
    /// The bits of a mode that go with a file.
    pub(crate) const fn mode_bits(self) -> u32 {
        match self {
            Self::Kept => 0o7777,
            Self::Dropped => 0o777,
        }
    }
}

/// What becomes of the first name on the way, which all others in an archive begin with: it is that of the file or the directory that
/// was asked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Top {
    /// It stays. To unpack, there may be any number of first names.
    Kept,
    /// It is this one.
    Called(OsString),
    /// It goes: what is below the directory comes into another one.
    Dropped,
}
