use alloc::string::String;

use crate::status::wire_enum;

/// A startup dependency on another container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerDependency {
    /// Name of the other container.
    pub container_name: String,
    /// The condition that the other container must meet.
    pub condition: DependencyCondition,
}

wire_enum!(
    /// The condition that a container must meet before its dependents start.
    DependencyCondition {
        /// The container has started.
        Start = "START",
        /// The container has exited with any code.
        Complete = "COMPLETE",
        /// The container has exited with code 0.
        Success = "SUCCESS",
        /// The container's health check passes.
        Healthy = "HEALTHY",
    }
);
