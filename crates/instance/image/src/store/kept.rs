//! What is known of images for whoever clears them away.

use std::fs::{self, File};
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use barque_runtime::KeptImage;

use super::{ImageStore, Origin, stack};
use crate::ImageError;

impl ImageStore {
    /// Images that came from registries, and so could come again. When one was asked for last is the time of its name's record:
    /// all agents that share the store see it.
    ///
    /// # Errors
    /// [`ImageError::Io`] if the store cannot be read.
    pub fn kept(&self) -> Result<Vec<KeptImage>, ImageError> {
        let leases = self.leases()?;
        let records = self.records()?.into_iter().filter(|record| record.origin == Origin::Registry);
        let image = |record: super::RefRecord| {
            let layers = stack(&record.diff_ids);
            KeptImage {
                used_at_ms: modified_at_ms(&self.ref_path(&record.reference)),
                is_used: leases.iter().any(|lease| lease.layers == layers),
                reference: record.reference,
                size_bytes: record.size_bytes,
            }
        };
        Ok(records.map(image).collect())
    }

    /// Notes that somebody asks for an image that is here.
    pub(crate) fn note_use(&self, full_name: &str) {
        let record = File::options().append(true).open(self.ref_path(full_name));
        if let Err(error) = record.and_then(|record| record.set_modified(SystemTime::now())) {
            tracing::debug!(image = full_name, %error, "when the image was used cannot be noted");
        }
    }

    /// As [`Self::remove`], but does not wait while layers come in.
    ///
    /// # Errors
    /// As of [`Self::remove`]; with [`std::io::ErrorKind::WouldBlock`] while layers come in.
    pub fn try_remove(&self, name: &str) -> Result<bool, ImageError> {
        let lock = self.lock_file()?;
        lock.try_lock().map_err(|error| ImageError::io("cannot lock", &self.root)(error.into()))?;
        self.remove_name(name)
    }
}

/// When a file was changed last; 0 if it is gone.
fn modified_at_ms(path: &Path) -> u64 {
    let modified = fs::metadata(path).and_then(|metadata| metadata.modified());
    let since = modified.ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
