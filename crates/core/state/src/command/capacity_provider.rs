//! Commands about capacity providers.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::capacity_provider::ProviderSettings;
use barque_model::{CapacityProviderName, InstanceId, Tag};

/// Creates a capacity provider for an instance group that no other one has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateCapacityProvider {
    /// Its name.
    pub name: CapacityProviderName,
    /// Name or ARN of its instance group.
    pub group: String,
    /// How the group is managed.
    pub settings: ProviderSettings,
    /// Its tags.
    pub tags: Vec<Tag>,
}

/// Changes how the instance group of a capacity provider is managed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateCapacityProvider {
    /// Its name.
    pub name: CapacityProviderName,
    /// What replaces the settings it had.
    pub settings: ProviderSettings,
}

/// Deletes a capacity provider that no cluster has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteCapacityProvider {
    /// Its name.
    pub name: CapacityProviderName,
}

/// A decision: an instance group should have another size. Instances that are to go must be idle; they are drained with
/// this, so that nothing can be placed on them while their machines stop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScaleFleet {
    /// The capacity provider.
    pub provider: CapacityProviderName,
    /// How many instances there should be.
    pub size: u32,
    /// Instances that are to go.
    pub leaving: Vec<InstanceId>,
}
