//! Passes listening sockets between proxy processes. Both processes then accept from the same queues, so no
//! connection is refused or reset.

use crate::control;
use barque_proxy_api::local_request::Request;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, ReturnFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags,
};
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::Path;
use tokio::io::Interest;
use tokio::net::UnixStream;

/// Sends sockets, each with the ID of its namespace.
pub(crate) async fn export(stream: &UnixStream, sockets: Vec<(u64, OwnedFd)>) -> io::Result<()> {
    for (namespace, socket) in sockets {
        let send = || send_descriptor(stream, &namespace.to_be_bytes(), Some(socket.as_fd()));
        stream.async_io(Interest::WRITABLE, send).await?;
    }
    Ok(())
}

/// Fetches the sockets of the process whose control socket is `name`.
pub(crate) async fn import(dir: &Path, name: &str) -> io::Result<Vec<(u64, OwnedFd)>> {
    let mut stream = control::connect(dir, name).await?;
    control::request(&mut stream, Request::ExportSockets(true)).await?;
    let receive = || {
        let mut id = [0; 8];
        let (_, socket) = receive_descriptor(&stream, &mut id)?;
        Ok(socket.map(|socket| (u64::from_be_bytes(id), socket)))
    };
    let mut sockets = Vec::new();
    while let Some(socket) = stream.async_io(Interest::READABLE, receive).await? {
        sockets.push(socket);
    }
    Ok(sockets)
}

/// Sends one message over a Unix socket.
pub(crate) fn send_descriptor(
    channel: impl AsFd,
    bytes: &[u8],
    descriptor: Option<BorrowedFd<'_>>,
) -> io::Result<()> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut ancillary = SendAncillaryBuffer::new(&mut space);
    if descriptor.is_some() {
        ancillary.push(SendAncillaryMessage::ScmRights(descriptor.as_slice()));
    }

    rustix::net::sendmsg(channel, &[IoSlice::new(bytes)], &mut ancillary, SendFlags::NOSIGNAL)?;
    Ok(())
}

/// Receives what [`send_descriptor`] sends, and returns the length of the message with the descriptor.
pub(crate) fn receive_descriptor(
    channel: impl AsFd,
    bytes: &mut [u8],
) -> io::Result<(usize, Option<OwnedFd>)> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut ancillary = RecvAncillaryBuffer::new(&mut space);
    let message = rustix::net::recvmsg(
        channel,
        &mut [IoSliceMut::new(bytes)],
        &mut ancillary,
        RecvFlags::CMSG_CLOEXEC,
    )?;

    // The kernel discards a descriptor if this process has too many.
    if message.flags.contains(ReturnFlags::CTRUNC) {
        return Err(rustix::io::Errno::MFILE.into());
    }

    let Some(RecvAncillaryMessage::ScmRights(mut descriptors)) = ancillary.drain().next() else {
        return Ok((message.bytes, None));
    };
    Ok((message.bytes, descriptors.next()))
}
