//! Clusters.

use crate::capacity_provider::{CapacityProvider, StrategyItem};
use crate::id::{CapacityProviderName, ClusterName};
use crate::status::{ContainerInsights, ExecuteCommandLogging};
use crate::tag::Tag;
use crate::time::Timestamp;
use alloc::string::String;
use alloc::vec::Vec;

/// A logical group of container instances, tasks and services. Always ACTIVE while it is in the state; a deleted
/// cluster is INACTIVE until its name is used again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cluster {
    /// Its name.
    pub name: ClusterName,
    /// False after `DeleteCluster`: describable as INACTIVE, usable for nothing.
    pub active: bool,
    /// When it was created.
    pub created_at: Timestamp,
    /// Its tags.
    pub tags: Vec<Tag>,
    /// What was set for it.
    pub settings: ClusterSettings,
}

impl Cluster {
    /// Whether the machines of a capacity provider are there for its tasks.
    #[must_use]
    pub fn has(&self, provider: &CapacityProvider) -> bool {
        self.settings.capacity.providers.contains(&provider.name)
            || provider.machine.as_ref().is_some_and(|machine| provider.group == machine.group(&self.name))
    }
}

/// What can be set for a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterSettings {
    /// `containerInsights`; `None` is as the account has it: disabled.
    pub container_insights: Option<ContainerInsights>,
    /// What is kept of commands that users run in containers.
    pub execute_command: Option<ExecuteCommandConfiguration>,
    /// Where its tasks may get their machines from.
    pub capacity: ClusterCapacity,
}

/// The capacity providers of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterCapacity {
    /// Those that strategies may name, in the order given.
    pub providers: Vec<CapacityProviderName>,
    /// The strategy of tasks and services that name neither one nor a launch type.
    pub default_strategy: Vec<StrategyItem>,
}

/// `executeCommandConfiguration`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExecuteCommandConfiguration {
    /// Key that encrypts sessions; may be empty.
    pub kms_key_id: String,
    /// Where output is kept.
    pub logging: ExecuteCommandLogging,
    /// With `OVERRIDE`: where exactly.
    pub log: Option<ExecuteCommandLog>,
}

/// `logConfiguration` of `executeCommandConfiguration`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ExecuteCommandLog {
    /// Log group; may be empty.
    pub log_group: String,
    /// Whether the log group is encrypted.
    pub log_group_encrypted: bool,
    /// Bucket; may be empty.
    pub bucket: String,
    /// Whether the bucket is encrypted.
    pub bucket_encrypted: bool,
    /// Folder in the bucket; may be empty.
    pub key_prefix: String,
}
