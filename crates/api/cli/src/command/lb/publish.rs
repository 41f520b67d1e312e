//! `barque service create --publish` and `--domain`: creates a load balancer for one port of a service.
//!
//! Every step succeeds if its resource already exists, so an interrupted command can be repeated.

use super::balancer::{Balancer, describe_addresses};
use super::site::{self, Route, Sites};
use super::{elb, items, unpublish};
use crate::command::certificate;
use crate::error::Error;
use crate::invoke::{Invoker, text};
use crate::wait::{self, Progress};
use barque_client::Channel;
use barque_elb_client::{
    HealthCheck, ListenerSpec, LoadBalancerSpec, Protocol, TargetGroupSpec, ensure_attributes,
};
use barque_proto::control::v1::task_definition_service_client::TaskDefinitionServiceClient;
use barque_proto::control::v1::{CreateServiceRequest, GetTaskDefinitionRequest};
use barque_proto::types::v1::{AdvancedConfiguration, LoadBalancer, Routing, TargetGroup, target_group};
use clap::{ArgGroup, Args};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;

/// The tag of the created resources. Its value is `CLUSTER/SERVICE`.
pub(super) const OWNER_TAG: &str = "barque:service";
/// Ends the name of the second target group.
pub(super) const ALTERNATE_SUFFIX: &str = "-alt";
/// The time that a task has to start before failed health checks replace it.
const GRACE_PERIOD_S: u32 = 60;
/// The longest time for which a task that stops may finish its requests.
const DEREGISTRATION_DELAY_S: u32 = 60;
/// The time for which the command waits for the load balancer to serve.
const ACTIVE_TIMEOUT_S: u64 = 15;

/// The options that publish a service.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("exposure").multiple(true).conflicts_with("external")))]
pub(crate) struct PublishArgs {
    /// Create a load balancer that forwards HTTP, or with /tcp any TCP connection, and print its URL
    #[arg(long, short = 'p', value_name = "PORT:CONTAINER_PORT[/tcp]", value_parser = parse_ports, group = "exposure")]
    pub(crate) publish: Option<Ports>,
    /// Serve this domain over HTTPS, with a certificate that renews itself and a redirect from HTTP; may be repeated.
    /// It reaches the container port of --publish, or else the first port mapping
    #[arg(long = "domain", value_name = "NAME", value_parser = parse_domain, group = "exposure")]
    pub(crate) domains: Vec<String>,
    /// Path that must return a status from 200 to 399 on a healthy task [default: /, with any status below 500]
    #[arg(long, value_name = "PATH", requires = "exposure")]
    pub(crate) health_path: Option<String>,
}

/// The value of `--publish`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Ports {
    pub(crate) listener: u16,
    pub(crate) container: u16,
    pub(crate) is_tcp: bool,
}

fn parse_ports(value: &str) -> Result<Ports, Error> {
    let (ports, is_tcp) = value.strip_suffix("/tcp").map_or((value, false), |ports| (ports, true));
    let (listener, container) = ports.split_once(':').unwrap_or((ports, ports));
    match (listener.parse(), container.parse()) {
        (Ok(listener @ 1..), Ok(container @ 1..)) => Ok(Ports { listener, container, is_tcp }),
        _ => Err(Error::Input("expected two ports, such as 80:8080 or 5432:5432/tcp".into())),
    }
}

fn parse_domain(value: &str) -> Result<String, Error> {
    if value.contains([':', '/']) {
        return Err(Error::Input(
            "expected a domain name without a scheme or a port, such as example.com".into(),
        ));
    }
    Ok(value.trim_end_matches('.').to_ascii_lowercase())
}

/// Returns the name of a service's load balancer and target group: the service's own if it is valid and unambiguous.
pub(crate) fn name(cluster: &str, service: &str) -> String {
    let letters =
        service.chars().filter(|it| it.is_ascii_alphanumeric() || *it == '-').take(28).collect::<String>();
    let stem = letters.trim_matches('-').replace("internal-", "int-");
    if cluster == "default" && stem == service && !service.ends_with(ALTERNATE_SUFFIX) {
        return stem;
    }
    let digest = hex::encode(Sha256::digest(format!("{cluster}/{service}")));
    format!("{stem:.21}-{digest:.6}").trim_start_matches('-').replace("internal-", "int-")
}

