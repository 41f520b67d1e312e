//! The key-value interface that the disk and in-memory checkpoints implement.

use std::io;

/// A small, ordered, persistent key-value store.
#[async_trait::async_trait]
pub(crate) trait Records: Send + Sync + 'static {
    /// Sets a value, or deletes it with `None`. The change becomes durable soon, and at the latest by the
    /// next [`Records::sync`].
    fn put(&self, key: Vec<u8>, value: Option<Vec<u8>>) -> io::Result<()>;
    /// Returns all records in key order.
    fn all(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>>;
    /// Waits until all earlier changes are durable, or have been deferred because the disk is full.
    async fn sync(&self) -> io::Result<()>;
    /// Returns whether changes are being deferred because the disk is full.
    fn is_full(&self) -> bool {
        false
    }
}
