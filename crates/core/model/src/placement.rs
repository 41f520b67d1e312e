//! Placement constraints and strategies.

use crate::error::Invalid;
use crate::limits;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// A rule that placement must satisfy.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PlacementConstraint {
    /// Each task of the group runs on a different instance.
    DistinctInstance,
    /// Only instances that match this expression of the cluster query language.
    MemberOf(String),
}

/// A best-effort placement preference. Strategies apply in order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PlacementStrategy {
    /// Prefers the instance with the least of this resource left that still fits the task.
    Binpack(BinpackField),
    /// Spreads tasks evenly over the values of this field.
    Spread(SpreadField),
    /// Picks an instance at random.
    Random,
}

/// The placement constraints and strategies of a task.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PlacementRules {
    /// Constraints, in addition to those of the task definition.
    pub constraints: Vec<PlacementConstraint>,
    /// Strategies, in order.
    pub strategy: Vec<PlacementStrategy>,
}

/// The resource that `binpack` applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum BinpackField {
    /// `cpu`.
    Cpu,
    /// `memory`.
    Memory,
    /// `gpu`, a Barque extension: keeps the remaining GPUs usable for the cluster's workload. Valid only as
    /// the first strategy.
    Gpu,
}

/// The field that `spread` applies to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SpreadField {
    /// `instanceId` or `host`.
    Instance,
    /// `attribute:NAME`.
    Attribute(String),
}

impl PlacementStrategy {
    /// Parses the `type` and `field` of the AWS API.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an unknown type or field.
    pub fn parse(kind: &str, field: Option<&str>) -> Result<Self, Invalid> {
        let field = field.unwrap_or_default();
        match kind {
            "random" if field.is_empty() => Ok(Self::Random),
            "random" => {
                Err(Invalid::parameter("Field must not be set for placement strategy of type 'random'."))
            }
            "binpack" if field.eq_ignore_ascii_case("cpu") => Ok(Self::Binpack(BinpackField::Cpu)),
            "binpack" if field.eq_ignore_ascii_case("memory") => Ok(Self::Binpack(BinpackField::Memory)),
            "binpack" if field.eq_ignore_ascii_case("gpu") => Ok(Self::Binpack(BinpackField::Gpu)),
            "spread" if field == "instanceId" || field == "host" => Ok(Self::Spread(SpreadField::Instance)),
            "spread" => match field.strip_prefix("attribute:") {
                Some(name) if !name.is_empty() && name.len() <= limits::ATTRIBUTE_LENGTH_MAX => {
                    Ok(Self::Spread(SpreadField::Attribute(name.into())))
                }
                _ => Err(Invalid::parameter(format!(
                    "Invalid field for placement strategy of type 'spread': '{field}'."
                ))),
            },
            "binpack" => Err(Invalid::parameter(format!(
                "Invalid field for placement strategy of type 'binpack': '{field}'."
            ))),
            _ => Err(Invalid::parameter(format!("Unknown placement strategy type: '{kind}'."))),
        }
    }

    /// Returns the `type` and `field` of the AWS API.
    #[must_use]
    pub fn to_wire(&self) -> (&'static str, Option<String>) {
        match self {
            Self::Random => ("random", None),
            Self::Binpack(BinpackField::Cpu) => ("binpack", Some("CPU".into())),
            Self::Binpack(BinpackField::Memory) => ("binpack", Some("MEMORY".into())),
            Self::Binpack(BinpackField::Gpu) => ("binpack", Some("GPU".into())),
            Self::Spread(SpreadField::Instance) => ("spread", Some("instanceId".into())),
            Self::Spread(SpreadField::Attribute(name)) => ("spread", Some(format!("attribute:{name}"))),
        }
    }
}
