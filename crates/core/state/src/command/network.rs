//! Task network commands.

use barque_model::network::AddressRange;

/// Changes the CIDR block of the task network. Subnets keep their IDs and zones. Rejected while any task
/// holds an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SetNetworkRange {
    /// A /8 to /24.
    pub range: AddressRange,
}
