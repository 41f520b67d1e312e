//! Limits image pull concurrency, both overall and to one pull per image.

use crate::cleanup::full_name;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{OwnedMutexGuard, Semaphore, SemaphorePermit};

/// Issues pull permits. Pulls of the same image are serialized, so the first task downloads it and the others
/// find it locally.
#[derive(Debug)]
pub(crate) struct PullLimiter {
    slots: Semaphore,
    images: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>,
}

/// A permit to pull an image, released on drop.
#[derive(Debug)]
pub(crate) struct PullPermit<'a> {
    pulls: &'a PullLimiter,
    image: String,
    guard: Option<OwnedMutexGuard<()>>,
    /// The concurrency slot, released with the permit.
    slot: Option<SemaphorePermit<'a>>,
}

impl PullLimiter {
    /// Creates a limiter that allows `concurrency` concurrent pulls.
    pub(super) fn new(concurrency: usize) -> Self {
        Self { slots: Semaphore::new(concurrency.max(1)), images: Mutex::default() }
    }

    /// Waits for a permit to pull `image`.
    pub(crate) async fn permit(&self, image: &str) -> PullPermit<'_> {
        let mut turn = self.lock_image(image).await;
        // Take a slot only after locking the image, so that waiters hold none. The semaphore is never closed.
        turn.slot = self.slots.acquire().await.ok();
        turn
    }

    /// Blocks pulls of `image` without taking a concurrency slot.
    pub(crate) async fn lock_image(&self, image: &str) -> PullPermit<'_> {
        let image = full_name(image);
        let image_lock = Arc::clone(self.images.lock().entry(image.clone()).or_default());
        let guard = image_lock.lock_owned().await;
        PullPermit { pulls: self, image, guard: Some(guard), slot: None }
    }
}

impl Drop for PullPermit<'_> {
    fn drop(&mut self) {
        let mut images = self.pulls.images.lock();
        drop(self.guard.take());
        // Only the map holds a reference, so there are no waiters.
        if images.get(&self.image).is_some_and(|image_lock| Arc::strong_count(image_lock) == 1) {
            images.remove(&self.image);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[tokio::test]
    async fn serializes_same_image_and_limits_concurrency() {
        let pulls = PullLimiter::new(2);
        let first = pulls.permit("a").await;
        let mut same = Box::pin(pulls.permit("a"));
        assert!(same.as_mut().now_or_never().is_none(), "the second pull should wait for the first");
        let other = pulls.permit("b").await;
        assert!(pulls.permit("c").now_or_never().is_none(), "both slots should be taken");
        drop(first);
        drop(same.await);
        drop(other);
        assert!(pulls.images.lock().is_empty(), "no entry should remain for idle images");
    }
}
