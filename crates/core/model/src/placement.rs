//! Where tasks may and should go.

use crate::error::Invalid;
use crate::limits;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// A rule that binds.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PlacementConstraint {
    /// Every task of the group on an instance of its own.
    DistinctInstance,
    /// Only instances that match this expression of the cluster query language.
    MemberOf(String),
}

/// A preference, best effort, applied in order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PlacementStrategy {
    /// The instance with the least of this left that still fits.
    Binpack(BinpackField),
    /// Evenly over the values of this field.
    Spread(SpreadField),
    /// Any.
    Random,
}

/// How a task wants to be placed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PlacementWish {
    /// Rules that bind, beside those of its definition.
    pub constraints: Vec<PlacementConstraint>,
    /// Preferences, in order.
    pub strategy: Vec<PlacementStrategy>,
}

/// What `binpack` packs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum BinpackField {
    /// `cpu`.
    Cpu,
    /// `memory`.
    Memory,
    /// `gpu`, Barque's own: the GPUs that are left stay usable for what the cluster runs. Comes first or not at all.
    Gpu,
}

/// What `spread` spreads over.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SpreadField {
    /// `instanceId` or `host`.
    Instance,
    /// `attribute:NAME`.
    Attribute(String),
}

impl PlacementStrategy {
    /// Reads `type` and `field` as on the AWS wire.
    ///
    /// # Errors
    /// `InvalidParameterException` for an unknown type or field.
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

    /// `type` and `field` as on the AWS wire.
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
