//! Why an instance cannot accept a task, as ECS reason codes and as human-readable text.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use barque_model::container_definition::ResourceType;
use barque_model::{Attribute, InstanceId, InstanceStatus, Port};
use core::cmp::Reverse;
use core::fmt;

/// The first filter that an instance failed. Ordered like the filters, so a greater value passed more of
/// them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum FilterFailure {
    /// A persistent volume is elsewhere or unavailable, for this reason.
    Volume(String),
    /// The instance is not ACTIVE.
    NotActive(InstanceStatus),
    /// The instance's agent is disconnected.
    Disconnected,
    /// A disk of the host is nearly full.
    FullDisk,
    /// Too few CPU units.
    Cpu {
        /// Free CPU units.
        free_units: u32,
        /// Required CPU units.
        required_units: u32,
    },
    /// Too little memory.
    Memory {
        /// Free memory.
        free_mib: u32,
        /// Required memory.
        required_mib: u32,
    },
    /// Too little free device capacity, or capacity that is too fragmented.
    Device {
        /// Device type.
        kind: ResourceType,
        /// Total free capacity, in thousandths of a device.
        free_thousandths: u32,
        /// Required capacity, in thousandths of a device.
        required_thousandths: u32,
    },
    /// A host port is in use.
    PortInUse(Port),
    /// The host reserves a required port.
    PortReserved(Port),
    /// A load balancer listens on a required port, or may still send it the traffic of another service.
    PortOfLoadBalancer(Port),
    /// The instance has reached its network interface limit.
    NoInterface,
    /// The instance is in none of the task's subnets.
    OutsideSubnets,
    /// The instance is reserved for `FARGATE` tasks.
    FargateOnly,
    /// An attribute is missing or has another value.
    Attribute(Attribute),
    /// The instance already has a task of the group.
    NotDistinct {
        /// The group.
        group: String,
    },
    /// An expression does not match.
    NotMember {
        /// The expression, in canonical form.
        expression: String,
    },
}

impl FilterFailure {
    /// Returns the code for `failures[].reason` in ECS responses.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Volume(_) => "RESOURCE:VOLUME",
            Self::NotActive(_) => "INACTIVE",
            Self::Disconnected => "AGENT",
            Self::FullDisk => "RESOURCE:DISK",
            Self::Cpu { .. } => "RESOURCE:CPU",
            Self::Memory { .. } => "RESOURCE:MEMORY",
            Self::Device { kind: ResourceType::Gpu, .. } => "RESOURCE:GPU",
            Self::Device { kind: ResourceType::NeuronDevice, .. } => "RESOURCE:NEURON_DEVICE",
            Self::PortInUse(_) | Self::PortReserved(_) | Self::PortOfLoadBalancer(_) => "RESOURCE:PORTS",
            Self::NoInterface => "RESOURCE:ENI",
            Self::OutsideSubnets => "LOCATION",
            Self::FargateOnly | Self::Attribute(_) => "ATTRIBUTE",
            Self::NotDistinct { .. } => "DistinctInstance placement constraint unsatisfied.",
            Self::NotMember { .. } => "MemberOf placement constraint unsatisfied.",
        }
    }

    /// Returns the free and the required amount, if the failure concerns a quantity.
    #[must_use]
    pub fn amounts(&self) -> Option<(u32, u32)> {
        match self {
            Self::Cpu { free_units: free, required_units: required }
            | Self::Memory { free_mib: free, required_mib: required } => Some((*free, *required)),
            Self::Device { free_thousandths: free, required_thousandths: required, .. } => {
                Some((*free, *required))
            }
            Self::Volume(_)
            | Self::NotActive(_)
            | Self::Disconnected
            | Self::FullDisk
            | Self::PortInUse(_)
            | Self::PortReserved(_)
            | Self::PortOfLoadBalancer(_)
            | Self::NoInterface
            | Self::OutsideSubnets
            | Self::FargateOnly
            | Self::Attribute(_)
            | Self::NotDistinct { .. }
            | Self::NotMember { .. } => None,
        }
    }

    /// Returns what would make an instance pass this filter, if a setting or another host would.
    #[must_use]
    pub fn remedy(&self) -> Option<&'static str> {
        match self {
            Self::Cpu { .. } => Some("join a host with more CPU, or raise an agent's `cpu_units`"),
            Self::Memory { .. } => Some("join a host with more memory, or raise an agent's `memory_mib`"),
            Self::OutsideSubnets => {
                Some("add a subnet in a zone that has instances, or join a host with `--zone`")
            }
            Self::PortReserved(_) => Some("use another host port, or change an agent's `reserved_ports`"),
            Self::PortOfLoadBalancer(_) => {
                Some("use another host port, or join a host without an `ingress_address`")
            }
            Self::Attribute(attribute) => barque_model::capability::remedy(&attribute.name),
            Self::NotMember { .. } => {
                Some("change the constraint, or add the attribute to an agent's `attributes`")
            }
            Self::Volume(_)
            | Self::NotActive(_)
            | Self::Disconnected
            | Self::FullDisk
            | Self::Device { .. }
            | Self::PortInUse(_)
            | Self::NoInterface
            | Self::FargateOnly
            | Self::NotDistinct { .. } => None,
        }
    }

    /// Returns a short label for counting in a summary.
    fn label(&self) -> String {
        match self {
            Self::Volume(_) => "volume".into(),
            Self::NotActive(status) => status.to_string(),
            Self::Disconnected => "disconnected".into(),
            Self::FullDisk => "full disk".into(),
            Self::Cpu { .. } => "CPU".into(),
            Self::Memory { .. } => "memory".into(),
            Self::Device { kind, .. } => kind.to_string(),
            Self::PortInUse(port) => format!("port {port} taken"),
            Self::PortReserved(port) => format!("port {port} reserved"),
            Self::PortOfLoadBalancer(port) => format!("port {port} used by a load balancer"),
            Self::NoInterface => "network interfaces".into(),
            Self::OutsideSubnets => "other subnet".into(),
            Self::FargateOnly => "for FARGATE".into(),
            Self::Attribute(attribute) => format!("attribute {} missing", attribute.name),
            Self::NotDistinct { .. } => "distinctInstance".into(),
            Self::NotMember { .. } => "memberOf".into(),
        }
    }
}

