//! Converts ECS shapes to the model. Inputs have already passed [`barque_aws_protocol::validate`]. Rules that a shape
//! cannot express (a port is 1 to 65535, `cpu` is a number in a string) are checked here, with ECS's
//! messages.

pub(super) mod account_setting;
pub(super) mod attribute;
pub(super) mod capacity;
pub(super) mod cluster;
pub(super) mod container_definition;
pub(super) mod foreign_agent;
pub(super) mod launch;
pub(super) mod list;
pub(super) mod network;
pub(super) mod number;
pub(super) mod overrides;
pub(super) mod placement;
mod rollout;
pub(super) mod routing;
pub(super) mod service;
pub(super) mod tag;
pub(super) mod task_definition;
pub(super) mod task_set;
pub(crate) mod volume;
