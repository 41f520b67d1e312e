//! Commands about the network of tasks.

use barque_model::network::AddressRange;

/// Gives the task network other addresses. Its subnets keep their ids and zones. Refused while a task has an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SetNetworkRange {
    /// A /8 to /24.
    pub range: AddressRange,
}
