//! Names and ids. A value of one of these types has the right form; whether the thing exists is the state's to say.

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

            /// Reads exactly 32 lower-case hexadecimal digits.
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
            /// Reads a name of 1 to 255 letters, digits, `-` and `_`.
            ///
            /// # Errors
            /// `InvalidParameterException` for anything else.
            pub fn new(text: &str) -> Result<Self, Invalid> {
                if is_name(text) { Ok(Self(text.to_owned())) } else { Err(Invalid::parameter($message)) }
            }

            /// The name as text.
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

/// The name rule shared by clusters, services, families and containers.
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
    /// The revision, from 1.
    pub revision: u32,
}

impl fmt::Display for TaskDefinitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.family, self.revision)
    }
}

/// Number of a deployment. Printed as ECS does: `ecs-svc/` and 19 digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DeploymentId(pub u64);

impl DeploymentId {
    /// Folds any number into the range that prints as 19 digits.
    #[must_use]
    pub const fn from_entropy(entropy: u64) -> Self {
        // 10^18 + up to 8 * 10^18 stays inside u64 and below i64::MAX, so that every client can hold it.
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

/// The service that a task or a deployment belongs to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServiceKey {
    /// Its cluster.
    pub cluster: ClusterName,
    /// Its name.
    pub name: ServiceName,
}

impl fmt::Display for ServiceKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.cluster, self.name)
    }
}
