//! Request IDs, and their encoding in the IDs of log entries.
//!
//! Every log entry has a 128-bit ID that deduplicates retries. The entries of an API request derive theirs
//! from the request ID, so every master learns it without an additional field in the log. Entries of one
//! request differ in the six bits that a UUID reserves for its version and variant.

use std::fmt;

const VERSION_SHIFT: u32 = 76;
const VARIANT_SHIFT: u32 = 62;
const RESERVED_BITS: u128 = 0xf << VERSION_SHIFT | 0x3 << VARIANT_SHIFT;
const VERSION_4_BITS: u128 = 0x4 << VERSION_SHIFT | 0x2 << VARIANT_SHIFT;
/// Carries the serving master's sampling decision to the agents.
const SAMPLED_BIT: u128 = 1 << 64;
/// Number of entries of one request whose IDs identify the request.
const ENTRIES_MAX: u32 = 64;

/// The ID of an API request: a version 4 UUID.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestId(u128);

impl RequestId {
    pub(crate) const fn new(random: u128, is_sampled: bool) -> Self {
        Self::from_entry_id(if is_sampled { random | SAMPLED_BIT } else { random & !SAMPLED_BIT })
    }

    /// Returns the request that proposed the log entry with this ID.
    #[must_use]
    pub const fn from_entry_id(entry_id: u128) -> Self {
        Self(entry_id & !RESERVED_BITS | VERSION_4_BITS)
    }

    /// Returns the ID for the request's log entry `number`, counted from 0, or `None` if the request has too
    /// many entries.
    pub(crate) fn entry_id(self, number: u32) -> Option<u128> {
        let version = u128::from(number & 0xf);
        let variant = u128::from(number >> 4);
        (number < ENTRIES_MAX).then_some(self.0 ^ (version << VERSION_SHIFT | variant << VARIANT_SHIFT))
    }

    /// Decodes the result of [`RequestId::to_bytes`]. Returns `None` for any other length.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(u128::from_be_bytes).map(Self::from_entry_id)
    }

    /// Returns the ID as 16 big-endian bytes.
    #[must_use]
    pub const fn to_bytes(self) -> [u8; 16] {
        self.0.to_be_bytes()
    }

    pub(crate) const fn is_sampled(self) -> bool {
        self.0 & SAMPLED_BIT != 0
    }

    /// Returns the ID of the trace that holds the request's effects.
    pub(crate) const fn trace_id(self) -> u128 {
        self.0
    }

    /// Returns the ID of the request's span: the low half, which the variant bits keep above zero.
    pub(crate) const fn span_id(self) -> u64 {
        self.0 as u64
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bits = |shift: u32, count: u32| self.0 >> shift & ((1 << count) - 1);
        let a = bits(96, 32);
        let b = bits(80, 16);
        let c = bits(64, 16);
        let d = bits(48, 16);
        let e = bits(0, 48);
        write!(f, "{a:08x}-{b:04x}-{c:04x}-{d:04x}-{e:012x}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn formats_as_version_4_uuid() {
        assert_eq!(RequestId::new(0, false).to_string(), "00000000-0000-4000-8000-000000000000");
        assert_eq!(RequestId::new(u128::MAX, true).to_string(), "ffffffff-ffff-4fff-bfff-ffffffffffff");
    }

    /// The state machine would drop an entry that repeats the ID of an earlier one.
    #[test]
    fn entries_of_one_request_have_distinct_ids_that_identify_it() {
        for (random, is_sampled) in [(0, true), (u128::MAX, false), (0x1234_5678 << 60, true)] {
            let request = RequestId::new(random, is_sampled);
            let entries: BTreeSet<u128> = (0..1000).filter_map(|number| request.entry_id(number)).collect();
            assert_eq!(entries.len(), ENTRIES_MAX as usize);
            assert!(entries.into_iter().all(|entry| RequestId::from_entry_id(entry) == request));
            assert_eq!(RequestId::from_bytes(&request.to_bytes()), Some(request));
            assert_eq!(request.is_sampled(), is_sampled);
        }
        assert_eq!(RequestId::from_bytes(b""), None);
    }
}
