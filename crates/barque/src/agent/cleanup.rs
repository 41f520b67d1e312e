//! `[cleanup]` of an agent's file.

use super::error::ConfigError;
use super::span::{Span, at_least};
use barque_agent::Cleanup;
use serde::{Deserialize, Serialize};

/// What an agent clears away, and when. Times are written as in `1h30m`; what is not set is as with ECS's agent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct CleanupTable {
    /// How long what a stopped task left stays; at least a second.
    #[serde(skip_serializing_if = "Option::is_none")]
    task_wait: Option<Span>,
    /// Up to so much longer, another time for each task.
    #[serde(skip_serializing_if = "Option::is_none")]
    task_wait_jitter: Option<Span>,
    /// Remove images that no task needs.
    #[serde(skip_serializing_if = "Option::is_none")]
    images: Option<bool>,
    /// How often; at least 10 minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    image_interval: Option<Span>,
    /// How long nobody must have asked for an image.
    #[serde(skip_serializing_if = "Option::is_none")]
    image_age_min: Option<Span>,
    /// How many images go at a time; at least one.
    #[serde(skip_serializing_if = "Option::is_none")]
    images_per_cycle: Option<usize>,
    /// Images that always stay.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    kept_images: Vec<String>,
    /// A disk with less free than so many percent, and less than 4 GiB, is nearly full; 0 never looks.
    #[serde(skip_serializing_if = "Option::is_none")]
    disk_free_percent_min: Option<u32>,
}

impl CleanupTable {
    /// As the agent wants it.
    ///
    /// # Errors
    /// A sentence that says which value cannot be.
    pub(super) fn settings(&self) -> Result<Cleanup, ConfigError> {
        let usual = Cleanup::default();
        let span = at_least;
        let to = Cleanup {
            task_wait: span(1, "cleanup.task_wait", self.task_wait, usual.task_wait)?,
            task_wait_jitter: span(
                0,
                "cleanup.task_wait_jitter",
                self.task_wait_jitter,
                usual.task_wait_jitter,
            )?,
            images: self.images.unwrap_or(usual.images),
            image_interval: span(
                10 * 60,
                "cleanup.image_interval",
                self.image_interval,
                usual.image_interval,
            )?,
            image_age_min: span(0, "cleanup.image_age_min", self.image_age_min, usual.image_age_min)?,
            images_per_cycle: self.images_per_cycle.unwrap_or(usual.images_per_cycle),
            kept_images: self.kept_images.clone(),
            disk_free_percent_min: self.disk_free_percent_min.unwrap_or(usual.disk_free_percent_min),
            disk_interval: usual.disk_interval,
        };
        if to.images_per_cycle == 0 {
            return Err(ConfigError::OutOfRange {
                key: "cleanup.images_per_cycle",
                requirement: "at least 1",
            });
        }
        if to.disk_free_percent_min >= 100 {
            return Err(ConfigError::OutOfRange {
                key: "cleanup.disk_free_percent_min",
                requirement: "less than 100",
            });
        }
        Ok(to)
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
    fn what_nobody_sets_is_as_with_the_agent_of_ecs() {
        const fn minutes(count: u64) -> Duration {
            Duration::from_secs(count * 60)
        }
        let all = settings("").unwrap();
        assert_eq!((all.task_wait, all.task_wait_jitter), (minutes(180), Duration::ZERO));
        let images = (all.image_interval, all.image_age_min, all.images_per_cycle);
        assert_eq!(images, (minutes(30), minutes(60), 5));
        assert!(all.images && all.kept_images.is_empty());
    }

    #[test]
    fn what_cannot_be_is_said() {
        for (file, says) in [
            ("task_wait = \"500ms\"", "at least 1 s"),
            ("image_interval = \"9m\"", "at least 600 s"),
            ("images_per_cycle = 0", "at least 1"),
            ("image_age_min = \"soon\"", "expected a duration"),
            ("disk_free_percent_min = 100", "less than 100"),
        ] {
            let why = settings(file).unwrap_err().to_string();
            assert!(why.contains(says), "{why}");
        }
    }
}
