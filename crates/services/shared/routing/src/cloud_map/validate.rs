//! Checks the registries and the Service Connect configuration of an ECS service against the rows.

use barque_context::routing_validator::RoutingRequest;
use barque_context::{ErrorKind, OperationError};
use barque_model::routing::{Routing, ServiceRegistry};
use barque_model::task_definition::NetworkMode;
use barque_service_kit::View;

use super::{Namespace, Service};
use crate::service_connect;

/// Validates `serviceRegistries` and `serviceConnectConfiguration`, and sets the ARN of the latter's namespace.
///
/// # Errors
///
/// Returns ECS's error for a registry or namespace that is missing or does not suit the tasks.
pub fn validate(
    view: &View<'_>,
    request: &RoutingRequest<'_>,
    routing: &mut Routing,
) -> Result<(), OperationError> {
    for registry in &routing.registries {
        validate_registry(view, request, registry)?;
    }
    let Some(connect) = routing.service_connect.as_mut().filter(|connect| connect.enabled) else {
        return Ok(());
    };
    let Some(namespace) = Namespace::named(view, &connect.namespace)? else {
        let message =
            format!("The namespace {} was not found. Create it in Cloud Map first.", connect.namespace);
        return Err(OperationError::new(ErrorKind::InvalidParameter, message));
    };
    connect.namespace_arn = Namespace::arn_of(view.scope(), &namespace.id);
    service_connect::check_conflicts(request, &namespace, connect)
}

fn validate_registry(
    view: &View<'_>,
    request: &RoutingRequest<'_>,
    registry: &ServiceRegistry,
) -> Result<(), OperationError> {
    let arn = &registry.registry_arn;
    let service = Service::id_in(view.scope(), arn).map(|id| view.get::<Service>(id)).transpose()?.flatten();
    let Some(service) = service else {
        return Err(OperationError::invalid(format!(
            "The Service Discovery service {arn} could not be found."
        )));
    };
    let has_interface = request.definition.is_none_or(|spec| spec.network_mode == NetworkMode::Awsvpc);
    if service.address_ttl_s().is_some() && !has_interface {
        return Err(OperationError::invalid(
            "When specifying 'host' or 'bridge' for networkMode, the Service Discovery service must have only \
             SRV records. A records require the 'awsvpc' network mode.",
        ));
    }
    let has_port = registry.port.or(registry.container_port).is_some();
    if service.srv_ttl_s().is_some() && !has_port {
        return Err(OperationError::invalid(
            "Specify a value for either 'port' or the 'containerName' and 'containerPort' combination, because \
             the Service Discovery service has SRV records.",
        ));
    }
    Ok(())
}
