//! The rules for a routing configuration that do not depend on load balancers or namespaces.

use super::{AdvancedConfiguration, LoadBalancer, Routing, ServiceConnect, ServiceRegistry, TargetGroup};
use crate::arn::Arn;
use crate::container_definition::PortMapping;
use crate::container_labels::{self, MANY_PORTS_LABEL, TARGET_GROUPS_MAX};
use crate::error::Invalid;
use crate::status::DeploymentStrategy;
use crate::task_definition::{NetworkMode, TaskDefinitionSpec};
use alloc::collections::BTreeSet;
use alloc::format;

/// ECS's quota of target groups per service.
const LOAD_BALANCERS_MAX: usize = 5;
/// Maximum number of Service Connect services, and of aliases for each.
const SERVICE_CONNECT_ENTRIES_MAX: usize = 100;
/// Maximum length of an ARN or name.
const TEXT_LENGTH_MAX: usize = 1600;

macro_rules! require {
    ($condition:expr, $($message:tt)*) => {
        if !$condition {
            return Err(Invalid::parameter(format!($($message)*)));
        }
    };
}

impl Routing {
    /// Validates the configuration for a deployment strategy and, if there is one, a task definition.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` with ECS's message.
    pub fn validate(
        &self,
        spec: Option<&TaskDefinitionSpec>,
        strategy: DeploymentStrategy,
    ) -> Result<(), Invalid> {
        let has_many_ports = spec.is_some_and(|spec| container_labels::is_set(spec, MANY_PORTS_LABEL));
        let count_max = if has_many_ports { TARGET_GROUPS_MAX } else { LOAD_BALANCERS_MAX };
        require!(
            self.load_balancers.len() <= count_max,
            "load balancers can have at most {count_max} items."
        );
        require!(self.registries.len() <= 1, "service registries can have at most 1 items.");
        let mut arns = BTreeSet::new();
        for balancer in &self.load_balancers {
            for arn in balancer.group.arn().into_iter().chain(balancer.alternate()) {
                require!(is_arn_of(arn, &["targetgroup/"]), "The target group ARN is not valid: {arn}");
                require!(arns.insert(arn), "Duplicate targetGroupArn found: {arn}");
            }
            require!(
                balancer.group.arn().is_some() || self.load_balancers.len() == 1,
                "A service with a Classic Load Balancer can have only one load balancer."
            );
            require!(
                balancer.advanced.is_some() || strategy == DeploymentStrategy::Rolling,
                "advancedConfiguration field is required for all loadBalancers when using a non-ROLLING \
                 deployment strategy"
            );
            validate_load_balancer(balancer, spec)?;
        }
        self.registries.iter().try_for_each(|registry| validate_registry(registry, spec))?;
        self.service_connect.iter().try_for_each(|connect| validate_service_connect(connect, spec))
    }
}

/// Returns whether `arn` names an Elastic Load Balancing resource that starts with one of `prefixes`.
fn is_arn_of(arn: &str, prefixes: &[&str]) -> bool {
    let Arn { service, resource, .. } = Arn::parse(arn).unwrap_or_default();
    arn.len() <= TEXT_LENGTH_MAX
        && service == "elasticloadbalancing"
        && prefixes.iter().any(|prefix| resource.starts_with(prefix))
}

fn validate_load_balancer(balancer: &LoadBalancer, spec: Option<&TaskDefinitionSpec>) -> Result<(), Invalid> {
    let name = &balancer.container_name;
    let port = balancer.container_port;
    require!(!name.is_empty() && name.len() <= TEXT_LENGTH_MAX, "containerName can not be blank.");
    let mapping = spec.map(|spec| find_mapping(spec, name, port)).transpose()?;
    if let TargetGroup::Classic(classic) = &balancer.group {
        require!((1..=32).contains(&classic.len()), "loadBalancerName must have 1 to 32 characters.");
        require!(balancer.advanced.is_none(), "advancedConfiguration requires a targetGroupArn.");
        let mode = spec.map(|spec| spec.network_mode);
        require!(
            mode != Some(NetworkMode::Awsvpc),
            "Classic Load Balancers are not supported with the awsvpc network mode."
        );
        require!(
            mode != Some(NetworkMode::Bridge) || mapping.is_some_and(|mapping| mapping.host_port != 0),
            "The task definition is configured to use a dynamic host port, but the Classic Load Balancer \
             {classic} requires a static host port."
        );
    }
    balancer.advanced.iter().try_for_each(validate_advanced)
}

