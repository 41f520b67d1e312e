//! How a port begins its connections, and whom it lets in.

use crate::connection::{Caller, Connection, Peer, Socket};
use crate::connection_table::{AdmittedSocket, ConnectionTable};
use crate::crypto::{TLS13_ONLY, provider};
use crate::descriptors::ConnectionBudget;
use crate::error::IdentityError;
use crate::greeting::{GREETING_TIME_MAX, Greeting};
use crate::name::{Owner, Role};
use crate::revocation::Register;
use crate::server_certificate::ServerCertificate;
use rustls::ServerConfig;
use rustls::server::ResolvesServerCert;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(3);
/// A gRPC port without TLS has no credentials to check. There a connection counts as authenticated once it has sent more than the
/// opening of HTTP/2 takes.
const PLAIN_TRUSTED_AFTER_BYTES: usize = 160;

/// Whom a port lets in at all. What they may call there is the gate's to say.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Clients {
    /// Everybody; a certificate that is shown must be of our authority.
    Everybody,
    /// Only those with a certificate of this role.
    Only(Role),
    /// Web clients: no certificate is asked for, HTTP/1.1 is spoken too.
    Web,
}

/// Makes connections of accepted sockets.
#[derive(Clone)]
pub struct Acceptor {
    tls: Option<TlsAcceptor>,
    clients: Clients,
    /// Whose certificates count, where any are asked for.
    register: Option<Arc<Register>>,
    greeting_time_max: Duration,
    connections: ConnectionTable,
}

impl std::fmt::Debug for Acceptor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Acceptor").field("clients", &self.clients).finish_non_exhaustive()
    }
}

impl Acceptor {
    /// Nobody is asked who he is, and nothing is encrypted: for loopback.
    pub(crate) fn plain(clients: Clients) -> Self {
        Self::new(None, clients, None)
    }

    /// For web clients that know another authority than ours.
    ///
    /// # Errors
    /// If there can be no such port.
    pub fn showing(certificate: Arc<ServerCertificate>) -> Result<Self, IdentityError> {
        Self::tls(Clients::Web, certificate, None)
    }

    pub(crate) fn tls(
        clients: Clients,
        shown: Arc<dyn ResolvesServerCert>,
        register: Option<Arc<Register>>,
    ) -> Result<Self, IdentityError> {
        // AWS clients may be older than ours.
        let versions = if clients == Clients::Web { rustls::ALL_VERSIONS } else { TLS13_ONLY };
        let config = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(versions)
            .map_err(|error| IdentityError::malformed("TLS", &error))?;
        let callers = register.as_deref().filter(|_| clients != Clients::Web);
        let config = match callers.map(|register| register.callers(clients != Clients::Everybody)) {
            Some(verifier) => config.with_client_cert_verifier(Arc::new(verifier)),
            None => config.with_no_client_auth(),
        };
        let mut config = config.with_cert_resolver(shown);
        config.alpn_protocols = vec![b"h2".to_vec()];
        if clients == Clients::Web {
            config.alpn_protocols.push(b"http/1.1".to_vec());
        } else {
            // A resumed connection would show the certificate of the first one, expired or not.
            config.send_tls13_tickets = 0;
        }
        Ok(Self::new(Some(TlsAcceptor::from(Arc::new(config))), clients, register))
    }

    fn new(tls: Option<TlsAcceptor>, clients: Clients, register: Option<Arc<Register>>) -> Self {
        Self {
            tls,
            clients,
            register,
            greeting_time_max: GREETING_TIME_MAX,
            connections: ConnectionTable::new(ConnectionBudget::of_process().of_port(clients)),
        }
    }

    /// Whether its connections are encrypted.
    #[must_use]
    pub const fn is_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// The same with another time until a caller has to have said what he speaks.
    #[must_use]
    pub fn greeted_within(self, time_max: Duration) -> Self {
        Self { greeting_time_max: time_max, ..self }
    }

    /// The same with a limit on open connections, if that is lower than the port's share of the limit on open files.
    #[must_use]
    pub fn limited_to(self, connections_max: usize) -> Self {
        let capacity = connections_max.min(ConnectionBudget::of_process().of_port(self.clients));
        Self { connections: ConnectionTable::new(capacity), ..self }
    }

    /// Counts an accepted socket against the port's limit, closing another connection if it is full. Await this before accepting the
    /// next socket.
    ///
    /// # Errors
    /// If there is no room. The socket is closed.
    pub async fn admit(&self, socket: TcpStream) -> io::Result<AdmittedSocket> {
        // A socket that refuses the option still works.
        let _ = socket.set_nodelay(true);
        let admitted = self.connections.admit(socket).await;
        let mut admitted =
            admitted.ok_or_else(|| io::Error::other("the port has reached its connection limit"))?;
        if self.tls.is_none() && self.clients != Clients::Web {
            admitted.bytes_until_trusted = Some(PLAIN_TRUSTED_AFTER_BYTES);
        }
        Ok(admitted)
    }

    /// [`Acceptor::admit`], then [`Acceptor::handshake`].
    ///
    /// # Errors
    /// As those.
    pub async fn accept(&self, socket: TcpStream) -> io::Result<Connection> {
        self.handshake(self.admit(socket).await?).await
    }

    /// Goes through the handshake, if there is one, for a bounded time.
    ///
    /// # Errors
    /// If it fails, or the caller may not come in here.
    pub async fn handshake(&self, socket: AdmittedSocket) -> io::Result<Connection> {
        let slot = socket.slot.clone();
        let address = socket.socket.peer_addr().ok();
        let greeting = Some(Greeting::within(self.greeting_time_max));
        let Some(tls) = &self.tls else {
            let peer = Peer { address, caller: Caller::Unchecked };
            let stream: Box<dyn Socket> = Box::new(socket);
            return Ok(Connection { stream, peer, admitted: None, greeting, slot: Some(slot) });
        };
        let register = self.register.as_ref().map(|register| (register, register.trusted()));
        let stream = tokio::time::timeout(HANDSHAKE_TIME_MAX, tls.accept(socket)).await??;
        let shown = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let (caller, admitted) = match shown.zip(register) {
            None => (Caller::Anonymous, None),
            Some((shown, (register, trusted))) => {
                let owner = Owner::of(shown).map_err(io::Error::other)?;
                let (identity, is_good) = (owner.identity.clone(), owner.is_good_at(SystemTime::now()));
                match register.admit(owner, shown, &trusted) {
                    None => (Caller::Revoked(identity), None),
                    admitted if !is_good => (Caller::Expired(identity), admitted),
                    admitted => (Caller::Known(identity), admitted),
                }
            }
        };
        // Where everybody comes in, the gate tells those who were revoked why nothing is done for them.
        let is_welcome = match (self.clients, &caller) {
            (Clients::Only(role), Caller::Known(identity)) => identity.role() == role,
            (Clients::Only(_), _) => false,
            (Clients::Everybody | Clients::Web, _) => true,
        };
        if !is_welcome {
            return Err(io::Error::other(format!("{caller:?} may not come in here")));
        }
        if matches!(caller, Caller::Known(_)) {
            slot.mark_authenticated();
        }
        let stream: Box<dyn Socket> = Box::new(stream);
        Ok(Connection { stream, peer: Peer { address, caller }, admitted, greeting, slot: Some(slot) })
    }
}
