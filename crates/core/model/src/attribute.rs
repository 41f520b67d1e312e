//! Container instance attributes, which `memberOf` expressions query and task definitions require.

use crate::error::Invalid;
use crate::limits;
use alloc::format;
use alloc::string::String;

/// Built-in attribute: availability zone.
pub const AVAILABILITY_ZONE: &str = "ecs.availability-zone";
/// Built-in attribute: `linux` or `windows`.
pub const OS_TYPE: &str = "ecs.os-type";
/// Built-in attribute: `x86_64` or `arm64`.
pub const CPU_ARCHITECTURE: &str = "ecs.cpu-architecture";
/// Built-in attribute: instance type.
pub const INSTANCE_TYPE: &str = "ecs.instance-type";
/// The ID of the machine image that the host was started from.
pub const AMI_ID: &str = "ecs.ami-id";

/// Built-in attribute: `LINUX` or a Windows release.
pub const OS_FAMILY: &str = "ecs.os-family";
/// Built-in attribute: the host's instance group (an Auto Scaling group in AWS).
pub const INSTANCE_GROUP: &str = "barque.instance-group";
/// Built-in attribute: maximum number of `awsvpc` tasks on the host.
pub const NETWORK_INTERFACES: &str = "barque.network-interfaces";

/// Built-in attribute: the address at which other hosts reach this one. Without it, the host's `awsvpc` tasks
/// can reach only each other.
pub const ADDRESS: &str = "barque.address";
/// Built-in attribute: the public key of the host's WireGuard interface, in hexadecimal. A reboot changes it.
pub const WIREGUARD_KEY: &str = "barque.wireguard-key";
/// The IPv4 address at which the instance accepts the clients of load balancers.
pub const INGRESS_ADDRESS: &str = "barque.ingress-address";

/// Built-in attribute: a directory on a nearly full disk of the host. No tasks are placed on an instance that
/// has it.
pub const FULL_DISK: &str = "barque.full-disk";

/// The resources that the host has nearly exhausted, separated by spaces. It raises an alarm and has no other effect.
pub const LOW_RESOURCES: &str = "barque.low-resources";

/// Built-in attribute: the host is shutting down, and is treated as DRAINING. With the value [`STOP_TASKS`], the
/// registration also stops all of its tasks.
pub const SHUTDOWN: &str = "barque.shutdown";
/// A value of [`SHUTDOWN`].
pub const STOP_TASKS: &str = "stop-tasks";
/// The `stoppedReason` of a task that a [`SHUTDOWN`] has stopped.
pub const SHUTDOWN_REASON: &str = "The container instance is shutting down";

/// Built-in attribute: outcome of the last agent update, as `UPDATED` or `FAILED` (as in ECS's
/// `agentUpdateStatus`), the update ID and the reason.
pub const AGENT_UPDATE: &str = "barque.agent-update";

/// Built-in attribute: identifies the host's boot and the agent's data directory. It survives an agent
/// restart or upgrade, and changes with a reboot or a copy of the directory.
pub const INCARNATION: &str = "barque.incarnation";

/// Built-in attribute: the agent supports SSM Run Command, and its configuration allows commands.
pub const RUN_COMMAND: &str = "barque.capability.run-command";

/// Built-in attribute, set in an agent's configuration: the machines that capacity providers launch have the
/// capabilities and the size of this instance.
pub const MACHINE_TEMPLATE: &str = "barque.machine-template";

/// Prefixes of attribute names that only agents may set.
const BUILT_IN_PREFIXES: [&str; 3] = ["ecs.", "com.amazonaws.ecs.", "barque."];

/// Returns whether only agents may set the attribute `name`.
#[must_use]
pub fn is_built_in(name: &str) -> bool {
    BUILT_IN_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// A name with an optional value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Attribute {
    /// 1 to 128 letters, digits, `-`, `_`, `/`, `\` and `.`.
    pub name: String,
    /// 1 to 128 of the characters allowed in names, plus `@`, `:` and inner spaces.
    pub value: Option<String>,
}

impl Attribute {
    /// Validates the name and the value.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException`, naming the attribute, if either is malformed.
    pub fn validate(&self) -> Result<(), Invalid> {
        let has_valid_length = |text: &str| (1..=limits::ATTRIBUTE_LENGTH_MAX).contains(&text.len());
        if !has_valid_length(&self.name) || !self.name.bytes().all(is_name_byte) {
            return Err(Invalid::parameter(format!("Invalid attribute name: '{}'", self.name)));
        }
        let Some(value) = &self.value else { return Ok(()) };
        let has_valid_bytes = value.bytes().all(|b| is_name_byte(b) || matches!(b, b'@' | b':' | b' '));
        if !has_valid_length(value) || !has_valid_bytes || value.trim() != value {
            return Err(Invalid::parameter(format!("Invalid value of attribute '{}': '{value}'", self.name)));
        }
        Ok(())
    }
}

fn is_name_byte(b: u8) -> bool {
    b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'/' | b'\\' | b'.')
}
