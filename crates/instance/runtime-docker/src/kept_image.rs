//! Images that tasks of this agent have asked for. An Engine has others, too: they are none of ours to remove.
//!
//! There is a file for each, named by a digest of the reference that is in it. Its time says when the image was asked for last.

use std::io;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use barque_runtime::{KeptImage, RuntimeError, RuntimeErrorKind};
use sha2::{Digest, Sha256};
use tokio::fs;

use super::engine::Engine;
use super::images;

/// Notes that a task has asked for an image. Without the note it stays for ever, which harms nobody but the disk.
pub(super) async fn note(directory: &Path, reference: &str) {
    let note = async {
        fs::create_dir_all(directory).await?;
        fs::write(path(directory, reference), reference).await
    };
    if let Err(error) = note.await {
        tracing::warn!(reference, %error, "that an image was used cannot be noted: it will not be cleaned up");
    }
}

/// Those of them that are still here and that a registry has.
pub(super) async fn all(engine: &Engine) -> Result<Vec<KeptImage>, RuntimeError> {
    let directory = &engine.config.image_dir;
    let noted = noted(directory).await.map_err(|error| {
        let message = format!("cannot read {}: {error}", directory.display());
        RuntimeError::new(RuntimeErrorKind::Unavailable, message)
    })?;
    let used = engine.images_in_use().await?;
    let mut images = Vec::new();
    for (reference, used_at_ms) in noted {
        match images::find(engine, &reference).await? {
            // Made or loaded here: nobody could give it again.
            Some(image) if image.digest.is_empty() => {}
            Some(image) => images.push(KeptImage {
                is_used: used.contains(&image.image_id),
                size_bytes: image.size_bytes,
                reference,
                used_at_ms,
            }),
            // A task may have asked for it anew meanwhile. Then its next start notes it again.
            None => drop(fs::remove_file(path(directory, &reference)).await),
        }
    }
    Ok(images)
}

async fn noted(directory: &Path) -> io::Result<Vec<(String, u64)>> {
    let mut noted = Vec::new();
    let mut entries = match fs::read_dir(directory).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(noted),
        entries => entries?,
    };
    while let Some(entry) = entries.next_entry().await? {
        let since = entry.metadata().await?.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
        let reference = fs::read_to_string(entry.path()).await?;
        // One that a crash left empty is written again when the image is.
        if !reference.is_empty() {
            noted.push((reference, u64::try_from(since.as_millis()).unwrap_or(u64::MAX)));
        }
    }
    Ok(noted)
}

fn path(directory: &Path, reference: &str) -> PathBuf {
    directory.join(hex::encode(Sha256::digest(reference)))
}
