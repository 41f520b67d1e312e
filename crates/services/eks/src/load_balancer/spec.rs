//! What a Service or a group of Ingresses asks of its load balancer, in the terms of ELB.

use super::ClusterNetwork;
use super::annotations::Annotations;
use super::certificates::Certificates;
use super::objects::{Service, ServicePort};
use crate::stored::Backend;
use barque_model::limits::SECURITY_GROUP_RULES_MAX;
use barque_model::security_group::{AddressBlock, PortRange};
use barque_routing::elb::{Action, Forward, Listener, LoadBalancer, Rule, TargetGroup, WeightedGroup};
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};

/// The range from which the API servers allocate node ports.
pub(super) const NODE_PORTS: PortRange = PortRange { first: 30_000, last: 32_767 };
/// With these limits, all changes of a load balancer fit into one transaction.
const LISTENERS_MAX: usize = 20;
const RULES_MAX: usize = 500;
const TARGET_GROUPS_MAX: usize = 100;

/// Why an object cannot have the load balancer that it describes.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refusal {
    #[error("The annotation {0} with the value '{1}' is not supported. Remove or change it.")]
    Annotation(String, String),
    #[error("The Ingresses of the group disagree about {0}.")]
    Conflict(String),
    #[error("{0} is not supported. Remove it.")]
    Field(&'static str),
    #[error("Port {0} must use TCP or UDP.")]
    Protocol(u16),
    #[error("Port {0} needs a node port, which must be the same for TCP and UDP, or the target type `ip`.")]
    NodePort(u16),
    #[error(
        "The path '{0}' must have at most 126 ASCII characters, and wildcards only if it is ImplementationSpecific."
    )]
    Path(String),
    #[error(
        "ACM has no issued certificate for '{0}'. Request or import one with `aws acm`; certificates in Secrets are not used."
    )]
    Certificate(String),
    #[error("The source range '{0}' is not an IPv4 CIDR block.")]
    SourceRange(String),
    #[error(
        "A load balancer can have 1 to {LISTENERS_MAX} ports, {RULES_MAX} rules and {TARGET_GROUPS_MAX} backends."
    )]
    Size,
    #[error(
        "The number of ports times the number of source ranges can be at most {SECURITY_GROUP_RULES_MAX}."
    )]
    RuleCount,
    #[error(
        "The cluster already has {0} load balancers, which is the maximum. Delete another Service or Ingress."
    )]
    Quota(usize),
    #[error("{0}: {1}")]
    Member(String, Box<Self>),
}

/// What the annotations of an object can refer to.
pub(super) struct Environment<'a> {
    pub(super) network: &'a ClusterNetwork,
    pub(super) certificates: &'a Certificates,
}

/// The rows of a load balancer, without their names and IDs.
#[derive(Debug, Default)]
pub(super) struct Spec {
    pub(super) balancer: LoadBalancer,
    pub(super) tags: BTreeMap<String, String>,
    pub(super) source_ranges: BTreeSet<AddressBlock>,
    /// The listeners and their rules, by port. A rule names a target group by its key in `groups`.
    pub(super) listeners: BTreeMap<u32, (Listener, Vec<Rule>)>,
    pub(super) groups: BTreeMap<String, (TargetGroup, Backend)>,
    /// What the objects ask for and do not get, without harm.
    pub(super) warnings: Vec<String>,
}

impl Spec {
    /// Reads the annotations that Services and Ingresses have in common, given their own names for three of them.
    pub(super) fn annotate(
        &mut self,
        annotations: &mut Annotations<'_>,
        [name, attributes, tags]: [&str; 3],
        network: &ClusterNetwork,
    ) -> Result<(), Refusal> {
        let subnets = annotations.parse("subnets", |list| {
            let subnets = Vec::from_iter(list.split(',').map(|id| id.trim().to_owned()));
            subnets.iter().all(|id| network.subnet_zones.contains_key(id)).then_some(subnets)
        })?;
        self.balancer.zones = network.zones(subnets.as_ref().unwrap_or(&network.default_subnets));

        let attributes = annotations.attributes(attributes, &self.balancer)?;
        self.balancer.attributes.extend(attributes);
        self.tags = annotations.tags(tags)?;
        annotations.choice("ip-address-type", &[("ipv4", ())])?;

        if annotations.take(name).is_some() {
            self.warnings.push(format!(
                "The annotation {}{name} is ignored, because Barque names the load balancer.",
                annotations.prefix
            ));
        }
        Ok(())
    }

    /// Sets the CIDR blocks of the clients.
    pub(super) fn admit<'a>(&mut self, ranges: impl Iterator<Item = &'a str>) -> Result<(), Refusal> {
        let parse = |text: &str| {
            let (address, length) = text.trim().split_once('/')?;
            AddressBlock::containing(address.parse::<std::net::Ipv4Addr>().ok()?, length.parse().ok()?)
        };

        let blocks =
            ranges.map(|text| parse(text).ok_or_else(|| Refusal::SourceRange(format!("{text:.64}"))));
        self.source_ranges = blocks.collect::<Result<_, _>>()?;
        Ok(())
    }

    /// Returns the specification if it is within the limits.
    pub(super) fn checked(self) -> Result<Self, Refusal> {
        let rules: usize = self.listeners.values().map(|(_, rules)| rules.len()).sum();
        if !(1..=LISTENERS_MAX).contains(&self.listeners.len())
            || rules > RULES_MAX
            || self.groups.len() > TARGET_GROUPS_MAX
        {
            return Err(Refusal::Size);
        }

        let ports = self.listeners.values().flat_map(|(listener, _)| listener.host_ports()).count();
        if ports * self.source_ranges.len() > SECURITY_GROUP_RULES_MAX {
            Err(Refusal::RuleCount)
        } else {
            Ok(self)
        }
    }

    pub(super) fn sha256(&self) -> Vec<u8> {
        Sha256::digest(format!("{self:?}")).to_vec()
    }
}

/// Returns the source of the targets for a port of a Service.
pub(super) fn backend(
    service: &Service,
    port: &ServicePort,
    has_pod_targets: bool,
) -> Result<Backend, Refusal> {
    if !has_pod_targets && !(NODE_PORTS.first..=NODE_PORTS.last).contains(&port.node_port) {
        return Err(Refusal::NodePort(port.port));
    }

    Ok(Backend {
        namespace: service.metadata.namespace.clone(),
        service: service.metadata.name.clone(),
        port_name: port.name.clone(),
        node_port: if has_pod_targets { 0 } else { port.node_port.into() },
    })
}

/// Returns the action that forwards to the target group with this key.
pub(super) fn forward(key: String) -> Action {
    Action::Forward(Forward {
        groups: vec![WeightedGroup { target_group: key, weight: 1 }],
        ..Forward::default()
    })
}
