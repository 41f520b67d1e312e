//! Names and IDs. These types guarantee a well-formed value, not that the resource exists.

use crate::error::Invalid;
use crate::limits;
use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use core::fmt;
use core::str::FromStr;

macro_rules! hex_id {
    ($(#[$doc:meta])* $name:ident, $noun:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u128);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:032x}", self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:032x}", self.0)
            }
        }

        impl FromStr for $name {
            type Err = Invalid;

            /// Parses exactly 32 lower-case hexadecimal digits.
            fn from_str(text: &str) -> Result<Self, Invalid> {
                let well_formed =
                    text.len() == 32 && text.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b));
                if !well_formed {
                    return Err(Invalid::parameter(format!(
                        concat!($noun, " longArn, shortId or id should be 32 hexadecimal digits: {}"),
                        text
                    )));
                }
                u128::from_str_radix(text, 16)
                    .map(Self)
                    .map_err(|_| Invalid::parameter(concat!($noun, " id is not a number")))
            }
        }
    };
}

hex_id!(
    /// Id of a task: 32 hexadecimal digits.
    TaskId, "task"
);
hex_id!(
    /// Id of a container instance: 32 hexadecimal digits.
    InstanceId, "container instance"
);

macro_rules! name {
    ($(#[$doc:meta])* $name:ident, $message:literal) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(String);

        impl $name {
            /// Parses a name of 1 to 255 letters, digits, `-` and `_`.
            ///
            /// # Errors
            ///
            /// Returns `InvalidParameterException` for any other text.
            pub fn new(text: &str) -> Result<Self, Invalid> {
                if is_name(text) { Ok(Self(text.to_owned())) } else { Err(Invalid::parameter($message)) }
            }

            /// Returns the name as a string slice.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl FromStr for $name {
            type Err = Invalid;
            fn from_str(text: &str) -> Result<Self, Invalid> {
                Self::new(text)
            }
        }
    };
}

name!(
    /// Name of a cluster.
    ClusterName,
    "Cluster name should be 1 to 255 letters, digits, hyphens and underscores."
);
name!(
    /// Name of a service, unique in its cluster.
    ServiceName,
    "Service name should be 1 to 255 letters, digits, hyphens and underscores."
);
name!(
    /// Name of a capacity provider.
    CapacityProviderName,
    "Capacity provider name should be 1 to 255 letters, digits, hyphens and underscores."
);
name!(
    /// Family of a task definition.
    Family,
    "Family should be 1 to 255 letters, digits, hyphens and underscores."
);

/// Returns whether `text` is a valid name for a cluster, service, family or container.
#[must_use]
pub fn is_name(text: &str) -> bool {
    (1..=limits::NAME_LENGTH_MAX).contains(&text.len())
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
}

/// `family:revision`. Revisions start at 1.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskDefinitionId {
    /// The family.
    pub family: Family,
    /// The revision, starting at 1.
    pub revision: u32,
}

impl fmt::Display for TaskDefinitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.family, self.revision)
    }
}

/// ID of a deployment. Displayed as in ECS: `ecs-svc/` and 19 digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DeploymentId(pub u64);

impl DeploymentId {
    /// Maps a random number into the range of 19-digit IDs.
    #[must_use]
    pub const fn from_entropy(entropy: u64) -> Self {
        // The result stays below i64::MAX, so every client can represent it.
        Self(1_000_000_000_000_000_000 + entropy % 8_000_000_000_000_000_000)
    }
}

impl fmt::Display for DeploymentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ecs-svc/{:019}", self.0)
    }
}

impl FromStr for DeploymentId {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        text.strip_prefix("ecs-svc/")
            .filter(|digits| digits.bytes().all(|b| b.is_ascii_digit()))
            .and_then(|digits| digits.parse().ok())
            .map(Self)
            .ok_or_else(|| Invalid::parameter(format!("Invalid deployment id: {text}")))
    }
}

/// Identifies a service by cluster and name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServiceKey {
    /// The cluster.
    pub cluster: ClusterName,
    /// The name.
    pub name: ServiceName,
}

impl fmt::Display for ServiceKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.cluster, self.name)
    }
}

impl ClusterName {
    /// Creates a name without validating it.
    pub(crate) fn reserved(name: &str) -> Self {
        Self(name.to_owned())
    }
}
