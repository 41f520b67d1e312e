//! Garbage collection settings.

use super::disk::DiskThreshold;
use std::path::PathBuf;
use std::time::Duration;

/// Garbage collection settings. The defaults match the Amazon ECS agent where it has an equivalent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cleanup {
    /// How long a stopped task's containers, logs and volumes are retained
    /// (`ECS_ENGINE_TASK_CLEANUP_WAIT_DURATION`).
    pub task_wait: Duration,
    /// Maximum per-task jitter added to `task_wait`, so that tasks that stop together are not removed
    /// together (`ECS_ENGINE_TASK_CLEANUP_WAIT_DURATION_JITTER`).
    pub task_wait_jitter: Duration,
    /// Whether to remove unused images (the inverse of `ECS_DISABLE_IMAGE_CLEANUP`). As in ECS, no images are
    /// removed with [`barque_runtime::PullBehavior::PreferCached`].
    pub images: bool,
    /// Interval of image garbage collection (`ECS_IMAGE_CLEANUP_INTERVAL`).
    pub image_interval: Duration,
    /// Minimum time since an image was last used (`ECS_IMAGE_MINIMUM_CLEANUP_AGE`).
    pub image_age_min: Duration,
    /// Maximum number of images removed per cycle, least recently used first
    /// (`ECS_NUM_IMAGES_DELETE_PER_CYCLE`).
    pub images_per_cycle: usize,
    /// Images that are never removed (`ECS_EXCLUDE_UNTRACKED_IMAGE`).
    pub kept_images: Vec<String>,
    /// A disk with less than this percentage free, and less than 4 GiB, is nearly full and blocks new tasks.
    /// 0 disables the check.
    pub disk_free_percent_min: u32,
    /// Interval of disk checks.
    pub disk_interval: Duration,
    /// The Raft directory of a master on this host. While it exists, a task that fills its disk is evicted.
    pub master_dir: Option<PathBuf>,
}

impl Cleanup {
    /// Returns the free bytes below which a disk of this size blocks new tasks.
    #[must_use]
    pub fn free_bytes_min(&self, total_bytes: u64) -> u64 {
        DiskThreshold { free_percent_min: self.disk_free_percent_min }.limit(total_bytes)
    }
}

impl Default for Cleanup {
    fn default() -> Self {
        Self {
            task_wait: Duration::from_secs(3 * 60 * 60),
            task_wait_jitter: Duration::ZERO,
            images: true,
            image_interval: Duration::from_secs(30 * 60),
            image_age_min: Duration::from_secs(60 * 60),
            images_per_cycle: 5,
            kept_images: Vec::new(),
            disk_free_percent_min: 10,
            disk_interval: Duration::from_secs(10),
            master_dir: None,
        }
    }
}
