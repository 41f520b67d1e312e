//! Encodes load balancers, service registries and Service Connect configurations.

use barque_model::routing::{LoadBalancer, ServiceConnectService};
use barque_model::{Routing, TargetGroup};

use super::container_definition::log_configuration;
use super::scalar::{count, text};
use crate::shapes;

pub(super) fn load_balancers(routing: &Routing) -> Vec<shapes::LoadBalancer> {
    let encode = |balancer: &LoadBalancer| shapes::LoadBalancer {
        target_group_arn: balancer.group.arn().map(str::to_owned),
        load_balancer_name: match &balancer.group {
            TargetGroup::Arn(_) => None,
            TargetGroup::Classic(name) => Some(name.clone()),
        },
        container_name: text(&balancer.container_name),
        container_port: Some(balancer.container_port.into()),
        advanced_configuration: balancer.advanced.as_ref().map(|advanced| shapes::AdvancedConfiguration {
            alternate_target_group_arn: text(&advanced.alternate_target_group_arn),
            production_listener_rule: text(&advanced.production_listener_rule),
            test_listener_rule: text(&advanced.test_listener_rule),
            role_arn: text(&advanced.role_arn),
        }),
    };
    routing.load_balancers.iter().map(encode).collect()
}

/// Encodes the target groups that a revision's tasks are registered with, if it has any.
pub(super) fn resolved(routing: &Routing) -> Option<shapes::ResolvedConfiguration> {
    let encode = |balancer: &LoadBalancer| {
        Some(shapes::ServiceRevisionLoadBalancer {
            target_group_arn: Some(routing.active_group(balancer).arn()?.to_owned()),
            production_listener_rule: balancer
                .advanced
                .as_ref()
                .and_then(|it| text(&it.production_listener_rule)),
        })
    };
    let balancers: Vec<_> = routing.load_balancers.iter().filter_map(encode).collect();
    (!balancers.is_empty())
        .then(|| shapes::ResolvedConfiguration { load_balancers: Some(balancers), ..Default::default() })
}

pub(super) fn registries(routing: &Routing) -> Vec<shapes::ServiceRegistry> {
    let registries = routing.registries.iter().map(|registry| shapes::ServiceRegistry {
        registry_arn: text(&registry.registry_arn),
        port: registry.port.map(i32::from),
        container_name: text(&registry.container_name),
        container_port: registry.container_port.map(i32::from),
    });
    registries.collect()
}

pub(super) fn service_connect(routing: &Routing) -> Option<shapes::ServiceConnectConfiguration> {
    let connect = routing.service_connect.as_ref()?;
    let services: Vec<_> = connect.services.iter().map(connect_service).collect();
    Some(shapes::ServiceConnectConfiguration {
        enabled: Some(connect.enabled),
        namespace: text(&connect.namespace),
        services: (!services.is_empty()).then_some(services),
        log_configuration: connect.log_configuration.as_ref().map(log_configuration),
        ..Default::default()
    })
}

/// Returns the discovery names of a deployment. They have no ARN, because they are not Cloud Map services.
pub(super) fn service_connect_resources(
    routing: &Routing,
) -> Option<Vec<shapes::ServiceConnectServiceResource>> {
    let encode = |service: &ServiceConnectService| shapes::ServiceConnectServiceResource {
        discovery_name: text(service.effective_discovery_name()),
        discovery_arn: None,
    };
    Some(routing.enabled_service_connect()?.services.iter().map(encode).collect())
}

fn connect_service(service: &ServiceConnectService) -> shapes::ServiceConnectService {
    let aliases = service.client_aliases.iter().map(|alias| shapes::ServiceConnectClientAlias {
        port: Some(alias.port.into()),
        dns_name: text(&alias.dns_name),
        test_traffic_rules: None,
    });
    let idle = service.idle_timeout_s;
    let per_request = service.per_request_timeout_s;
    shapes::ServiceConnectService {
        port_name: text(&service.port_name),
        discovery_name: text(&service.discovery_name),
        client_aliases: (!service.client_aliases.is_empty()).then(|| aliases.collect()),
        timeout: idle.or(per_request).map(|_| shapes::TimeoutConfiguration {
            idle_timeout_seconds: idle.and_then(count),
            per_request_timeout_seconds: per_request.and_then(count),
        }),
        ..Default::default()
    }
}
