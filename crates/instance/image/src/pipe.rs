//! Connects the stages of unpacking a layer, which run on separate threads.

use std::io::{self, Cursor, Read};
use std::iter::Fuse;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use super::{ImageError, layer};

/// Maximum size of a chunk of decompressed data, in bytes.
const CHUNK_BYTES_MAX: usize = 256 << 10;
/// Number of chunks by which decompression may be ahead of unpacking.
const CHUNKS_MAX: usize = 8;

/// Reads the concatenation of a sequence of chunks.
pub(crate) struct ChunkReader<I, C> {
    chunks: Fuse<I>,
    current: Cursor<C>,
}

impl<I: Iterator<Item = io::Result<C>>, C: Default> ChunkReader<I, C> {
    pub(crate) fn new(chunks: I) -> Self {
        Self { chunks: chunks.fuse(), current: Cursor::default() }
    }
}

impl<I: Iterator<Item = io::Result<C>>, C: AsRef<[u8]>> Read for ChunkReader<I, C> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.current.read(buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            let Some(chunk) = self.chunks.next() else { return Ok(0) };
            self.current = Cursor::new(chunk?);
        }
    }
}

/// Decompresses `stream` on another thread while `consume` reads the result.
///
/// If `consume` reads to the end, success implies that `stream` was also read to its end without an error.
pub(crate) fn with_decompressed<T>(
    stream: impl Read + Send,
    consume: impl FnOnce(&mut dyn Read) -> Result<T, ImageError>,
) -> Result<T, ImageError> {
    let malformed = |error| ImageError::malformed("layer", error);
    let (sender, receiver) = sync_channel(CHUNKS_MAX);
    thread::scope(|scope| {
        let builder = thread::Builder::new().name("decompress".to_owned());
        let producer = builder.spawn_scoped(scope, move || produce(stream, &sender)).map_err(malformed)?;
        let mut reader = ChunkReader::new(receiver.into_iter().map(Ok));
        let consumed = consume(&mut reader);
        // Unblocks the producer.
        drop(reader);
        // The consumer sees a failure of the producer only as an early end, so that error takes precedence.
        producer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).map_err(malformed)?;
        consumed
    })
}

/// Sends decompressed chunks until the stream ends or the receiver is dropped.
fn produce(mut stream: impl Read, sender: &SyncSender<Vec<u8>>) -> io::Result<()> {
    let mut decoder = layer::decompress(&mut stream)?;
    let mut buffer = vec![0; CHUNK_BYTES_MAX];
    loop {
        let count = decoder.read(&mut buffer)?;
        if count == 0 {
            break;
        }
        if sender.send(buffer[..count].to_vec()).is_err() {
            return Ok(());
        }
    }
    drop(decoder);
    // A download reports a wrong digest only at its end, which a decoder does not have to reach.
    io::copy(&mut stream, &mut io::sink()).map(drop)
}
