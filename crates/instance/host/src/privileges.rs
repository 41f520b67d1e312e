//! The user and the Linux capabilities of a process.

use std::fs;

/// Capabilities by number, as in the kernel's `capability.h`.
pub const CAPABILITIES: [&str; 41] = [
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

/// Returns whether this process runs without root, so that its tasks run in user namespaces.
pub fn is_rootless() -> bool {
    host_user() != 0
}

/// Returns the ID that this process's user has outside the user namespace of a rootless agent.
pub fn host_user() -> u32 {
    match (rustix::process::geteuid().as_raw(), id_map("uid_map").first()) {
        (0, Some([0, user, 1])) => *user,
        (user, _) => user,
    }
}

/// Returns whether this process is root in a user namespace that also has its user's subordinate IDs. It can then give
/// files and processes to other users.
pub fn has_subordinate_ids() -> bool {
    matches!(id_map("uid_map").as_slice(), [[0, _, 1], _, ..])
}

/// Returns the rows of this process's `uid_map` or `gid_map`: the first ID inside, the first outside, and the count.
pub fn id_map(file: &str) -> Vec<[u32; 3]> {
    let text = fs::read_to_string(format!("/proc/self/{file}")).unwrap_or_default();
    let numbers: Vec<u32> = text.split_whitespace().filter_map(|number| number.parse().ok()).collect();
    numbers.as_chunks().0.to_vec()
}

/// Returns whether a process, given as a PID or `self`, has every capability and can therefore start fully
/// privileged containers.
pub fn has_all_capabilities(process: &str) -> bool {
    let all = (1 << known_capabilities().len()) - 1;
    bounding_set(process) & all == all
}

/// Returns the [`CAPABILITIES`] that this kernel supports.
pub fn known_capabilities() -> &'static [&'static str] {
    let last = fs::read_to_string("/proc/sys/kernel/cap_last_cap").unwrap_or_default();
    last.trim().parse().ok().and_then(|last: usize| CAPABILITIES.get(..=last)).unwrap_or(&CAPABILITIES)
}

/// Returns whether this process has `CAP_SYS_RESOURCE` (24), which it needs to raise its hard limits.
pub fn has_sys_resource() -> bool {
    bounding_set("self") & (1 << 24) != 0
}

/// The capability bounding set of a process, given as its ID or `self`, as a bit mask. Empty if it cannot be
/// read.
pub fn bounding_set(process: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    let bounding = status.lines().find_map(|line| line.strip_prefix("CapBnd:"));
    bounding.and_then(|hex| u64::from_str_radix(hex.trim(), 16).ok()).unwrap_or(0)
}
