//! What is known about a client before its first request.

use crate::{Budget, Holder};
use rustls::{CipherSuite, ProtocolVersion};
use std::net::SocketAddr;
use std::sync::Arc;

/// The endpoints and security of a client's connection.
#[derive(Debug, Clone)]
pub struct Client {
    /// The client's address.
    pub peer: SocketAddr,
    /// The address to which the client connected.
    pub local: SocketAddr,
    /// `None` for plain HTTP.
    pub tls: Option<TlsInfo>,
    /// What limits the client's requests in flight across its connections. A request beyond the limit gets 503.
    pub requests: Option<(Arc<Budget>, Holder)>,
}

impl Client {
    pub(crate) fn scheme(&self) -> &'static str {
        if self.tls.is_some() { "https" } else { "http" }
    }
}

/// The result of a TLS handshake, with OpenSSL's names, which AWS uses.
#[derive(Debug, Clone)]
pub struct TlsInfo {
    pub(crate) version: &'static str,
    pub(crate) cipher: &'static str,
    pub(crate) server_name: Option<String>,
    pub(crate) is_http2: bool,
}

impl TlsInfo {
    /// Describes a connection whose handshake is complete.
    #[must_use]
    pub fn new(connection: &rustls::ServerConnection) -> Self {
        const CIPHERS: [(CipherSuite, &str); 9] = [
            (CipherSuite::TLS13_AES_128_GCM_SHA256, "TLS_AES_128_GCM_SHA256"),
            (CipherSuite::TLS13_AES_256_GCM_SHA384, "TLS_AES_256_GCM_SHA384"),
            (CipherSuite::TLS13_CHACHA20_POLY1305_SHA256, "TLS_CHACHA20_POLY1305_SHA256"),
            (CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, "ECDHE-ECDSA-AES128-GCM-SHA256"),
            (CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, "ECDHE-ECDSA-AES256-GCM-SHA384"),
            (CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, "ECDHE-ECDSA-CHACHA20-POLY1305"),
            (CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, "ECDHE-RSA-AES128-GCM-SHA256"),
            (CipherSuite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, "ECDHE-RSA-AES256-GCM-SHA384"),
            (CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256, "ECDHE-RSA-CHACHA20-POLY1305"),
        ];
        let suite = connection.negotiated_cipher_suite().map(|suite| suite.suite());
        let is_tls13 = connection.protocol_version() == Some(ProtocolVersion::TLSv1_3);
        Self {
            version: if is_tls13 { "TLSv1.3" } else { "TLSv1.2" },
            cipher: CIPHERS.iter().find(|(known, _)| Some(*known) == suite).map_or("-", |(_, name)| name),
            server_name: connection.server_name().map(str::to_owned),
            is_http2: connection.alpn_protocol() == Some(b"h2"),
        }
    }
}
