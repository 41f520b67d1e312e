//! Pulls images from registries, loads them from archives and imports them from root file systems.

use std::path::Path;
use std::time::Duration;

use barque_runtime::{
    ImageInfo, PullBehavior, RegistryCredentials, RuntimeError, RuntimeErrorKind, registry,
};
use bollard::auth::DockerCredentials;
use bollard::errors::Error;
use bollard::query_parameters::{
    CreateImageOptionsBuilder, ImportImageOptionsBuilder, ListImagesOptions, RemoveImageOptions,
};
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt};
use http::HeaderValue;
use tokio_util::io::ReaderStream;

use super::engine::Engine;
use super::failure::{failure, status, timed_out, with_timeout};
use super::naming::split_reference;

const KIND: RuntimeErrorKind = RuntimeErrorKind::CannotPullContainer;

/// Makes `reference` available according to `behavior`.
pub(super) async fn pull(
    engine: &Engine,
    reference: &str,
    behavior: PullBehavior,
    credentials: Option<&RegistryCredentials>,
) -> Result<ImageInfo, RuntimeError> {
    // The Docker Engine also resolves prefixes of image IDs, which would bypass a registry's access control.
    let is_id_of = |image: &ImageInfo| {
        image.image_id.trim_start_matches("sha256:").starts_with(reference.trim_start_matches("sha256:"))
    };
    let local = find(engine, reference).await?.filter(|image| image.digest.is_empty() || !is_id_of(image));
    match (behavior, local) {
        (PullBehavior::PreferCached, Some(image)) => Ok(image),
        // A pulled image has a repository digest; a loaded image has none.
        (PullBehavior::Once, Some(image)) if !image.digest.is_empty() => Ok(image),
        // A digest reference is immutable.
        (PullBehavior::Default, Some(image)) if reference.contains('@') => Ok(image),
        (PullBehavior::Default, Some(image)) => match fetch(engine, reference, credentials).await {
            Ok(pulled) => Ok(pulled),
            Err(error) => {
                tracing::info!(reference, %error, "failed to pull the image; using the cached image");
                Ok(image)
            }
        },
        (PullBehavior::PreferCached | PullBehavior::Default, None)
        | (PullBehavior::Once | PullBehavior::Always, _) => fetch(engine, reference, credentials).await,
    }
}

/// Loads the images in a `docker save` archive and returns the references that the Docker Engine reports,
/// such as `web:1`.
pub(super) async fn load(engine: &Engine, archive: &Path) -> Result<Vec<String>, RuntimeError> {
    let cannot_read =
        |error| RuntimeError::new(KIND, format!("failed to read {}: {error}", archive.display()));
    let file = tokio::fs::File::open(archive).await.map_err(cannot_read)?;
    let body = bollard::body_try_stream(ReaderStream::new(file));
    let options = ImportImageOptionsBuilder::new().quiet(true).build();
    let progress = engine.client.import_image(options, body, None);
    let lines = drain(engine, "loaded", progress.map_ok(|info| info.stream.unwrap_or_default())).await?;
    let name = |line: &str| {
        line.trim()
            .strip_prefix("Loaded image")
            .and_then(|rest| rest.split_once(": "))
            .map(|parts| parts.1.to_owned())
    };
    Ok(lines.iter().filter_map(|line| name(line)).collect())
}

/// Imports a root file system tar as the image `reference`. `changes` are Dockerfile instructions such as
/// `ENTRYPOINT ["/app"]`.
pub(super) async fn import(
    engine: &Engine,
    reference: &str,
    rootfs_tar: Bytes,
    changes: &[String],
) -> Result<ImageInfo, RuntimeError> {
    let (repository, tag) = split_reference(reference);
    let options = CreateImageOptionsBuilder::new()
        .from_src("-")
        .repo(repository)
        .tag(tag)
        .changes(changes.to_vec())
        .build();
    let progress = engine.client.create_image(Some(options), Some(bollard::body_full(rootfs_tar)), None);
    drain(engine, "imported", progress.map_ok(|info| info.status.unwrap_or_default())).await?;
    find(engine, reference)
        .await?
        .ok_or_else(|| RuntimeError::new(KIND, format!("image {reference} was not found after import")))
}

/// Returns the reference and the size in bytes of each tag.
pub(super) async fn list(engine: &Engine) -> Result<Vec<(String, u64)>, RuntimeError> {
    let call = engine.client.list_images(None::<ListImagesOptions>);
    let listed = with_timeout(engine.config.timeouts.remove, "listed", call).await?;
    let images = listed.map_err(|error| failure(RuntimeErrorKind::Unavailable, &error))?;

    let tags = images.into_iter().flat_map(|image| {
        let size_bytes = u64::try_from(image.size).unwrap_or_default();
        image.repo_tags.into_iter().map(move |tag| (tag, size_bytes))
    });
    Ok(tags.filter(|(tag, _)| !tag.starts_with("<none>")).collect())
}

/// Untags an image and removes it if that was its last tag. Removing an unknown image succeeds. An image that
/// a container uses is kept, and the error is transient.
pub(super) async fn remove(engine: &Engine, reference: &str) -> Result<(), RuntimeError> {
    let call = engine.client.remove_image(reference, None::<RemoveImageOptions>, None);
    match with_timeout(engine.config.timeouts.remove, "removed", call).await? {
        Ok(_) => Ok(()),
        Err(error) if status(&error) == Some(404) => Ok(()),
        // Usually a container still uses the image, which is temporary.
        Err(error) => Err(failure(RuntimeErrorKind::Unavailable, &error)),
    }
}

