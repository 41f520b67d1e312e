//! Leads port 80 of the door's address to the agent, for clients that know no other.
//!
//! Packet rules change the number of the port on the way out and that of the answers, in the network of whoever asks, and touch
//! nothing else. So a container may serve on its own port 80, on all its addresses.

use std::net::TcpListener;

use super::listen_at;
use crate::netns::in_new;
use crate::network::redirect::{LED, lead};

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

#[cfg(test)]
mod tests;
