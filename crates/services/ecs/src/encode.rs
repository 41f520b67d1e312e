//! Converts the model to ECS shapes. Every documented member that this server can supply is present, with
//! AWS's defaults, because typed clients distinguish a missing list from an empty one.

pub(super) mod account_setting;
pub(super) mod attribute;
pub(super) mod capacity;
pub(super) mod cluster;
mod cluster_attachment;
mod container_definition;
pub(super) mod container_instance;
mod network;
pub(super) mod placement;
mod rollout;
mod routing;
pub(super) mod scalar;
pub(super) mod service;
pub(super) mod service_deployment;
pub(super) mod task;
pub(super) mod task_definition;
pub(super) mod task_protection;
pub(super) mod task_set;
mod volume;
