//! Why an instance does not take a task, for machines and for people.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use barque_model::container_definition::ResourceType;
use barque_model::{Attribute, InstanceId, InstanceStatus, Port};
use core::cmp::Reverse;
use core::fmt;

/// The first thing about an instance that did not fit. Ordered as the filters are: a greater one came further.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// It is not ACTIVE.
    NotActive(InstanceStatus),
    /// Its agent is away.
    Disconnected,
    /// A disk of the machine is nearly full.
    FullDisk,
    /// Too few CPU units.
    Cpu {
        /// How many are free.
        free_units: u32,
        /// How many the task takes.
        wanted_units: u32,
    },
    /// Too little memory.
    Memory {
        /// How much is free.
        free_mib: u32,
        /// How much the task takes.
        wanted_mib: u32,
    },
    /// Too little of a device, or in too small parts.
    Device {
        /// Which one.
        kind: ResourceType,
        /// How much is free on all together, in thousandths of a device.
        free_thousandths: u32,
        /// How much the task takes.
        wanted_thousandths: u32,
    },
    /// A host port is in use.
    PortTaken(Port),
    /// The machine keeps a host port for itself.
    PortReserved(Port),
    /// It has as many tasks with an interface of their own as it can have.
    NoInterface,
    /// It is in none of the subnets that the task may be in.
    OutsideSubnets,
    /// It is for tasks of launch type `FARGATE`.
    Provided,
    /// An attribute is missing or has another value.
    Attribute(Attribute),
    /// A task of the group is here already.
    NotDistinct {
        /// The group.
        group: String,
    },
    /// An expression does not match.
    NotMember {
        /// In its canonical form.
        expression: String,
    },
}

impl Verdict {
    /// The reason as in `failures[].reason` of ECS's answers.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        match self {
            Self::NotActive(_) => "INACTIVE",
            Self::Disconnected => "AGENT",
            Self::FullDisk => "RESOURCE:DISK",
            Self::Cpu { .. } => "RESOURCE:CPU",
            Self::Memory { .. } => "RESOURCE:MEMORY",
            Self::Device { kind: ResourceType::Gpu, .. } => "RESOURCE:GPU",
            Self::Device { kind: ResourceType::NeuronDevice, .. } => "RESOURCE:NEURON_DEVICE",
            Self::PortTaken(_) | Self::PortReserved(_) => "RESOURCE:PORTS",
            Self::NoInterface => "RESOURCE:ENI",
            Self::OutsideSubnets => "LOCATION",
            Self::Provided | Self::Attribute(_) => "ATTRIBUTE",
            Self::NotDistinct { .. } => "DistinctInstance placement constraint unsatisfied.",
            Self::NotMember { .. } => "MemberOf placement constraint unsatisfied.",
        }
    }

    /// What is free and what is wanted, where it is an amount.
    #[must_use]
    pub fn amounts(&self) -> Option<(u32, u32)> {
        match self {
            Self::Cpu { free_units: free, wanted_units: wanted }
            | Self::Memory { free_mib: free, wanted_mib: wanted } => Some((*free, *wanted)),
            Self::Device { free_thousandths: free, wanted_thousandths: wanted, .. } => Some((*free, *wanted)),
            Self::NotActive(_)
            | Self::Disconnected
            | Self::FullDisk
            | Self::PortTaken(_)
            | Self::PortReserved(_)
            | Self::NoInterface
            | Self::OutsideSubnets
            | Self::Provided
            | Self::Attribute(_)
            | Self::NotDistinct { .. }
            | Self::NotMember { .. } => None,
        }
    }

    /// The kind of thing, short enough to be counted in a summary.
    fn label(&self) -> String {
        match self {
            Self::NotActive(status) => status.to_string(),
            Self::Disconnected => "disconnected".into(),
            Self::FullDisk => "full disk".into(),
            Self::Cpu { .. } => "CPU".into(),
            Self::Memory { .. } => "memory".into(),
            Self::Device { kind, .. } => kind.to_string(),
            Self::PortTaken(port) => format!("port {port} taken"),
            Self::PortReserved(port) => format!("port {port} reserved"),
            Self::NoInterface => "network interfaces".into(),
            Self::OutsideSubnets => "other subnet".into(),
            Self::Provided => "for FARGATE".into(),
            Self::Attribute(attribute) => format!("attribute {} missing", attribute.name),
            Self::NotDistinct { .. } => "distinctInstance".into(),
            Self::NotMember { .. } => "memberOf".into(),
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotActive(status) => write!(f, "status: {status}"),
            Self::Disconnected => f.write_str("its agent is not connected"),
            Self::FullDisk => f.write_str("a disk of the machine is nearly full"),
            Self::Cpu { free_units, wanted_units } => {
                write!(f, "CPU: {free_units} free of {wanted_units} wanted")
            }
            Self::Memory { free_mib, wanted_mib } => {
                write!(f, "memory: {free_mib} free of {wanted_mib} wanted")
            }
            Self::Device { kind, free_thousandths, wanted_thousandths } => {
                let (free, wanted) = (Amount(*free_thousandths), Amount(*wanted_thousandths));
                let parts = if free_thousandths < wanted_thousandths { "" } else { ", but in parts" };
                write!(f, "{kind}: {free} free of {wanted} wanted{parts}")
            }
            Self::PortTaken(port) => write!(f, "port {port} is taken"),
            Self::PortReserved(port) => write!(f, "port {port} is reserved"),
            Self::NoInterface => f.write_str("no more tasks with an interface of their own can be here"),
            Self::OutsideSubnets => f.write_str("its zone has none of the subnets"),
            Self::Provided => f.write_str("it is for tasks of launch type FARGATE"),
            Self::Attribute(Attribute { name, value: None }) if name.contains(".capability.") => {
                write!(
                    f,
                    "attribute {name} is missing: the task definition asks for something that this machine does not do"
                )
            }
            Self::Attribute(Attribute { name, value: None }) => write!(f, "attribute {name} is missing"),
            Self::Attribute(Attribute { name, value: Some(value) }) => {
                write!(f, "attribute {name} is not {value}")
            }
            Self::NotDistinct { group } => write!(f, "a task of group {group} is here already"),
            Self::NotMember { expression } => write!(f, "not a member of: {expression}"),
        }
    }
}

/// Thousandths as people write them: `2`, `0.5`.
struct Amount(u32);

impl fmt::Display for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (whole, part) = (self.0 / 1000, self.0 % 1000);
        match part {
            0 => write!(f, "{whole}"),
            _ => write!(f, "{whole}.{}", format!("{part:03}").trim_end_matches('0')),
        }
    }
}

/// Tasks that found no place, and why on every instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// How many tasks.
    pub count: u32,
    /// What kept them from each instance, in order of the ids. Empty if there are no instances.
    pub verdicts: Vec<(InstanceId, Verdict)>,
}

impl Refusal {
    /// The instance that came closest: the one that the most filters let pass, the lowest id of several.
    #[must_use]
    pub fn closest(&self) -> Option<&(InstanceId, Verdict)> {
        self.verdicts.iter().max_by_key(|(id, verdict)| (verdict, Reverse(id)))
    }
}

impl fmt::Display for Refusal {
    /// `3 instances: 2 memory, 1 port 8080/tcp taken`, the most frequent first.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let total = self.verdicts.len();
        if total == 0 {
            return f.write_str("no instances");
        }
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for (_, verdict) in &self.verdicts {
            *counts.entry(verdict.label()).or_default() += 1;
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
