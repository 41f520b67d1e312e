//! Task cleanup, image garbage collection and disk pressure detection.
//!
//! As in ECS, stopped tasks are removed by age (`engine`), and images by age and count. When space runs low,
//! images are removed immediately and, if that is not enough, stopped tasks too. A nearly full disk blocks
//! new placements: the agent reports it, and later its recovery, in the hello of a new session (`session`).
//! Running tasks are not affected, unless one has filled the disk of a master (`eviction`).

mod disk;
mod eviction;
mod images;
mod settings;
mod volumes;

pub(crate) use images::full_name;
pub use settings::Cleanup;

use crate::clock::wall_ms;
use crate::engine::{Command, Shared};
use crate::error::AgentError;
use barque_model::{Attribute, attribute};
use barque_runtime::{Disk, PullBehavior, PulledImage, RuntimeError};
use disk::DiskThreshold;
use std::collections::BTreeSet;
use std::future::Future;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

/// Timeouts for runtime queries and for removing an image.
const QUERY_TIMEOUT: Duration = Duration::from_secs(60);
const REMOVE_TIMEOUT: Duration = Duration::from_secs(300);
/// Minimum age of an image that is removed under disk pressure. Another agent on this host may have pulled it
/// for a container that it has not created yet.
const PRESSURE_AGE_MIN: Duration = Duration::from_secs(5 * 60);

/// The garbage collector for images and stopped tasks.
pub(crate) struct GarbageCollector {
    shared: Arc<Shared>,
    settings: Cleanup,
    excluded_images: BTreeSet<String>,
    threshold: DiskThreshold,
    commands: mpsc::Sender<Command>,
    volume_sizes: volumes::FirstSizes,
}

impl GarbageCollector {
    pub(crate) fn new(shared: Arc<Shared>, mut settings: Cleanup, commands: mpsc::Sender<Command>) -> Self {
        // With `PreferCached`, images are never removed.
        settings.images &= shared.pull_behavior != PullBehavior::PreferCached;
        let excluded_images = settings.kept_images.iter().map(|image| full_name(image)).collect();
        let threshold = DiskThreshold { free_percent_min: settings.disk_free_percent_min };
        Self { shared, settings, excluded_images, threshold, commands, volume_sizes: Arc::default() }
    }

    /// Runs until the agent stops.
    pub(crate) async fn run(self: Arc<Self>) -> Result<(), AgentError> {
        let stop = self.shared.stop.clone();
        let ticker = |period: Duration, first: Instant| {
            let mut ticks = interval_at(first, period.max(Duration::from_millis(1)));
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            ticks
        };
        let mut cycles = ticker(self.settings.image_interval, Instant::now() + self.settings.image_interval);
        let mut disk_checks = ticker(self.settings.disk_interval, Instant::now());
        let work = async {
            loop {
                tokio::select! {
                    _ = cycles.tick(), if self.settings.images => self.collect_images().await,
                    _ = disk_checks.tick(), if self.settings.disk_free_percent_min > 0 => self.check_disks().await,
                    // Both image garbage collection and disk checks are disabled.
                    else => std::future::pending::<()>().await,
                }
            }
        };
        stop.run_until_cancelled(work).await;
        Ok(())
    }

    /// Runs one cycle of image garbage collection, removing a limited number of old images.
    async fn collect_images(&self) {
        let mut removed = 0;
        for image in self.candidates(self.settings.image_age_min).await {
            if removed == self.settings.images_per_cycle {
                return;
            }
            removed += usize::from(self.remove(&image).await);
        }
    }

    /// Removes all unneeded images, ignoring the configured age and count limits, and returns them.
    pub(crate) async fn prune(&self) -> Vec<PulledImage> {
        let mut removed = Vec::new();
        for image in self.candidates(self.settings.image_age_min.min(PRESSURE_AGE_MIN)).await {
            if self.remove(&image).await {
                removed.push(image);
            }
        }
        removed
    }

