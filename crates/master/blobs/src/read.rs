//! Reads a file from the first master that has it, and continues with the next one if that fails.

use crate::Content;
use crate::master::{Master, describe};
use barque_proto::blobs::v1::File;
use futures::{StreamExt, stream};
use std::io;
use std::ops::Range;
use std::sync::Arc;

struct Read {
    file: File,
    /// The bytes that have not been returned yet.
    range: Range<u64>,
    masters: std::vec::IntoIter<Arc<Master>>,
    errors: Vec<io::Error>,
}

/// Streams a range of a file. The error is `NotFound` only if every master has reported that it has no intact copy.
pub(crate) async fn open(masters: Vec<Arc<Master>>, file: &File, range: Range<u64>) -> io::Result<Content> {
    let mut read = Read { file: file.clone(), range, masters: masters.into_iter(), errors: Vec::new() };
    let source = read.next_source().await?;
    let content = stream::try_unfold((read, source), |(mut read, (mut master, mut content))| async move {
        while !read.range.is_empty() {
            match content.next().await.unwrap_or_else(|| Err(io::ErrorKind::UnexpectedEof.into())) {
                Ok(data) => {
                    read.range.start += data.len() as u64;
                    return Ok(Some((data, (read, (master, content)))));
                }
                Err(error) => read.errors.push(master.context(&error)),
            }
            (master, content) = read.next_source().await?;
        }
        Ok(None)
    });
    Ok(content.boxed())
}

impl Read {
    async fn next_source(&mut self) -> io::Result<(Arc<Master>, Content)> {
        for master in self.masters.by_ref() {
            match master.read(&self.file, self.range.clone()).await {
                Ok(content) => return Ok((master, content)),
                Err(error) => self.errors.push(master.context(&error)),
            }
        }
        let is_lost = self.errors.iter().all(|error| error.kind() == io::ErrorKind::NotFound);
        let kind = if is_lost { io::ErrorKind::NotFound } else { io::ErrorKind::Other };
        Err(io::Error::new(kind, format!("failed to read file {}: {}", self.file.id, describe(&self.errors))))
    }
}
