//! Accepts connections on a port: connection limit, TLS handshake and client authentication.

use crate::connection::{Caller, Connection, Peer, Socket};
use crate::connection_table::{AdmittedSocket, ConnectionTable};
use crate::crypto::{TLS13_ONLY, provider};
use crate::descriptors::ConnectionBudget;
use crate::error::IdentityError;
use crate::isolation::{Isolation, Traffic};
use crate::name::{Owner, Role};
use crate::preamble::{PREAMBLE_TIMEOUT, Preamble};
use crate::revocation::TrustRegistry;
use crate::server_certificate::ServerCertificate;
use rustls::ServerConfig;
use rustls::server::ResolvesServerCert;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// The first byte of a TLS connection: the content type of a handshake record.
const TLS_HANDSHAKE_RECORD: u8 = 0x16;
/// A plaintext gRPC port has no credentials to check, so a connection counts as authenticated once it has
/// sent more bytes than the HTTP/2 preamble.
const PLAIN_TRUSTED_AFTER_BYTES: usize = 160;

/// The clients that may connect to a port. The authorization layer decides which RPCs they may call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Clients {
    /// Any client. A certificate, if presented, must be signed by the installation's CA.
    Any,
    /// Only clients with a certificate for this role.
    Only(Role),
    /// Web clients. No certificate is requested, and HTTP/1.1 is also supported.
    Web,
}

/// Turns accepted sockets into connections.
#[derive(Clone)]
pub struct Acceptor {
    tls: Option<TlsAcceptor>,
    clients: Clients,
    /// Trusted roots and revocations, used to verify client certificates.
    register: Option<Arc<TrustRegistry>>,
    preamble_timeout: Duration,
    connections: ConnectionTable,
    isolation: Isolation,
}

impl std::fmt::Debug for Acceptor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Acceptor").field("clients", &self.clients).finish_non_exhaustive()
    }
}

impl Acceptor {
    /// Creates an acceptor without authentication or encryption, for loopback.
    #[must_use]
    pub fn plain(clients: Clients) -> Self {
        Self::new(None, clients, None)
    }

    /// Creates an acceptor for web clients that presents a certificate from an external CA.
    ///
    /// # Errors
    ///
    /// Returns an error if the TLS configuration cannot be built.
    pub fn with_server_certificate(certificate: Arc<ServerCertificate>) -> Result<Self, IdentityError> {
        Self::tls(Clients::Web, certificate, None)
    }

    pub(crate) fn tls(
        clients: Clients,
        resolver: Arc<dyn ResolvesServerCert>,
        register: Option<Arc<TrustRegistry>>,
    ) -> Result<Self, IdentityError> {
        // AWS clients may not support TLS 1.3.
        let versions = if clients == Clients::Web { rustls::ALL_VERSIONS } else { TLS13_ONLY };
        let config = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(versions)
            .map_err(|error| IdentityError::malformed("TLS", &error))?;
        let callers = register.as_deref().filter(|_| clients != Clients::Web);
        let config = match callers.map(|register| register.client_verifier(clients != Clients::Any)) {
            Some(verifier) => config.with_client_cert_verifier(Arc::new(verifier)),
            None => config.with_no_client_auth(),
        };
        let mut config = config.with_cert_resolver(resolver);
        config.alpn_protocols = vec![b"h2".to_vec()];
        if clients == Clients::Web {
            config.alpn_protocols.push(b"http/1.1".to_vec());
        } else {
            // A resumed session would reuse the original certificate, even after it has expired.
            config.send_tls13_tickets = 0;
        }
        Ok(Self::new(Some(TlsAcceptor::from(Arc::new(config))), clients, register))
    }

    fn new(tls: Option<TlsAcceptor>, clients: Clients, register: Option<Arc<TrustRegistry>>) -> Self {
        Self {
            tls,
            clients,
            register,
            preamble_timeout: PREAMBLE_TIMEOUT,
            connections: ConnectionTable::new(ConnectionBudget::for_process().for_port(clients)),
            isolation: Isolation::default(),
        }
    }

    /// Makes the accepted connections subject to the faults of drills.
    #[must_use]
    pub fn with_isolation(self, isolation: Isolation) -> Self {
        Self { isolation, ..self }
    }

    /// Returns whether connections use TLS.
    #[must_use]
    pub const fn is_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Sets how long a client may take to send its protocol preamble.
    #[must_use]
    pub fn with_preamble_timeout(self, timeout: Duration) -> Self {
        Self { preamble_timeout: timeout, ..self }
    }

    /// Limits the number of open connections. The port's share of the open file limit still applies if it is
    /// lower.
    #[must_use]
    pub fn with_connection_limit(self, connections_max: usize) -> Self {
        let capacity = connections_max.min(ConnectionBudget::for_process().for_port(self.clients));
        Self { connections: ConnectionTable::new(capacity), ..self }
    }