async fn fetch(
    engine: &Engine,
    reference: &str,
    credentials: Option<&RegistryCredentials>,
) -> Result<ImageInfo, RuntimeError> {
    // The Docker Engine follows redirects and challenges itself, so only the first address can be checked.
    if let Some(host) = registry_host(reference) {
        let checked = engine.config.registry_addresses.for_registry(host).check_host(host).await;
        checked.map_err(|error| RuntimeError::new(KIND, format!("failed to pull {reference}: {error}")))?;
    }

    let (repository, tag) = split_reference(reference);
    let options = CreateImageOptionsBuilder::new().from_image(repository).tag(tag).build();
    let login = credentials.map(|credentials| DockerCredentials {
        username: Some(credentials.user.clone()),
        password: Some(credentials.password.clone()),
        ..DockerCredentials::default()
    });
    let progress = engine.client.create_image(Some(options), None, login);
    let pulled = drain(engine, "pulled", progress.map_ok(|info| info.status.unwrap_or_default())).await;
    pulled.map_err(|error| with_hint(error, credentials))?;
    let missing =
        || RuntimeError::new(KIND, format!("the Docker Engine pulled {reference} but cannot find it"));
    find(engine, reference).await?.ok_or_else(missing)
}

/// Returns the host that a reference names, or `None` for the Docker Engine's default registry.
fn registry_host(reference: &str) -> Option<&str> {
    let (first, _) = reference.split_once('/')?;
    let is_host =
        first == "localhost" || first.contains(|c: char| c == '.' || c == ':' || c.is_ascii_uppercase());
    let without_port =
        first.rsplit_once(':').filter(|_| !first.ends_with(']')).map_or(first, |(host, _)| host);
    is_host.then_some(without_port)
}

/// Converts the credentials header to URL-safe base64. The client writes standard base64, which the Docker
/// Engine treats as missing credentials.
pub(super) fn convert_to_url_safe_base64(credentials: &mut HeaderValue) {
    let text = credentials.to_str().unwrap_or_default().replace('+', "-").replace('/', "_");
    if let Ok(rewritten) = HeaderValue::from_str(&text) {
        *credentials = rewritten;
        credentials.set_sensitive(true);
    }
}

/// Appends a remedy to a pull error from the Docker Engine, if one is known.
fn with_hint(mut error: RuntimeError, credentials: Option<&RegistryCredentials>) -> RuntimeError {
    let message = error.message.to_ascii_lowercase();
    let mentions = |words: &[&str]| words.iter().any(|word| message.contains(word));
    let hint =
        if mentions(&["unauthorized", "denied", "authentication required", "no basic auth credentials"]) {
            registry::access_denied_hint(credentials.map(|credentials| credentials.user.as_str()))
        } else if mentions(&["gave http response to https client"]) {
            "the Docker Engine uses a plain HTTP registry only if it is listed in `insecure-registries`"
                .to_owned()
        } else if mentions(&["x509: "]) {
            "the Docker Engine trusts the host's CAs and those in /etc/docker/certs.d/REGISTRY/ca.crt"
                .to_owned()
        } else {
            return error;
        };
    error.message = format!("{}: {hint}", error.message);
    error
}

pub(super) async fn find(engine: &Engine, reference: &str) -> Result<Option<ImageInfo>, RuntimeError> {
    let inspected =
        with_timeout(engine.config.timeouts.inspect, "inspected", engine.client.inspect_image(reference))
            .await?;
    let image = match inspected {
        Ok(image) => image,
        Err(error) if status(&error) == Some(404) => return Ok(None),
        Err(error) => return Err(failure(KIND, &error)),
    };
    let digests = image.repo_digests.unwrap_or_default();
    // An image can have a different manifest in each repository.
    let mut digests = digests.iter().filter_map(|digest| digest.split_once('@'));
    let own = digests.clone().find(|(repository, _)| *repository == split_reference(reference).0);
    let digest = own.or_else(|| digests.next()).map(|(_, digest)| digest.to_owned());
    Ok(Some(ImageInfo {
        reference: reference.to_owned(),
        image_id: image.id.unwrap_or_default(),
        digest: digest.unwrap_or_default(),
        size_bytes: image.size.and_then(|size| u64::try_from(size).ok()).unwrap_or(0),
    }))
}

/// Returns the paths that an image declares as volumes.
pub(super) async fn volumes(engine: &Engine, reference: &str) -> Result<Vec<String>, RuntimeError> {
    let call = engine.client.inspect_image(reference);
    let inspected = with_timeout(engine.config.timeouts.inspect, "inspected", call).await?;
    let image = inspected.map_err(|error| failure(KIND, &error))?;
    Ok(image.config.and_then(|config| config.volumes).unwrap_or_default())
}

/// Reads a progress stream to its end, enforcing the total and inactivity timeouts of a pull.
async fn drain(
    engine: &Engine,
    state: &str,
    progress: impl Stream<Item = Result<String, Error>>,
) -> Result<Vec<String>, RuntimeError> {
    let timeouts = engine.config.timeouts;
    let drained = drain_with_inactivity_timeout(timeouts.pull_inactivity, state, progress);
    tokio::time::timeout(timeouts.pull, drained).await.map_err(|_| timed_out(state, timeouts.pull))?
}

async fn drain_with_inactivity_timeout(
    inactivity: Duration,
    state: &str,
    progress: impl Stream<Item = Result<String, Error>>,
) -> Result<Vec<String>, RuntimeError> {
    let mut progress = std::pin::pin!(progress);
    let mut lines = Vec::new();
    loop {
        let next = tokio::time::timeout(inactivity, progress.next()).await;
        match next.map_err(|_| timed_out(state, inactivity))? {
            Some(Ok(line)) if line.starts_with("Loaded image") => lines.push(line),
            Some(Ok(_)) => {}
            Some(Err(error)) => return Err(failure(KIND, &error)),
            None => return Ok(lines),
        }
    }
}
