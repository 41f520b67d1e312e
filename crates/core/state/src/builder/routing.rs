//! Fixtures for services behind a load balancer.

use super::Builder;
use crate::command::{Command, ReleaseDrain, SetTargetHealth};
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use barque_model::container_definition::PortMapping;
use barque_model::routing::{AdvancedConfiguration, LoadBalancer, TargetFailure};
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{
    ContainerDefinition, Family, Routing, TargetGroup, TargetHealth, TaskDefinitionId, TaskId,
};

const PREFIX: &str = "arn:aws:elasticloadbalancing:us-east-1:000000000000";

/// Returns the ARN of a target group.
#[must_use]
pub fn target_group_arn(name: &str) -> String {
    format!("{PREFIX}:targetgroup/{name}/1")
}

/// Returns a routing to port 80 of the container `main`, with the target groups `blue` and `green` and the
/// listener rules `production` and `test`.
#[must_use]
pub fn load_balanced() -> Routing {
    let rule = |name: &str| format!("{PREFIX}:listener-rule/app/front/1/1/{name}");
    let balancer = LoadBalancer {
        group: TargetGroup::Arn(target_group_arn("blue")),
        container_name: "main".into(),
        container_port: 80,
        advanced: Some(AdvancedConfiguration {
            alternate_target_group_arn: target_group_arn("green"),
            production_listener_rule: rule("production"),
            test_listener_rule: rule("test"),
            role_arn: String::new(),
        }),
    };
    Routing { load_balancers: vec![balancer], ..Routing::default() }
}

/// Returns the health of a task whose checks in the target group `blue` time out.
#[must_use]
pub fn timed_out() -> TargetHealth {
    let group = TargetGroup::Arn(target_group_arn("blue"));
    TargetHealth::Unhealthy(Box::new(TargetFailure { group, port: 80, reason: "Request timed out".into() }))
}

impl Builder {
    /// Registers a small revision that suits [`load_balanced`], with a dynamic host port.
    ///
    /// # Panics
    ///
    /// Panics if the family name is invalid.
    pub fn server_definition(&mut self, family: &str) -> TaskDefinitionId {
        let container = ContainerDefinition {
            name: "main".into(),
            image: format!("{family}:latest"),
            memory_mib: Some(6),
            essential: true,
            port_mappings: vec![PortMapping { container_port: 80, ..PortMapping::default() }],
            ..ContainerDefinition::default()
        };
        let family = Family::new(family).expect("family name should be valid");
        self.register(TaskDefinitionSpec::new(family, vec![container]))
    }

    /// Records the result of a task's load balancer health checks.
    pub fn set_target_health(&mut self, task: TaskId, health: TargetHealth) -> &mut Self {
        self.accept(Command::SetTargetHealth(SetTargetHealth { tasks: vec![(task, health)] }));
        self
    }

    /// Releases a task's drain.
    pub fn release_drain(&mut self, task: TaskId) -> &mut Self {
        self.accept(Command::ReleaseDrain(ReleaseDrain { tasks: vec![task] }));
        self
    }
}
