//! Cached connections to the other masters.

use barque_identity::Security;
use barque_proto::peer::v1::peer_service_client::PeerServiceClient;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

/// Connections to the gRPC ports of the other masters, made when first needed.
#[derive(Debug)]
pub(crate) struct Peers {
    pub(crate) security: Security,
    pub(crate) channels: Mutex<BTreeMap<String, Channel>>,
}

impl Peers {
    pub(crate) fn new(security: Security) -> Self {
        Self { security, channels: Mutex::default() }
    }

    /// A client for the master at `address` (`host:port`).
    pub(crate) fn client(&self, address: &str) -> Option<PeerServiceClient<Channel>> {
        let mut channels = self.channels.lock();
        if !channels.contains_key(address) {
            channels.insert(address.to_owned(), self.connect(address, PING_EVERY)?);
        }
        channels.get(address).cloned().map(PeerServiceClient::new)
    }

    /// A client with a connection of its own, for a stream: what its reader leaves unread fills the window of the connection, and
    /// who vouches for agents must get through.
    pub(crate) fn client_apart(&self, address: &str) -> Option<PeerServiceClient<Channel>> {
        self.connect(address, PING_STREAM_EVERY).map(PeerServiceClient::new)
    }

    pub(crate) fn connect(&self, address: &str, ping_every: Duration) -> Option<Channel> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .ok()?
            .http2_keep_alive_interval(ping_every)
            .keep_alive_timeout(ping_every)
            .keep_alive_while_idle(true)
            .tcp_nodelay(true);
        Some(self.security.connect_lazy(&endpoint))
    }

    /// Lets the connections go that lead to no master any more.
    pub(crate) fn keep(&self, addresses: &[String]) {
        self.channels.lock().retain(|address, _| addresses.contains(address));
    }
}

/// How far apart pings on a connection to another master are, and how long one may take.
pub(crate) const PING_EVERY: Duration = Duration::from_secs(2);

/// The ping interval where a ping waits behind much else.
pub(crate) const PING_STREAM_EVERY: Duration = Duration::from_secs(5);
