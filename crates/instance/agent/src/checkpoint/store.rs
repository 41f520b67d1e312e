//! The key-value interface that the disk and in-memory checkpoints implement.

use std::io;

/// A small ordered map of bytes that outlives the agent.
#[async_trait::async_trait]
pub(crate) trait Records: Send + Sync + 'static {
    /// Puts a value, or takes it away. Durable soon, and certainly after the next [`Records::sync`].
    fn put(&self, key: Vec<u8>, value: Option<Vec<u8>>) -> io::Result<()>;
    /// Everything, in order.
    fn all(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>>;
    /// Waits until all that was put is durable, or has found no room on the disk.
    async fn sync(&self) -> io::Result<()>;
}