impl fmt::Display for FilterFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Volume(cause) => f.write_str(cause),
            Self::NotActive(status) => write!(f, "status: {status}"),
            Self::Disconnected => f.write_str("its agent is not connected"),
            Self::FullDisk => f.write_str("a disk on the instance is nearly full"),
            Self::Cpu { free_units, required_units } => {
                write!(f, "CPU: {free_units} free of {required_units} required")
            }
            Self::Memory { free_mib, required_mib } => {
                write!(f, "memory: {free_mib} free of {required_mib} required")
            }
            Self::Device { kind, free_thousandths, required_thousandths } => {
                let free = Amount(*free_thousandths);
                let required = Amount(*required_thousandths);
                let parts = if free_thousandths < required_thousandths {
                    ""
                } else {
                    ", but fragmented across devices"
                };
                write!(f, "{kind}: {free} free of {required} required{parts}")
            }
            Self::PortInUse(port) => write!(f, "port {port} is taken"),
            Self::PortReserved(port) => write!(f, "port {port} is reserved"),
            Self::PortOfLoadBalancer(port) => write!(f, "port {port} is used by a load balancer"),
            Self::NoInterface => f.write_str("it has reached its network interface limit"),
            Self::OutsideSubnets => f.write_str("its zone has none of the subnets"),
            Self::FargateOnly => f.write_str("it is reserved for launch type FARGATE"),
            Self::Attribute(Attribute { name, value: None }) if name.contains(".capability.") => {
                write!(
                    f,
                    "attribute {name} is missing: the task definition requires a capability that this instance lacks"
                )
            }
            Self::Attribute(Attribute { name, value: None }) => write!(f, "attribute {name} is missing"),
            Self::Attribute(Attribute { name, value: Some(value) }) => {
                write!(f, "attribute {name} is not {value}")
            }
            Self::NotDistinct { group } => write!(f, "a task of group {group} is already on this instance"),
            Self::NotMember { expression } => write!(f, "not a member of: {expression}"),
        }
    }
}

/// Formats thousandths as a decimal, such as `2` or `0.5`.
struct Amount(u32);

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = self.0 / 1000;
        let part = self.0 % 1000;
        match part {
            0 => write!(f, "{whole}"),
            _ => write!(f, "{whole}.{}", format!("{part:03}").trim_end_matches('0')),
        }
    }
}

/// Tasks that could not be placed, with the reason for every instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacementFailure {
    /// Number of unplaced tasks.
    pub count: u32,
    /// The failure on each instance, sorted by instance ID. Empty if there are no instances.
    pub reasons: Vec<(InstanceId, FilterFailure)>,
    /// Why a machine that a capacity provider launches could not run the tasks either.
    pub new_machine: Option<FilterFailure>,
    /// Whether the instances are those of the Fargate pool, whose IDs the task's owner must not see.
    pub is_on_pool: bool,
}

impl PlacementFailure {
    /// Returns the reason of the closest instance, the summary and the remedy, as a sentence without its period.
    #[must_use]
    pub fn explain(&self) -> String {
        let closest = self.closest().map(|(_, reason)| reason).filter(|_| self.new_machine.is_none());
        let cause = closest.map_or_else(|| self.to_string(), |reason| format!("{reason} ({self})"));

        match self.new_machine.as_ref().or(closest).and_then(FilterFailure::remedy) {
            Some(remedy) => format!("{cause}. To run the task, {remedy}"),
            None => cause,
        }
    }

    /// Returns the instance that passed the most filters, preferring the lowest ID.
    #[must_use]
    pub fn closest(&self) -> Option<&(InstanceId, FilterFailure)> {
        self.reasons.iter().max_by_key(|(id, reason)| (reason, Reverse(id)))
    }
}

impl fmt::Display for PlacementFailure {
    /// Formats a summary such as `3 instances: 2 memory, 1 port 8080/tcp taken`, most frequent reason first.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(failure) = &self.new_machine {
            return write!(f, "the capacity provider's machines cannot run the task: {failure}");
        }
        let total = self.reasons.len();
        match (self.is_on_pool, total) {
            (true, 0) => {
                return f.write_str(
                    "the Fargate pool has no instances: join a host with a token of `barque join-token` that grants \
                     the role fargate, or set `machines` with `barque config set`",
                );
            }
            (true, _) => f.write_str("the Fargate pool has ")?,
            (false, 0) => return f.write_str("no instances"),
            (false, _) => {}
        }

        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for (_, reason) in &self.reasons {
            *counts.entry(reason.label()).or_default() += 1;
        }
        let mut counts: Vec<(String, usize)> = counts.into_iter().collect();
        counts.sort_by_key(|(_, count)| Reverse(*count));
        write!(f, "{total} instance{}:", if total == 1 { "" } else { "s" })?;
        for (position, (label, count)) in counts.iter().enumerate() {
            write!(f, "{} {count} {label}", if position == 0 { "" } else { "," })?;
        }
        Ok(())
    }
}
