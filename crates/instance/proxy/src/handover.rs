//! Passes listening sockets between proxy processes. Both processes then accept from the same queues, so no
//! connection is refused or reset.

use crate::control;
use barque_host::unix_socket::{receive_descriptor, send_descriptor};
use barque_proxy_api::local_request::Request;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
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
