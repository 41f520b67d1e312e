//! Decodes load balancers, service registries and Service Connect configurations.

use barque_model::routing::{
    AdvancedConfiguration, ClientAlias, LoadBalancer, ServiceConnect, ServiceConnectService, ServiceRegistry,
};
use barque_model::{Invalid, RoutingChange, TargetGroup};

use super::container_definition::log;
use super::number;
use crate::shapes;

/// Decodes the members that are present. Apply the result to the default routing for a new resource.
pub(crate) fn change(
    load_balancers: Option<Vec<shapes::LoadBalancer>>,
    registries: Option<Vec<shapes::ServiceRegistry>>,
    connect: Option<shapes::ServiceConnectConfiguration>,
) -> Result<RoutingChange, Invalid> {
    Ok(RoutingChange {
        load_balancers: load_balancers
            .map(|list| list.into_iter().map(load_balancer).collect())
            .transpose()?,
        registries: registries.map(|list| list.into_iter().map(registry).collect()).transpose()?,
        service_connect: connect.map(service_connect).transpose()?,
        ..RoutingChange::default()
    })
}

fn load_balancer(input: shapes::LoadBalancer) -> Result<LoadBalancer, Invalid> {
    let given = |text: Option<String>| text.filter(|text| !text.is_empty());
    let group = match (given(input.target_group_arn), given(input.load_balancer_name)) {
        (Some(arn), None) => TargetGroup::Arn(arn),
        (None, Some(name)) => TargetGroup::Classic(name),
        (Some(_), Some(_)) => {
            return Err(Invalid::parameter("loadBalancerName and targetGroupArn cannot both be specified."));
        }
        (None, None) => {
            return Err(Invalid::parameter("Target Group Arn and Load Balancer Name cannot both be blank."));
        }
    };
    let advanced = input.advanced_configuration.map(|advanced| AdvancedConfiguration {
        alternate_target_group_arn: advanced.alternate_target_group_arn.unwrap_or_default(),
        production_listener_rule: advanced.production_listener_rule.unwrap_or_default(),
        test_listener_rule: advanced.test_listener_rule.unwrap_or_default(),
        role_arn: advanced.role_arn.unwrap_or_default(),
    });
    let container_port = port("containerPort", input.container_port)?;
    Ok(LoadBalancer {
        group,
        container_name: input.container_name.unwrap_or_default(),
        container_port: container_port
            .ok_or_else(|| Invalid::parameter("containerPort can not be blank."))?,
        advanced: advanced.filter(|advanced| *advanced != AdvancedConfiguration::default()),
    })
}

fn registry(input: shapes::ServiceRegistry) -> Result<ServiceRegistry, Invalid> {
    Ok(ServiceRegistry {
        registry_arn: input.registry_arn.unwrap_or_default(),
        port: port("port", input.port)?,
        container_name: input.container_name.unwrap_or_default(),
        container_port: port("containerPort", input.container_port)?,
    })
}

fn service_connect(input: shapes::ServiceConnectConfiguration) -> Result<ServiceConnect, Invalid> {
    let services = input.services.into_iter().flatten().map(connect_service);
    Ok(ServiceConnect {
        enabled: input.enabled.unwrap_or_default(),
        namespace: input.namespace.unwrap_or_default(),
        namespace_arn: String::new(),
        services: services.collect::<Result<_, _>>()?,
        log_configuration: input.log_configuration.map(log::configuration).transpose()?,
    })
}

fn connect_service(input: shapes::ServiceConnectService) -> Result<ServiceConnectService, Invalid> {
    let alias = |alias: shapes::ServiceConnectClientAlias| {
        let port = port("port", alias.port)?.unwrap_or_default();
        Ok(ClientAlias { port, dns_name: alias.dns_name.unwrap_or_default() })
    };
    let timeout = input.timeout.unwrap_or_default();
    Ok(ServiceConnectService {
        port_name: input.port_name.unwrap_or_default(),
        discovery_name: input.discovery_name.unwrap_or_default(),
        client_aliases: input
            .client_aliases
            .into_iter()
            .flatten()
            .map(alias)
            .collect::<Result<_, Invalid>>()?,
        idle_timeout_s: number::optional("idleTimeoutSeconds", timeout.idle_timeout_seconds)?,
        per_request_timeout_s: number::optional(
            "perRequestTimeoutSeconds",
            timeout.per_request_timeout_seconds,
        )?,
    })
}

/// Decodes a port. Clients send 0 for an absent one.
fn port(field: &str, number: Option<i32>) -> Result<Option<u16>, Invalid> {
    number.filter(|number| *number != 0).map(|number| number::port(field, number)).transpose()
}
