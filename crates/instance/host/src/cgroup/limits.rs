//! Converts the resource limits of a task definition to cgroup units.

use barque_runtime::ResourceLimits;
use serde::{Deserialize, Serialize};

/// Resource limits in kernel units. 0 means unlimited.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    pub cpu_shares: u64,
    pub cpu_quota_us: i64,
    pub memory_bytes: i64,
    pub memory_reservation_bytes: i64,
    pub pids: i64,
    /// Swap allowed in addition to the memory limit, or `None` if no swap was requested.
    pub swap_bytes: Option<i64>,
    /// 0 to 100, or `None` to use the host's setting.
    pub swappiness: Option<u32>,
}

/// The period to which a CPU quota applies.
pub const CPU_PERIOD_US: u64 = 100_000;

impl Limits {
    /// Converts from task definition units.
    pub fn from_resources(limits: &ResourceLimits) -> Self {
        const MIB: i64 = 1 << 20;
        Self {
            // The kernel's minimum weight is 2. One core is 1024 in both units.
            cpu_shares: u64::from(limits.cpu_units).clamp(2, 262_144),
            cpu_quota_us: i64::from(limits.cpu_quota_millis) * 100,
            memory_bytes: i64::from(limits.memory_mib) * MIB,
            memory_reservation_bytes: i64::from(limits.memory_reservation_mib) * MIB,
            pids: i64::from(limits.pids_max),
            swap_bytes: limits.swap_mib.map(|mib| i64::from(mib) * MIB),
            swappiness: limits.swappiness,
        }
    }
}
