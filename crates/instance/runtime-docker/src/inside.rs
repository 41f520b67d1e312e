//! Into a running container: its files through the Engine's archives, its ports through its network.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use barque_files::{Archive, FileKind, FileStat, FilesError, archive};
use barque_host::netns::{is_ours, network_of};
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
use super::failure::{failure, status, within};
use super::{exec, observe};

/// How long an upload may take: the Engine answers at its end. Whoever sends it sees that it goes on.
const UPLOAD_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// Bits of a mode as the Engine says it, in the words of its own language.
const IS_DIRECTORY: u32 = 1 << 31;
const IS_LINK: u32 = 1 << 27;
/// Devices, pipes, sockets and what else is no file.
const IS_OTHER: u32 = 1 << 26 | 1 << 25 | 1 << 24 | 1 << 21 | 1 << 19;
const SPECIAL: [(u32, u32); 3] = [(1 << 23, 0o4000), (1 << 22, 0o2000), (1 << 20, 0o1000)];

/// What stands at a path.
pub(super) async fn stat(
    engine: &Engine,
    id: &ContainerId,
    path: &str,
) -> Result<Option<FileStat>, FilesError> {
    let runtime_id = runtime_id(engine, id).await?;
    let options = ContainerArchiveInfoOptionsBuilder::new().path(path).build();
    let call = engine.client.get_container_archive_info(&runtime_id, Some(options));
    let stat = match within(engine.config.deadlines.inspect, "looked at", call).await {
        Ok(Ok(stat)) => stat,
        Ok(Err(error)) if status(&error) == Some(404) => return Ok(None),
        Ok(Err(error)) => return Err(refusal(path, &error)),
        Err(error) => return Err(FilesError::Refused(error.message)),
    };
    let kind = match stat.file_mode {
        mode if mode & IS_DIRECTORY != 0 => FileKind::Directory,
        mode if mode & IS_LINK != 0 => FileKind::Link,
        mode if mode & IS_OTHER != 0 => FileKind::Other,
        _ => FileKind::File,
    };
    let special = SPECIAL.iter().filter(|(theirs, _)| stat.file_mode & theirs != 0).map(|(_, ours)| ours);
    let modified = stat.modification_time.and_then(|time| time.parse::<Timestamp>().ok());
    Ok(Some(FileStat {
        kind,
        size_bytes: u64::try_from(stat.size).unwrap_or_default(),
        mode: special.fold(stat.file_mode & 0o777, |mode, bit| mode | bit),
        modified_at_ms: modified.and_then(|at| u64::try_from(at.as_millisecond()).ok()).unwrap_or_default(),
        target: stat.link_target,
    }))
}

/// The files at a path.
pub(super) async fn read(engine: &Arc<Engine>, id: &ContainerId, path: &str) -> Result<Archive, FilesError> {
    let runtime_id = runtime_id(engine, id).await?;
    let (pieces, archive) = mpsc::channel(archive::PIECES_MAX);
    let (engine, path) = (Arc::clone(engine), path.to_owned());
    let tasks = engine.tasks.clone();
    tasks.spawn(async move {
        let options = DownloadFromContainerOptionsBuilder::new().path(&path).build();
        let mut files = Box::pin(engine.client.download_from_container(&runtime_id, Some(options)));
        loop {
            let next = tokio::select! {
                () = engine.cancel.cancelled() => return,
                () = pieces.closed() => return,
                next = files.next() => next,
            };
            let piece = match next {
                Some(Ok(piece)) if piece.is_empty() => continue,
                Some(piece) => piece.map_err(|error| refusal(&path, &error)),
                // The end.
                None => Ok(Bytes::new()),
            };
            let is_last = piece.as_ref().map_or(true, Bytes::is_empty);
            if pieces.send(piece).await.is_err() || is_last {
                return;
            }
        }
    });
    Ok(archive)
}

/// Unpacks files into a directory. The Engine gives the directories that are there the rights of those in the archive.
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
        match archive.recv().await.unwrap_or(Err(FilesError::BrokenOff)) {
            Ok(piece) if piece.is_empty() => None,
            Ok(piece) => Some((Ok(piece), Some(archive))),
            // The Engine must not take it for the end.
            Err(error) => Some((Err(io::Error::other(error)), None)),
        }
    });
    let client = engine.client.clone().with_timeout(UPLOAD_MAX);
    let written = client.upload_to_container(&runtime_id, Some(options), body_try_stream(body)).await;
    written.map_err(|error| refusal(directory, &error))
}

/// Connects to a port.
pub(super) async fn connect(engine: &Engine, id: &ContainerId, port: u16) -> io::Result<TcpStream> {
    let container = engine.inspect(id).await.map_err(|error| io::Error::other(error.message))?;
    let pid = observe::started(&container).pid;
    match network_of(pid) {
        // Only root may enter it; others come from outside.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            let address = address(&container).unwrap_or("127.0.0.1");
            TcpStream::connect((address, port)).await
        }
        network => {
            let network = network?;
            if !exec::belongs_to(pid, container.id.as_deref().unwrap_or_default()).await {
                let message = "the container has ended, or its Engine is on another machine";
                return Err(io::Error::other(message));
            }
            if is_ours(&network)? {
                port::connect(port).await
            } else {
                port::connect_within(network, port).await
            }
        }
    }
}

/// The address of a container, if it has one for itself.
fn address(container: &ContainerInspectResponse) -> Option<&str> {
    let networks = container.network_settings.as_ref()?.networks.as_ref()?;
    networks.values().find_map(|network| network.ip_address.as_deref().filter(|address| !address.is_empty()))
}

async fn runtime_id(engine: &Engine, id: &ContainerId) -> Result<String, FilesError> {
    engine.runtime_id(id).await.map_err(|error| FilesError::Refused(error.message))
}

/// Why the Engine does not copy. It says so in words only.
fn refusal(path: &str, error: &Error) -> FilesError {
    let said = failure(RuntimeErrorKind::Unavailable, error).message;
    let path = path.to_owned();
    if status(error) == Some(404) {
        FilesError::NotFound(path)
    } else if said.contains("read-only") {
        FilesError::ReadOnly(path)
    } else if said.contains("no space left on device") || said.contains("quota exceeded") {
        FilesError::Full(path)
    } else {
        FilesError::Refused(said)
    }
}