    /// Counts an accepted socket against the port's limit, evicting another connection if the port is full.
    /// Await this before accepting the next socket.
    ///
    /// # Errors
    ///
    /// Returns an error and closes the socket if no connection can be evicted.
    pub async fn admit(&self, socket: TcpStream) -> io::Result<AdmittedSocket> {
        // The socket still works if the option cannot be set.
        let _ = socket.set_nodelay(true);
        let admitted = self.connections.admit(socket).await;
        let mut admitted =
            admitted.ok_or_else(|| io::Error::other("the port has reached its connection limit"))?;
        if self.tls.is_none() && self.clients != Clients::Web {
            admitted.bytes_until_trusted = Some(PLAIN_TRUSTED_AFTER_BYTES);
        }
        Ok(admitted)
    }

    /// Runs [`Acceptor::admit`], then [`Acceptor::handshake`].
    ///
    /// # Errors
    ///
    /// Returns the error of either step.
    pub async fn accept(&self, socket: TcpStream) -> io::Result<Connection> {
        self.handshake(self.admit(socket).await?).await
    }

    /// Like [`Acceptor::handshake`], but also accepts a client that does not start a TLS handshake. Returns
    /// the connection and whether it uses TLS.
    ///
    /// # Errors
    ///
    /// Returns an error if the client sends nothing in time, or the handshake fails.
    pub async fn handshake_if_offered(&self, mut socket: AdmittedSocket) -> io::Result<(Connection, bool)> {
        if self.tls.is_none()
            || tokio::time::timeout(HANDSHAKE_TIMEOUT, socket.peek_byte()).await??
                == Some(TLS_HANDSHAKE_RECORD)
        {
            return Ok((self.handshake(socket).await?, self.is_tls()));
        }
        let peer = Peer {
            address: socket.socket.peer_addr().ok(),
            caller: Caller::Anonymous,
            issued_at: None,
            expires_at: None,
        };
        let slot = Some(socket.slot.clone());
        let preamble = Some(Preamble::with_timeout(self.preamble_timeout));
        let socket = self.isolation.gate(socket, Traffic::All, peer.address);
        Ok((Connection { stream: Box::new(socket), peer, admitted: None, preamble, slot }, false))
    }

    /// Performs the TLS handshake, if the port uses TLS.
    ///
    /// # Errors
    ///
    /// Returns an error if the handshake fails or times out, or if the client may not connect to this port.
    pub async fn handshake(&self, socket: AdmittedSocket) -> io::Result<Connection> {
        let slot = socket.slot.clone();
        let address = socket.socket.peer_addr().ok();
        let class = if self.clients == Clients::Only(Role::Master) { Traffic::Masters } else { Traffic::All };
        let socket = self.isolation.gate(socket, class, address);
        let greeting = Some(Preamble::with_timeout(self.preamble_timeout));
        let Some(tls) = &self.tls else {
            let peer = Peer { address, caller: Caller::Unchecked, issued_at: None, expires_at: None };
            let stream: Box<dyn Socket> = Box::new(socket);
            return Ok(Connection { stream, peer, admitted: None, preamble: greeting, slot: Some(slot) });
        };
        let register = self.register.as_ref().map(|register| (register, register.trusted()));
        let stream = tokio::time::timeout(HANDSHAKE_TIMEOUT, tls.accept(socket)).await??;
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let mut issued_at = None;
        let mut expires_at = None;
        let (caller, admitted) = match certificate.zip(register) {
            None => (Caller::Anonymous, None),
            Some((certificate, (register, trusted))) => {
                let owner = Owner::parse(certificate).map_err(io::Error::other)?;
                let identity = owner.identity.clone();
                let is_valid = owner.is_valid_at(SystemTime::now());
                (issued_at, expires_at) = (Some(owner.issued_at), Some(owner.valid_period.end));
                match register.admit(owner, certificate, &trusted) {
                    None => (Caller::Revoked(identity), None),
                    admitted if !is_valid => (Caller::Expired(identity), admitted),
                    admitted => (Caller::Authenticated(identity), admitted),
                }
            }
        };
        // A port open to all clients accepts revoked ones, so that the authorization layer can report why
        // their requests are denied.
        let is_allowed = match (self.clients, &caller) {
            (Clients::Only(role), Caller::Authenticated(identity)) => identity.role() == role,
            (Clients::Only(_), _) => false,
            (Clients::Any | Clients::Web, _) => true,
        };
        if !is_allowed {
            return Err(io::Error::other(format!("{caller:?} is not allowed to connect to this port")));
        }
        if matches!(caller, Caller::Authenticated(_)) {
            slot.mark_authenticated();
        }
        let stream: Box<dyn Socket> = Box::new(stream);
        Ok(Connection {
            stream,
            peer: Peer { address, caller, issued_at, expires_at },
            admitted,
            preamble: greeting,
            slot: Some(slot),
        })
    }
}
