//! Uploads files as streams of chunks.

use crate::error::Error;
use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use std::path::Path;
use tokio::io::AsyncReadExt;

/// Size of an upload chunk.
const CHUNK_BYTES: usize = 256 * 1024;

/// Returns a stream of `first` followed by one request per chunk of the file. A read error ends the stream
/// early, and the receiver then reports the file as incomplete.
pub(crate) async fn requests<R: Send + 'static>(
    file: &Path,
    first: R,
    to_request: impl Fn(Bytes) -> R + Send + 'static,
) -> Result<impl Stream<Item = R> + Send + 'static, Error> {
    let opened = tokio::fs::File::open(file)
        .await
        .map_err(|error| Error::Input(format!("failed to read {}: {error}", file.display())))?;
    let chunks = stream::unfold(opened, async |mut file| {
        let mut chunk = vec![0; CHUNK_BYTES];
        match file.read(&mut chunk).await {
            Ok(count) if count > 0 => {
                chunk.truncate(count);
                Some((Bytes::from(chunk), file))
            }
            Ok(_) | Err(_) => None,
        }
    });
    Ok(stream::once(async { first }).chain(chunks.map(to_request)))
}
