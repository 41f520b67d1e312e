//! Passes listening sockets between proxy processes. Both processes then accept from the same queues, so no
//! connection is refused or reset.

use crate::control;
use barque_proxy_api::local_request::Request;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags,
};
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use tokio::io::Interest;
use tokio::net::UnixStream;

/// Sends sockets, each with the ID of its namespace.
pub(crate) async fn export(stream: &UnixStream, sockets: Vec<(u64, OwnedFd)>) -> io::Result<()> {
    for (namespace, socket) in sockets {
        let send = || {
            let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
            let descriptors = [socket.as_fd()];
            let id = namespace.to_be_bytes();
            let mut ancillary = SendAncillaryBuffer::new(&mut space);
            ancillary.push(SendAncillaryMessage::ScmRights(&descriptors));
            Ok(rustix::net::sendmsg(stream, &[IoSlice::new(&id)], &mut ancillary, SendFlags::NOSIGNAL)?)
        };
        stream.async_io(Interest::WRITABLE, send).await?;
    }
    Ok(())
}

/// Fetches the sockets of the process whose control socket is `name`.
pub(crate) async fn import(dir: &Path, name: &str) -> io::Result<Vec<(u64, OwnedFd)>> {
    let mut stream = control::connect(dir, name).await?;
    control::request(&mut stream, Request::ExportSockets(true)).await?;
    let receive = || {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut ancillary = RecvAncillaryBuffer::new(&mut space);
        let mut id = [0; 8];
        rustix::net::recvmsg(
            &stream,
            &mut [IoSliceMut::new(&mut id)],
            &mut ancillary,
            RecvFlags::CMSG_CLOEXEC,
        )?;
        let Some(RecvAncillaryMessage::ScmRights(mut descriptors)) = ancillary.drain().next() else {
            return Ok(None);
        };
        Ok(descriptors.next().map(|socket| (u64::from_be_bytes(id), socket)))
    };
    let mut sockets = Vec::new();
    while let Some(socket) = stream.async_io(Interest::READABLE, receive).await? {
        sockets.push(socket);
    }
    Ok(sockets)
}
