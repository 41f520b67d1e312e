//! Images from registries.

mod failure;
mod session;

use std::fs::{self, File};
use std::path::Path;
use std::time::Duration;

use barque_runtime::{ImageInfo, PullBehavior, RegistryCredentials};
use oci_client::Reference;
use oci_client::manifest::OciImageManifest;

use super::config::ImageConfig;
use super::registry::Registries;
use super::store::{Origin, RefRecord};
use super::{ImageError, ImageStore, digest, reference};
use session::Session;

/// How to ask registries.
#[derive(Debug, Clone)]
pub struct PullOptions {
    /// A pull that takes longer than this has failed.
    pub deadline: Duration,
    /// So long a registry may take to say what an image consists of.
    pub manifest_deadline: Duration,
    /// A transfer that stands still for so long has broken off.
    pub inactivity: Duration,
    /// How they are reached.
    pub registries: Registries,
}

impl Default for PullOptions {
    fn default() -> Self {
        Self {
            deadline: Duration::from_secs(2 * 60 * 60),
            manifest_deadline: Duration::from_secs(60),
            inactivity: Duration::from_secs(60),
            registries: Registries::default(),
        }
    }
}

impl ImageStore {
    /// Makes an image available, asking its registry as `behavior` says.
    ///
    /// An image that a person loaded or made here stands for itself: [`PullBehavior::Default`] uses it without asking
    /// any registry. [`PullBehavior::Always`] does ask.
    ///
    /// # Errors
    /// [`ImageError`]; with [`PullBehavior::Default`] only if there is no local image to fall back to.
    pub async fn pull(
        &self,
        name: &str,
        behavior: PullBehavior,
        credentials: Option<&RegistryCredentials>,
        options: &PullOptions,
    ) -> Result<ImageInfo, ImageError> {
        let parsed = reference::parse(name)?;
        let (store, image) = (self.clone(), parsed.clone());
        let local = blocking(move || store.record_of(&image)).await?;
        let suffices = local.as_ref().is_some_and(|local| match behavior {
            // What a digest names never changes.
            PullBehavior::Default => local.origin == Origin::Local || parsed.digest().is_some(),
            PullBehavior::Always => false,
            PullBehavior::Once | PullBehavior::PreferCached => true,
        });
        if let (Some(local), true) = (&local, suffices) {
            self.note_use(&local.reference);
            return Ok(local.info(name));
        }
        let has_alternative = local.is_some() && behavior == PullBehavior::Default;
        let session = Session::open(&parsed, credentials, options, has_alternative);
        let pull = async { self.pull_from_registry(name, &parsed, &session?, options).await };
        let pulled = within(options.deadline, &parsed, pull).await;
        match (pulled, local, behavior) {
            (Err(err), Some(local), PullBehavior::Default) => {
                tracing::warn!(image = name, error = %err, "registry failed, the local image is used");
                self.note_use(&local.reference);
                Ok(local.info(name))
            }
            (pulled, _, _) => pulled,
        }
    }

    async fn pull_from_registry(
        &self,
        name: &str,
        parsed: &Reference,
        session: &Session<'_>,
        options: &PullOptions,
    ) -> Result<ImageInfo, ImageError> {
        let found = within(options.manifest_deadline, parsed, session.describe()).await?;
        let (manifest, config) = (found.manifest, ImageConfig::parse(&found.config)?);
        if config.rootfs.diff_ids.len() != manifest.layers.len() {
            return Err(ImageError::malformed(
                "image",
                "its configuration and its manifest differ in their layers",
            ));
        }
        let store = self.clone();
        let hold = blocking(move || store.hold()).await?;
        let staging = self.staging()?;
        let fetched = self.fetch_layers(session, &manifest, &config, &staging).await;
        let _ = fs::remove_dir_all(&staging);
        fetched?;
        let record = RefRecord {
            reference: parsed.whole(),
            image_id: digest::of(&found.config),
            manifest_digest: found.digest,
            size_bytes: manifest.layers.iter().map(|layer| u64::try_from(layer.size).unwrap_or(0)).sum(),
            origin: Origin::Registry,
            diff_ids: config.rootfs.diff_ids,
        };
        self.retire(&record)?;
        self.put(&found.config, &record)?;
        drop(hold);
        Ok(record.info(name))
    }

    async fn fetch_layers(
        &self,
        session: &Session<'_>,
        manifest: &OciImageManifest,
        config: &ImageConfig,
        staging: &Path,
    ) -> Result<(), ImageError> {
        for (number, (layer, diff_id)) in manifest.layers.iter().zip(&config.rootfs.diff_ids).enumerate() {
            if self.has_layer(diff_id) {
                continue;
            }
            let path = staging.join(number.to_string());
            session.fetch(layer, &path).await?;
            let (store, diff_id, from) = (self.clone(), diff_id.clone(), path.clone());
            blocking(move || {
                let file = File::open(&from).map_err(ImageError::io("cannot open", &from))?;
                store.add_layer(&diff_id, file)
            })
            .await?;
            let _ = fs::remove_file(&path);
        }
        Ok(())
    }
}

/// Waits for a registry, but not for ever.
async fn within<T>(
    deadline: Duration,
    image: &Reference,
    work: impl Future<Output = Result<T, ImageError>>,
) -> Result<T, ImageError> {
    tokio::time::timeout(deadline, work).await.unwrap_or_else(|_elapsed| {
        Err(ImageError::TimedOut {
            registry: image.registry().to_owned(),
            reference: image.whole(),
            seconds: deadline.as_secs(),
        })
    })
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ImageError> + Send + 'static,
) -> Result<T, ImageError> {
    tokio::task::spawn_blocking(work)
        .await
        .unwrap_or_else(|err| Err(ImageError::malformed("unpacking failed", err)))
}

#[cfg(test)]
mod tests;
