//! Creates a volume from an archive.

use super::journal::{Entry, Undo};
use super::meter::Meter;
use super::{ArchiveError, Transfer, open_directory};
use barque_files::archive::ArchiveReader;
use barque_files::{Archive, Chunk, volume};
use barque_proto::agent::v1::StreamFrame;
use barque_proto::agent::v1::stream_frame::Frame;
use bytes::Bytes;
use std::io;
use std::path::Path;
use tokio::sync::mpsc;
use tonic::Streaming;

impl Transfer {
    pub(super) async fn import(self, archive: Archive) -> Result<(), ArchiveError> {
        let mut entry = self.begin()?;
        let imported = self.create(archive, &mut entry).await;

        entry.undo(self.shared()).await;
        imported
    }

    async fn create(&self, archive: Archive, entry: &mut Entry) -> Result<(), ArchiveError> {
        let runtime = &self.shared().runtime;
        if runtime.shared_volumes().await?.iter().any(|volume| volume.name == self.volume) {
            return Err(ArchiveError::Exists(self.volume.clone()));
        }

        entry.record(Undo::Import).await?;
        runtime.create_shared_volume(&self.volume).await?;
        let directory = self.directory().await?;
        let transfer = self.clone();
        tokio::task::spawn_blocking(move || transfer.unpack(&directory, archive)).await??;

        // The master may now make this the only copy, so no restart must delete it.
        entry.record(Undo::Nothing).await
    }

    fn unpack(&self, directory: &Path, archive: Archive) -> Result<(), ArchiveError> {
        let root = open_directory(directory)?;
        let decoder = zstd::Decoder::new(ArchiveReader::new(archive))?;

        Meter::new(decoder, self).filling(&root).run(|archive| volume::import(&root, archive))?;
        Ok(rustix::fs::syncfs(&root).map_err(io::Error::from)?)
    }
}

/// Passes the input frames on as an [`Archive`]. Returns when the master has closed the stream.
pub(super) async fn receive(input: &mut Streaming<StreamFrame>, chunks: mpsc::Sender<Chunk>) {
    while let Ok(Some(StreamFrame { frame })) = input.message().await {
        let chunk = match frame {
            Some(Frame::Input(data)) if !data.is_empty() => data,
            Some(Frame::InputEnd(_)) => Bytes::new(),
            _ => continue,
        };

        // If the transfer has ended, it reports why.
        let _ = chunks.send(Ok(chunk)).await;
    }
}