fn validate_advanced(advanced: &AdvancedConfiguration) -> Result<(), Invalid> {
    let production = &advanced.production_listener_rule;
    let test = &advanced.test_listener_rule;
    let test_rule = Some(("testListenerRule", test)).filter(|_| !test.is_empty());
    for (member, arn) in [("productionListenerRule", production)].into_iter().chain(test_rule) {
        require!(
            is_arn_of(arn, &["listener-rule/app/", "listener/net/"]),
            "{member} has an invalid ARN format. Must be RuleArn for ALB or ListenerArn for NLB. Got: {arn}"
        );
    }
    require!(production != test, "productionListenerRule and testListenerRule must be different.");
    require!(advanced.role_arn.len() <= TEXT_LENGTH_MAX, "The roleArn of advancedConfiguration is too long.");
    Ok(())
}

fn find_mapping<'a>(spec: &'a TaskDefinitionSpec, name: &str, port: u16) -> Result<&'a PortMapping, Invalid> {
    let missing =
        || Invalid::parameter(format!("The container {name} does not exist in the task definition."));
    let mut mappings = spec.container(name).ok_or_else(missing)?.port_mappings.iter();
    let found = mappings.find(|mapping| {
        let (first, count) = mapping.container_span();
        port.checked_sub(first).is_some_and(|offset| offset < count)
    });
    found.ok_or_else(|| {
        Invalid::parameter(format!("The container {name} did not have a container port {port} defined."))
    })
}

fn validate_registry(registry: &ServiceRegistry, spec: Option<&TaskDefinitionSpec>) -> Result<(), Invalid> {
    let arn = &registry.registry_arn;
    let name = &registry.container_name;
    require!(!arn.is_empty() && arn.len() <= TEXT_LENGTH_MAX, "registryArn can not be blank.");
    require!(name.len() <= TEXT_LENGTH_MAX, "The containerName of the service registry is too long.");
    require!(
        registry.port.is_none() || registry.container_port.is_none(),
        "Specify a value for either 'port' or the 'containerName' and 'containerPort' combination, but not \
         both. Remove one and retry."
    );
    require!(
        registry.container_port.is_none() || !name.is_empty(),
        "The values for 'containerName' and 'containerPort' must be specified together."
    );
    let Some(spec) = spec else { return Ok(()) };
    match registry.container_port {
        Some(port) => find_mapping(spec, name, port).map(drop),
        None if spec.network_mode == NetworkMode::Awsvpc => Ok(()),
        None => Err(Invalid::parameter(
            "When specifying 'host' or 'bridge' for networkMode, values for 'containerName' and \
             'containerPort' must be specified from the task definition.",
        )),
    }
}

fn validate_service_connect(
    connect: &ServiceConnect,
    spec: Option<&TaskDefinitionSpec>,
) -> Result<(), Invalid> {
    require!(connect.namespace.len() <= TEXT_LENGTH_MAX, "The Service Connect namespace is too long.");
    if !connect.enabled {
        require!(
            connect.services.is_empty(),
            "Service Connect services require that Service Connect is enabled."
        );
        return Ok(());
    }
    require!(
        !connect.namespace.is_empty(),
        "Namespace is missing. Specify the namespace of Service Connect, or the cluster's serviceConnectDefaults."
    );
    let Some(spec) = spec else {
        return Err(Invalid::parameter("Service Connect requires the ECS deployment controller."));
    };
    require!(
        matches!(spec.network_mode, NetworkMode::Awsvpc | NetworkMode::Bridge),
        "Service Connect requires the awsvpc or bridge network mode."
    );
    let longest = connect.services.iter().map(|service| service.client_aliases.len()).max();
    require!(
        longest.unwrap_or_default().max(connect.services.len()) <= SERVICE_CONNECT_ENTRIES_MAX,
        "Service Connect allows at most {SERVICE_CONNECT_ENTRIES_MAX} services, and as many aliases for each."
    );
    let mut names = BTreeSet::new();
    let mut aliases = BTreeSet::new();
    for service in &connect.services {
        let port_name = &service.port_name;
        let name = service.effective_discovery_name();
        let mut mappings = spec.containers.iter().flat_map(|container| &container.port_mappings);
        require!(
            !port_name.is_empty() && mappings.any(|mapping| mapping.name == *port_name),
            "portName({port_name}) does not refer to any named PortMapping in the container definitions."
        );
        require!(is_name(name, 64), "The discoveryName {name} is not valid.");
        require!(names.insert(name), "The discoveryName {name} is used more than once.");
        for alias in &service.client_aliases {
            let dns_name = &alias.dns_name;
            let port = alias.port;
            require!(port != 0, "The port of a client alias must be between 1 and 65535.");
            require!(dns_name.is_empty() || is_name(dns_name, 127), "The dnsName {dns_name} is not valid.");
            require!(
                dns_name.is_empty() || aliases.insert((dns_name, port)),
                "The client alias {dns_name}:{port} is used more than once."
            );
        }
    }
    Ok(())
}

fn is_name(name: &str, length_max: usize) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte);
    name.len() <= length_max && !name.starts_with('-') && name.bytes().all(is_allowed)
}
