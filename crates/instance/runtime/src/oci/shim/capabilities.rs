//! Capabilities of the kernel: what a container gets by default, what it may be given, and what it may not.

use std::fs;

use crate::oci::protocol::CreateContainer;

/// Capabilities by number, as in the kernel's `capability.h`.
pub(super) const CAPABILITIES: [&str; 41] = [
    "CAP_CHOWN",
    "CAP_DAC_OVERRIDE",
    "CAP_DAC_READ_SEARCH",
    "CAP_FOWNER",
    "CAP_FSETID",
    "CAP_KILL",
    "CAP_SETGID",
    "CAP_SETUID",
    "CAP_SETPCAP",
    "CAP_LINUX_IMMUTABLE",
    "CAP_NET_BIND_SERVICE",
    "CAP_NET_BROADCAST",
    "CAP_NET_ADMIN",
    "CAP_NET_RAW",
    "CAP_IPC_LOCK",
    "CAP_IPC_OWNER",
    "CAP_SYS_MODULE",
    "CAP_SYS_RAWIO",
    "CAP_SYS_CHROOT",
    "CAP_SYS_PTRACE",
    "CAP_SYS_PACCT",
    "CAP_SYS_ADMIN",
    "CAP_SYS_BOOT",
    "CAP_SYS_NICE",
    "CAP_SYS_RESOURCE",
    "CAP_SYS_TIME",
    "CAP_SYS_TTY_CONFIG",
    "CAP_MKNOD",
    "CAP_LEASE",
    "CAP_AUDIT_WRITE",
    "CAP_AUDIT_CONTROL",
    "CAP_SETFCAP",
    "CAP_MAC_OVERRIDE",
    "CAP_MAC_ADMIN",
    "CAP_SYSLOG",
    "CAP_WAKE_ALARM",
    "CAP_BLOCK_SUSPEND",
    "CAP_AUDIT_READ",
    "CAP_PERFMON",
    "CAP_BPF",
    "CAP_CHECKPOINT_RESTORE",
];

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
pub(super) fn granted(spec: &CreateContainer, device_control: bool) -> Result<Vec<&'static str>, String> {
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
    Err(format!("this machine has no capability to give away of {}", missing.join(", ")))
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

/// Whether a privileged container can be what its name says if this process starts it, by its id or as `self`.
pub(crate) fn holds_every_capability(process: &str) -> bool {
    let every = (1 << CAPABILITIES.len()) - 1;
    bounding_set(process) & every == every
}

/// Whether this process may raise its own limits: by capability 24.
pub(super) fn has_system_resource() -> bool {
    bounding_set("self") & (1 << 24) != 0
}

fn bounding_set(process: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    let bounding = status.lines().find_map(|line| line.strip_prefix("CapBnd:"));
    bounding.and_then(|hex| u64::from_str_radix(hex.trim(), 16).ok()).unwrap_or(0)
}
