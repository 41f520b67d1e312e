//! Clears away what nobody needs any more, and says when a disk is nearly full all the same.
//!
//! What a task left goes by its age (`engine`), images by age and count, as in ECS. Where room gets short, images go at once, and where
//! that does not help, what finished tasks left. A disk that is nearly full keeps further tasks away: the masters learn it from the
//! hello of another session (`session`), and likewise when there is room again. What runs runs on.

mod disk;
mod images;
mod settings;

pub(crate) use images::full_name;
pub use settings::Cleanup;

use crate::clock::wall_ms;
use crate::engine::{Command, Shared};
use crate::error::AgentError;
use barque_model::{Attribute, attribute};
use barque_runtime::{Disk, KeptImage, PullBehavior, RuntimeError};
use disk::Judge;
use std::collections::BTreeSet;
use std::future::Future;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

/// How long the runtime may take to answer a question, and to remove an image.
const ASK_TIMEOUT: Duration = Duration::from_secs(60);
const REMOVE_TIMEOUT: Duration = Duration::from_secs(300);
/// Where room is short, an image may go that nobody has asked for in so long. Other agents of this machine may have pulled it for a
/// container that they have not made yet.
const SHORT_AGE_MIN: Duration = Duration::from_secs(5 * 60);

/// Clears away.
pub(crate) struct Cleaner {
    shared: Arc<Shared>,
    settings: Cleanup,
    kept_images: BTreeSet<String>,
    judge: Judge,
    commands: mpsc::Sender<Command>,
}

impl Cleaner {
    pub(crate) fn new(shared: Arc<Shared>, mut settings: Cleanup, commands: mpsc::Sender<Command>) -> Self {
        // What is preferred to what a registry has must stay.
        settings.images &= shared.pull_behavior != PullBehavior::PreferCached;
        let kept_images = settings.kept_images.iter().map(|image| full_name(image)).collect();
        let judge = Judge { free_percent_min: settings.disk_free_percent_min };
        Self { shared, settings, kept_images, judge, commands }
    }

    /// Works until the agent stops.
    pub(crate) async fn run(self: Arc<Self>) -> Result<(), AgentError> {
        let stop = self.shared.stop.clone();
        let every = |pause: Duration, first: Instant| {
            let mut ticks = interval_at(first, pause.max(Duration::from_millis(1)));
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            ticks
        };
        let mut cycles = every(self.settings.image_interval, Instant::now() + self.settings.image_interval);
        let mut looks = every(self.settings.disk_interval, Instant::now());
        let work = async {
            loop {
                tokio::select! {
                    _ = cycles.tick(), if self.settings.images => self.cycle().await,
                    _ = looks.tick(), if self.settings.disk_free_percent_min > 0 => self.look().await,
                    // Nothing is to be done here.
                    else => std::future::pending::<()>().await,
                }
            }
        };
        stop.run_until_cancelled(work).await;
        Ok(())
    }

    /// Removes some of the images that have not been needed for long.
    async fn cycle(&self) {
        let mut removed = 0;
        for image in self.due(self.settings.image_age_min).await {
            if removed == self.settings.images_per_cycle {
                return;
            }
            removed += usize::from(self.remove(&image).await);
        }
    }

    /// Removes all images that no task needs, whatever their age and number; says which.
    pub(crate) async fn prune(&self) -> Vec<KeptImage> {
        let mut removed = Vec::new();
        for image in self.due(self.settings.image_age_min.min(SHORT_AGE_MIN)).await {
            if self.remove(&image).await {
                removed.push(image);
            }
        }
        removed
    }

    /// Looks at the disks, and makes room where there is little.
    async fn look(&self) {
        let Some(mut disks) = self.disks().await else { return };
        if disks.iter().any(|disk| self.judge.is_tight(disk)) {
            disks = self.make_room(disks).await;
        }
        self.shared.full_disk.send_if_modified(|known| {
            let full = self.judge.full(&disks, known.as_deref());
            match (&known, &full) {
                (None, Some(disk)) => {
                    tracing::error!(disk = %disk.display(), "a disk is nearly full: no more tasks are taken");
                }
                (Some(_), None) => tracing::info!("there is room again: tasks are taken"),
                (Some(_), Some(_)) | (None, None) => {}
            }
            let has_changed = *known != full;
            *known = full;
            has_changed
        });
    }

    /// Removes images until there is room. Where that is not enough, the older half of the finished tasks goes: with the next look
    /// the half of what is left then.
    async fn make_room(&self, mut disks: Vec<Disk>) -> Vec<Disk> {
        let images_help =
            |disks: &[Disk]| disks.iter().any(|disk| disk.has_images && self.judge.is_tight(disk));
        if self.settings.images && images_help(&disks) {
            for image in self.due(self.settings.image_age_min.min(SHORT_AGE_MIN)).await {
                if self.remove(&image).await {
                    disks = self.disks().await.unwrap_or(disks);
                }
                if !images_help(&disks) {
                    break;
                }
            }
        }
        if self.judge.full(&disks, None).is_some() {
            let mut finished = self.shared.views.stopped_beyond(0);
            finished.truncate(finished.len().div_ceil(2));
            if !finished.is_empty() {
                tracing::warn!(
                    tasks = finished.len(),
                    "clearing finished tasks away early: a disk is nearly full"
                );
                // The supervisor is gone only when the agent ends.
                let _ = self.commands.send(Command::CleanUp(finished)).await;
            }
        }
        disks
    }

    async fn disks(&self) -> Option<Vec<Disk>> {
        answer(self.shared.runtime.disks(), ASK_TIMEOUT, "the disks cannot be looked at").await
    }

    /// Images that may go.
    async fn due(&self, age_min: Duration) -> Vec<KeptImage> {
        let listed = self.shared.runtime.images();
        let images = answer(listed, ASK_TIMEOUT, "the images cannot be listed").await.unwrap_or_default();
        images::due(images, &self.kept_images, wall_ms(), age_min)
    }

    /// Removes an image unless a task needs it; says whether it did.
    async fn remove(&self, image: &KeptImage) -> bool {
        let reference = &image.reference;
        if self.shared.views.need(reference) {
            return false;
        }
        // Who needs it from now on waits, and then finds that it has to be pulled.
        let _held = self.shared.pulls.hold(reference).await;
        if self.shared.views.need(reference) {
            return false;
        }
        let removal = self.shared.runtime.remove_image(reference);
        let removed = answer(removal, REMOVE_TIMEOUT, "an image cannot be removed now").await.is_some();
        if removed {
            tracing::info!(reference, bytes = image.size_bytes, "removed an image that nobody needs");
        }
        removed
    }
}

/// What the runtime answers; `None`, with a word about it, if it does not.
async fn answer<T>(
    asked: impl Future<Output = Result<T, RuntimeError>>,
    within: Duration,
    otherwise: &str,
) -> Option<T> {
    match tokio::time::timeout(within, asked).await {
        Ok(Ok(answer)) => return Some(answer),
        Ok(Err(error)) => tracing::warn!(%error, "{otherwise}"),
        Err(_) => tracing::warn!("{otherwise}: the runtime does not answer"),
    }
    None
}

/// Says to the masters which disk is nearly full.
pub(crate) fn full_disk(path: &Path) -> Attribute {
    let named = |value| Attribute { name: attribute::FULL_DISK.to_owned(), value };
    let said = named(Some(path.display().to_string()));
    // Attributes cannot hold every path.
    if said.validate().is_ok() { said } else { named(None) }
}
