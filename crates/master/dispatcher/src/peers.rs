//! Cached connections to the other masters.

use barque_identity::Security;
use barque_proto::peer::v1::peer_service_client::PeerServiceClient;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

/// Connections to the gRPC ports of the other masters, created on first use.
#[derive(Debug)]
pub(crate) struct Peers {
    pub(crate) security: Security,
    pub(crate) channels: Mutex<BTreeMap<String, Channel>>,
}

impl Peers {
    pub(crate) fn new(security: Security) -> Self {
        Self { security, channels: Mutex::default() }
    }

    /// Returns a client for the master at `address` (`host:port`).
    pub(crate) fn client(&self, address: &str) -> Option<PeerServiceClient<Channel>> {
        let mut channels = self.channels.lock();
        if !channels.contains_key(address) {
            channels.insert(address.to_owned(), self.connect(address, PING_INTERVAL)?);
        }
        channels.get(address).cloned().map(PeerServiceClient::new)
    }

    /// Returns a client with a dedicated connection, for a stream. Unread stream data fills the connection's
    /// flow control window and would block other calls.
    pub(crate) fn dedicated_client(&self, address: &str) -> Option<PeerServiceClient<Channel>> {
        self.connect(address, STREAM_PING_INTERVAL).map(PeerServiceClient::new)
    }

    pub(crate) fn connect(&self, address: &str, ping_interval: Duration) -> Option<Channel> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .ok()?
            .http2_keep_alive_interval(ping_interval)
            .keep_alive_timeout(ping_interval)
            .keep_alive_while_idle(true)
            .tcp_nodelay(true);
        Some(self.security.connect_lazy(&endpoint))
    }

    /// Closes the connections to addresses that no longer belong to a master.
    pub(crate) fn retain(&self, addresses: &[String]) {
        self.channels.lock().retain(|address, _| addresses.contains(address));
    }
}

/// Interval and timeout of keepalive pings on a connection to another master.
pub(crate) const PING_INTERVAL: Duration = Duration::from_secs(2);

/// Keepalive interval on stream connections, where a ping may queue behind a lot of data.
pub(crate) const STREAM_PING_INTERVAL: Duration = Duration::from_secs(5);
