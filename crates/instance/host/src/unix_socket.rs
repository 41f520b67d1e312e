//! Unix sockets at paths of any length, and the passing of descriptors through them.

use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, ReturnFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags,
};
use tokio::net::UnixStream;

/// Returns a path for `name` in `dir` that fits into a socket address, however long that of `dir` is.
fn short_path(dir: &File, name: &str) -> PathBuf {
    format!("/proc/self/fd/{}/{name}", dir.as_raw_fd()).into()
}

/// Listens at `name` in `dir`.
pub fn bind(dir: &Path, name: &str) -> io::Result<UnixListener> {
    let dir = File::open(dir)?;
    UnixListener::bind(short_path(&dir, name))
}

/// Connects to `name` in `dir`.
pub async fn connect(dir: &Path, name: &str) -> io::Result<UnixStream> {
    // A confined proxy has no `/proc`, but its paths are short.
    let path = dir.join(name);
    if std::os::unix::net::SocketAddr::from_pathname(&path).is_ok() {
        return UnixStream::connect(path).await;
    }

    let dir = File::open(dir)?;
    UnixStream::connect(short_path(&dir, name)).await
}

/// Sends one message over a Unix socket.
pub fn send_descriptor(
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
pub fn receive_descriptor(channel: impl AsFd, bytes: &mut [u8]) -> io::Result<(usize, Option<OwnedFd>)> {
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
