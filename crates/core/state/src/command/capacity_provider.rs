//! Capacity provider commands.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::capacity_provider::ProviderSettings;
use barque_model::{CapacityProviderName, InstanceId, Tag};

/// Creates a capacity provider for an instance group that no other provider uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateCapacityProvider {
    /// The name.
    pub name: CapacityProviderName,
    /// Name or ARN of its instance group.
    pub group: String,
    /// How the group is managed.
    pub settings: ProviderSettings,
    /// Resource tags.
    pub tags: Vec<Tag>,
}

/// Changes how the instance group of a capacity provider is managed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateCapacityProvider {
    /// The name.
    pub name: CapacityProviderName,
    /// The new settings, which replace the old ones.
    pub settings: ProviderSettings,
}

/// Deletes a capacity provider that is not associated with any cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteCapacityProvider {
    /// The name.
    pub name: CapacityProviderName,
}

/// Controller decision: resizes an instance group. Instances to be terminated must be idle; this command
/// drains them so that nothing is placed on them while their machines stop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScaleFleet {
    /// The capacity provider.
    pub provider: CapacityProviderName,
    /// Desired number of instances.
    pub size: u32,
    /// Instances to terminate.
    pub leaving: Vec<InstanceId>,
}
