//! From a container to here.

use super::Remote;
use super::aim::{Source, aim};
use crate::error::Error;
use barque_files::{Owners, archive, unpack};
use barque_proto::control::v1::{ReadFilesRequest, ReadFilesResponse};
use bytes::Bytes;
use std::fs::File;
use std::io::{IsTerminal, Write};
use std::os::fd::OwnedFd;
use std::path::Path;
use tokio::sync::mpsc;
use tonic::Streaming;

/// Where all paths of this machine begin.
pub(super) fn root() -> Result<OwnedFd, Error> {
    Ok(File::open("/")?.into())
}

impl Remote {
    /// Copies a file or a directory to a path of this machine.
    pub(super) async fn download(
        &mut self,
        to: &Path,
        follow_link: bool,
        owners: Owners,
    ) -> Result<(), Error> {
        let (path, is_directory) = self.source(follow_link).await?;
        // Its name is the one that was asked for, wherever it leads.
        let source = Source::new(Path::new(&self.inside.path), is_directory);
        let there = to.metadata().ok().map(|found| found.is_dir());
        let (directory, top) = aim(&source, to, there).map_err(|error| Error::Input(error.to_string()))?;
        let directory = std::env::current_dir()?.join(directory);
        let mut files = self.read(&path).await?;
        let (pieces, archive) = mpsc::channel(archive::PIECES_MAX);
        let progress = self.progress.clone();
        let fetched = async move {
            while let Some(ReadFilesResponse { chunk }) = files.message().await? {
                progress.inc(chunk.len() as u64);
                // Who takes no more says why.
                if !chunk.is_empty() && pieces.send(Ok(chunk)).await.is_err() {
                    return Ok(());
                }
            }
            let _ = pieces.send(Ok(Bytes::new())).await;
            Ok(())
        };
        let (fetched, unpacked) = tokio::join!(fetched, unpack(root()?, directory, archive, top, owners));
        fetched.map_err(|status: tonic::Status| Error::from(status))?;
        let left_out = unpacked.map_err(|error| Error::Input(error.to_string()))?;
        if left_out > 0 {
            eprintln!("{left_out} devices or pipes were left out.");
        }
        Ok(())
    }

    /// Writes the archive itself to standard output.
    pub(super) async fn print(&mut self, follow_link: bool) -> Result<(), Error> {
        if std::io::stdout().is_terminal() {
            return Err(Error::Input(
                "standard output is a terminal: send the archive to tar or a file".into(),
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
            task: self.inside.name.task.clone(),
            container: self.inside.name.container.clone(),
            path: path.into(),
        };
        Ok(self.client.read_files(request).await?.into_inner())
    }
}
