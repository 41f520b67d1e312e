//! The image store as the runtime clears it: off the threads of its caller, for it reads and removes many files.

use std::io;
use std::time::Duration;

use barque_image::{ImageError, ImageStore};
use barque_runtime::{KeptImage, RuntimeError};

use super::machine::unavailable;

/// How often a removal is tried while layers come in, and the pause between.
const TRIES_MAX: u32 = 50;
const PAUSE: Duration = Duration::from_millis(200);

pub(super) async fn kept(store: &ImageStore) -> Result<Vec<KeptImage>, RuntimeError> {
    let store = store.clone();
    blocking(move || store.kept()).await?.map_err(Into::into)
}

pub(super) async fn remove(store: &ImageStore, reference: &str) -> Result<(), RuntimeError> {
    let mut tries = 1;
    loop {
        let (store, reference) = (store.clone(), reference.to_owned());
        match blocking(move || store.try_remove(&reference)).await? {
            Err(ImageError::Io { source, .. })
                if source.kind() == io::ErrorKind::WouldBlock && tries < TRIES_MAX =>
            {
                tries += 1;
                tokio::time::sleep(PAUSE).await;
            }
            removed => return removed.map(drop).map_err(Into::into),
        }
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, RuntimeError> {
    tokio::task::spawn_blocking(work).await.map_err(unavailable)
}
