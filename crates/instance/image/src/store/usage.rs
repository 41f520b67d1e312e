//! Image usage information for image garbage collection.

use std::fs::{self, File};
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use barque_runtime::PulledImage;

use super::{ImageStore, Origin, layer_stack};
use crate::ImageError;

impl ImageStore {
    /// Returns the images that were pulled from registries and can be pulled again. An image's time of last
    /// use is the modification time of its reference record, which all agents sharing the store can see.
    ///
    /// # Errors
    ///
    /// Returns [`ImageError::Io`] if the store cannot be read.
    pub fn pulled_images(&self) -> Result<Vec<PulledImage>, ImageError> {
        let leases = self.leases()?;
        let records = self.records()?.into_iter().filter(|record| record.origin == Origin::Registry);
        let image = |record: super::RefRecord| {
            let layers = layer_stack(&record.diff_ids);
            PulledImage {
                used_at_ms: modified_at_ms(&self.ref_path(&record.reference)),
                is_used: leases.iter().any(|lease| lease.layers == layers),
                reference: record.reference,
                size_bytes: record.size_bytes,
            }
        };
        Ok(records.map(image).collect())
    }

    /// Records that a stored image was used.
    pub(crate) fn record_use(&self, full_name: &str) {
        let record = File::options().append(true).open(self.ref_path(full_name));
        if let Err(error) = record.and_then(|record| record.set_modified(SystemTime::now())) {
            tracing::debug!(image = full_name, %error, "failed to record image use");
        }
    }

    /// Like [`Self::remove`], but does not wait while layers are being added.
    ///
    /// # Errors
    ///
    /// Fails like [`Self::remove`], and with [`std::io::ErrorKind::WouldBlock`] while layers are being added.
    pub fn try_remove(&self, name: &str) -> Result<bool, ImageError> {
        let lock = self.lock_file()?;
        lock.try_lock().map_err(|error| ImageError::io("failed to lock", &self.root)(error.into()))?;
        self.remove_locked(name)
    }
}

/// Returns a file's modification time in Unix milliseconds, or 0 if it does not exist.
fn modified_at_ms(path: &Path) -> u64 {
    let modified = fs::metadata(path).and_then(|metadata| metadata.modified());
    let since = modified.ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
