//! Redirects port 80 of the metadata address to the agent, for clients that cannot use another port.
//!
//! Packet rules in the client's network namespace rewrite only the port of requests and responses. A
//! container can therefore still serve on port 80 on all of its addresses.

use std::net::TcpListener;

use super::listen_at;
use crate::netns::run_in_new_netns;
use crate::network::redirect::{REDIRECT_PORT, install_redirect};

/// Returns whether the kernel supports the redirect.
#[must_use]
pub fn is_redirect_supported() -> bool {
    run_in_new_netns(install_redirect).is_ok()
}

/// Listens for connections to port 80 in the network namespace of this thread. Returns `None` if the redirect
/// cannot be installed.
pub(super) fn listen() -> Option<TcpListener> {
    let listening = listen_at(REDIRECT_PORT).and_then(|listener| install_redirect().map(|()| listener));
    listening
        .inspect_err(|error| tracing::debug!(%error, "failed to redirect port 80 of the metadata address"))
        .ok()
}

#[cfg(test)]
mod tests;
