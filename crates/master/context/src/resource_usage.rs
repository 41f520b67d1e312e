//! The resource usage that agents report for a task.

use barque_model::Resources;
use barque_proto::agent::v1::TaskUsage as ReportedUsage;

/// CPU units per vCPU.
const UNITS_PER_CPU: u64 = 1024;

/// Bytes in a MiB.
pub const MIB: u64 = 1 << 20;

/// Resource usage. Network and disk I/O are rates in bytes per second.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ResourceUsage {
    /// CPU units; 1024 is one vCPU.
    pub cpu_units: u64,
    /// Memory in use.
    pub memory_bytes: u64,
    /// Bytes received per second.
    pub received_bytes: u64,
    /// Bytes sent per second.
    pub sent_bytes: u64,
    /// Bytes read from disk per second.
    pub read_bytes: u64,
    /// Bytes written to disk per second.
    pub written_bytes: u64,
}

impl ResourceUsage {
    /// Sums the containers of an agent's report.
    #[must_use]
    pub fn from_report(report: &ReportedUsage) -> Self {
        let mut used = Self::default();
        for container in &report.containers {
            used.cpu_units += u64::from(container.cpu_thousandths) * UNITS_PER_CPU / 1000;
            used.memory_bytes = used.memory_bytes.saturating_add(container.memory_bytes);
            used.received_bytes = used.received_bytes.saturating_add(container.received_bytes);
            used.sent_bytes = used.sent_bytes.saturating_add(container.sent_bytes);
            used.read_bytes = used.read_bytes.saturating_add(container.read_bytes);
            used.written_bytes = used.written_bytes.saturating_add(container.written_bytes);
        }
        used
    }

    /// Returns the CPU and memory usage relative to `reserved`, in thousandths.
    #[must_use]
    pub fn utilization(&self, reserved: Resources) -> (u32, u32) {
        let memory_bytes = u64::from(reserved.memory_mib) * MIB;
        (per_mille(self.cpu_units, reserved.cpu_units.into()), per_mille(self.memory_bytes, memory_bytes))
    }
}

/// Returns the ratio in thousandths, or 0 if `whole` is 0.
pub fn per_mille(amount: u64, whole: u64) -> u32 {
    u32::try_from(amount.saturating_mul(1000).checked_div(whole).unwrap_or_default()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The figures are from AWS's documentation of these metrics.
    #[test]
    fn matches_aws_documentation_examples() {
        let reserved = Resources { cpu_units: 512, memory_mib: 1024 };
        let uses =
            |cpu_units, mib| ResourceUsage { cpu_units, memory_bytes: mib * MIB, ..ResourceUsage::default() };
        assert_eq!(uses(2048, 512).utilization(reserved), (4000, 500), "400 % and 50 %");
        assert_eq!(uses(128, 128).utilization(reserved), (250, 125), "25 % and 12.5 %");
    }
}
