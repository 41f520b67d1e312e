//! Cluster commands.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::cluster::ExecuteCommandConfiguration;
use barque_model::{ClusterCapacity, ClusterName, ContainerInsights, Tag, Verbatim};

/// Creates a cluster. An active cluster of that name is returned unchanged; an inactive one is reactivated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateCluster {
    /// The name.
    pub name: ClusterName,
    /// Resource tags.
    pub tags: Vec<Tag>,
}

/// Updates a cluster's settings. `None` keeps the current value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateCluster {
    /// The name.
    pub name: ClusterName,
    /// `containerInsights`.
    pub container_insights: Option<ContainerInsights>,
    /// Logging configuration for ExecuteCommand.
    pub execute_command: Option<ExecuteCommandConfiguration>,
    /// Capacity providers and default strategy. A provider that is in use cannot be omitted.
    pub capacity: Option<ClusterCapacity>,
    /// The ARN of the default Service Connect namespace. An empty value removes it.
    pub default_namespace_arn: Option<String>,
    /// Changes to the members that the AWS API returns as given. See [`Verbatim::update`].
    pub verbatim: Verbatim,
}

/// Sets a cluster to INACTIVE. Rejected while it has instances, services or tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteCluster {
    /// The name.
    pub name: ClusterName,
}
