//! Validates the load balancers, registries and Service Connect configurations of services and task sets.

use crate::error::{ErrorKind, OperationError};
use crate::routing_validator::RoutingRequest;
use crate::service::ServiceUpdate;
use crate::{Consistency, Operations, Page, Paged};
use barque_context::access::Permission;
use barque_model::routing::ServiceConnect;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{
    DeploymentController, DeploymentStrategy, Routing, RoutingChange, Service, ServiceStatus,
};
use barque_state::State;
use barque_state::store::Commit;

impl Operations {
    /// Lists the ARNs of the active services of all clusters that use Service Connect in a namespace.
    ///
    /// # Errors
    ///
    /// Returns an error if the token is invalid or the read fails.
    pub async fn list_services_by_namespace(
        &self,
        namespace: &str,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<String>, OperationError> {
        let find = |state: &State| self.routing_validator()?.namespace_arn(state, self.scope(), namespace);
        let required = |state: &State| {
            vec![Permission::new("ecs:ListServicesByNamespace").key("ecs:namespace", find(state))]
        };
        self.authorize_all(consistency, required).await?;

        let after = page.after(|arn| Some(arn.to_owned()))?.unwrap_or_default();
        self.read(consistency, |state| {
            let arn = find(state);
            let members = state.services().filter(|service| {
                let connect = service.routing.enabled_service_connect();
                service.status == ServiceStatus::Active
                    && connect.is_some_and(|connect| Some(&connect.namespace_arn) == arn.as_ref())
            });
            let mut arns: Vec<String> = members.map(|service| self.scope().service(&service.key)).collect();
            arns.retain(|arn| *arn > after);
            arns.sort();
            Ok(Paged::take_page(arns.into_iter(), page, Clone::clone))
        })
        .await
    }

    /// Resolves the namespace of `serviceConnectDefaults` to its ARN. As on ECS, an unknown name gets a new HTTP
    /// namespace, which the returned commit creates.
    pub(crate) fn default_namespace(
        &self,
        state: &State,
        text: &str,
    ) -> Result<(String, Option<Commit>), OperationError> {
        if text.is_empty() {
            return Ok((String::new(), None));
        }

        let missing = || {
            OperationError::new(ErrorKind::InvalidParameter, format!("The namespace {text} was not found."))
        };
        let validator = self.routing_validator().ok_or_else(missing)?;
        if let Some(arn) = validator.namespace_arn(state, self.scope(), text) {
            return Ok((arn, None));
        }

        let (arn, commit) = validator.new_namespace(state, self, text)?.ok_or_else(missing)?;
        Ok((arn, Some(commit)))
    }

    /// Gives a configuration without a namespace the default of its cluster. This precedes authorization, so that policies
    /// see the namespace that takes effect.
    pub(crate) async fn use_default_namespace(
        &self,
        cluster: Option<&str>,
        connect: Option<&mut ServiceConnect>,
    ) -> Result<(), OperationError> {
        let Some(connect) = connect.filter(|connect| connect.enabled && connect.namespace.is_empty()) else {
            return Ok(());
        };
        self.ready(Consistency::Linearizable).await?;

        self.replica().with_state(|state| {
            if let Ok(cluster) = crate::resolve::cluster(state, self.scope(), cluster) {
                connect.namespace.clone_from(&cluster.settings.default_namespace_arn);
            }
        });
        Ok(())
    }

    /// Validates a configuration and returns it with the members that masters set.
    pub(crate) fn resolve_routing(
        &self,
        request: &RoutingRequest<'_>,
        mut routing: Routing,
        strategy: DeploymentStrategy,
    ) -> Result<Routing, OperationError> {
        routing.validate(request.definition, strategy)?;
        routing.active_alternates.clear();
        if let Some(connect) = &mut routing.service_connect {
            connect.namespace_arn.clear();
        }
        // The default needs no record.
        routing.service_connect.take_if(|connect| *connect == Default::default());
        if routing.receives_traffic() || routing.enabled_service_connect().is_some() {
            let message =
                "This master does not support load balancers, service registries or Service Connect.";
            let unsupported = || OperationError::new(ErrorKind::UnsupportedFeature, message);
            self.routing_validator().ok_or_else(unsupported)?.validate(request, &mut routing)?;
        }
        Ok(routing)
    }

    /// Validates the routing that results from an update, and returns the change to propose. `definition` is
    /// the resulting task definition.
    pub(crate) fn resolve_routing_change(
        &self,
        state: &State,
        service: &Service,
        update: &ServiceUpdate,
        definition: Option<&TaskDefinitionSpec>,
    ) -> Result<RoutingChange, OperationError> {
        let given = &update.routing;
        let desired = given.applied_to(&service.routing);
        check_controller(service.controller, &desired)?;
        // A service whose target group was deleted can still be scaled. The state checks the strategy.
        if given.is_empty() && update.task_definition.is_none() && update.network.is_none() {
            return Ok(RoutingChange::default());
        }
        let network = update.network.as_ref().or(service.network.as_ref());
        let request =
            RoutingRequest { state, scope: self.scope(), service: &service.key, definition, network };
        let current = service.deployment_configuration.rollout.strategy;
        let strategy = update.deployment_configuration.rollout.strategy.unwrap_or(current);
        let resolved = self.resolve_routing(&request, desired, strategy)?;
        if given.is_empty() || resolved.has_same_members(&service.routing) {
            return Ok(RoutingChange::default());
        }
        Ok(RoutingChange {
            load_balancers: given.load_balancers.as_ref().map(|_| resolved.load_balancers),
            registries: given.registries.as_ref().map(|_| resolved.registries),
            service_connect: given
                .service_connect
                .as_ref()
                .map(|_| resolved.service_connect.unwrap_or_default()),
            active_alternates: resolved.active_alternates,
        })
    }
}

/// Rejects routing on a service whose task sets determine it.
pub(crate) fn check_controller(
    controller: DeploymentController,
    routing: &Routing,
) -> Result<(), OperationError> {
    let has_entries = !routing.load_balancers.is_empty() || !routing.registries.is_empty();
    if controller == DeploymentController::External && has_entries {
        return Err(OperationError::invalid(
            "A service with an EXTERNAL deployment controller has no load balancers or service registries. \
             Specify them on the service's task sets.",
        ));
    }
    Ok(())
}

/// Rejects the members that only the ECS deployment controller supports.
pub(crate) fn check_task_set(routing: &Routing) -> Result<(), OperationError> {
    let is_advanced = routing.load_balancers.iter().any(|balancer| balancer.advanced.is_some());
    if is_advanced || routing.service_connect.is_some() {
        return Err(OperationError::invalid(
            "Task sets support neither advancedConfiguration nor Service Connect.",
        ));
    }
    Ok(())
}
