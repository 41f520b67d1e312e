//! Images: pulled from registries, loaded from archives, made from a root file system.

use std::path::Path;
use std::time::Duration;

use barque_runtime::{
    ImageInfo, PullBehavior, RegistryCredentials, RuntimeError, RuntimeErrorKind, registry,
};
use bollard::auth::DockerCredentials;
use bollard::errors::Error;
use bollard::query_parameters::{CreateImageOptionsBuilder, ImportImageOptionsBuilder, RemoveImageOptions};
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt};
use http::HeaderValue;
use tokio_util::io::ReaderStream;

use super::engine::Engine;
use super::failure::{failure, status, timed_out, within};
use super::naming::split_reference;

const KIND: RuntimeErrorKind = RuntimeErrorKind::CannotPullContainer;

/// Makes `reference` available as `behavior` says.
pub(super) async fn pull(
    engine: &Engine,
    reference: &str,
    behavior: PullBehavior,
    credentials: Option<&RegistryCredentials>,
) -> Result<ImageInfo, RuntimeError> {
    let local = find(engine, reference).await?;
    match (behavior, local) {
        (PullBehavior::PreferCached, Some(image)) => Ok(image),
        // An image that came from a registry has a digest there; a loaded one has none and was never pulled.
        (PullBehavior::Once, Some(image)) if !image.digest.is_empty() => Ok(image),
        // What a digest names never changes.
        (PullBehavior::Default, Some(image)) if reference.contains('@') => Ok(image),
        (PullBehavior::Default, Some(image)) => match fetch(engine, reference, credentials).await {
            Ok(pulled) => Ok(pulled),
            Err(error) => {
                tracing::info!(reference, %error, "the registry did not give the image; the local one is used");
                Ok(image)
            }
        },
        (PullBehavior::PreferCached | PullBehavior::Default, None)
        | (PullBehavior::Once | PullBehavior::Always, _) => fetch(engine, reference, credentials).await,
    }
}

/// Loads the images of a `docker save` archive; answers with what the Engine says it loaded, such as `web:1`.
pub(super) async fn load(engine: &Engine, archive: &Path) -> Result<Vec<String>, RuntimeError> {
    let cannot_read = |error| RuntimeError::new(KIND, format!("cannot read {}: {error}", archive.display()));
    let file = tokio::fs::File::open(archive).await.map_err(cannot_read)?;
    let body = bollard::body_try_stream(ReaderStream::new(file));
    let options = ImportImageOptionsBuilder::new().quiet(true).build();
    let answers = engine.client.import_image(options, body, None);
    let lines = drain(engine, "loaded", answers.map_ok(|info| info.stream.unwrap_or_default())).await?;
    let name = |line: &str| {
        line.trim()
            .strip_prefix("Loaded image")
            .and_then(|rest| rest.split_once(": "))
            .map(|it| it.1.to_owned())
    };
    Ok(lines.iter().filter_map(|line| name(line)).collect())
}

/// Makes an image named `reference` from a tar of a root file system. `changes` are lines of a Dockerfile
/// (`ENTRYPOINT ["/app"]`).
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
    let answers = engine.client.create_image(Some(options), Some(bollard::body_full(rootfs_tar)), None);
    drain(engine, "imported", answers.map_ok(|info| info.status.unwrap_or_default())).await?;
    find(engine, reference)
        .await?
        .ok_or_else(|| RuntimeError::new(KIND, format!("{reference} is gone again")))
}

/// Takes the name from an image, and removes it if that was its last one. An unknown image is no error. One that a container
/// uses is kept: the failure is transient.
pub(super) async fn remove(engine: &Engine, reference: &str) -> Result<(), RuntimeError> {
    let call = engine.client.remove_image(reference, None::<RemoveImageOptions>, None);
    match within(engine.config.deadlines.remove, "removed", call).await? {
        Ok(_) => Ok(()),
        Err(error) if status(&error) == Some(404) => Ok(()),
        // Most of all: a container still uses it. That passes.
        Err(error) => Err(failure(RuntimeErrorKind::Unavailable, &error)),
    }
}

