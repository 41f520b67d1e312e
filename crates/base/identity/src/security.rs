//! Transport security for inbound and outbound connections: mutual TLS, or plaintext on loopback.

use crate::acceptor::{Acceptor, Clients};
use crate::authority::{CertificateAuthority, MASTER_HOST};
use crate::connection::{Caller, Connection, Peer, Socket};
use crate::credentials::Credentials;
use crate::crypto::{TLS13_ONLY, provider};
use crate::current_certificate::CurrentCertificate;
use crate::error::IdentityError;
use crate::isolation::{GatedSocket, Isolation, Traffic};
use crate::name::{Identity, Owner, Role};
use crate::proxy::Proxy;
use crate::resolver;
use crate::revocation::TrustRegistry;
use crate::token::JoinToken;
use crate::trust::TrustStore;
use futures::future::BoxFuture;
use futures::{FutureExt, Stream as Incoming, StreamExt, TryFutureExt};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, ServerName};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::{Channel, Endpoint, Uri};

/// Delay after a failed accept (for example, out of file descriptors), to avoid a busy loop.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Timeout of a TCP handshake with one address. It allows one retransmission at a round-trip time of 600 ms.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of the subsequent TLS handshake.
const TLS_TIMEOUT: Duration = Duration::from_secs(3);

/// Connects to a host and port on a custom network, such as a simulated one.
pub type Dial = fn(Uri) -> BoxFuture<'static, io::Result<Connection>>;

/// Transport security settings of this process. The default is plaintext.
#[derive(Debug, Clone, Default)]
pub struct Security {
    tls: Option<Arc<Tls>>,
    dial: Option<Dial>,
    proxy: Proxy,
    isolation: Isolation,
}

#[derive(Debug)]
struct Tls {
    current: Arc<CurrentCertificate>,
    connector: Arc<ClientConfig>,
    registry: Arc<TrustRegistry>,
}

impl Security {
    /// Creates plaintext settings, for loopback.
    #[must_use]
    pub fn plain() -> Self {
        Self::default()
    }

    /// Creates plaintext settings that connect through `dial`, for simulations.
    #[must_use]
    pub fn with_dial(dial: Dial) -> Self {
        Self { dial: Some(dial), ..Self::default() }
    }

    /// Creates the settings for a master named `name` that is reachable at `hosts`.
    ///
    /// # Errors
    ///
    /// Returns an error if the name or a host is invalid.
    pub fn for_master(
        ca: Arc<CertificateAuthority>,
        name: &str,
        hosts: Vec<String>,
    ) -> Result<Self, IdentityError> {
        let roots = ca.certificates();
        let current = CurrentCertificate::for_master(ca, Identity::new(Role::Master, name)?, hosts)?;
        Self::new(&roots, current)
    }

    /// Creates the settings for an agent or operator.
    ///
    /// # Errors
    ///
    /// Returns an error if the key or a CA certificate is unusable.
    pub fn from_credentials(credentials: &Credentials) -> Result<Self, IdentityError> {
        Self::new(credentials.ca_roots(), CurrentCertificate::from_credentials(Some(credentials))?)
    }

    /// Creates the settings for a host that has only a join token. It trusts the token's CA and presents no
    /// certificate.
    ///
    /// # Errors
    ///
    /// Returns an error if the token's CA certificate is unusable.
    pub fn from_join_token(token: &JoinToken) -> Result<Self, IdentityError> {
        Self::new(token.ca_roots(), CurrentCertificate::from_credentials(None)?)
    }