/// Creates the resources of one service.
struct Publisher<'a> {
    invoker: Invoker,
    name: String,
    tags: Value,
    ports: Ports,
    health_path: Option<&'a str>,
    domains: &'a [String],
}

impl PublishArgs {
    pub(crate) const fn is_set(&self) -> bool {
        self.publish.is_some() || !self.domains.is_empty()
    }

    fn check_site(&self) -> Result<(), Error> {
        let is_for_site = |ports: Ports| {
            !ports.is_tcp && (site::PORTS.contains(&ports.listener) || ports.listener == ports.container)
        };
        if !self.domains.is_empty() && !self.publish.is_none_or(is_for_site) {
            return Err(Error::Input(
                "--domain serves HTTP on ports 80 and 443: give --publish only the container port".into(),
            ));
        }
        if self.domains.len() > barque_compose::Site::DOMAINS_MAX {
            return Err(Error::Input(format!(
                "a service can have at most {} domains",
                barque_compose::Site::DOMAINS_MAX
            )));
        }
        Ok(())
    }

    /// Creates the load balancer and adds it to `request`, which must name its cluster.
    pub(crate) async fn attach(
        &self,
        channel: Channel,
        request: &mut CreateServiceRequest,
    ) -> Result<(), Error> {
        self.check_site()?;
        let wanted_port = self.publish.map(|ports| ports.container);
        let (container_name, container, is_awsvpc) =
            find_container(channel.clone(), request, wanted_port).await?;
        let ports = self.publish.unwrap_or(Ports { listener: site::HTTPS_PORT, container, is_tcp: false });

        let publisher = Publisher {
            invoker: Invoker::new(channel),
            name: name(&request.cluster, &request.name),
            tags: json!([{"Key": OWNER_TAG, "Value": format!("{}/{}", request.cluster, request.name)}]),
            ports,
            health_path: self.health_path.as_deref(),
            domains: &self.domains,
        };
        let balancer = LoadBalancer { container_name, ..publisher.create(request, is_awsvpc).await? };
        request.routing = Some(Routing { load_balancers: vec![balancer], ..Routing::default() });
        request.settings.get_or_insert_default().health_check_grace_period_s = Some(GRACE_PERIOD_S);
        Ok(())
    }
}

/// Returns the container that has the port or else the first TCP port, that port, and whether tasks have their own interface.
async fn find_container(
    channel: Channel,
    request: &CreateServiceRequest,
    port: Option<u16>,
) -> Result<(String, u16, bool), Error> {
    let task_definition = request.task_definition.clone();
    let mut client = TaskDefinitionServiceClient::new(channel);
    let found =
        client.get_task_definition(GetTaskDefinitionRequest { task_definition, stale: false }).await?;
    let spec = found.into_inner().task_definition.and_then(|definition| definition.spec).unwrap_or_default();

    for container in spec.containers {
        let mappings = container.port_mappings.iter().filter(|mapping| mapping.protocol != "udp");
        let mut numbers = mappings.filter_map(|mapping| u16::try_from(mapping.container_port).ok());
        if let Some(number) = numbers.find(|number| port.map_or(*number > 0, |port| port == *number)) {
            return Ok((container.name, number, spec.network_mode == "awsvpc"));
        }
    }

    let port = port.map_or("a TCP port".to_owned(), |port| format!("port {port}"));
    Err(Error::Input(format!("no container of {} has a mapping for {port}", request.task_definition)))
}

