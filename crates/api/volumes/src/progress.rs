//! Reports the progress of an operation.

use barque_proto::control::v1::VolumeOperationProgress;
use tokio::sync::watch;

/// The latest progress of an operation. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Progress(watch::Sender<VolumeOperationProgress>);

impl Progress {
    /// Returns a receiver of the later changes.
    #[must_use]
    pub fn subscribe(&self) -> watch::Receiver<VolumeOperationProgress> {
        self.0.subscribe()
    }

    pub(crate) fn begin(&self, step: &str) {
        self.0.send_replace(VolumeOperationProgress { step: step.to_owned(), done_bytes: 0, total_bytes: 0 });
    }

    pub(crate) fn advance(&self, done_bytes: u64, total_bytes: u64) {
        self.0.send_modify(|progress| {
            progress.done_bytes = done_bytes;
            progress.total_bytes = total_bytes;
        });
    }
}
