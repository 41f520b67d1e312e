//! Pulls images from registries.

mod failure;
mod layers;
mod session;

use std::sync::Arc;
use std::time::Duration;

use barque_runtime::{ImageInfo, PullBehavior, RegistryCredentials};
use oci_client::Reference;

use super::config::ImageConfig;
use super::registry::Registries;
use super::store::{Origin, RefRecord};
use super::{ImageError, ImageStore, digest, reference};
use session::Session;

/// Timeouts and registry settings for a pull.
#[derive(Debug, Clone)]
pub struct PullOptions {
    /// Timeout for the whole pull.
    pub timeout: Duration,
    /// Timeout for fetching the manifest and configuration.
    pub manifest_timeout: Duration,
    /// Time without progress after which a transfer is considered interrupted.
    pub inactivity_timeout: Duration,
    /// Connection settings for registries.
    pub registries: Registries,
}

impl Default for PullOptions {
    fn default() -> Self {
        Self {
            timeout: Duration::from_secs(2 * 60 * 60),
            manifest_timeout: Duration::from_secs(60),
            inactivity_timeout: Duration::from_secs(60),
            registries: Registries::default(),
        }
    }
}

impl ImageStore {
    /// Makes an image available, querying its registry according to `behavior`.
    ///
    /// With [`PullBehavior::Default`], an image that was loaded or built locally is used without querying a
    /// registry. [`PullBehavior::Always`] always queries the registry.
    ///
    /// # Errors
    ///
    /// Returns an [`ImageError`] if the reference is invalid or the pull fails. With
    /// [`PullBehavior::Default`], a failed pull is an error only if there is no local image to fall back to.
    pub async fn pull(
        &self,
        name: &str,
        behavior: PullBehavior,
        credentials: Option<&RegistryCredentials>,
        options: &PullOptions,
    ) -> Result<ImageInfo, ImageError> {
        let parsed = reference::parse(name)?;
        let store = self.clone();
        let image = parsed.clone();
        let local = blocking(move || store.resolve(&image)).await?;
        let use_local = local.as_ref().is_some_and(|local| match behavior {
            // A digest reference is immutable.
            PullBehavior::Default => local.origin == Origin::Local || parsed.digest().is_some(),
            PullBehavior::Always => false,
            PullBehavior::Once | PullBehavior::PreferCached => true,
        });
        if let (Some(local), true) = (&local, use_local) {
            self.record_use(&local.reference);
            return Ok(local.info(name));
        }
        let has_fallback = local.is_some() && behavior == PullBehavior::Default;
        let session = Session::open(&parsed, credentials, options, has_fallback);
        let pull = async { self.pull_from_registry(name, &parsed, &session?, options).await };
        let pulled = with_timeout(options.timeout, &parsed, pull).await;
        match (pulled, local, behavior) {
            (Err(err), Some(local), PullBehavior::Default) => {
                tracing::warn!(image = name, error = %err, "failed to pull the image; using the cached image");
                self.record_use(&local.reference);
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
        let description = with_timeout(options.manifest_timeout, parsed, session.describe()).await?;
        let layers = description.layers;
        let config = ImageConfig::parse(&description.config)?;
        if config.rootfs.diff_ids.len() != layers.len() {
            return Err(ImageError::malformed(
                "image",
                "its configuration and manifest list different numbers of layers",
            ));
        }
        let store = self.clone();
        let lock = Arc::new(blocking(move || store.lock_shared()).await?);
        layers::fetch(self, &lock, session, &layers, &config.rootfs.diff_ids).await?;
        let record = RefRecord {
            reference: parsed.whole(),
            image_id: digest::sha256(&description.config),
            manifest_digest: description.digest,
            size_bytes: layers.iter().map(|layer| layer.size).fold(0, u64::saturating_add),
            origin: Origin::Registry,
            diff_ids: config.rootfs.diff_ids,
        };
        self.pin_previous(&record)?;
        self.put(&description.config, &record)?;
        drop(lock);
        Ok(record.info(name))
    }
}

/// Awaits a registry operation with a timeout.
async fn with_timeout<T>(
    timeout: Duration,
    image: &Reference,
    work: impl Future<Output = Result<T, ImageError>>,
) -> Result<T, ImageError> {
    tokio::time::timeout(timeout, work).await.unwrap_or_else(|_elapsed| {
        Err(ImageError::TimedOut {
            registry: image.registry().to_owned(),
            reference: image.whole(),
            seconds: timeout.as_secs(),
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
