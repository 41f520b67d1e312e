//! Files that come in over a stream.

use barque_proto::agent::v1::{StreamFrame, stream_frame::Frame};
use std::path::Path;
use tempfile::TempPath;
use tokio::io::AsyncWriteExt;
use tonic::Streaming;

/// Writes input into a new file of a directory until it ends. The file is on the disk then, closed, and removed when it is dropped.
pub(super) async fn receive(
    directory: &Path,
    prefix: &str,
    suffix: &str,
    input: &mut Streaming<StreamFrame>,
) -> Result<TempPath, String> {
    let cannot_keep = |error: std::io::Error| format!("the file cannot be kept here: {error}");
    let path = tempfile::Builder::new().prefix(prefix).suffix(suffix).tempfile_in(directory);
    let path = path.map_err(cannot_keep)?.into_temp_path();
    let mut file = tokio::fs::File::create(&path).await.map_err(cannot_keep)?;
    loop {
        match input.message().await {
            Ok(Some(StreamFrame { frame: Some(Frame::Input(data)) })) => {
                file.write_all(&data).await.map_err(cannot_keep)?;
            }
            Ok(Some(StreamFrame { frame: Some(Frame::InputEnd(_)) })) => break,
            Ok(Some(_)) => {}
            Ok(None) => return Err("the file ended before its end".to_owned()),
            Err(status) => return Err(format!("the file broke off: {}", status.message())),
        }
    }
    file.flush().await.map_err(cannot_keep)?;
    Ok(path)
}
