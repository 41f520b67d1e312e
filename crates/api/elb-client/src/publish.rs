//! Creates a load balancer for one port of a service, for `barque service create --publish` and the console.
//!
//! Every step succeeds if its resource already exists, so an interrupted attempt can be repeated.

mod network;
mod ports;

use barque_client::Invoke;
use barque_client::control::CreateServiceRequest;
use barque_client::types::{AdvancedConfiguration, LoadBalancer, Routing, TargetGroup, target_group};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tonic::Status;

pub use self::ports::{InvalidPorts, Ports};
use crate::document::{elb, items, text};
use crate::{HealthCheck, ListenerSpec, LoadBalancerSpec, Protocol, TargetGroupSpec, ensure_attributes};

/// The tag of the created resources. Its value is `CLUSTER/SERVICE`.
pub(crate) const OWNER_TAG: &str = "barque:service";
/// Ends the name of the second target group.
pub(crate) const ALTERNATE_SUFFIX: &str = "-alt";
/// The time that a task has to start before failed health checks replace it.
const GRACE_PERIOD_S: u32 = 60;
/// The longest time for which a task that stops may finish its requests.
const DEREGISTRATION_DELAY_S: u32 = 60;

/// Returns the name of a service's load balancer and target group: the service's own if it is valid and unambiguous.
#[must_use]
pub fn name(cluster: &str, service: &str) -> String {
    let letters =
        service.chars().filter(|it| it.is_ascii_alphanumeric() || *it == '-').take(28).collect::<String>();
    let stem = letters.trim_matches('-').replace("internal-", "int-");
    if cluster == "default" && stem == service && !service.ends_with(ALTERNATE_SUFFIX) {
        return stem;
    }
    let digest = hex::encode(Sha256::digest(format!("{cluster}/{service}")));
    format!("{stem:.21}-{digest:.6}").trim_start_matches('-').replace("internal-", "int-")
}

pub(crate) fn security_group_name(balancer: &str) -> String {
    format!("barque-lb-{balancer}")
}

/// Creates the resources of one service.
#[derive(Debug)]
pub struct Publisher<'a, I> {
    /// Makes the calls, with its caller's permissions.
    pub invoker: &'a I,
    /// The request that will create the service. It must name its cluster.
    pub request: &'a CreateServiceRequest,
    /// The container that maps the port.
    pub container_name: &'a str,
    /// Whether the network mode is `awsvpc`.
    pub is_awsvpc: bool,
    /// The ports of the listener and the container.
    pub ports: Ports,
    /// The ports that the security group opens to all clients.
    pub open_ports: &'a [u16],
    /// The path of the health check; see [`HealthCheck::http`].
    pub health_path: Option<&'a str>,
}

/// A load balancer and its target groups.
#[derive(Debug)]
pub struct Balancer {
    /// The load balancer's ARN.
    pub arn: String,
    primary_group_arn: String,
    alternate_group_arn: Option<String>,
}

impl Balancer {
    /// Returns the ARNs of the target groups. The first group receives the traffic.
    #[must_use]
    pub fn target_group_arns(&self) -> Vec<String> {
        std::iter::once(&self.primary_group_arn).chain(&self.alternate_group_arn).cloned().collect()
    }
}

