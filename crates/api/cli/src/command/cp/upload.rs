//! From here into a container.

use super::aim::{Source, aim};
use super::{Kind, Remote};
use crate::error::Error;
use barque_files::{Archive, FilesError, Owners, Piece, archive, pack};
use barque_proto::control::v1::WriteFilesRequest;
use bytes::Bytes;
use std::io::{IsTerminal, Read};
use std::path::{Path, PathBuf};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

impl Remote {
    /// Copies a file or a directory of this machine.
    pub(super) async fn upload(
        &mut self,
        from: &Path,
        follow_link: bool,
        owners: Owners,
    ) -> Result<(), Error> {
        let unreadable = |error| Error::Input(format!("cannot read {}: {error}", from.display()));
        let found = if follow_link { from.metadata() } else { from.symlink_metadata() };
        let source = Source::new(from, found.map_err(unreadable)?.is_dir());
        let path =
            if follow_link { from.canonicalize() } else { std::env::current_dir().map(|at| at.join(from)) };
        let path = path.map_err(unreadable)?;
        let (to, there) = self.follow(&self.inside.path.clone()).await?;
        let there = there.map(|file| file.kind() == Kind::Directory);
        let (directory, top) =
            aim(&source, Path::new(&to), there).map_err(|error| Error::Input(error.to_string()))?;
        self.send(&directory, pack(super::download::root()?, path, top, owners)).await
    }

    /// Unpacks what comes on standard input.
    pub(super) async fn unpack_input(&mut self) -> Result<(), Error> {
        if std::io::stdin().is_terminal() {
            return Err(Error::Input("standard input is a terminal: send a tar archive there".into()));
        }
        let (pieces, archive) = mpsc::channel(archive::PIECES_MAX);
        // Nothing else can wait for it, and nobody waits for the thread.
        std::thread::spawn(move || read_input(&pieces));
        self.send(&PathBuf::from(&self.inside.path), archive).await
    }

    async fn send(&mut self, directory: &Path, mut archive: Archive) -> Result<(), Error> {
        let first = WriteFilesRequest {
            cluster: self.cluster.clone(),
            task: self.inside.name.task.clone(),
            container: self.inside.name.container.clone(),
            directory: directory.to_string_lossy().into_owned(),
            chunk: Bytes::new(),
        };
        let (requests, rx) = mpsc::channel(archive::PIECES_MAX);
        // There is room for the first.
        let _ = requests.try_send(first);
        let mut call = std::pin::pin!(self.client.write_files(ReceiverStream::new(rx)));
        loop {
            let piece = tokio::select! {
                biased;
                // Whoever answers before the end has a reason.
                answer = &mut call => return Ok(answer.map(drop)?),
                piece = archive.recv() => piece.unwrap_or(Err(FilesError::BrokenOff)),
            };
            // To leave now breaks the call off, and the rest of the archive with it.
            let chunk = piece.map_err(|error| Error::Input(error.to_string()))?;
            if chunk.is_empty() {
                break;
            }
            self.progress.inc(chunk.len() as u64);
            let request = WriteFilesRequest { chunk, ..WriteFilesRequest::default() };
            tokio::select! {
                biased;
                answer = &mut call => return Ok(answer.map(drop)?),
                _ = requests.send(request) => {}
            }
        }
        drop(requests);
        Ok(call.await.map(drop)?)
    }
}

fn read_input(pieces: &mpsc::Sender<Piece>) {
    let mut input = std::io::stdin().lock();
    loop {
        let mut buffer = vec![0; archive::PIECE_BYTES];
        let piece = match input.read(&mut buffer) {
            Ok(count) => {
                buffer.truncate(count);
                Ok(Bytes::from(buffer))
            }
            Err(error) => Err(FilesError::at(Path::new("standard input"), error)),
        };
        let is_last = piece.as_ref().map_or(true, Bytes::is_empty);
        if pieces.blocking_send(piece).is_err() || is_last {
            return;
        }
    }
}
