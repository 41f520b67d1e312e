//! How this process listens and connects: with TLS and its certificate, or plainly, which is for loopback.

use crate::acceptor::{Acceptor, Clients};
use crate::authority::{Authority, MASTER_HOST};
use crate::connection::{Caller, Connection, Peer, Socket};
use crate::credentials::Credentials;
use crate::crypto::{TLS13_ONLY, provider};
use crate::current::Current;
use crate::error::IdentityError;
use crate::name::{Identity, Owner, Role};
use crate::resolver;
use crate::revocation::Register;
use crate::token::JoinToken;
use crate::trust::Trust;
use futures::future::BoxFuture;
use futures::{Stream as Incoming, StreamExt, TryFutureExt};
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

/// After a failed accept (out of descriptors) it is tried again so much later, instead of at once and for ever.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);
/// Deadline of a TCP handshake with one address. It leaves room for one retransmission at a round trip of 600 ms.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Deadline of the TLS handshake that follows.
const TLS_TIMEOUT: Duration = Duration::from_secs(3);

/// Connects to a host and port of a network that is not the machine's.
pub type Dial = fn(Uri) -> BoxFuture<'static, io::Result<Connection>>;

/// How this process listens and connects. The default is plain.
#[derive(Debug, Clone, Default)]
pub struct Security {
    tls: Option<Arc<Tls>>,
    dial: Option<Dial>,
}

#[derive(Debug)]
struct Tls {
    current: Arc<Current>,
    connector: Arc<ClientConfig>,
    register: Arc<Register>,
}

impl Security {
    /// No TLS: for loopback.
    #[must_use]
    pub const fn plain() -> Self {
        Self { tls: None, dial: None }
    }

    /// No TLS, in a network of the caller's: a simulated one.
    #[must_use]
    pub const fn over(dial: Dial) -> Self {
        Self { tls: None, dial: Some(dial) }
    }

    /// That of a master with this name, reached at these hosts.
    ///
    /// # Errors
    /// If the name or a host is none.
    pub fn of_master(
        authority: Arc<Authority>,
        name: &str,
        hosts: Vec<String>,
    ) -> Result<Self, IdentityError> {
        let roots = authority.certificates();
        let current = Current::of_master(authority, Identity::new(Role::Master, name)?, hosts)?;
        Self::new(&roots, current)
    }

    /// That of an agent or an operator.
    ///
    /// # Errors
    /// If the key is unusable.
    pub fn of(credentials: &Credentials) -> Result<Self, IdentityError> {
        Self::new(credentials.authorities(), Current::given(Some(credentials))?)
    }

    /// That of a machine which has nothing yet but a token: it knows whom to trust, and shows nothing.
    ///
    /// # Errors
    /// If the token's certificate is unusable.
    pub fn joining(token: &JoinToken) -> Result<Self, IdentityError> {
        Self::new(token.authorities(), Current::given(None)?)
    }

