//! Limits that bound the memory of the store and the time that a commit blocks the state machine.
//!
//! They decide whether a commit is accepted, so changing one requires a new feature level.

/// Maximum length of a kind, in bytes.
pub const KIND_BYTES_MAX: usize = 64;

/// Maximum length of a row ID or an index value, in bytes.
pub const ID_BYTES_MAX: usize = 2560;

/// Maximum [size](crate::Row::size_bytes) of a row.
pub const ROW_BYTES_MAX: usize = 256 << 10;

/// Maximum total size of all rows. Writes that do not grow the store are accepted beyond it.
pub const STORE_BYTES_MAX: usize = 1 << 30;

/// How much one [owner](crate::Row::owner) may hold of the store's bytes or of a kind's quota, as a multiple of what
/// is still free. One owner can thus take four fifths, and the next four fifths of the rest. The bytes of rows without
/// an owner are limited in the same way for each kind.
pub const SHARE_PER_FREE: u64 = 4;

/// The last twentieth of the store and of each quota is reserved for rows without an owner.
pub const RESERVE_DIVISOR: u64 = 20;

/// Maximum number of conditions plus the rows that they cover, per commit.
pub const READ_UNITS_MAX: u64 = 20_000;

/// Maximum number of rows, index entries and references that a commit adds, removes or follows, including
/// those of cascading deletes.
pub const WRITE_UNITS_MAX: usize = 10_000;
