//! `barque image push`.

use super::registry::Registry;
use crate::connection::Target;
use crate::error::Error;
use crate::invoke::{Invoker, error_code};
use crate::output::print;
use barque_client::Channel;
use barque_image::{Export, ImageError, reference};
use clap::Args;
use futures::{StreamExt, TryStreamExt, stream};
use indicatif::{HumanBytes, ProgressBar, ProgressStyle};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// Number of blobs that are uploaded concurrently.
const PARALLEL_UPLOADS: usize = 3;

/// Options of `barque image push`.
#[derive(Debug, Args)]
pub struct Push {
    /// Image in the local Docker daemon or in the archive, such as web:1.0
    image: String,
    /// Read the image from this archive (`docker save` or OCI layout) instead of from Docker
    #[arg(long, value_name = "FILE")]
    archive: Option<PathBuf>,
    /// Name in the registry [default: IMAGE without its registry host]
    #[arg(long = "as", value_name = "REPOSITORY[:TAG]")]
    name: Option<String>,
    #[command(flatten)]
    target: Target,
}

impl Push {
    pub(super) async fn run(self) -> Result<(), Error> {
        // Returning on an interrupt deletes the extracted image.
        tokio::select! {
            pushed = self.push() => pushed,
            Ok(()) = tokio::signal::ctrl_c() => Err(Error::NotReached("the push was interrupted".into())),
        }
    }

    async fn push(self) -> Result<(), Error> {
        let (repository, tag) = destination(self.name.as_deref().unwrap_or(&self.image))?;
        let channel = self.target.connect().await?;
        let (address, digest) = upload(channel, (self.image, self.archive), (&repository, &tag)).await?;
        eprintln!("Pushed {digest}. Use this image name in task definitions:");
        print(&format!("{address}/{repository}:{tag}"))
    }
}

/// Pushes an image from an archive, or else from Docker. Returns the registry's address and the image's digest.
pub(crate) async fn upload(
    channel: Channel,
    (image, archive): (String, Option<PathBuf>),
    (repository, tag): (&str, &str),
) -> Result<(String, String), Error> {
    let registry = Registry::log_in(channel.clone()).await?;
    let directory = tempfile::Builder::new().prefix("barque-push-").tempdir()?;
    let reading = ProgressBar::new_spinner().with_message(format!("Reading {image}"));
    reading.enable_steady_tick(Duration::from_millis(100));
    let path = directory.path().to_owned();
    let export = tokio::task::spawn_blocking(move || read(&image, archive.as_deref(), &path)).await;
    reading.finish_and_clear();
    let export = export.map_err(std::io::Error::from)??;
    create_if_missing(&Invoker::new(channel), repository).await?;
    push_blobs(&registry, repository, &export).await?;
    let empty = || Error::Input("the image has no manifest".into());
    let (manifest, children) = export.manifests.split_last().ok_or_else(empty)?;
    for child in children {
        registry.push_manifest(repository, &child.digest, child).await?;
    }
    registry.push_manifest(repository, tag, manifest).await?;
    Ok((registry.address, manifest.digest.clone()))
}

/// Returns the repository and the tag of an image name.
pub(super) fn destination(name: &str) -> Result<(String, String), Error> {
    reference::normalize(name).map_err(invalid)?;
    if name.contains('@') {
        return Err(Error::Input(format!("'{name}' has a digest; name the image with --as REPOSITORY:TAG")));
    }
    let has_host = |(host, _): &(&str, &str)| host.contains(['.', ':']) || *host == "localhost";
    let path = name.split_once('/').filter(has_host).map_or(name, |(_, path)| path);
    let (repository, tag) = path.split_once(':').unwrap_or((path, "latest"));
    Ok((repository.to_owned(), tag.to_owned()))
}

fn invalid(error: ImageError) -> Error {
    Error::Input(error.to_string())
}

