//! Replicates a set of sockets to another process, which can be of another release.

use crate::names::sockets::{Owner, SocketSet};
use barque_host::unix_socket::{receive_descriptor, send_descriptor};
use barque_runtime::DnsSockets;
use serde::{Deserialize, Serialize};
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use tokio::io::Interest;
use tokio::net::UnixStream;

/// The size of each message, which is JSON followed by spaces. The kernel transfers so few bytes at once or not at all.
const MESSAGE_BYTES: usize = 512;

#[derive(Serialize, Deserialize)]
enum Message {
    /// Carries the UDP socket of the next `Open`.
    Udp,
    /// Carries the TCP socket.
    Open {
        owner: Owner,
        host_address: Option<Ipv4Addr>,
    },
    Close(Owner),
    /// Ends the changes of a set, of which there may be none. It serves as the heartbeat.
    Complete,
}

pub(super) struct Channel {
    stream: UnixStream,
    sent: SocketSet,
    received_udp: Option<OwnedFd>,
}

impl Channel {
    pub(super) const fn new(stream: UnixStream) -> Self {
        Self { stream, sent: SocketSet::new(), received_udp: None }
    }

    /// Sends the differences from the previous set.
    pub(super) async fn send(&mut self, set: SocketSet) -> io::Result<()> {
        for owner in self.sent.keys().filter(|owner| !set.contains_key(owner)) {
            self.write(&Message::Close(owner.clone()), None).await?;
        }

        for (owner, sockets) in &set {
            if !self.sent.get(owner).is_some_and(|sent| Arc::ptr_eq(sent, sockets)) {
                let open = Message::Open { owner: owner.clone(), host_address: sockets.host_address };
                self.write(&Message::Udp, Some(sockets.udp.as_fd())).await?;
                self.write(&open, Some(sockets.tcp.as_fd())).await?;
            }
        }

        self.sent = set;
        self.write(&Message::Complete, None).await
    }

    async fn write(&self, message: &Message, descriptor: Option<BorrowedFd<'_>>) -> io::Result<()> {
        let mut bytes = [b' '; MESSAGE_BYTES];
        serde_json::to_writer(bytes.as_mut_slice(), message)?;

        self.stream.async_io(Interest::WRITABLE, || send_descriptor(&self.stream, &bytes, descriptor)).await
    }

    /// Applies the differences of one [`Self::send`] to `set`. It is cancel safe.
    pub(super) async fn receive(&mut self, set: &mut SocketSet) -> io::Result<()> {
        loop {
            let mut bytes = [0; MESSAGE_BYTES];
            let receive = || receive_descriptor(&self.stream, &mut bytes);
            let (length, descriptor) = self.stream.async_io(Interest::READABLE, receive).await?;

            match serde_json::from_slice(&bytes[..length])? {
                Message::Udp => self.received_udp = descriptor,
                Message::Open { owner, host_address } => {
                    let (udp, tcp) =
                        self.received_udp.take().zip(descriptor).ok_or(io::ErrorKind::InvalidData)?;
                    set.insert(
                        owner,
                        Arc::new(DnsSockets { udp: udp.into(), tcp: tcp.into(), host_address }),
                    );
                }
                Message::Close(owner) => drop(set.remove(&owner)),
                Message::Complete => return Ok(()),
            }
        }
    }
}
