//! Leads port 80 of the door's address to the agent, for clients that know no other.
//!
//! Packet rules change the number of the port on the way out and that of the answers, in the network of whoever asks, and touch
//! nothing else. So a container may serve on its own port 80, on all its addresses.

use std::io::{self, ErrorKind};
use std::net::TcpListener;

use barque_runtime::DOOR;

use super::listen_at;
use crate::netns::in_new;
use crate::network::Transaction;

const PORT: u16 = 80;
/// Where the agent listens for it. Always there, so that the rules stay true when another agent comes.
const LED: u16 = DOOR.port() + 1;
/// Name of the table with the rules.
const TABLE: &str = "barque-door";

/// Whether this kernel can do it.
#[must_use]
pub fn is_led() -> bool {
    in_new(lead).is_ok()
}

/// Listens to what is sent to port 80, in the network of this thread. `None` where the kernel does not lead it here.
pub(super) fn listen() -> Option<TcpListener> {
    let listening = listen_at(LED).and_then(|listener| lead().map(|()| listener));
    listening.inspect_err(|error| tracing::debug!(%error, "port 80 of a door leads nowhere")).ok()
}

/// Whether an agent listens for redirected connections in the network namespace of this thread.
pub(crate) fn is_served() -> bool {
    // The local address, the remote address and the state `TCP_LISTEN`, as the kernel prints them.
    let listening = format!(" {:08X}:{LED:04X} 00000000:0000 0A ", u32::from_ne_bytes(DOOR.ip().octets()));
    std::fs::read_to_string("/proc/thread-self/net/tcp").is_ok_and(|sockets| sockets.contains(&listening))
}

/// The transaction that installs the redirect, whatever is left of an earlier one.
pub(crate) fn replacement() -> Transaction {
    let mut rules = Transaction::new(TABLE);
    rules.replace_port_redirect(*DOOR.ip(), PORT, LED);
    rules
}

fn lead() -> io::Result<()> {
    let mut rules = Transaction::new(TABLE);
    rules.lead_port(*DOOR.ip(), PORT, LED);
    match rules.commit() {
        // An agent before this one has done it.
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        done => done,
    }
}

#[cfg(test)]
mod tests;
