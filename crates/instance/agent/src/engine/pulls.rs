//! Whose turn it is to pull: so many images at a time, and each image once at a time.

use crate::cleanup::full_name;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{OwnedMutexGuard, Semaphore, SemaphorePermit};

/// Hands out turns. Tasks that want the same image take it one after the other: the first one fetches it, and the others find
/// it here instead of fetching it as well.
#[derive(Debug)]
pub(crate) struct Pulls {
    places: Semaphore,
    images: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>,
}

/// A turn; over when it is dropped.
#[derive(Debug)]
pub(crate) struct Turn<'a> {
    pulls: &'a Pulls,
    image: String,
    guard: Option<OwnedMutexGuard<()>>,
    /// Is given back with it.
    place: Option<SemaphorePermit<'a>>,
}

impl Pulls {
    /// At most `places_max` images at a time.
    pub(super) fn new(places_max: usize) -> Self {
        Self { places: Semaphore::new(places_max.max(1)), images: Mutex::default() }
    }

    /// Waits for a turn.
    pub(crate) async fn turn(&self, image: &str) -> Turn<'_> {
        let mut turn = self.hold(image).await;
        // Who waits for the image takes no place meanwhile. The semaphore is never closed.
        turn.place = self.places.acquire().await.ok();
        turn
    }

    /// Lets nobody pull an image, and takes no place for it.
    pub(crate) async fn hold(&self, image: &str) -> Turn<'_> {
        let image = full_name(image);
        let of_image = Arc::clone(self.images.lock().entry(image.clone()).or_default());
        let guard = of_image.lock_owned().await;
        Turn { pulls: self, image, guard: Some(guard), place: None }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut images = self.pulls.images.lock();
        drop(self.guard.take());
        // Nobody waits for it any more: only the map knows it.
        if images.get(&self.image).is_some_and(|of_image| Arc::strong_count(of_image) == 1) {
            images.remove(&self.image);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[tokio::test]
    async fn one_image_is_pulled_once_at_a_time_and_others_beside_it() {
        let pulls = Pulls::new(2);
        let first = pulls.turn("a").await;
        let mut same = Box::pin(pulls.turn("a"));
        assert!(same.as_mut().now_or_never().is_none(), "it waits for the first");
        let other = pulls.turn("b").await;
        assert!(pulls.turn("c").now_or_never().is_none(), "two places are taken");
        drop(first);
        drop(same.await);
        drop(other);
        assert!(pulls.images.lock().is_empty(), "nothing is kept for images that nobody pulls");
    }
}