impl Publisher<'_> {
    async fn create(&self, request: &CreateServiceRequest, is_awsvpc: bool) -> Result<LoadBalancer, Error> {
        let network = request.network_configuration.clone().unwrap_or_default();
        let (vpc, subnets) = self.find_subnets(&network.subnets).await?;
        let security_group = self.create_security_group(&vpc).await?;
        if is_awsvpc {
            let tasks_group = network.security_groups.first().map_or("default", String::as_str);
            let source = json!({"UserIdGroupPairs": [{"GroupId": security_group}]});
            self.allow(&self.find_security_group(&vpc, tasks_group).await?, self.ports.container, source)
                .await?;
        }

        let balancer = LoadBalancerSpec {
            name: &self.name,
            is_network: self.ports.is_tcp,
            is_internal: false,
            subnets,
            security_group: &security_group,
            tags: Some(self.tags.clone()),
        };
        let (arn, _) =
            balancer.ensure(|operation, input| self.elb(operation, input)).await?.unwrap_or_default();

        let primary = self.create_target_group(self.name.clone(), &vpc, is_awsvpc).await?;
        let rollout = request.deployment_configuration.as_ref().and_then(|it| it.rollout.as_ref());
        let alternate = if rollout
            .and_then(|it| it.strategy.as_deref())
            .is_some_and(|strategy| strategy != "ROLLING")
        {
            Some(self.create_target_group(format!("{}{ALTERNATE_SUFFIX}", self.name), &vpc, is_awsvpc).await?)
        } else {
            None
        };

        let groups = std::iter::once(primary.clone()).chain(alternate.clone()).collect();
        let rule = if self.domains.is_empty() {
            self.create_listener(&arn, groups).await?
        } else {
            self.create_site(&arn, groups).await?
        };
        Ok(LoadBalancer {
            group: Some(TargetGroup { kind: Some(target_group::Kind::Arn(primary)) }),
            container_port: self.ports.container.into(),
            advanced: alternate.map(|alternate_target_group_arn| AdvancedConfiguration {
                alternate_target_group_arn,
                production_listener_rule: rule,
                ..AdvancedConfiguration::default()
            }),
            ..LoadBalancer::default()
        })
    }

    /// Returns the VPC of the service's subnets, and one subnet in each of its zones.
    async fn find_subnets(&self, of_service: &[String]) -> Result<(String, Vec<String>), Error> {
        let all = self.invoker.list("ec2:DescribeSubnets", json!({}), ("Subnets", "NextToken")).await?;
        let is_named = |subnet: &Value| of_service.contains(&text(&subnet["SubnetId"]));
        let first = all
            .iter()
            .find(|it| if of_service.is_empty() { it["DefaultForAz"] == true } else { is_named(it) });
        let missing =
            || Error::CheckFailed("found no subnet for the load balancer: see `barque network ls`".into());
        let vpc = &first.ok_or_else(missing)?["VpcId"];
        let mut by_zone = BTreeMap::new();
        for subnet in all.iter().filter(|it| is_named(it)).chain(&all).filter(|it| it["VpcId"] == *vpc) {
            by_zone.entry(text(&subnet["AvailabilityZone"])).or_insert_with(|| text(&subnet["SubnetId"]));
        }
        Ok((text(vpc), by_zone.into_values().collect()))
    }

    async fn create_security_group(&self, vpc: &str) -> Result<String, Error> {
        let name = unpublish::security_group_name(&self.name);
        let input = json!({"GroupName": name, "Description": format!("The load balancer {}", self.name), "VpcId": vpc,
            "TagSpecifications": [{"ResourceType": "security-group", "Tags": self.tags}]});
        unpublish::optional(
            self.invoker.call("ec2:CreateSecurityGroup", input).await,
            "InvalidGroup.Duplicate",
        )?;
        let id = self.find_security_group(vpc, &name).await?;
        for port in
            if self.domains.is_empty() { std::slice::from_ref(&self.ports.listener) } else { &site::PORTS }
        {
            self.allow(&id, *port, json!({"IpRanges": [{"CidrIp": "0.0.0.0/0"}]})).await?;
        }
        Ok(id)
    }

    async fn find_security_group(&self, vpc: &str, name_or_id: &str) -> Result<String, Error> {
        let filter = if name_or_id.starts_with("sg-") { "group-id" } else { "group-name" };
        let input = json!({"Filters": [{"Name": "vpc-id", "Values": [vpc]}, {"Name": filter, "Values": [name_or_id]}]});
        let found = self.invoker.call("ec2:DescribeSecurityGroups", input).await?;
        let id = found["SecurityGroups"][0]["GroupId"].as_str().map(str::to_owned);
        id.ok_or_else(|| Error::Input(format!("the security group {name_or_id} does not exist in {vpc}")))
    }

    async fn allow(&self, group: &str, port: u16, mut permission: Value) -> Result<(), Error> {
        (permission["IpProtocol"], permission["FromPort"], permission["ToPort"]) =
            (json!("tcp"), json!(port), json!(port));
        let input = json!({"GroupId": group, "IpPermissions": [permission]});
        let result = self.invoker.call("ec2:AuthorizeSecurityGroupIngress", input).await;
        unpublish::optional(result, "InvalidPermission.Duplicate").map(drop)
    }

    async fn create_target_group(&self, name: String, vpc: &str, is_awsvpc: bool) -> Result<String, Error> {
        let speaks_http = !self.ports.is_tcp || self.health_path.is_some();
        let health_check = if speaks_http { site::health_check(self.health_path) } else { HealthCheck::TCP };
        let group = TargetGroupSpec {
            name: &name,
            protocol: self.protocol(),
            port: self.ports.container,
            vpc_id: vpc,
            has_ip_targets: is_awsvpc,
            health_check,
            tags: Some(self.tags.clone()),
        };

        let arn = group.ensure(|operation, input| self.elb(operation, input)).await?.unwrap_or_default();
        ensure_attributes(&arn, DEREGISTRATION_DELAY_S, |operation, input| self.elb(operation, input))
            .await?;
        Ok(arn)
    }

    /// Returns the ARN through which deployments shift traffic: that of the default rule, or of a TCP listener.
    async fn create_listener(&self, balancer: &str, groups: Vec<String>) -> Result<String, Error> {
        let spec = ListenerSpec {
            load_balancer_arn: balancer,
            protocol: self.protocol(),
            port: self.ports.listener.into(),
            target_group_arns: groups,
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

    /// Returns the ARN of the rule through which deployments shift traffic.
    async fn create_site(&self, balancer: &str, target_groups: Vec<String>) -> Result<String, Error> {
        let invoker = &self.invoker;
        let route = Route { domains: self.domains.iter().cloned().collect(), target_groups };
        let change = async |_, action: &str, input| invoker.call(action, input).await;

        Sites::read(invoker, balancer).await?.put(invoker, &[route], &change).await?;
        Ok(Sites::read(invoker, balancer).await?.first_rule())
    }

    async fn elb(&self, operation: &str, input: Value) -> Result<Value, Error> {
        self.invoker.call(&elb(operation), input).await
    }

    const fn protocol(&self) -> Protocol {
        if self.ports.is_tcp { Protocol::Tcp } else { Protocol::Http }
    }
}

/// Returns the URL of a load balancer or of its sites, and why it does not serve if it has not begun to in time.
pub(crate) async fn url(
    channel: Channel,
    name: &str,
    domains: &[String],
    is_quiet: bool,
) -> Result<(String, Option<String>), Error> {
    let invoker = Invoker::new(channel.clone());
    let mut balancer = Balancer::default();
    let active = wait::until(ACTIVE_TIMEOUT_S, is_quiet, async || {
        let described = invoker.call(&elb("DescribeLoadBalancers"), json!({"Names": [name]})).await?;
        balancer = Balancer::from_v2(&described["LoadBalancers"][0]);
        Ok(if balancer.state == "provisioning" {
            Progress::NotYet(balancer.reason.clone())
        } else {
            Progress::Reached(())
        })
    });
    if let Err(error) = active.await
        && !matches!(error, Error::NotReached(_))
    {
        return Err(error);
    }

    let nodes = balancer.nodes(channel).await?;
    let inactive = (!balancer.reason.is_empty())
        .then(|| format!("the load balancer is not active: {}", balancer.reason));
    if domains.is_empty() {
        return Ok((balancer.urls(&invoker, &nodes).await?.into_iter().next().unwrap_or_default(), inactive));
    }

    let urls = Vec::from_iter(domains.iter().map(|domain| format!("https://{domain}/")));
    let pending = certificate::wait_for_sites(&invoker, &domains.iter().collect(), is_quiet).await?;
    let pending = pending.map(|problem| format!("{problem} {}", describe_addresses(&nodes)));
    Ok((urls.join("\n"), inactive.or(pending)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_ports() {
        assert_eq!(parse_ports("80:8080").unwrap(), Ports { listener: 80, container: 8080, is_tcp: false });
        assert_eq!(parse_ports("5432/tcp").unwrap(), Ports { listener: 5432, container: 5432, is_tcp: true });
        for invalid in ["", "0:80", "80:", "80:65536", "53:53/udp", "1:2:3"] {
            assert!(parse_ports(invalid).is_err(), "{invalid}");
        }
    }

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