impl<I: Invoke> Publisher<'_, I> {
    /// Creates the security group, the load balancer and the target groups. Fails with the error of a call.
    pub async fn create_balancer(&self) -> Result<Balancer, Status> {
        let name = self.name();
        let network = self.request.network_configuration.clone().unwrap_or_default();
        let (vpc, subnets) = self.find_subnets(&network.subnets).await?;
        let security_group = self.create_security_group(&vpc).await?;
        if self.is_awsvpc {
            let tasks_group = network.security_groups.first().map_or("default", String::as_str);
            let source = json!({"UserIdGroupPairs": [{"GroupId": security_group}]});
            self.allow(&self.find_security_group(&vpc, tasks_group).await?, self.ports.container, source)
                .await?;
        }

        let balancer = LoadBalancerSpec {
            name: &name,
            is_network: self.ports.is_tcp,
            is_internal: false,
            subnets,
            security_group: &security_group,
            tags: Some(self.tags()),
        };
        let (arn, _) =
            balancer.ensure(|operation, input| self.elb(operation, input)).await?.unwrap_or_default();

        let primary_group_arn = self.create_target_group(name.clone(), &vpc).await?;
        let rollout = self.request.deployment_configuration.as_ref().and_then(|it| it.rollout.as_ref());
        let alternate_group_arn = match rollout.and_then(|it| it.strategy.as_deref()) {
            None | Some("ROLLING") => None,
            Some(_) => Some(self.create_target_group(format!("{name}{ALTERNATE_SUFFIX}"), &vpc).await?),
        };
        Ok(Balancer { arn, primary_group_arn, alternate_group_arn })
    }

    /// Returns the request with the load balancer. Deployments shift traffic through `rule_arn`.
    #[must_use]
    pub fn attach(&self, balancer: Balancer, rule_arn: String) -> CreateServiceRequest {
        let balancer = LoadBalancer {
            group: Some(TargetGroup { kind: Some(target_group::Kind::Arn(balancer.primary_group_arn)) }),
            container_name: self.container_name.to_owned(),
            container_port: self.ports.container.into(),
            advanced: balancer.alternate_group_arn.map(|alternate_target_group_arn| AdvancedConfiguration {
                alternate_target_group_arn,
                production_listener_rule: rule_arn,
                ..AdvancedConfiguration::default()
            }),
        };

        let mut request = self.request.clone();
        request.routing = Some(Routing { load_balancers: vec![balancer], ..Routing::default() });
        request.settings.get_or_insert_default().health_check_grace_period_s = Some(GRACE_PERIOD_S);
        request
    }

    async fn create_target_group(&self, name: String, vpc: &str) -> Result<String, Status> {
        let speaks_http = !self.ports.is_tcp || self.health_path.is_some();
        let health_check = if speaks_http { HealthCheck::http(self.health_path) } else { HealthCheck::TCP };
        let group = TargetGroupSpec {
            name: &name,
            protocol: self.protocol(),
            port: self.ports.container,
            vpc_id: vpc,
            has_ip_targets: self.is_awsvpc,
            health_check,
            tags: Some(self.tags()),
        };

        let arn = group.ensure(|operation, input| self.elb(operation, input)).await?.unwrap_or_default();
        ensure_attributes(&arn, DEREGISTRATION_DELAY_S, |operation, input| self.elb(operation, input))
            .await?;
        Ok(arn)
    }

    /// Creates the listener, and returns the ARN through which deployments shift traffic: that of the default rule, or
    /// of a TCP listener.
    pub async fn create_listener(&self, balancer: &Balancer) -> Result<String, Status> {
        let spec = ListenerSpec {
            load_balancer_arn: &balancer.arn,
            protocol: self.protocol(),
            port: self.ports.listener.into(),
            target_group_arns: balancer.target_group_arns(),
        };
        let listener =
            spec.ensure(None, |operation, input| self.elb(operation, input)).await?.unwrap_or_default();
        if self.ports.is_tcp {
            return Ok(listener);
        }
        let rules = self.elb("DescribeRules", json!({"ListenerArn": listener})).await?;
        Ok(items(&rules["Rules"])
            .find(|rule| rule["IsDefault"] == true)
            .map(|it| text(&it["RuleArn"]))
            .unwrap_or_default())
    }

    fn name(&self) -> String {
        name(&self.request.cluster, &self.request.name)
    }

    fn tags(&self) -> Value {
        json!([{"Key": OWNER_TAG, "Value": format!("{}/{}", self.request.cluster, self.request.name)}])
    }

    async fn elb(&self, operation: &str, input: Value) -> Result<Value, Status> {
        self.invoker.invoke(&elb(operation), input).await
    }

    const fn protocol(&self) -> Protocol {
        if self.ports.is_tcp { Protocol::Tcp } else { Protocol::Http }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_valid_and_distinct() {
        assert_eq!(name("default", "web"), "web");
        let long = "a".repeat(255);
        let services = ["web", "web_", "_", "-web", "web-alt", "internal", "internal-web", &long, &long[1..]];
        let names: Vec<_> =
            ["default", "other"].iter().flat_map(|it| services.map(|service| name(it, service))).collect();
        for (index, name) in names.iter().enumerate() {
            assert!((1..=32 - ALTERNATE_SUFFIX.len()).contains(&name.len()) && !name.contains('_'), "{name}");
            assert!(
                !name.starts_with('-') && !name.ends_with('-') && !name.starts_with("internal-"),
                "{name}"
            );
            assert!(!name.ends_with(ALTERNATE_SUFFIX) && !names[..index].contains(name), "{name}");
        }
    }
}
