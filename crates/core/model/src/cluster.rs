//! Clusters.

use crate::capacity_provider::{CapacityProvider, StrategyItem};
use crate::id::{CapacityProviderName, ClusterName};
use crate::status::{ContainerInsights, ExecuteCommandLogging};
use crate::tag::Tag;
use crate::time::Timestamp;
use crate::verbatim::Verbatim;
use alloc::string::String;
use alloc::vec::Vec;

/// A logical group of container instances, tasks and services. A deleted cluster remains INACTIVE until its
/// name is reused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cluster {
    /// The name.
    pub name: ClusterName,
    /// False after `DeleteCluster`: the cluster is described as INACTIVE and cannot be used.
    pub active: bool,
    /// Creation time.
    pub created_at: Timestamp,
    /// Resource tags.
    pub tags: Vec<Tag>,
    /// Cluster settings.
    pub settings: ClusterSettings,
    /// Index of the log entry that last changed it.
    pub version: u64,
}

impl Cluster {
    /// Returns whether this cluster's tasks may use `provider`.
    #[must_use]
    pub fn has_provider(&self, provider: &CapacityProvider) -> bool {
        self.settings.capacity.providers.contains(&provider.name)
            || provider.machine.as_ref().is_some_and(|machine| provider.group == machine.group(&self.name))
    }
}

/// The settings of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterSettings {
    /// `containerInsights`; `None` means the account setting, which is disabled.
    pub container_insights: Option<ContainerInsights>,
    /// Logging configuration for ExecuteCommand.
    pub execute_command: Option<ExecuteCommandConfiguration>,
    /// Capacity providers and default strategy.
    pub capacity: ClusterCapacity,
    /// The ARN of the Service Connect namespace for services that name none; may be empty.
    pub default_namespace_arn: String,
    /// Request members that the AWS API returns as given.
    pub verbatim: Verbatim,
}

/// The capacity providers of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterCapacity {
    /// Providers that strategies may use, in the order specified.
    pub providers: Vec<CapacityProviderName>,
    /// The strategy for tasks and services that specify neither a strategy nor a launch type.
    pub default_strategy: Vec<StrategyItem>,
}

/// `executeCommandConfiguration`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExecuteCommandConfiguration {
    /// KMS key that encrypts sessions; may be empty.
    pub kms_key_id: String,
    /// Logging mode.
    pub logging: ExecuteCommandLogging,
    /// Log destinations, with `OVERRIDE`.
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
    /// Key prefix in the bucket; may be empty.
    pub key_prefix: String,
}