async fn fetch(
    engine: &Engine,
    reference: &str,
    credentials: Option<&RegistryCredentials>,
) -> Result<ImageInfo, RuntimeError> {
    let (repository, tag) = split_reference(reference);
    let options = CreateImageOptionsBuilder::new().from_image(repository).tag(tag).build();
    let login = credentials.map(|known| DockerCredentials {
        username: Some(known.user.clone()),
        password: Some(known.password.clone()),
        ..DockerCredentials::default()
    });
    let answers = engine.client.create_image(Some(options), None, login);
    let pulled = drain(engine, "pulled", answers.map_ok(|info| info.status.unwrap_or_default())).await;
    pulled.map_err(|error| advised(error, credentials))?;
    let missing = || RuntimeError::new(KIND, format!("the Engine pulled {reference} but does not have it"));
    find(engine, reference).await?.ok_or_else(missing)
}

/// Engines read credentials in the base64 of URLs only, and take any others for none. The client writes the other one.
pub(super) fn in_alphabet_of_engines(credentials: &mut HeaderValue) {
    let text = credentials.to_str().unwrap_or_default().replace('+', "-").replace('/', "_");
    if let Ok(rewritten) = HeaderValue::from_str(&text) {
        *credentials = rewritten;
        credentials.set_sensitive(true);
    }
}

/// The Engine's words, and what to do about them.
fn advised(mut error: RuntimeError, credentials: Option<&RegistryCredentials>) -> RuntimeError {
    let said = error.message.to_ascii_lowercase();
    let says = |words: &[&str]| words.iter().any(|word| said.contains(word));
    let advice = if says(&["unauthorized", "denied", "authentication required", "no basic auth credentials"])
    {
        registry::advice(credentials.map(|known| known.user.as_str()))
    } else if says(&["gave http response to https client"]) {
        "an Engine asks such a registry only if it is among its `insecure-registries`".to_owned()
    } else if says(&["x509: "]) {
        "an Engine trusts the authorities in /etc/docker/certs.d/REGISTRY/ca.crt beside those of its machine"
            .to_owned()
    } else {
        return error;
    };
    error.message = format!("{}: {advice}", error.message);
    error
}

pub(super) async fn find(engine: &Engine, reference: &str) -> Result<Option<ImageInfo>, RuntimeError> {
    let inspected =
        within(engine.config.deadlines.inspect, "inspected", engine.client.inspect_image(reference)).await?;
    let image = match inspected {
        Ok(image) => image,
        Err(error) if status(&error) == Some(404) => return Ok(None),
        Err(error) => return Err(failure(KIND, &error)),
    };
    let digests = image.repo_digests.unwrap_or_default();
    let digest =
        digests.iter().find_map(|digest| digest.split_once('@')).map(|(_, digest)| digest.to_owned());
    Ok(Some(ImageInfo {
        reference: reference.to_owned(),
        image_id: image.id.unwrap_or_default(),
        digest: digest.unwrap_or_default(),
        size_bytes: image.size.and_then(|size| u64::try_from(size).ok()).unwrap_or(0),
    }))
}

/// Reads a progress stream to its end, under both deadlines of a pull.
async fn drain(
    engine: &Engine,
    state: &str,
    answers: impl Stream<Item = Result<String, Error>>,
) -> Result<Vec<String>, RuntimeError> {
    let deadlines = engine.config.deadlines;
    let whole = drain_active(deadlines.pull_inactivity, state, answers);
    tokio::time::timeout(deadlines.pull, whole).await.map_err(|_| timed_out(state, deadlines.pull))?
}

async fn drain_active(
    inactivity: Duration,
    state: &str,
    answers: impl Stream<Item = Result<String, Error>>,
) -> Result<Vec<String>, RuntimeError> {
    let mut answers = std::pin::pin!(answers);
    let mut lines = Vec::new();
    loop {
        let next = tokio::time::timeout(inactivity, answers.next()).await;
        match next.map_err(|_| timed_out(state, inactivity))? {
            Some(Ok(line)) if line.starts_with("Loaded image") => lines.push(line),
            Some(Ok(_)) => {}
            Some(Err(error)) => return Err(failure(KIND, &error)),
            None => return Ok(lines),
        }
    }
}
