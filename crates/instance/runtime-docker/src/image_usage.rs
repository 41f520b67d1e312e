//! Tracks the images that this agent's tasks have used. Other images in the Docker Engine are never removed.
//!
//! Each image has a file that contains its reference and is named after the digest of that reference. The
//! file's modification time is the time of last use.

use std::io;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use barque_runtime::{PulledImage, RuntimeError, RuntimeErrorKind};
use sha2::{Digest, Sha256};
use tokio::fs;

use super::engine::Engine;
use super::images;

/// Records that a task has used an image. If this fails, the image is never garbage collected, which only
/// wastes disk space.
pub(super) async fn record(directory: &Path, reference: &str) {
    let note = async {
        fs::create_dir_all(directory).await?;
        fs::write(path(directory, reference), reference).await
    };
    if let Err(error) = note.await {
        tracing::warn!(reference, %error, "failed to record image use; the image will not be garbage collected");
    }
}

/// Returns the recorded images that still exist and came from a registry.
pub(super) async fn list(engine: &Engine) -> Result<Vec<PulledImage>, RuntimeError> {
    let directory = &engine.config.image_dir;
    let records = records(directory).await.map_err(|error| {
        let message = format!("failed to read {}: {error}", directory.display());
        RuntimeError::new(RuntimeErrorKind::Unavailable, message)
    })?;
    let used = engine.images_in_use().await?;
    let mut images = Vec::new();
    for (reference, used_at_ms) in records {
        match images::find(engine, &reference).await? {
            // A locally built or loaded image cannot be pulled again.
            Some(image) if image.digest.is_empty() => {}
            Some(image) => images.push(PulledImage {
                is_used: used.contains(&image.image_id),
                size_bytes: image.size_bytes,
                reference,
                used_at_ms,
            }),
            // If a task has requested the image in the meantime, its next start records it again.
            None => drop(fs::remove_file(path(directory, &reference)).await),
        }
    }
    Ok(images)
}

async fn records(directory: &Path) -> io::Result<Vec<(String, u64)>> {
    let mut noted = Vec::new();
    let mut entries = match fs::read_dir(directory).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(noted),
        entries => entries?,
    };
    while let Some(entry) = entries.next_entry().await? {
        let since = entry.metadata().await?.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
        let reference = fs::read_to_string(entry.path()).await?;
        // A file left empty by a crash is rewritten when the image is next pulled.
        if !reference.is_empty() {
            noted.push((reference, u64::try_from(since.as_millis()).unwrap_or(u64::MAX)));
        }
    }
    Ok(noted)
}

fn path(directory: &Path, reference: &str) -> PathBuf {
    directory.join(hex::encode(Sha256::digest(reference)))
}
