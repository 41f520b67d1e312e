//! Converts the resource limits of a task definition to cgroup units.

use barque_runtime::ResourceLimits;
use serde::{Deserialize, Serialize};

/// Bounds, in the units of the kernel. 0 means none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    pub cpu_shares: u64,
    pub cpu_quota_us: i64,
    pub memory_bytes: i64,
    pub memory_reservation_bytes: i64,
    pub pids: i64,
    /// Beyond the limit of memory; `None` if nobody asked for swap.
    #[serde(default)]
    pub swap_bytes: Option<i64>,
    /// 0 to 100; `None` as the machine.
    #[serde(default)]
    pub swappiness: Option<u32>,
}

/// How long a quota of CPU time lasts.
pub const CPU_PERIOD_US: u64 = 100_000;

impl Limits {
    /// From the units of a task definition.
    pub fn of(limits: &ResourceLimits, pids_default: u32) -> Self {
        const MIB: i64 = 1 << 20;
        let pids = if limits.pids_max == 0 { pids_default } else { limits.pids_max };
        Self {
            // The kernel's least weight is 2; one core's worth is 1024 in both worlds.
            cpu_shares: u64::from(limits.cpu_units).clamp(2, 262_144),
            cpu_quota_us: i64::from(limits.cpu_quota_millis) * 100,
            memory_bytes: i64::from(limits.memory_mib) * MIB,
            memory_reservation_bytes: i64::from(limits.memory_reservation_mib) * MIB,
            pids: i64::from(pids),
            swap_bytes: limits.swap_mib.map(|mib| i64::from(mib) * MIB),
            swappiness: limits.swappiness,
        }
    }
}
