//! Commands about clusters.

use alloc::vec::Vec;
use barque_model::cluster::ExecuteCommandConfiguration;
use barque_model::{ClusterCapacity, ClusterName, ContainerInsights, Tag};

/// Creates a cluster; one that exists and is active is answered as it is. An inactive one becomes active again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateCluster {
    /// Its name.
    pub name: ClusterName,
    /// Its tags.
    pub tags: Vec<Tag>,
}

/// Changes what is set for a cluster; `None` stays as it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateCluster {
    /// Its name.
    pub name: ClusterName,
    /// `containerInsights`.
    pub container_insights: Option<ContainerInsights>,
    /// What is kept of commands that users run in containers.
    pub execute_command: Option<ExecuteCommandConfiguration>,
    /// Its capacity providers and default strategy. One that is in use cannot be left out.
    pub capacity: Option<ClusterCapacity>,
}

/// Makes a cluster INACTIVE. Refused while it has instances, services or tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteCluster {
    /// Its name.
    pub name: ClusterName,
}
