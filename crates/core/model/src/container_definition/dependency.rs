use alloc::string::String;

use crate::status::wire_enum;

/// One container waits for another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerDependency {
    /// The other's name.
    pub container_name: String,
    /// How far it must have come.
    pub condition: DependencyCondition,
}

wire_enum!(
    /// How far a container must have come before its dependents start.
    DependencyCondition {
        /// Started.
        Start = "START",
        /// Ended, with whatever code.
        Complete = "COMPLETE",
        /// Ended with code 0.
        Success = "SUCCESS",
        /// Its health check passes.
        Healthy = "HEALTHY",
    }
);
