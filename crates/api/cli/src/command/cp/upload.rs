//! Copies from the local host into a container.

use super::destination::{Source, resolve_destination};
use super::{Kind, Remote};
use crate::error::Error;
use barque_files::{Archive, Chunk, FilesError, Ownership, archive, pack};
use barque_proto::control::v1::WriteFilesRequest;
use bytes::Bytes;
use std::io::{IsTerminal, Read};
use std::path::{Path, PathBuf};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

impl Remote {
    /// Copies a local file or directory.
    pub(super) async fn upload(
        &mut self,
        from: &Path,
        follow_link: bool,
        owners: Ownership,
    ) -> Result<(), Error> {
        let read_error = |error| Error::Input(format!("failed to read {}: {error}", from.display()));
        let found = if follow_link { from.metadata() } else { from.symlink_metadata() };
        let source = Source::new(from, found.map_err(read_error)?.is_dir());
        let path =
            if follow_link { from.canonicalize() } else { std::env::current_dir().map(|cwd| cwd.join(from)) };
        let path = path.map_err(read_error)?;
        let (to, existing) = self.stat_following_link(&self.container_path.path.clone()).await?;
        let existing = existing.map(|file| file.kind() == Kind::Directory);
        let (directory, top) = resolve_destination(&source, Path::new(&to), existing)
            .map_err(|error| Error::Input(error.to_string()))?;
        self.send(&directory, pack(super::download::root()?, path, top, owners)).await
    }

    /// Unpacks a tar archive from standard input.
    pub(super) async fn unpack_input(&mut self) -> Result<(), Error> {
        if std::io::stdin().is_terminal() {
            return Err(Error::Input("standard input is a terminal; pipe a tar archive into it".into()));
        }
        let (chunks, archive) = mpsc::channel(archive::CHUNKS_MAX);
        // Reading standard input blocks, so it runs on a detached thread.
        std::thread::spawn(move || read_input(&chunks));
        self.send(&PathBuf::from(&self.container_path.path), archive).await
    }

    async fn send(&mut self, directory: &Path, mut archive: Archive) -> Result<(), Error> {
        let first = WriteFilesRequest {
            cluster: self.cluster.clone(),
            task: self.container_path.name.task.clone(),
            container: self.container_path.name.container.clone(),
            directory: directory.to_string_lossy().into_owned(),
            chunk: Bytes::new(),
        };
        let (requests, rx) = mpsc::channel(archive::CHUNKS_MAX);
        // The new channel has capacity for the first message.
        let _ = requests.try_send(first);
        let mut call = std::pin::pin!(self.client.write_files(ReceiverStream::new(rx)));
        loop {
            let item = tokio::select! {
                biased;
                // A response before the end of the upload carries an error.
                response = &mut call => return Ok(response.map(drop)?),
                item = archive.recv() => item.unwrap_or(Err(FilesError::Truncated)),
            };
            // Returning here cancels the call, which discards the rest of the archive.
            let chunk = item.map_err(|error| Error::Input(error.to_string()))?;
            if chunk.is_empty() {
                break;
            }
            self.progress.inc(chunk.len() as u64);
            let request = WriteFilesRequest { chunk, ..WriteFilesRequest::default() };
            tokio::select! {
                biased;
                response = &mut call => return Ok(response.map(drop)?),
                _ = requests.send(request) => {}
            }
        }
        drop(requests);
        Ok(call.await.map(drop)?)
    }
}

fn read_input(chunks: &mpsc::Sender<Chunk>) {
    let mut input = std::io::stdin().lock();
    loop {
        let mut buffer = vec![0; archive::CHUNK_BYTES];
        let item = match input.read(&mut buffer) {
            Ok(count) => {
                buffer.truncate(count);
                Ok(Bytes::from(buffer))
            }
            Err(error) => Err(FilesError::at(Path::new("standard input"), error)),
        };
        let is_last = item.as_ref().map_or(true, Bytes::is_empty);
        if chunks.blocking_send(item).is_err() || is_last {
            return;
        }
    }
}
