//! Task sets: deployments of a service that somebody else steers.

use crate::capacity_provider::StrategyItem;
use crate::network::NetworkConfiguration;
use crate::share::Share;
use crate::status::LaunchType;
use crate::tag::Tag;
use alloc::string::String;
use alloc::vec::Vec;

/// What a deployment is told if the service's controller is EXTERNAL. Its id is the deployment's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskSet {
    /// What others call it; may be empty, and need not be unique.
    pub external_id: String,
    /// Which part of the service's count it has.
    pub scale: Share,
    /// How tasks are launched.
    pub launch_type: LaunchType,
    /// Which capacity providers get which part of the tasks; empty if the launch type says it all.
    pub capacity_provider_strategy: Vec<StrategyItem>,
    /// Where the interfaces of its tasks belong; `None` is as the service has it.
    pub network: Option<NetworkConfiguration>,
    /// Its tags.
    pub tags: Vec<Tag>,
}