/// Extracts the image into `directory`. Docker's own client selects the daemon, so its contexts apply.
fn read(image: &str, archive: Option<&Path>, directory: &Path) -> Result<Export, Error> {
    if let Some(archive) = archive {
        let file = std::fs::File::open(archive)
            .map_err(|error| Error::Input(format!("failed to read {}: {error}", archive.display())))?;
        return Export::from_archive(file, image, directory).map_err(invalid);
    }
    // Without a tag, Docker would save every image of the repository.
    let has_tag = image.rsplit('/').next().is_some_and(|last| last.contains(':'));
    let is_id = image.len() >= 12 && image.bytes().all(|byte| byte.is_ascii_hexdigit());
    let source = if has_tag || is_id { image.to_owned() } else { format!("{image}:latest") };
    let mut command = Command::new("docker");
    command.args(["save", "--", &source]).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut docker = command.spawn().map_err(|error| {
        Error::Input(format!("failed to run `docker save`: {error}; install Docker, or pass --archive FILE"))
    })?;
    let mut stdout = docker.stdout.take().ok_or_else(|| std::io::Error::other("docker has no output"))?;
    let export = Export::from_archive(&mut stdout, image, directory);
    // Docker must not fail on a closed pipe, or its error would hide that of the extraction.
    std::io::copy(&mut stdout, &mut std::io::sink())?;
    let output = docker.wait_with_output()?;
    if !output.status.success() {
        let cause = String::from_utf8_lossy(&output.stderr);
        return Err(Error::Input(format!("failed to read {source} from Docker: {}", cause.trim())));
    }
    export.map_err(invalid)
}

async fn create_if_missing(invoker: &Invoker, repository: &str) -> Result<(), Error> {
    let is_error = |result: &Result<_, Error>, code| result.as_ref().err().and_then(error_code) == Some(code);
    let input = json!({"repositoryNames": [repository]});
    let described = invoker.call("ecr:DescribeRepositories", input).await;
    // Any other error is ignored, because a caller may have only the permissions to push.
    if !is_error(&described, "RepositoryNotFoundException") {
        return Ok(());
    }
    let created = invoker.call("ecr:CreateRepository", json!({"repositoryName": repository})).await;
    if !is_error(&created, "RepositoryAlreadyExistsException") {
        created?;
        eprintln!("Created the repository {repository}.");
    }
    Ok(())
}

async fn push_blobs(registry: &Registry, repository: &str, export: &Export) -> Result<(), Error> {
    let mut missing = Vec::new();
    let mut size_bytes = 0;
    for (digest, file) in &export.blobs {
        if !registry.has_blob(repository, digest).await? {
            size_bytes += file.metadata()?.len();
            missing.push((digest.as_str(), file.as_path()));
        }
    }
    let count = missing.len();
    let total = export.blobs.len();
    eprintln!("Uploading {count} of {total} blobs ({}).", HumanBytes(size_bytes));
    let progress = ProgressBar::new(size_bytes);
    if let Ok(style) = ProgressStyle::with_template("{wide_bar} {bytes}/{total_bytes} ({bytes_per_sec})") {
        progress.set_style(style);
    }
    let uploads = stream::iter(missing).map(|blob| registry.push_blob(repository, blob, progress.clone()));
    let result = uploads.buffer_unordered(PARALLEL_UPLOADS).try_collect().await;
    progress.finish_and_clear();
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn destination_omits_the_registry_host() {
        let name =
            |image: &str| destination(image).ok().map(|(repository, tag)| format!("{repository} {tag}"));
        assert_eq!(name("web").as_deref(), Some("web latest"));
        assert_eq!(name("team/web:1.0").as_deref(), Some("team/web 1.0"));
        assert_eq!(name("localhost:5000/team/web").as_deref(), Some("team/web latest"));
        assert_eq!(name("registry.test/web:2").as_deref(), Some("web 2"));
        assert_eq!(name(&format!("web@sha256:{}", "0".repeat(64))), None);
        assert_eq!(name("Web"), None);
    }
}
