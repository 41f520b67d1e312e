//! Loads streamed image archives into the runtime's image store.

use barque_agent::{ImageLoader, LoadedImage, ProviderError};
use barque_image::ImageStore;
use barque_runtime_docker::DockerRuntime;
use std::path::Path;
use std::sync::Arc;

/// Loads images into the content store of the `oci` runtime.
#[derive(Debug)]
pub(super) struct OciImages(pub(super) ImageStore);

#[async_trait::async_trait]
impl ImageLoader for OciImages {
    async fn load(&self, archive: &Path) -> Result<Vec<LoadedImage>, ProviderError> {
        let store = self.0.clone();
        let archive = archive.to_owned();
        // Unpacking blocks on disk I/O and gzip, so it must not run on the async worker threads.
        let loaded = tokio::task::spawn_blocking(move || store.load_archive(&archive, None)).await;
        let images = loaded??;
        let image = |image: barque_runtime::ImageInfo| LoadedImage {
            reference: image.reference,
            image_id: image.image_id,
        };
        Ok(images.into_iter().map(image).collect())
    }

    async fn list(&self) -> Result<Vec<(String, u64)>, ProviderError> {
        let store = self.0.clone();
        let images = tokio::task::spawn_blocking(move || store.list()).await??;
        Ok(images.into_iter().map(|image| (image.reference, image.size_bytes)).collect())
    }
}

/// Loads images into Docker Engine.
pub(super) struct DockerImages(pub(super) Arc<DockerRuntime>);

impl std::fmt::Debug for DockerImages {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DockerImages")
    }
}

#[async_trait::async_trait]
impl ImageLoader for DockerImages {
    async fn load(&self, archive: &Path) -> Result<Vec<LoadedImage>, ProviderError> {
        let names = self.0.load_image(archive).await?;
        Ok(names.into_iter().map(|reference| LoadedImage { reference, image_id: String::new() }).collect())
    }

    async fn list(&self) -> Result<Vec<(String, u64)>, ProviderError> {
        Ok(self.0.list_images().await?)
    }
}
