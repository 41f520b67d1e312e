//! Receives files from a stream into temporary files.

use super::error::StreamError;
use barque_proto::agent::v1::{StreamFrame, stream_frame::Frame};
use std::path::Path;
use tempfile::TempPath;
use tokio::io::AsyncWriteExt;
use tonic::Streaming;

/// Writes the input to a new file in `directory`. The returned file is flushed and closed, and is deleted on
/// drop.
pub(super) async fn receive(
    directory: &Path,
    prefix: &str,
    suffix: &str,
    input: &mut Streaming<StreamFrame>,
) -> Result<TempPath, StreamError> {
    let path = tempfile::Builder::new().prefix(prefix).suffix(suffix).tempfile_in(directory);
    let path = path.map_err(StreamError::Spool)?.into_temp_path();
    let mut file = tokio::fs::File::create(&path).await.map_err(StreamError::Spool)?;
    loop {
        match input.message().await {
            Ok(Some(StreamFrame { frame: Some(Frame::Input(data)) })) => {
                file.write_all(&data).await.map_err(StreamError::Spool)?;
            }
            Ok(Some(StreamFrame { frame: Some(Frame::InputEnd(_)) })) => break,
            Ok(Some(_)) => {}
            Ok(None) => return Err(StreamError::UploadTruncated),
            Err(status) => return Err(StreamError::Upload(status)),
        }
    }
    file.flush().await.map_err(StreamError::Spool)?;
    Ok(path)
}
