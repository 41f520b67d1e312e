//! Access to a running container: its files through Docker's archive API, and its ports through its network
//! namespace.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use barque_files::{Archive, FileKind, FileStat, FilesError, archive};
use barque_host::netns::{is_current_netns, open_netns};
use barque_host::port;
use barque_runtime::{ContainerId, RuntimeErrorKind};
use bollard::body_try_stream;
use bollard::errors::Error;
use bollard::models::ContainerInspectResponse;
use bollard::query_parameters::{
    ContainerArchiveInfoOptionsBuilder, DownloadFromContainerOptionsBuilder, UploadToContainerOptionsBuilder,
};
use bytes::Bytes;
use futures::{StreamExt, stream};
use jiff::Timestamp;
use tokio::net::TcpStream;
use tokio::sync::mpsc;

use super::engine::Engine;
use super::failure::{failure, status, with_timeout};
use super::{exec, observe};

const NOT_LOCAL: &str = "the container has exited, or its Docker Engine runs on another host";

/// Timeout for an upload. The Docker Engine responds only at the end, and the sender monitors progress
/// itself.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// Bits of Go's `os.FileMode`, which the Docker Engine reports.
const IS_DIRECTORY: u32 = 1 << 31;
const IS_LINK: u32 = 1 << 27;
/// Devices, pipes, sockets and other irregular files.
const IS_OTHER: u32 = 1 << 26 | 1 << 25 | 1 << 24 | 1 << 21 | 1 << 19;
const SPECIAL_BITS: [(u32, u32); 3] = [(1 << 23, 0o4000), (1 << 22, 0o2000), (1 << 20, 0o1000)];

/// Returns the metadata of a path, or `None` if it does not exist.
pub(super) async fn stat(
    engine: &Engine,
    id: &ContainerId,
    path: &str,
) -> Result<Option<FileStat>, FilesError> {
    let runtime_id = runtime_id(engine, id).await?;
    let options = ContainerArchiveInfoOptionsBuilder::new().path(path).build();
    let call = engine.client.get_container_archive_info(&runtime_id, Some(options));
    let stat = match with_timeout(engine.config.timeouts.inspect, "inspected", call).await {
        Ok(Ok(stat)) => stat,
        Ok(Err(error)) if status(&error) == Some(404) => return Ok(None),
        Ok(Err(error)) => return Err(files_error(path, &error)),
        Err(error) => return Err(FilesError::Rejected(error.message)),
    };
    let kind = match stat.file_mode {
        mode if mode & IS_DIRECTORY != 0 => FileKind::Directory,
        mode if mode & IS_LINK != 0 => FileKind::Link,
        mode if mode & IS_OTHER != 0 => FileKind::Other,
        _ => FileKind::File,
    };
    let special =
        SPECIAL_BITS.iter().filter(|(go_bit, _)| stat.file_mode & go_bit != 0).map(|(_, unix_bit)| unix_bit);
    let modified = stat.modification_time.and_then(|time| time.parse::<Timestamp>().ok());
    Ok(Some(FileStat {
        kind,
        size_bytes: u64::try_from(stat.size).unwrap_or_default(),
        mode: special.fold(stat.file_mode & 0o777, |mode, bit| mode | bit),
        modified_at_ms: modified.and_then(|at| u64::try_from(at.as_millisecond()).ok()).unwrap_or_default(),
        target: stat.link_target,
    }))
}

/// Streams a path as an archive.
pub(super) async fn read(engine: &Arc<Engine>, id: &ContainerId, path: &str) -> Result<Archive, FilesError> {
    let runtime_id = runtime_id(engine, id).await?;
    let (chunks, archive) = mpsc::channel(archive::CHUNKS_MAX);
    let engine = Arc::clone(engine);
    let path = path.to_owned();
    let tasks = engine.tasks.clone();
    tasks.spawn(async move {
        let options = DownloadFromContainerOptionsBuilder::new().path(&path).build();
        let mut files = Box::pin(engine.client.download_from_container(&runtime_id, Some(options)));
        loop {
            let next = tokio::select! {
                () = engine.cancel.cancelled() => return,
                () = chunks.closed() => return,
                next = files.next() => next,
            };
            let chunk = match next {
                Some(Ok(chunk)) if chunk.is_empty() => continue,
                Some(chunk) => chunk.map_err(|error| files_error(&path, &error)),
                // An empty chunk marks the end of the archive.
                None => Ok(Bytes::new()),
            };
            let is_last = chunk.as_ref().map_or(true, Bytes::is_empty);
            if chunks.send(chunk).await.is_err() || is_last {
                return;
            }
        }
    });
    Ok(archive)
}

