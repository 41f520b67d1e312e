//! Derives the settings of a load balancer from a Service. Whatever cannot be honored is an error.

use super::objects::Service;
use crate::stored::{LoadBalancerPort, LoadBalancerSettings};
use barque_aws_protocol::protocol::shorten;
use barque_model::limits::SECURITY_GROUP_RULES_MAX;
use barque_model::security_group::{AddressBlock, PortRange};
use std::collections::{BTreeMap, BTreeSet};

/// The range from which the API servers allocate node ports.
pub(super) const NODE_PORTS: PortRange = PortRange { first: 30_000, last: 32_767 };
const PORTS_MAX: usize = 20;
/// The prefix of AWS's annotations.
const AWS: &str = "service.beta.kubernetes.io/aws-load-balancer-";
const SOURCE_RANGES: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";

/// Why a Service cannot have the load balancer that it describes.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refusal {
    #[error("The annotation {AWS}{0} with the value '{1}' is not supported. Remove or change it.")]
    Annotation(String, String),
    #[error("{0} is not supported. Remove it.")]
    Field(&'static str),
    #[error("Port {0} must use TCP or UDP.")]
    Protocol(u16),
    #[error("Port {0} needs a node port, which must be the same for TCP and UDP.")]
    NodePort(u16),
    #[error("The source range '{0}' is not an IPv4 CIDR block.")]
    SourceRange(String),
    #[error("A load balancer can have 1 to {PORTS_MAX} ports.")]
    PortCount,
    #[error(
        "The number of ports times the number of source ranges can be at most {SECURITY_GROUP_RULES_MAX}."
    )]
    RuleCount,
    #[error("The cluster already has {0} load balancers, which is the maximum. Delete another Service.")]
    Quota(usize),
}

pub(super) fn of(service: &Service) -> Result<LoadBalancerSettings, Refusal> {
    let spec = &service.spec;
    if !spec.load_balancer_ip.is_empty() {
        return Err(Refusal::Field("loadBalancerIP"));
    }
    // kube-proxy sees the load balancer's addresses, not those of the clients.
    if spec.session_affinity == "ClientIP" {
        return Err(Refusal::Field("sessionAffinity: ClientIP"));
    }
    let mut settings = LoadBalancerSettings {
        ports: ports(service)?,
        source_ranges: source_ranges(service)?,
        health_check_node_port: spec.health_check_node_port.into(),
        is_cross_zone: true,
        ..LoadBalancerSettings::default()
    };
    if spec.ports.len() * settings.source_ranges.len() > SECURITY_GROUP_RULES_MAX {
        return Err(Refusal::RuleCount);
    }
    apply_annotations(service, &mut settings)?;
    Ok(settings)
}

fn apply_annotations(service: &Service, settings: &mut LoadBalancerSettings) -> Result<(), Refusal> {
    // Manifests for the AWS Load Balancer Controller rely on its default, which is an internal load balancer.
    let mut is_internal_by_default = service.spec.load_balancer_class.is_some();
    let mut is_internal = None;
    let is_all_tcp = settings.ports.iter().all(|port| port.has_tcp);
    for (key, value) in &service.metadata.annotations {
        let Some(key) = key.strip_prefix(AWS) else { continue };
        match (key, value.as_str()) {
            // If the two annotations disagree, the load balancer is not exposed.
            ("internal", "true" | "0.0.0.0/0") | ("scheme", "internal") => is_internal = Some(true),
            ("internal", "false") | ("scheme", "internet-facing") => {
                is_internal = is_internal.or(Some(false))
            }
            ("type", "external") => is_internal_by_default = true,
            ("proxy-protocol", "*") if is_all_tcp => settings.uses_proxy_protocol = true,
            ("cross-zone-load-balancing-enabled", "true" | "false") => {
                settings.is_cross_zone = value == "true"
            }
            ("type", "nlb")
            | ("nlb-target-type", "instance")
            | ("backend-protocol", "tcp")
            | ("ip-address-type", "ipv4") => {}
            _ => return Err(Refusal::Annotation(key.to_owned(), shorten(value).to_string())),
        }
    }
    settings.is_internal = is_internal.unwrap_or(is_internal_by_default);
    Ok(())
}

fn ports(service: &Service) -> Result<Vec<LoadBalancerPort>, Refusal> {
    let mut ports = BTreeMap::new();
    for port in &service.spec.ports {
        let number = port.port.into();
        let node_port = port.node_port.into();
        let listener =
            ports.entry(number).or_insert(LoadBalancerPort { port: number, node_port, ..Default::default() });
        match port.protocol.as_str() {
            "TCP" => listener.has_tcp = true,
            "UDP" => listener.has_udp = true,
            _ => return Err(Refusal::Protocol(port.port)),
        }
        if listener.node_port != node_port || !(NODE_PORTS.first..=NODE_PORTS.last).contains(&port.node_port)
        {
            return Err(Refusal::NodePort(port.port));
        }
    }
    (1..=PORTS_MAX).contains(&ports.len()).then(|| ports.into_values().collect()).ok_or(Refusal::PortCount)
}

/// Returns the ranges of the field or, failing that, of the older annotation. Without either, all clients are allowed.
fn source_ranges(service: &Service) -> Result<Vec<String>, Refusal> {
    let mut ranges: Vec<&str> = service.spec.load_balancer_source_ranges.iter().map(String::as_str).collect();
    if ranges.is_empty() {
        let annotation = service.metadata.annotations.get(SOURCE_RANGES).filter(|it| !it.trim().is_empty());
        ranges = annotation.map_or("0.0.0.0/0", String::as_str).split(',').collect();
    }
    let parse = |text: &str| {
        let parts = text.trim().split_once('/');
        let block = parts.and_then(|(address, length)| {
            AddressBlock::containing(address.parse().ok()?, length.parse().ok()?)
        });
        block.ok_or_else(|| Refusal::SourceRange(shorten(text).to_string()))
    };
    let blocks: BTreeSet<AddressBlock> = ranges.into_iter().map(parse).collect::<Result<_, _>>()?;
    Ok(blocks.iter().map(ToString::to_string).collect())
}
