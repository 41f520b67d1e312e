//! The CIDR blocks that rules refer to.

use crate::error::Invalid;
use alloc::format;
use core::fmt;
use core::net::{Ipv4Addr, Ipv6Addr};
use core::str::FromStr;

/// An IPv4 CIDR block, from all addresses (`0.0.0.0/0`) to a single one (`/32`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AddressBlock {
    first: Ipv4Addr,
    prefix: u8,
}

impl AddressBlock {
    /// Every address.
    pub const ALL: Self = Self { first: Ipv4Addr::UNSPECIFIED, prefix: 0 };

    /// Returns the block that contains `address`, or `None` if `prefix` exceeds 32.
    #[must_use]
    pub fn containing(address: Ipv4Addr, prefix: u8) -> Option<Self> {
        let host_bits = 32_u32.checked_sub(u32::from(prefix))?;
        let mask = u32::MAX.checked_shl(host_bits).unwrap_or_default();
        Some(Self { first: Ipv4Addr::from_bits(address.to_bits() & mask), prefix })
    }

    /// Returns the first address.
    #[must_use]
    pub const fn first(self) -> Ipv4Addr {
        self.first
    }

    /// Returns the prefix length in bits.
    #[must_use]
    pub const fn prefix(self) -> u8 {
        self.prefix
    }
}

impl fmt::Display for AddressBlock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.first, self.prefix)
    }
}

/// As in EC2, host bits are ignored and a single address needs an explicit `/32`.
impl FromStr for AddressBlock {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let parts = text.split_once('/');
        let block =
            parts.and_then(|(address, prefix)| Self::containing(address.parse().ok()?, prefix.parse().ok()?));
        block.ok_or_else(|| Invalid::parameter(format!("CIDR block {text} is malformed")))
    }
}

/// An IPv6 CIDR block, such as `::/0`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ipv6Block {
    first: Ipv6Addr,
    prefix: u8,
}

impl fmt::Display for Ipv6Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.first, self.prefix)
    }
}

/// As in EC2, host bits are ignored.
impl FromStr for Ipv6Block {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let parse = |(address, prefix): (&str, &str)| {
            let address: Ipv6Addr = address.parse().ok()?;
            let prefix: u8 = prefix.parse().ok()?;
            let mask = u128::MAX.checked_shl(128_u32.checked_sub(prefix.into())?).unwrap_or_default();
            Some(Self { first: Ipv6Addr::from_bits(address.to_bits() & mask), prefix })
        };
        let block = text.split_once('/').and_then(parse);
        block.ok_or_else(|| Invalid::parameter(format!("CIDR block {text} is malformed")))
    }
}
