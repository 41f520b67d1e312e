//! Task sets: deployments of a service that are managed by an external controller.

use crate::capacity_provider::StrategyItem;
use crate::network::NetworkConfiguration;
use crate::routing::Routing;
use crate::share::Share;
use crate::status::LaunchType;
use crate::tag::Tag;
use crate::verbatim::Verbatim;
use alloc::string::String;
use alloc::vec::Vec;

/// Attributes of a deployment whose service has the EXTERNAL controller. The task set's ID is that of the
/// deployment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskSet {
    /// Caller-defined identifier; may be empty and need not be unique.
    pub external_id: String,
    /// Share of the service's desired count.
    pub scale: Share,
    /// Launch type.
    pub launch_type: LaunchType,
    /// Capacity provider strategy; empty if a launch type is used instead.
    pub capacity_provider_strategy: Vec<StrategyItem>,
    /// Network configuration of the tasks; `None` means that of the service.
    pub network: Option<NetworkConfiguration>,
    /// Resource tags.
    pub tags: Vec<Tag>,
    /// Request members that the AWS API returns as given.
    pub verbatim: Verbatim,
    /// Load balancers and registries.
    pub routing: Routing,
}