    fn new(roots: &[CertificateDer<'static>], current: CurrentCertificate) -> Result<Self, IdentityError> {
        let trust = Arc::new(TrustStore::new(roots)?);
        let current = Arc::new(current);
        let mut connector = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(TLS13_ONLY)
            .map_err(|error| IdentityError::malformed("TLS", &error))?
            // The custom verifier delegates to rustls's own verifier for the current roots.
            .dangerous()
            .with_custom_certificate_verifier(Arc::<TrustStore>::clone(&trust))
            .with_client_cert_resolver(Arc::<CurrentCertificate>::clone(&current));
        connector.alpn_protocols = vec![b"h2".to_vec()];
        let connector = Arc::new(connector);
        let tls = Arc::new(Tls { current, connector, registry: Arc::new(TrustRegistry::new(trust)) });
        Ok(Self { tls: Some(tls), ..Self::default() })
    }

    /// Returns the switch with which a drill blocks the connections that use these settings.
    #[must_use]
    pub const fn isolation(&self) -> &Isolation {
        &self.isolation
    }

    /// Returns the same settings for connections that drills do not block.
    #[must_use]
    pub fn without_isolation(&self) -> Self {
        Self { isolation: Isolation::default(), ..self.clone() }
    }

    /// Returns the same settings with outbound connections through `proxy`. Masters never use one.
    #[must_use]
    pub fn with_proxy(self, proxy: Proxy) -> Self {
        Self { proxy, ..self }
    }

    /// Returns the address (`host:port`) to which this host connects for each master: the master's or the proxy's.
    #[must_use]
    pub fn next_hops(&self, masters: &[String]) -> Vec<String> {
        masters.iter().map(|master| self.proxy.next_hop(master)).collect()
    }

    /// Returns the identity in the presented certificate, if there is one.
    #[must_use]
    pub fn identity(&self) -> Option<Identity> {
        self.tls.as_ref()?.current.identity()
    }

    /// Returns the expiry of the presented certificate, if there is one.
    #[must_use]
    pub fn certificate_expires_at(&self) -> Option<SystemTime> {
        self.tls.as_ref()?.current.expires_at()
    }

    /// Returns the expiry of the CA's signing root, if this process is a master with a CA.
    #[must_use]
    pub fn ca_expires_at(&self) -> Option<SystemTime> {
        self.tls.as_ref()?.current.ca()?.expires_at().ok()
    }

    /// Returns whether connections use TLS.
    #[must_use]
    pub const fn is_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Presents `credentials` on new connections and trusts their CA roots.
    ///
    /// # Errors
    ///
    /// Returns an error if the key or a CA certificate is unusable.
    pub fn replace(&self, credentials: &Credentials) -> Result<(), IdentityError> {
        let Some(tls) = &self.tls else { return Ok(()) };
        tls.current.replace(credentials)?;
        tls.registry.trust(credentials.ca_roots())
    }

    /// Applies a reloaded CA file on a master, updating the trusted roots and the signing root. Only
    /// connections whose certificate is no longer trusted are closed. Returns whether anything changed.
    ///
    /// # Errors
    ///
    /// Returns an error if the CA belongs to another installation.
    pub fn replace_ca(&self, new: CertificateAuthority) -> Result<bool, IdentityError> {
        let Some(tls) = &self.tls else { return Ok(false) };
        let Some(ca) = tls.current.ca() else { return Ok(false) };
        let is_new = ca.replace(new)?;
        if is_new {
            tls.current.renew()?;
            tls.registry.trust(&ca.certificates())?;
        }
        Ok(is_new)
    }

    /// Replaces the revocation list, which maps identities (`operator/ann`) to revocation times. Certificates
    /// issued up to that time are rejected, and their open connections are closed.
    pub fn revoke(&self, revoked: BTreeMap<String, SystemTime>) {
        if let Some(tls) = &self.tls {
            tls.registry.revoke(revoked);
        }
    }

    /// Closes the connections of the agents that fail `has_grant`. Connections younger than `age_min` stay open, so
    /// that such an agent can learn why, or join again.
    pub fn disconnect_agents(&self, age_min: Duration, has_grant: impl Fn(&Identity) -> bool) {
        if let Some(tls) = &self.tls {
            tls.registry.disconnect_agents(age_min, has_grant);
        }
    }

    /// Connects to a master. Name resolution, TCP and TLS each have their own timeout here, so the endpoint
    /// should have no `connect_timeout`, which would include the wait for the name server.
    ///
    /// # Errors
    ///
    /// Returns an error if the endpoint is unreachable or is not a master of this installation.
    pub async fn connect(&self, endpoint: &Endpoint) -> Result<Channel, tonic::transport::Error> {
        endpoint.connect_with_connector(self.connector()).await
    }

    /// Returns a channel that connects to a master on first use and reconnects when the connection is lost.
    #[must_use]
    pub fn connect_lazy(&self, endpoint: &Endpoint) -> Channel {
        endpoint.connect_with_connector_lazy(self.connector())
    }

    /// Starts resolving the names in `addresses` (`host:port`), so that a later connection does not wait for
    /// the name server.
    pub fn prefetch(&self, addresses: &[String]) {
        if self.dial.is_none() {
            self.next_hops(addresses).iter().for_each(|address| resolver::SYSTEM.prefetch(host_of(address)));
        }
    }

    fn connector(&self) -> Connector {
        let security = self.clone();
        Connector::new(tower::service_fn(move |uri| security.clone().open(uri).map_ok(TokioIo::new)))
    }

    async fn open(self, uri: Uri) -> io::Result<Connection> {
        if let Some(dial) = self.dial {
            return with_timeout(CONNECT_TIMEOUT, "TCP", dial(uri)).await;
        }
        with_timeout(CONNECT_TIMEOUT, "TCP", self.isolation.until_clear().map(Ok)).await?;
        let socket = self.proxy.connect(&uri).await?;
        let address = socket.peer_addr().ok();
        let socket = self.isolation.gate(socket, Traffic::Masters, None);
        match &self.tls {
            Some(tls) => with_timeout(TLS_TIMEOUT, "TLS", connect_tls(tls, socket, address)).await,
            None => Ok(Connection::plain(socket, address)),
        }
    }

    /// Returns the stream of incoming connections for a gRPC server. A failed handshake does not affect other
    /// connections.
    ///
    /// # Errors
    ///
    /// Returns an error if the TLS configuration cannot be built.
    pub fn incoming(
        &self,
        listener: TcpListener,
        clients: Clients,
    ) -> Result<impl Incoming<Item = io::Result<Connection>> + Send + use<>, IdentityError> {
        let acceptor = self.acceptor(clients)?;
        let admitting = acceptor.clone();
        // Admit one socket at a time: a socket that waits for a slot is open but not yet counted.
        let admitted = TcpListenerStream::new(listener).then(move |accepted| {
            let acceptor = admitting.clone();
            async move {
                if let Err(error) = &accepted {
                    tracing::warn!(%error, "failed to accept a connection");
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                }
                acceptor.admit(accepted?).await
            }
        });
        let handshakes = admitted.map(move |admitted| {
            let acceptor = acceptor.clone();
            async move { acceptor.handshake(admitted?).await }
        });
        // The connection table bounds concurrent handshakes. A bound here would let idle clients block the
        // accept queue.
        Ok(handshakes.buffer_unordered(usize::MAX))
    }

    /// Returns an acceptor for a server that runs its own accept loop.
    ///
    /// # Errors
    ///
    /// Returns an error if the TLS configuration cannot be built.
    pub fn acceptor(&self, clients: Clients) -> Result<Acceptor, IdentityError> {
        let acceptor = match &self.tls {
            None => Acceptor::plain(clients),
            Some(tls) => Acceptor::tls(
                clients,
                Arc::<CurrentCertificate>::clone(&tls.current),
                Some(Arc::clone(&tls.registry)),
            )?,
        };
        Ok(acceptor.with_isolation(self.isolation.clone()))
    }
}

/// Returns whether `address` (`host:port`) is a loopback address.
#[must_use]
pub fn is_loopback(address: &str) -> bool {
    let host = host_of(address);
    host == "localhost" || host.parse().is_ok_and(|address: std::net::IpAddr| address.is_loopback())
}

/// Returns the host of `host:port`, without the brackets of an IPv6 address.
fn host_of(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_matches(['[', ']'])
}

type Connector = tower::util::BoxCloneSyncService<Uri, TokioIo<Connection>, io::Error>;

pub(crate) async fn with_timeout<T>(
    timeout: Duration,
    protocol: &str,
    handshake: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    tokio::time::timeout(timeout, handshake).await.unwrap_or_else(|_elapsed| {
        let message = format!("the {protocol} handshake timed out after {} s", timeout.as_secs());
        Err(io::Error::new(io::ErrorKind::TimedOut, message))
    })
}

/// Tries the addresses of a host in turn, and returns the last error if none accepts.
pub(crate) async fn connect_tcp(uri: &Uri) -> io::Result<TcpStream> {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let port = uri.port_u16().unwrap_or(80);
    let mut result = Err(io::ErrorKind::AddrNotAvailable.into());
    let addresses = resolver::SYSTEM.resolve(host).await.map_err(io::Error::other)?;
    for address in addresses {
        result = with_timeout(CONNECT_TIMEOUT, "TCP", TcpStream::connect((address, port))).await;
        if result.is_ok() {
            break;
        }
    }
    let socket: TcpStream = result?;
    socket.set_nodelay(true)?;
    Ok(socket)
}

async fn connect_tls(tls: &Tls, socket: GatedSocket, address: Option<SocketAddr>) -> io::Result<Connection> {
    // Verify the name shared by all masters, regardless of the address.
    let master = ServerName::try_from(MASTER_HOST).map_err(io::Error::other)?;
    let trusted = tls.registry.trusted();
    let stream = TlsConnector::from(Arc::clone(&tls.connector)).connect(master, socket).await?;
    let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let certificate = certificate.ok_or_else(|| io::Error::other("the server presented no certificate"))?;
    let owner = Owner::parse(certificate).map_err(io::Error::other)?;
    let identity = owner.identity.clone();
    let issued_at = Some(owner.issued_at);
    let admitted = tls.registry.admit(owner, certificate, &trusted);
    if admitted.is_none() {
        return Err(io::Error::other(format!("the certificate of {identity} was revoked")));
    }
    let stream: Box<dyn Socket> = Box::new(stream);
    let caller = Caller::Authenticated(identity);
    let peer = Peer { address, caller, issued_at, expires_at: None };
    Ok(Connection { stream, peer, admitted, preamble: None, slot: None })
}
