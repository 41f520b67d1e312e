//! The Unix sockets through which proxy processes are controlled.

use barque_proxy_api::{LocalRequest, MAX_MESSAGE_BYTES, local_request::Request};
use futures::StreamExt;
use prost::Message;
use std::io;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio_util::codec::{FramedRead, LengthDelimitedCodec};

pub(crate) use barque_host::unix_socket::{bind, connect};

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
