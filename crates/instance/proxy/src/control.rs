//! The Unix sockets through which proxy processes are controlled.

use barque_proxy_api::{LocalRequest, MAX_MESSAGE_BYTES, local_request::Request};
use futures::StreamExt;
use prost::Message;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio_util::codec::{FramedRead, LengthDelimitedCodec};

/// Returns a path for `name` in `dir` that fits into a socket address, however long that of `dir` is.
fn short_path(dir: &File, name: &str) -> PathBuf {
    format!("/proc/self/fd/{}/{name}", dir.as_raw_fd()).into()
}

pub(crate) fn bind(dir: &Path, name: &str) -> io::Result<UnixListener> {
    let dir = File::open(dir)?;
    UnixListener::bind(short_path(&dir, name))
}

pub(crate) async fn connect(dir: &Path, name: &str) -> io::Result<UnixStream> {
    // A confined proxy has no `/proc`, but its paths are short.
    let path = dir.join(name);
    if std::os::unix::net::SocketAddr::from_pathname(&path).is_ok() {
        return UnixStream::connect(path).await;
    }

    let dir = File::open(dir)?;
    UnixStream::connect(short_path(&dir, name)).await
}

/// Writes a message, preceded by its length in four big-endian bytes.
pub(crate) async fn send(stream: &mut (impl AsyncWrite + Unpin), message: &impl Message) -> io::Result<()> {
    let mut frame = u32::try_from(message.encoded_len()).map_err(io::Error::other)?.to_be_bytes().to_vec();
    message.encode(&mut frame).map_err(io::Error::other)?;
    stream.write_all(&frame).await
}

pub(crate) async fn request(stream: &mut (impl AsyncWrite + Unpin), request: Request) -> io::Result<()> {
    send(stream, &LocalRequest { request: Some(request) }).await
}

/// Reads what [`send`] writes.
pub(crate) struct Reader<R>(FramedRead<R, LengthDelimitedCodec>);

impl<R: AsyncRead + Unpin> Reader<R> {
    pub(crate) fn new(stream: R) -> Self {
        Self(LengthDelimitedCodec::builder().max_frame_length(MAX_MESSAGE_BYTES).new_read(stream))
    }

    /// Returns the next message, or an error at the end of the stream. It is cancel safe.
    pub(crate) async fn next<M: Message + Default>(&mut self) -> io::Result<M> {
        let frame = self.0.next().await.ok_or(io::ErrorKind::UnexpectedEof)??;
        M::decode(frame).map_err(io::Error::other)
    }
}
