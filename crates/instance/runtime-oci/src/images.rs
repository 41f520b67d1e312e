//! Image store operations for image garbage collection. They run on blocking threads because they read and
//! remove many files.

use std::io;
use std::time::Duration;

use barque_image::{ImageError, ImageStore};
use barque_runtime::{PulledImage, RuntimeError};

use super::host::unavailable;

/// Maximum number of attempts to remove an image while layers are being added, and the delay between
/// attempts.
const ATTEMPTS_MAX: u32 = 50;
const RETRY_DELAY: Duration = Duration::from_millis(200);

pub(super) async fn pulled(store: &ImageStore) -> Result<Vec<PulledImage>, RuntimeError> {
    let store = store.clone();
    blocking(move || store.pulled_images()).await?.map_err(Into::into)
}

pub(super) async fn remove(store: &ImageStore, reference: &str) -> Result<(), RuntimeError> {
    let mut attempts = 1;
    loop {
        let store = store.clone();
        let reference = reference.to_owned();
        match blocking(move || store.try_remove(&reference)).await? {
            Err(ImageError::Io { source, .. })
                if source.kind() == io::ErrorKind::WouldBlock && attempts < ATTEMPTS_MAX =>
            {
                attempts += 1;
                tokio::time::sleep(RETRY_DELAY).await;
            }
            removed => return removed.map(drop).map_err(Into::into),
        }
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, RuntimeError> {
    tokio::task::spawn_blocking(work).await.map_err(unavailable)
}