/// Extracts an archive into a directory. The Docker Engine applies the archive's permissions to existing
/// directories.
pub(super) async fn write(
    engine: &Engine,
    id: &ContainerId,
    directory: &str,
    archive: Archive,
) -> Result<(), FilesError> {
    let runtime_id = runtime_id(engine, id).await?;
    let options =
        UploadToContainerOptionsBuilder::new().path(directory).no_overwrite_dir_non_dir("true").build();
    let body = stream::unfold(Some(archive), async |archive| {
        let mut archive = archive?;
        match archive.recv().await.unwrap_or(Err(FilesError::Truncated)) {
            Ok(chunk) if chunk.is_empty() => None,
            Ok(chunk) => Some((Ok(chunk), Some(archive))),
            // Fail the upload so that the Docker Engine does not treat a truncated archive as complete.
            Err(error) => Some((Err(io::Error::other(error)), None)),
        }
    });
    let client = engine.client.clone().with_timeout(UPLOAD_TIMEOUT);
    let written = client.upload_to_container(&runtime_id, Some(options), body_try_stream(body)).await;
    written.map_err(|error| files_error(directory, &error))
}

/// Connects to a port of a container.
pub(super) async fn connect(engine: &Engine, id: &ContainerId, port: u16) -> io::Result<TcpStream> {
    let container = engine.inspect(id).await.map_err(|error| io::Error::other(error.message))?;
    let pid = observe::started(&container).pid;
    match open_netns(pid) {
        // Only root can enter the network namespace; otherwise connect from outside.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            let address = address(&container).unwrap_or("127.0.0.1");
            TcpStream::connect((address, port)).await
        }
        network => {
            let network = network?;
            if !exec::belongs_to(pid, container.id.as_deref().unwrap_or_default()).await {
                return Err(io::Error::other(NOT_LOCAL));
            }
            if is_current_netns(&network)? {
                port::connect(port).await
            } else {
                port::connect_in_netns(network, port).await
            }
        }
    }
}

/// Returns the ID of a running container's init process.
pub(super) async fn process_id(engine: &Engine, id: &ContainerId) -> io::Result<u32> {
    let container = engine.inspect(id).await.map_err(|error| io::Error::other(error.message))?;
    let pid = observe::started(&container).pid;

    let is_local = exec::belongs_to(pid, container.id.as_deref().unwrap_or_default()).await;
    is_local.then_some(pid).ok_or_else(|| io::Error::other(NOT_LOCAL))
}

/// Returns the container's own IP address, if it has one.
fn address(container: &ContainerInspectResponse) -> Option<&str> {
    let networks = container.network_settings.as_ref()?.networks.as_ref()?;
    networks.values().find_map(|network| network.ip_address.as_deref().filter(|address| !address.is_empty()))
}

async fn runtime_id(engine: &Engine, id: &ContainerId) -> Result<String, FilesError> {
    engine.runtime_id(id).await.map_err(|error| FilesError::Rejected(error.message))
}

/// Classifies a failed copy. The Docker Engine reports most causes only as text.
fn files_error(path: &str, error: &Error) -> FilesError {
    let message = failure(RuntimeErrorKind::Unavailable, error).message;
    let path = path.to_owned();
    if status(error) == Some(404) {
        FilesError::NotFound(path)
    } else if message.contains("read-only") {
        FilesError::ReadOnly(path)
    } else if message.contains("no space left on device") || message.contains("quota exceeded") {
        FilesError::Full(path)
    } else {
        FilesError::Rejected(message)
    }
}
