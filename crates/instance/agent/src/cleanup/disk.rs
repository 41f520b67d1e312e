//! Free space thresholds for disks. This module is pure.

use barque_runtime::Disk;
use std::path::{Path, PathBuf};

/// Upper bound of the threshold, regardless of disk size.
const THRESHOLD_BYTES_MAX: u64 = 4 << 30;

/// Evaluates disks against the free space threshold.
#[derive(Debug, Clone, Copy)]
pub(super) struct DiskThreshold {
    /// The percentage of free space below which a disk is nearly full.
    pub(super) free_percent_min: u32,
}

impl DiskThreshold {
    /// Returns the free bytes below which a disk of this size is nearly full.
    pub(super) fn limit(self, total_bytes: u64) -> u64 {
        (total_bytes / 100).saturating_mul(self.free_percent_min.into()).min(THRESHOLD_BYTES_MAX)
    }

    /// Returns whether to start garbage collection. This triggers before the disk is nearly full, in order to
    /// prevent that.
    pub(super) fn is_low(self, disk: &Disk) -> bool {
        disk.free_bytes < self.limit(disk.total_bytes) / 2 * 3
    }

    /// Returns a disk that is nearly full. The disk that `previous` full recovers only at 125% of the
    /// threshold, so that the state reported to the masters does not flap.
    pub(super) fn find_full(self, disks: &[Disk], previous: Option<&Path>) -> Option<PathBuf> {
        let is_full = |disk: &&Disk| {
            let limit = self.limit(disk.total_bytes);
            disk.free_bytes < if previous == Some(&disk.path) { limit + limit / 4 } else { limit }
        };
        disks.iter().find(is_full).map(|disk| disk.path.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Evaluates a disk of `total_mib` as its free space changes: `!` is nearly full and `,` is low.
    fn classify(total_mib: u64, free_mib: &[u64]) -> String {
        let threshold = DiskThreshold { free_percent_min: 10 };
        let mut full = None;
        let mut evaluate = |free: &u64| {
            let free_bytes = free << 20;
            let total_bytes = total_mib << 20;
            let disk = Disk { path: "/d".into(), free_bytes, total_bytes, has_images: true };
            full = threshold.find_full(std::slice::from_ref(&disk), full.as_deref());
            match full {
                Some(_) => '!',
                None if threshold.is_low(&disk) => ',',
                None => '.',
            }
        };
        free_mib.iter().map(&mut evaluate).collect()
    }

    #[test]
    fn full_disk_recovers_with_hysteresis() {
        assert_eq!(classify(1000, &[500, 149, 101, 99, 101, 124, 126, 101, 151]), ".,,!!!,,.");
    }

    #[test]
    fn threshold_is_capped_on_large_disks() {
        assert_eq!(classify(1 << 20, &[7000, 5000, 4000]), ".,!");
    }

    #[test]
    fn zero_percent_disables_threshold() {
        let disk = Disk { path: "/d".into(), free_bytes: 0, total_bytes: 1000, has_images: true };
        let threshold = DiskThreshold { free_percent_min: 0 };
        assert!(!threshold.is_low(&disk) && threshold.find_full(&[disk], None).is_none());
    }
}
