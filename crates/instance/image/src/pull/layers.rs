//! Downloads and unpacks the layers of an image concurrently.
//!
//! ```text
//! registry --> download, blob digest --> decompress --> diff ID, unpack --> sync, rename
//!              (async task)              (thread)       (blocking task)
//! ```
//!
//! The queues between the stages are bounded, and compressed data is never written to disk. Layers do not
//! depend on each other, because overlayfs applies whiteouts when it mounts them.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::{Semaphore, mpsc};

use super::blocking;
use super::session::{Descriptor, Session};
use crate::pipe::ChunkReader;
use crate::{ImageError, ImageStore};

/// Maximum number of layers in progress per pull. Docker downloads as many at a time.
const CONCURRENT_LAYERS_MAX: u32 = 3;
/// Number of chunks by which a download may be ahead of decompression. The HTTP client's chunks have at most
/// about 400 KiB.
const CHUNKS_MAX: usize = 8;

/// Adds the missing layers to the store. `lock` is the store's shared lock.
///
/// If this fails, the partial layers are removed before it returns. If it is cancelled, they are removed in the
/// background.
pub(super) async fn fetch(
    store: &ImageStore,
    lock: &Arc<File>,
    session: &Session<'_>,
    layers: &[Descriptor],
    diff_ids: &[String],
) -> Result<(), ImageError> {
    let fetcher =
        Fetcher { store, lock, session, slots: Arc::new(Semaphore::new(CONCURRENT_LAYERS_MAX as usize)) };
    let fetches = FuturesUnordered::new();
    for (layer, diff_id) in schedule(layers, diff_ids) {
        fetches.push(fetcher.fetch(layer, diff_id));
    }
    let result = fetches.try_collect().await;
    // The remaining downloads have been dropped. Their workers release their slots after cleaning up.
    let _ = fetcher.slots.acquire_many(CONCURRENT_LAYERS_MAX).await;
    result
}

/// Returns the distinct layers, largest first, so that the longest one does not run alone at the end.
fn schedule<'a>(layers: &'a [Descriptor], diff_ids: &'a [String]) -> Vec<(&'a Descriptor, &'a String)> {
    let mut seen = BTreeSet::new();
    let mut distinct: Vec<_> = layers.iter().zip(diff_ids).filter(|(_, id)| seen.insert(*id)).collect();
    distinct.sort_by_key(|(layer, _)| Reverse(layer.size));
    distinct
}

struct Fetcher<'a> {
    store: &'a ImageStore,
    lock: &'a Arc<File>,
    session: &'a Session<'a>,
    slots: Arc<Semaphore>,
}

impl Fetcher<'_> {
    async fn fetch(&self, layer: &Descriptor, diff_id: &str) -> Result<(), ImageError> {
        // The download and the worker share the slot. The semaphore is never closed.
        let slot = Arc::new(self.slots.clone().acquire_owned().await);
        if self.store.has_layer(diff_id) {
            return Ok(());
        }
        let (sender, receiver) = mpsc::channel(CHUNKS_MAX);
        let store = self.store.clone();
        let diff_id = diff_id.to_owned();
        // The worker outlives a cancelled pull, and garbage collection must wait for it.
        let held = (self.lock.clone(), slot.clone());
        let unpack = blocking(move || {
            let _held = held;
            store.add_layer(&diff_id, reader(receiver))
        });
        let download = async move {
            // The download continues if unpacking fails, because a wrong digest explains that failure best.
            self.session.fetch(layer, &sender).await?;
            let _ = sender.send(None).await;
            Ok::<(), ImageError>(())
        };
        let (downloaded, unpacked) = tokio::join!(download, unpack);
        downloaded.and(unpacked)
    }
}

/// Reads a download, which sends `None` after it has succeeded. Any other end is an error, so that a layer
/// is never stored after a failed or cancelled download.
fn reader(mut receiver: mpsc::Receiver<Option<Bytes>>) -> impl Read + Send {
    ChunkReader::new(std::iter::from_fn(move || {
        receiver.blocking_recv().ok_or_else(|| io::Error::other("the download was aborted")).transpose()
    }))
}

#[cfg(test)]
mod tests;