    fn new(roots: &[CertificateDer<'static>], current: Current) -> Result<Self, IdentityError> {
        let (trust, current) = (Arc::new(Trust::new(roots)?), Arc::new(current));
        let mut connector = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(TLS13_ONLY)
            .map_err(|error| IdentityError::malformed("TLS", &error))?
            // It asks rustls's own verifier for the roots of that moment.
            .dangerous()
            .with_custom_certificate_verifier(Arc::<Trust>::clone(&trust))
            .with_client_cert_resolver(Arc::<Current>::clone(&current));
        connector.alpn_protocols = vec![b"h2".to_vec()];
        let connector = Arc::new(connector);
        let tls = Arc::new(Tls { current, connector, register: Arc::new(Register::new(trust)) });
        Ok(Self { tls: Some(tls), dial: None })
    }

    /// Whose certificate is shown; none while there is none.
    #[must_use]
    pub fn identity(&self) -> Option<Identity> {
        self.tls.as_ref()?.current.identity()
    }

    /// Whether connections are encrypted.
    #[must_use]
    pub const fn is_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Shows other credentials from now on, in new connections, and trusts whom they trust.
    ///
    /// # Errors
    /// If the key is unusable.
    pub fn replace(&self, credentials: &Credentials) -> Result<(), IdentityError> {
        let Some(tls) = &self.tls else { return Ok(()) };
        tls.current.replace(credentials)?;
        tls.register.trust(credentials.authorities())
    }

    /// A master goes on with what the file of its authority says now: whom it trusts, and who signs. Connections stay, but for those
    /// whose certificate counts no more. Whether anything is new.
    ///
    /// # Errors
    /// If it is the authority of another installation.
    pub fn replace_authority(&self, new: Authority) -> Result<bool, IdentityError> {
        let Some(tls) = &self.tls else { return Ok(false) };
        let Some(authority) = tls.current.authority() else { return Ok(false) };
        let is_new = authority.replace(new)?;
        if is_new {
            tls.current.renew()?;
            tls.register.trust(&authority.certificates())?;
        }
        Ok(is_new)
    }

    /// Certificates of these (`operator/ann`) that were made until then count no more, and no others are revoked. Whoever is
    /// connected with one is cut off.
    pub fn revoke(&self, revoked: BTreeMap<String, SystemTime>) {
        if let Some(tls) = &self.tls {
            tls.register.revoke(revoked);
        }
    }

    /// Connects to a master. Name resolution, TCP and TLS each have their own deadline here, so the endpoint should have no
    /// `connect_timeout`: that would include the wait for the name server.
    ///
    /// # Errors
    /// If nobody answers there, or somebody who is no master of ours.
    pub async fn connect(&self, endpoint: &Endpoint) -> Result<Channel, tonic::transport::Error> {
        endpoint.connect_with_connector(self.connector()).await
    }

    /// Connects to a master when that is first needed, and again whenever the connection is lost.
    #[must_use]
    pub fn connect_lazy(&self, endpoint: &Endpoint) -> Channel {
        endpoint.connect_with_connector_lazy(self.connector())
    }

    /// Starts to resolve the names in these addresses (`host:port`), so that a later connection does not wait for the name server.
    pub fn prefetch(&self, addresses: &[String]) {
        if self.dial.is_none() {
            addresses.iter().for_each(|address| resolver::SYSTEM.prefetch(host_of(address)));
        }
    }

    fn connector(&self) -> Connector {
        let security = self.clone();
        Connector::new(tower::service_fn(move |uri| security.clone().open(uri).map_ok(TokioIo::new)))
    }

    async fn open(self, uri: Uri) -> io::Result<Connection> {
        if let Some(dial) = self.dial {
            return within(CONNECT_TIMEOUT, "TCP", dial(uri)).await;
        }
        let socket = connect_tcp(&uri).await?;
        let address = socket.peer_addr().ok();
        match &self.tls {
            Some(tls) => within(TLS_TIMEOUT, "TLS", connect_tls(tls, socket, address)).await,
            None => Ok(Connection::plain(socket, address)),
        }
    }

    /// Accepts connections, for a gRPC server. One that does not get through its handshake is dropped and disturbs no other.
    ///
    /// # Errors
    /// If there can be no such port.
    pub fn incoming(
        &self,
        listener: TcpListener,
        clients: Clients,
    ) -> Result<impl Incoming<Item = io::Result<Connection>> + Send + use<>, IdentityError> {
        let acceptor = self.acceptor(clients)?;
        let admitting = acceptor.clone();
        // One at a time: a socket that waits for room is open, but not counted yet.
        let admitted = TcpListenerStream::new(listener).then(move |accepted| {
            let acceptor = admitting.clone();
            async move {
                if let Err(error) = &accepted {
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_RETRY).await;
                }
                acceptor.admit(accepted?).await
            }
        });
        let handshakes = admitted.map(move |admitted| {
            let acceptor = acceptor.clone();
            async move { acceptor.handshake(admitted?).await }
        });
        // The connection table bounds them. A bound here would let silent clients hold up the accept queue.
        Ok(handshakes.buffer_unordered(usize::MAX))
    }

    /// What makes connections of accepted sockets, for a server that accepts by itself.
    ///
    /// # Errors
    /// If there can be no such port.
    pub fn acceptor(&self, clients: Clients) -> Result<Acceptor, IdentityError> {
        match &self.tls {
            None => Ok(Acceptor::plain(clients)),
            Some(tls) => {
                Acceptor::tls(clients, Arc::<Current>::clone(&tls.current), Some(Arc::clone(&tls.register)))
            }
        }
    }
}

/// Whether an address (`host:port`) stays on this machine.
#[must_use]
pub fn is_loopback(address: &str) -> bool {
    let host = host_of(address);
    host == "localhost" || host.parse().is_ok_and(|address: std::net::IpAddr| address.is_loopback())
}

/// The host of `host:port`, without the brackets of an IPv6 address.
fn host_of(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_matches(['[', ']'])
}

type Connector = tower::util::BoxCloneSyncService<Uri, TokioIo<Connection>, io::Error>;

async fn within<T>(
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
async fn connect_tcp(uri: &Uri) -> io::Result<TcpStream> {
    let (host, port) =
        (uri.host().unwrap_or_default().trim_matches(['[', ']']), uri.port_u16().unwrap_or(80));
    let mut result = Err(io::ErrorKind::AddrNotAvailable.into());
    let addresses = resolver::SYSTEM.resolve(host).await.map_err(io::Error::other)?;
    for address in addresses {
        result = within(CONNECT_TIMEOUT, "TCP", TcpStream::connect((address, port))).await;
        if result.is_ok() {
            break;
        }
    }
    let socket: TcpStream = result?;
    socket.set_nodelay(true)?;
    Ok(socket)
}

async fn connect_tls(tls: &Tls, socket: TcpStream, address: Option<SocketAddr>) -> io::Result<Connection> {
    // Wherever it is: what counts is that the authority calls it a master.
    let master = ServerName::try_from(MASTER_HOST).map_err(io::Error::other)?;
    let trusted = tls.register.trusted();
    let stream = TlsConnector::from(Arc::clone(&tls.connector)).connect(master, socket).await?;
    let shown = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let shown = shown.ok_or_else(|| io::Error::other("it has shown no certificate"))?;
    let owner = Owner::of(shown).map_err(io::Error::other)?;
    let identity = owner.identity.clone();
    let admitted = tls.register.admit(owner, shown, &trusted);
    if admitted.is_none() {
        return Err(io::Error::other(format!("the certificate of {identity} was revoked")));
    }
    let (stream, caller): (Box<dyn Socket>, _) = (Box::new(stream), Caller::Known(identity));
    Ok(Connection { stream, peer: Peer { address, caller }, admitted, greeting: None, slot: None })
}
