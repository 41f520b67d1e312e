//! Capabilities of the kernel: what a container gets by default, what it may be given, and what it may not.

use std::fs;

use barque_host::privileges::{CAPABILITIES, bounding_set};

use super::error::ShimError;
use crate::protocol::CreateContainer;

/// What a container may do unless it is privileged: Docker's default.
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

/// What a container asks for if it asks for all.
const ALL: &str = "ALL";

/// What to grant: Docker's default with what is added and without what is dropped, as Docker reads the two.
///
/// # Errors
/// In words: what was added by name is not ours to give.
pub(super) fn granted(spec: &CreateContainer, device_control: bool) -> Result<Vec<&'static str>, ShimError> {
    let ours = bounding_set("self");
    // Without control over devices (version 2 needs a BPF program for it), whoever can make a device node could
    // open the host's disks.
    let may_give = |number: usize, name: &str| {
        ours & (1 << number) != 0 && (spec.privileged || device_control || name != "CAP_MKNOD")
    };
    let mut granted = Vec::new();
    let mut missing = Vec::new();
    for (number, name) in CAPABILITIES.iter().enumerate().take(known_count()) {
        match wish(spec, name) {
            Wish::Never => {}
            Wish::IfPossible if !may_give(number, name) => {}
            Wish::Must if !may_give(number, name) => missing.push(name.trim_start_matches("CAP_")),
            Wish::IfPossible | Wish::Must => granted.push(*name),
        }
    }
    if missing.is_empty() {
        return Ok(granted);
    }
    Err(ShimError::MissingCapabilities(missing))
}

enum Wish {
    Never,
    IfPossible,
    Must,
}

fn wish(spec: &CreateContainer, name: &str) -> Wish {
    let short = name.trim_start_matches("CAP_");
    let names =
        |list: &[String], name: &str| list.iter().any(|other| other.trim_start_matches("CAP_") == name);
    let (add, drop) = (&spec.linux.capabilities_add, &spec.linux.capabilities_drop);
    if spec.privileged {
        Wish::IfPossible
    } else if names(add, ALL) {
        if names(drop, short) { Wish::Never } else { Wish::Must }
    } else if names(add, short) {
        Wish::Must
    } else if names(drop, ALL) || names(drop, short) || !DEFAULT_CAPABILITIES.contains(&name) {
        Wish::Never
    } else {
        Wish::IfPossible
    }
}

/// How many capabilities this kernel has.
fn known_count() -> usize {
    let last = fs::read_to_string("/proc/sys/kernel/cap_last_cap").ok();
    last.and_then(|last| last.trim().parse::<usize>().ok()).map_or(CAPABILITIES.len(), |last| last + 1)
}
