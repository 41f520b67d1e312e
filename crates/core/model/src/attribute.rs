//! Attributes of container instances: what `memberOf` asks for and what task definitions require.

use crate::error::Invalid;
use crate::limits;
use alloc::format;
use alloc::string::String;

/// Zone of an instance, built in.
pub const AVAILABILITY_ZONE: &str = "ecs.availability-zone";
/// `linux` or `windows`, built in.
pub const OS_TYPE: &str = "ecs.os-type";
/// `x86_64` or `arm64`, built in.
pub const CPU_ARCHITECTURE: &str = "ecs.cpu-architecture";
/// Instance type, built in.
pub const INSTANCE_TYPE: &str = "ecs.instance-type";

/// `LINUX` or a release of Windows, built in.
pub const OS_FAMILY: &str = "ecs.os-family";
/// The instance group (what AWS calls an Auto Scaling group) that the machine belongs to, built in.
pub const INSTANCE_GROUP: &str = "barque.instance-group";
/// How many tasks with an interface of their own the machine can have, built in.
pub const NETWORK_INTERFACES: &str = "barque.network-interfaces";

/// Address at which other machines reach this one, built in. Without it, its tasks with an interface of their own meet
/// only each other.
pub const ADDRESS: &str = "barque.address";

/// A directory on a disk of the machine that is nearly full, built in. While an instance has it, no more tasks are placed there.
pub const FULL_DISK: &str = "barque.full-disk";

/// How the last update of the agent went, built in: `UPDATED` or `FAILED` (as in ECS's `agentUpdateStatus`), the update's id, and why.
pub const AGENT_UPDATE: &str = "barque.agent-update";

/// Identifies the boot of the machine and the data directory of the agent that holds the instance, built in. A restart or an upgrade
/// of the agent keeps it; a reboot or a copy changes it.
pub const INCARNATION: &str = "barque.incarnation";

/// How names begin that agents give; nobody else may set them.
const BUILT_IN: [&str; 3] = ["ecs.", "com.amazonaws.ecs.", "barque."];

/// Whether an attribute of this name is the agent's to give.
#[must_use]
pub fn is_built_in(name: &str) -> bool {
    BUILT_IN.iter().any(|prefix| name.starts_with(prefix))
}

/// A name with an optional value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Attribute {
    /// 1 to 128 of letters, digits, `-`, `_`, `/`, `\` and `.`.
    pub name: String,
    /// 1 to 128 of the same with `@`, `:` and inner spaces.
    pub value: Option<String>,
}

impl Attribute {
    /// Checks name and value.
    ///
    /// # Errors
    /// `InvalidParameterException` that names the attribute.
    pub fn validate(&self) -> Result<(), Invalid> {
        let within = |text: &str| (1..=limits::ATTRIBUTE_LENGTH_MAX).contains(&text.len());
        if !within(&self.name) || !self.name.bytes().all(is_name_byte) {
            return Err(Invalid::parameter(format!("Invalid attribute name: '{}'", self.name)));
        }
        let Some(value) = &self.value else { return Ok(()) };
        let inner = value.bytes().all(|b| is_name_byte(b) || matches!(b, b'@' | b':' | b' '));
        if !within(value) || !inner || value.trim() != value {
            return Err(Invalid::parameter(format!("Invalid value of attribute '{}': '{value}'", self.name)));
        }
        Ok(())
    }
}

fn is_name_byte(b: u8) -> bool {
    b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'/' | b'\\' | b'.')
}
