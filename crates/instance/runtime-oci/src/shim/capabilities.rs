//! Determines which Linux capabilities a container is granted.

use barque_host::privileges::{bounding_set, known_capabilities};

use super::error::ShimError;
use crate::protocol::CreateContainer;

/// Docker's default capabilities for unprivileged containers.
const DEFAULT_CAPABILITIES: [&str; 14] = [
    "CAP_CHOWN",
    "CAP_DAC_OVERRIDE",
    "CAP_FOWNER",
    "CAP_FSETID",
    "CAP_KILL",
    "CAP_SETGID",
    "CAP_SETUID",
    "CAP_SETPCAP",
    "CAP_NET_BIND_SERVICE",
    "CAP_NET_RAW",
    "CAP_SYS_CHROOT",
    "CAP_MKNOD",
    "CAP_AUDIT_WRITE",
    "CAP_SETFCAP",
];

/// The name that selects all capabilities that the agent has.
const ALL: &str = "ALL";

/// Returns the capabilities to grant: Docker's defaults with the requested additions and removals, applied as
/// Docker does.
///
/// # Errors
///
/// Returns an error if an explicitly added capability cannot be granted on this host.
pub(super) fn granted(
    spec: &CreateContainer,
    has_device_filter: bool,
) -> Result<Vec<&'static str>, ShimError> {
    let available = bounding_set("self");
    // Without a device filter (which needs a BPF program on cgroup v2), a container that can create device
    // nodes could open the host's disks.
    let can_grant = |number: usize, name: &str| {
        available & (1 << number) != 0 && (spec.privileged || has_device_filter || name != "CAP_MKNOD")
    };
    let mut granted = Vec::new();
    let mut missing = Vec::new();
    for (number, name) in known_capabilities().iter().enumerate() {
        match requirement(spec, name) {
            Requirement::Denied => {}
            Requirement::Optional if !can_grant(number, name) => {}
            Requirement::Required if !can_grant(number, name) => {
                missing.push(name.trim_start_matches("CAP_"))
            }
            Requirement::Optional | Requirement::Required => granted.push(*name),
        }
    }
    if missing.is_empty() {
        return Ok(granted);
    }
    Err(ShimError::MissingCapabilities(missing))
}

enum Requirement {
    Denied,
    Optional,
    Required,
}

fn requirement(spec: &CreateContainer, name: &str) -> Requirement {
    let short = name.trim_start_matches("CAP_");
    let lists =
        |list: &[String], name: &str| list.iter().any(|other| other.trim_start_matches("CAP_") == name);
    let add = &spec.linux.capabilities_add;
    let drop = &spec.linux.capabilities_drop;
    if spec.privileged {
        Requirement::Optional
    } else if lists(add, ALL) {
        if lists(drop, short) { Requirement::Denied } else { Requirement::Optional }
    } else if lists(add, short) {
        Requirement::Required
    } else if lists(drop, ALL) || lists(drop, short) || !DEFAULT_CAPABILITIES.contains(&name) {
        Requirement::Denied
    } else {
        Requirement::Optional
    }
}
