//! Copies from a container to the local host.

use super::Remote;
use super::destination::{Source, resolve_destination};
use crate::error::Error;
use barque_files::{Ownership, archive, unpack};
use barque_proto::control::v1::{ReadFilesRequest, ReadFilesResponse};
use bytes::Bytes;
use std::fs::File;
use std::io::{IsTerminal, Write};
use std::os::fd::OwnedFd;
use std::path::Path;
use tokio::sync::mpsc;
use tonic::Streaming;

/// Opens the local root directory.
pub(super) fn root() -> Result<OwnedFd, Error> {
    Ok(File::open("/")?.into())
}

impl Remote {
    /// Copies a file or directory to a local path.
    pub(super) async fn download(
        &mut self,
        to: &Path,
        follow_link: bool,
        owners: Ownership,
    ) -> Result<(), Error> {
        let (path, is_directory) = self.source(follow_link).await?;
        // Use the requested name even if it is a link to another path.
        let source = Source::new(Path::new(&self.container_path.path), is_directory);
        let existing_is_dir = to.metadata().ok().map(|found| found.is_dir());
        let (directory, top) = resolve_destination(&source, to, existing_is_dir)
            .map_err(|error| Error::Input(error.to_string()))?;
        let directory = std::env::current_dir()?.join(directory);
        let mut files = self.read(&path).await?;
        let (chunks, archive) = mpsc::channel(archive::CHUNKS_MAX);
        let progress = self.progress.clone();
        let fetched = async move {
            while let Some(ReadFilesResponse { chunk }) = files.message().await? {
                progress.inc(chunk.len() as u64);
                // If the unpacker has stopped, it reports its own error.
                if !chunk.is_empty() && chunks.send(Ok(chunk)).await.is_err() {
                    return Ok(());
                }
            }
            let _ = chunks.send(Ok(Bytes::new())).await;
            Ok(())
        };
        let (fetched, unpacked) = tokio::join!(fetched, unpack(root()?, directory, archive, top, owners));
        fetched.map_err(|status: tonic::Status| Error::from(status))?;
        let skipped = unpacked.map_err(|error| Error::Input(error.to_string()))?;
        if skipped > 0 {
            eprintln!("Skipped {skipped} devices or pipes.");
        }
        Ok(())
    }

    /// Writes the archive itself to standard output.
    pub(super) async fn print(&mut self, follow_link: bool) -> Result<(), Error> {
        if std::io::stdout().is_terminal() {
            return Err(Error::Input(
                "standard output is a terminal; pipe the archive to tar or redirect it to a file".into(),
            ));
        }
        let (path, _) = self.source(follow_link).await?;
        let mut files = self.read(&path).await?;
        while let Some(ReadFilesResponse { chunk }) = files.message().await? {
            self.progress.inc(chunk.len() as u64);
            match std::io::stdout().write_all(&chunk) {
                Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => return Ok(()),
                written => written?,
            }
        }
        Ok(std::io::stdout().flush()?)
    }

    async fn read(&mut self, path: &str) -> Result<Streaming<ReadFilesResponse>, Error> {
        let request = ReadFilesRequest {
            cluster: self.cluster.clone(),
            task: self.container_path.name.task.clone(),
            container: self.container_path.name.container.clone(),
            path: path.into(),
        };
        Ok(self.client.read_files(request).await?.into_inner())
    }
}
