//! Routed prefixes: the pod addresses of a Kubernetes node.
//!
//! A prefix is a function of its owner's address, so it needs no allocation, is unique in the VPC, and is held
//! exactly as long as that address.

use crate::managed;
use crate::network::AddressRange;
use crate::task_definition::TaskDefinition;
use core::net::Ipv4Addr;

/// The Docker label with which a definition of EKS requests a prefix. Its value must be `true`.
pub const LABEL: &str = "barque.network.prefix";

/// The block that contains all prefixes: the shared address space of RFC 6598.
pub const RANGE: AddressRange = AddressRange::containing(Ipv4Addr::new(100, 64, 0, 0), 10);

/// The length of every prefix, in bits.
pub const LENGTH: u8 = 26;

/// The length of the largest VPC whose addresses all have different prefixes, in bits.
const VPC_LENGTH_MIN: u8 = 32 - (LENGTH - RANGE.prefix());

/// Returns the prefix of the task with this address: the /26 of [`RANGE`] that the lower 16 bits select.
#[must_use]
pub const fn of(address: Ipv4Addr) -> AddressRange {
    let number = address.to_bits() & (u32::MAX >> VPC_LENGTH_MIN);
    AddressRange::containing(Ipv4Addr::from_bits(RANGE.first().to_bits() | number << (32 - LENGTH)), LENGTH)
}

/// Returns whether tasks can own prefixes in a VPC with this range: a /16 or smaller, outside [`RANGE`].
#[must_use]
pub fn supports(vpc: AddressRange) -> bool {
    vpc.prefix() >= VPC_LENGTH_MIN && !RANGE.contains(vpc.first())
}

/// Returns whether the tasks of a definition own a prefix. The label has no effect in a user's definition.
#[must_use]
pub fn is_requested(definition: &TaskDefinition) -> bool {
    let mut values = definition.spec.containers.iter().filter_map(|it| it.docker_labels.get(LABEL));
    managed::is_managed_definition(definition) && values.any(|value| value == "true")
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn addresses_of_a_vpc_cover_the_range() {
        let prefixes = [[10, 178, 0, 0], [10, 178, 0, 5], [10, 178, 17, 4], [10, 178, 255, 255]];
        assert_eq!(
            prefixes.map(|address| of(address.into()).to_string()),
            ["100.64.0.0/26", "100.64.1.64/26", "100.68.65.0/26", "100.127.255.192/26"]
        );
    }

    #[test]
    fn large_and_overlapping_vpcs_are_unsupported() {
        let vpcs = ["10.0.0.0/16", "10.0.0.0/28", "10.0.0.0/15", "100.127.0.0/16"];
        assert_eq!(vpcs.map(|vpc| supports(vpc.parse().unwrap())), [true, true, false, false]);
    }
}