    /// Checks the disks and frees space if it is low.
    async fn check_disks(&self) {
        let Some(mut disks) = self.disks().await else { return };
        if disks.iter().any(|disk| self.threshold.is_low(disk)) {
            disks = self.free_space(disks).await;
        }
        self.shared.full_disk.send_if_modified(|current| {
            let full = self.threshold.find_full(&disks, current.as_deref());
            match (&current, &full) {
                (None, Some(disk)) => {
                    tracing::error!(disk = %disk.display(), "a disk is nearly full; no new tasks will be accepted");
                }
                (Some(_), None) => tracing::info!("disk space is available again; accepting new tasks"),
                (Some(_), Some(_)) | (None, None) => {}
            }
            let has_changed = *current != full;
            *current = full;
            has_changed
        });

        self.protect_master(&disks).await;
    }

    /// Removes images until there is enough space. If that is not enough, removes the older half of the
    /// stopped tasks; the next check removes half of the rest.
    async fn free_space(&self, mut disks: Vec<Disk>) -> Vec<Disk> {
        let is_image_disk_low =
            |disks: &[Disk]| disks.iter().any(|disk| disk.has_images && self.threshold.is_low(disk));
        if self.settings.images && is_image_disk_low(&disks) {
            for image in self.candidates(self.settings.image_age_min.min(PRESSURE_AGE_MIN)).await {
                if self.remove(&image).await {
                    disks = self.disks().await.unwrap_or(disks);
                }
                if !is_image_disk_low(&disks) {
                    break;
                }
            }
        }
        if self.threshold.find_full(&disks, None).is_some() {
            let mut finished = self.shared.views.stopped_beyond(0);
            finished.truncate(finished.len().div_ceil(2));
            if !finished.is_empty() {
                tracing::warn!(
                    tasks = finished.len(),
                    "removing stopped tasks early because a disk is nearly full"
                );
                // The send fails only when the agent is shutting down.
                let _ = self.commands.send(Command::CleanUp(finished)).await;
            }
        }
        disks
    }

    async fn disks(&self) -> Option<Vec<Disk>> {
        call_runtime(self.shared.runtime.disks(), QUERY_TIMEOUT, "failed to check the disks").await
    }

    /// Returns the images that may be removed.
    async fn candidates(&self, age_min: Duration) -> Vec<PulledImage> {
        let listed = self.shared.runtime.images();
        let images =
            call_runtime(listed, QUERY_TIMEOUT, "failed to list the images").await.unwrap_or_default();
        images::candidates(images, &self.excluded_images, wall_ms(), age_min)
    }

    /// Removes an image unless a task needs it, and returns whether it was removed.
    async fn remove(&self, image: &PulledImage) -> bool {
        let reference = &image.reference;
        let aliases = self.shared.builtin_registry.aliases(reference);
        let is_needed = || {
            let is_excluded = |name: &str| self.excluded_images.contains(&full_name(name));
            aliases.iter().any(|name| is_excluded(name) || self.shared.views.is_image_in_use(name))
        };
        if is_needed() {
            return false;
        }
        // A task that needs the image from now on waits for this lock and then pulls it again.
        let _guard = self.shared.pulls.lock_image(reference).await;
        if is_needed() {
            return false;
        }
        let removal = self.shared.runtime.remove_image(reference);
        let removed = call_runtime(removal, REMOVE_TIMEOUT, "failed to remove an image").await.is_some();
        if removed {
            tracing::info!(reference, bytes = image.size_bytes, "removed an unused image");
        }
        removed
    }
}

/// Awaits a runtime call with a timeout. Logs `context` and returns `None` on failure.
async fn call_runtime<T>(
    call: impl Future<Output = Result<T, RuntimeError>>,
    timeout: Duration,
    context: &str,
) -> Option<T> {
    match tokio::time::timeout(timeout, call).await {
        Ok(Ok(answer)) => return Some(answer),
        Ok(Err(error)) => tracing::warn!(%error, "{context}"),
        Err(_) => tracing::warn!("{context}: the runtime timed out"),
    }
    None
}

/// Returns the attribute that reports a nearly full disk to the masters.
pub(crate) fn full_disk_attribute(path: &Path) -> Attribute {
    let with_value = |value| Attribute { name: attribute::FULL_DISK.to_owned(), value };
    let with_path = with_value(Some(path.display().to_string()));
    // Not every path is a valid attribute value.
    if with_path.validate().is_ok() { with_path } else { with_value(None) }
}
