//! When a disk has too little room. Pure.

use barque_runtime::Disk;
use std::path::{Path, PathBuf};

/// More than this is enough, however large the disk.
const ENOUGH_BYTES: u64 = 4 << 30;

/// Judges disks.
#[derive(Debug, Clone, Copy)]
pub(super) struct Judge {
    /// Below this a disk is nearly full.
    pub(super) free_percent_min: u32,
}

impl Judge {
    /// With less free a disk of this size is nearly full.
    pub(super) fn limit(self, total_bytes: u64) -> u64 {
        (total_bytes / 100).saturating_mul(self.free_percent_min.into()).min(ENOUGH_BYTES)
    }

    /// Time to remove what nobody needs: before the disk is nearly full, so that it need not come to that.
    pub(super) fn is_tight(self, disk: &Disk) -> bool {
        disk.free_bytes < self.limit(disk.total_bytes) / 2 * 3
    }

    /// A disk that is nearly full. The one that `was` it needs a quarter more than the limit to be well again: what is told to the
    /// masters should not change with each look.
    pub(super) fn full(self, disks: &[Disk], was: Option<&Path>) -> Option<PathBuf> {
        let is_full = |disk: &&Disk| {
            let limit = self.limit(disk.total_bytes);
            disk.free_bytes < if was == Some(&disk.path) { limit + limit / 4 } else { limit }
        };
        disks.iter().find(is_full).map(|disk| disk.path.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Judges a disk of so many MiB as its free room changes: `!` is nearly full, `,` is tight.
    fn judge(total_mib: u64, free_mib: &[u64]) -> String {
        let judge = Judge { free_percent_min: 10 };
        let mut full = None;
        let mut look = |free: &u64| {
            let (free_bytes, total_bytes) = (free << 20, total_mib << 20);
            let disk = Disk { path: "/d".into(), free_bytes, total_bytes, has_images: true };
            full = judge.full(std::slice::from_ref(&disk), full.as_deref());
            match full {
                Some(_) => '!',
                None if judge.is_tight(&disk) => ',',
                None => '.',
            }
        };
        free_mib.iter().map(&mut look).collect()
    }

    #[test]
    fn a_full_disk_is_well_again_only_with_some_room_to_spare() {
        assert_eq!(judge(1000, &[500, 149, 101, 99, 101, 124, 126, 101, 151]), ".,,!!!,,.");
    }

    #[test]
    fn some_gigabytes_are_enough_on_any_disk() {
        assert_eq!(judge(1 << 20, &[7000, 5000, 4000]), ".,!");
    }

    #[test]
    fn who_wants_no_limit_has_none() {
        let disk = Disk { path: "/d".into(), free_bytes: 0, total_bytes: 1000, has_images: true };
        let judge = Judge { free_percent_min: 0 };
        assert!(!judge.is_tight(&disk) && judge.full(&[disk], None).is_none());
    }
}
