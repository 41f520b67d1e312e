//! Files that are sent in pieces.

use crate::error::Error;
use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use std::path::Path;
use tokio::io::AsyncReadExt;

/// Pieces in which a file is sent.
const CHUNK_BYTES: usize = 256 * 1024;

/// The first request, then one for each piece of the file. A read that fails ends the stream early; the agent then finds the file
/// incomplete and says so.
pub(crate) async fn requests<R: Send + 'static>(
    file: &Path,
    first: R,
    of_chunk: impl Fn(Bytes) -> R + Send + 'static,
) -> Result<impl Stream<Item = R> + Send + 'static, Error> {
    let opened = tokio::fs::File::open(file)
        .await
        .map_err(|error| Error::Input(format!("cannot read {}: {error}", file.display())))?;
    let pieces = stream::unfold(opened, async |mut file| {
        let mut chunk = vec![0; CHUNK_BYTES];
        match file.read(&mut chunk).await {
            Ok(count) if count > 0 => {
                chunk.truncate(count);
                Some((Bytes::from(chunk), file))
            }
            Ok(_) | Err(_) => None,
        }
    });
    Ok(stream::once(async { first }).chain(pieces.map(of_chunk)))
}
