//! `barque service create --publish` and `--domain`: creates a load balancer for one port of a service.
//!
//! Every step succeeds if its resource already exists, so an interrupted command can be repeated.

use super::balancer::{Balancer, describe_addresses};
use super::elb;
use super::site::{self, Route, Sites};
use crate::command::certificate;
use crate::error::Error;
use crate::invoke::Invoker;
use crate::wait::{self, Progress};
use barque_client::Channel;
use barque_elb_client::publish::Publisher;
pub(crate) use barque_elb_client::publish::{Ports, name};
use barque_proto::control::v1::task_definition_service_client::TaskDefinitionServiceClient;
use barque_proto::control::v1::{CreateServiceRequest, GetTaskDefinitionRequest};
use clap::{ArgGroup, Args};
use serde_json::json;

/// The time for which the command waits for the load balancer to serve.
const ACTIVE_TIMEOUT_S: u64 = 15;

/// The options that publish a service.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("exposure").multiple(true).conflicts_with("external")))]
pub(crate) struct PublishArgs {
    /// Create a load balancer that forwards HTTP, or with /tcp any TCP connection, and print its URL
    #[arg(long, short = 'p', value_name = "PORT:CONTAINER_PORT[/tcp]", group = "exposure")]
    pub(crate) publish: Option<Ports>,
    /// Serve this domain over HTTPS, with a certificate that renews itself and a redirect from HTTP; may be repeated.
    /// It reaches the container port of --publish, or else the first port mapping
    #[arg(long = "domain", value_name = "NAME", value_parser = parse_domain, group = "exposure")]
    pub(crate) domains: Vec<String>,
    /// Path that must return a status from 200 to 399 on a healthy task [default: /, with any status below 500]
    #[arg(long, value_name = "PATH", requires = "exposure")]
    pub(crate) health_path: Option<String>,
}

fn parse_domain(value: &str) -> Result<String, Error> {
    if value.contains([':', '/']) {
        return Err(Error::Input(
            "expected a domain name without a scheme or a port, such as example.com".into(),
        ));
    }
    Ok(value.trim_end_matches('.').to_ascii_lowercase())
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

        let invoker = Invoker::new(channel);
        let publisher = Publisher {
            invoker: &invoker,
            request,
            container_name: &container_name,
            is_awsvpc,
            ports,
            open_ports: if self.domains.is_empty() {
                std::slice::from_ref(&ports.listener)
            } else {
                &site::PORTS
            },
            health_path: self.health_path.as_deref(),
        };

        let balancer = publisher.create_balancer().await?;
        let rule_arn = if self.domains.is_empty() {
            publisher.create_listener(&balancer).await?
        } else {
            let domains = self.domains.iter().cloned().collect();
            let route = Route { domains, target_groups: balancer.target_group_arns() };
            create_site(&invoker, &balancer.arn, route).await?
        };

        *request = publisher.attach(balancer, rule_arn);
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

/// Returns the ARN of the rule through which deployments shift traffic.
async fn create_site(invoker: &Invoker, balancer: &str, route: Route) -> Result<String, Error> {
    let change = async |_, action: &str, input| invoker.call(action, input).await;

    Sites::read(invoker, balancer).await?.put(invoker, &[route], &change).await?;
    Ok(Sites::read(invoker, balancer).await?.first_rule())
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
        let url = balancer.urls(&invoker, &nodes).await?.into_iter().next().unwrap_or_default();
        if !is_quiet && url.contains(".barque.internal") {
            eprintln!("barque: only tasks can resolve the name in the URL. {}", describe_addresses(&nodes));
        }
        return Ok((url, inactive));
    }

    let urls = Vec::from_iter(domains.iter().map(|domain| format!("https://{domain}/")));
    let pending = certificate::wait_for_sites(&invoker, &domains.iter().collect(), is_quiet).await?;
    let pending = pending.map(|problem| format!("{problem} {}", describe_addresses(&nodes)));
    Ok((urls.join("\n"), inactive.or(pending)))
}
