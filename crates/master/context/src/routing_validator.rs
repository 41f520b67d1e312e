//! The interface through which ECS checks its routing against load balancers and Cloud Map.

use crate::MasterContext;
use crate::error::OperationError;
use barque_model::id::ServiceKey;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{NetworkConfiguration, Routing, Scope, SecurityGroupId};
use barque_state::State;
use barque_state::store::Commit;
use std::sync::Arc;

/// What a routing configuration is validated against.
#[derive(Debug, Clone, Copy)]
pub struct RoutingRequest<'a> {
    /// The replicated state.
    pub state: &'a State,
    /// The region and account for ARNs.
    pub scope: &'a Scope,
    /// The service, which may not exist yet.
    pub service: &'a ServiceKey,
    /// The task definition of the tasks.
    pub definition: Option<&'a TaskDefinitionSpec>,
    /// The network configuration of the tasks.
    pub network: Option<&'a NetworkConfiguration>,
}

/// Checks a routing configuration against the resources of Elastic Load Balancing and Cloud Map.
pub trait RoutingValidator: Send + Sync + 'static {
    /// Checks the target groups, rules, registries and namespace of a configuration that has passed
    /// [`Routing::validate`]. Sets its `active_alternates` and the `namespace_arn` of Service Connect.
    ///
    /// # Errors
    ///
    /// Returns ECS's error for a resource that is missing or does not suit the tasks.
    fn validate(&self, request: &RoutingRequest<'_>, routing: &mut Routing) -> Result<(), OperationError>;

    /// Checks that no load balancer uses a security group. The state machine sees only those with interfaces.
    ///
    /// # Errors
    ///
    /// Returns an error that names a load balancer in the group.
    fn check_unused(
        &self,
        _state: &State,
        _scope: &Scope,
        _group: SecurityGroupId,
    ) -> Result<(), OperationError> {
        Ok(())
    }

    /// Returns the ARN of the Cloud Map namespace with this name or ARN, if it exists.
    fn namespace_arn(&self, _state: &State, _scope: &Scope, _namespace: &str) -> Option<String> {
        None
    }

    /// Returns the ARN of a new HTTP namespace and the commit that creates it, or `None` if `name` is not a valid name.
    ///
    /// # Errors
    ///
    /// Returns an error if a quota is exceeded.
    fn new_namespace(
        &self,
        _state: &State,
        _master: &MasterContext,
        _name: &str,
    ) -> Result<Option<(String, Commit)>, OperationError> {
        Ok(None)
    }
}

impl MasterContext {
    /// Sets the validator. Without one, load balancers, registries and Service Connect are rejected.
    #[must_use]
    pub fn with_routing_validator(self, validator: Arc<dyn RoutingValidator>) -> Self {
        Self { routing_validator: Some(validator), ..self }
    }

    /// Returns the validator, if this master has one.
    #[must_use]
    pub fn routing_validator(&self) -> Option<&dyn RoutingValidator> {
        self.routing_validator.as_deref()
    }
}
