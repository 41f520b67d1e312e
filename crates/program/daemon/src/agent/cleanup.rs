//! The `[cleanup]` table of the agent configuration file.

use super::error::ConfigError;
use super::span::{Span, at_least};
use barque_agent::Cleanup;
use serde::{Deserialize, Serialize};

/// Settings for task cleanup and image garbage collection. Durations are written like `1h30m`. Defaults match
/// the ECS agent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct CleanupTable {
    /// How long the resources of a stopped task are retained. At least 1 s.
    #[serde(skip_serializing_if = "Option::is_none")]
    task_wait: Option<Span>,
    /// Maximum random delay added to `task_wait`, chosen per task.
    #[serde(skip_serializing_if = "Option::is_none")]
    task_wait_jitter: Option<Span>,
    /// Whether unused images are removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    images: Option<bool>,
    /// Interval between image garbage collection cycles. At least 10 minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    image_interval: Option<Span>,
    /// How long an image must be unused before it can be removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    image_age_min: Option<Span>,
    /// Maximum number of images removed per cycle. At least 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    images_per_cycle: Option<usize>,
    /// Images that are never removed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    kept_images: Vec<String>,
    /// A disk is nearly full when its free space is below both this percentage and 4 GiB. 0 disables the
    /// check.
    #[serde(skip_serializing_if = "Option::is_none")]
    disk_free_percent_min: Option<u32>,
}

impl CleanupTable {
    /// Converts the table to the agent's cleanup settings, applying defaults.
    ///
    /// # Errors
    ///
    /// Returns an error that names the invalid value.
    pub(super) fn settings(&self) -> Result<Cleanup, ConfigError> {
        let defaults = Cleanup::default();
        let span = at_least;
        let cleanup = Cleanup {
            task_wait: span(1, "cleanup.task_wait", self.task_wait, defaults.task_wait)?,
            task_wait_jitter: span(
                0,
                "cleanup.task_wait_jitter",
                self.task_wait_jitter,
                defaults.task_wait_jitter,
            )?,
            images: self.images.unwrap_or(defaults.images),
            image_interval: span(
                10 * 60,
                "cleanup.image_interval",
                self.image_interval,
                defaults.image_interval,
            )?,
            image_age_min: span(0, "cleanup.image_age_min", self.image_age_min, defaults.image_age_min)?,
            images_per_cycle: self.images_per_cycle.unwrap_or(defaults.images_per_cycle),
            kept_images: self.kept_images.clone(),
            disk_free_percent_min: self.disk_free_percent_min.unwrap_or(defaults.disk_free_percent_min),
            disk_interval: defaults.disk_interval,
            master_dir: Some(crate::paths::master_data_dir().join("raft")),
        };
        if cleanup.images_per_cycle == 0 {
            return Err(ConfigError::OutOfRange {
                key: "cleanup.images_per_cycle",
                requirement: "at least 1",
            });
        }
        if cleanup.disk_free_percent_min >= 100 {
            return Err(ConfigError::OutOfRange {
                key: "cleanup.disk_free_percent_min",
                requirement: "less than 100",
            });
        }
        Ok(cleanup)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn settings(file: &str) -> Result<Cleanup, ConfigError> {
        toml::from_str::<CleanupTable>(file)?.settings()
    }

    #[test]
    fn defaults_match_ecs_agent() {
        const fn minutes(count: u64) -> Duration {
            Duration::from_secs(count * 60)
        }
        let defaults = settings("").unwrap();
        assert_eq!((defaults.task_wait, defaults.task_wait_jitter), (minutes(180), Duration::ZERO));
        let images = (defaults.image_interval, defaults.image_age_min, defaults.images_per_cycle);
        assert_eq!(images, (minutes(30), minutes(60), 5));
        assert!(defaults.images && defaults.kept_images.is_empty());
    }

    #[test]
    fn rejects_invalid_values() {
        for (file, expected) in [
            ("task_wait = \"500ms\"", "at least 1 s"),
            ("image_interval = \"9m\"", "at least 600 s"),
            ("images_per_cycle = 0", "at least 1"),
            ("image_age_min = \"soon\"", "expected a duration"),
            ("disk_free_percent_min = 100", "less than 100"),
        ] {
            let error = settings(file).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
