//! What may be cleared away, and when.

use super::disk::Judge;
use std::time::Duration;

/// What an agent clears away by itself. The defaults are those of ECS's agent, where it has the same.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cleanup {
    /// How long what a stopped task left stays: containers, logs, volumes (`ECS_ENGINE_TASK_CLEANUP_WAIT_DURATION`).
    pub task_wait: Duration,
    /// Up to so much longer, another time for each task, so that what ended together does not go together
    /// (`ECS_ENGINE_TASK_CLEANUP_WAIT_DURATION_JITTER`).
    pub task_wait_jitter: Duration,
    /// Remove images that no task needs (`ECS_DISABLE_IMAGE_CLEANUP` is the opposite). Where tasks prefer images that are here
    /// ([`barque_runtime::PullBehavior::PreferCached`]), all stay, as in ECS.
    pub images: bool,
    /// How often (`ECS_IMAGE_CLEANUP_INTERVAL`).
    pub image_interval: Duration,
    /// How long nobody must have asked for an image (`ECS_IMAGE_MINIMUM_CLEANUP_AGE`).
    pub image_age_min: Duration,
    /// How many images go at a time, those first that were not asked for the longest (`ECS_NUM_IMAGES_DELETE_PER_CYCLE`).
    pub images_per_cycle: usize,
    /// Images that always stay (`ECS_EXCLUDE_UNTRACKED_IMAGE`).
    pub kept_images: Vec<String>,
    /// A disk with less free than this, and less than 4 GiB, is nearly full: no more tasks come. 0 never looks.
    pub disk_free_percent_min: u32,
    /// How often disks are looked at.
    pub disk_interval: Duration,
}

impl Cleanup {
    /// With less free a disk of this size gets no more tasks.
    #[must_use]
    pub fn free_bytes_min(&self, total_bytes: u64) -> u64 {
        Judge { free_percent_min: self.disk_free_percent_min }.limit(total_bytes)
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
        }
    }
}
