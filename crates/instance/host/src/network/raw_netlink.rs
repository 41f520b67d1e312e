//! Blocking netlink requests, for the subsystems that `rtnetlink` does not cover.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use netlink_bindings::builtin::Nlmsghdr;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, setsockopt, socket, sockopt,
};
use nix::sys::time::{TimeVal, TimeValLike};

/// `NLM_F_ACK`, `NLMSG_ERROR` and `NLMSG_DONE`.
pub(super) const ACKNOWLEDGE: u16 = 4;
pub(super) const MESSAGE_ERROR: u16 = 2;
const MESSAGE_DONE: u16 = 3;
/// Timeout for the kernel's response, which is normally immediate.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(10);
pub(super) const RECEIVE_BYTES: usize = 64 << 10;
/// Size of the `nfgenmsg` or `genlmsghdr` header, which precedes the attributes of every message.
const HEADER_BYTES: usize = 4;

/// Sends messages to the kernel and returns the socket on which it responds.
pub(super) fn send_messages(protocol: SockProtocol, messages: &[u8]) -> io::Result<OwnedFd> {
    let kind = SockType::Raw;
    let socket = socket(AddressFamily::Netlink, kind, SockFlag::SOCK_CLOEXEC, protocol)?;

    // Only the host's root may exceed `net.core.wmem_max`.
    let buffer_bytes = messages.len() + RECEIVE_BYTES;
    setsockopt(&socket, sockopt::SndBufForce, &buffer_bytes)
        .or_else(|_| setsockopt(&socket, sockopt::SndBuf, &buffer_bytes))?;

    let timeout = TimeVal::seconds(i64::try_from(RECEIVE_TIMEOUT.as_secs()).unwrap_or_default());
    setsockopt(&socket, sockopt::ReceiveTimeout, &timeout)?;
    send(socket.as_raw_fd(), messages, MsgFlags::empty())?;
    Ok(socket)
}

/// Passes the attributes of each reply to `handle`, until the kernel has completed the request.
pub(super) fn receive(socket: &OwnedFd, mut handle: impl FnMut(&[u8])) -> io::Result<()> {
    let mut buffer = vec![0; RECEIVE_BYTES];
    loop {
        let received = recv(socket.as_raw_fd(), &mut buffer, MsgFlags::empty())?;
        for (kind, _, payload) in messages(buffer.get(..received).unwrap_or_default()) {
            if kind != MESSAGE_DONE && kind != MESSAGE_ERROR {
                handle(payload.get(HEADER_BYTES..).unwrap_or_default());
                continue;
            }
            return if code(payload) == 0 {
                Ok(())
            } else {
                Err(io::Error::from_raw_os_error(-code(payload)))
            };
        }
    }
}

/// Returns the error code at the start of an acknowledgement, or 0.
pub(super) fn code(payload: &[u8]) -> i32 {
    payload.first_chunk().map_or(0, |code| i32::from_ne_bytes(*code))
}

/// Splits received bytes into messages, as (type, sequence number, payload).
pub(super) fn messages(received: &[u8]) -> Vec<(u16, u32, &[u8])> {
    let mut messages = Vec::new();
    let mut rest = received;
    while let Some(header) = rest.get(..size_of::<Nlmsghdr>()) {
        let Nlmsghdr { len, r#type, seq, .. } = *Nlmsghdr::from_slice(header);
        let (message, remainder) = rest.split_at(aligned_length(len).min(rest.len()));
        messages.push((r#type, seq, message.get(header.len()..).unwrap_or_default()));
        rest = remainder;
    }
    messages
}

/// Returns the length of a message including its alignment padding.
pub(super) fn aligned_length(length: u32) -> usize {
    (length as usize).next_multiple_of(4).max(size_of::<Nlmsghdr>())
}
