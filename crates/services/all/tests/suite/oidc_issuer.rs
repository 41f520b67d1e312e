//! An OpenID Connect provider on loopback, which serves its documents over HTTPS and signs tokens with ES256.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::ring::default_provider;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;

/// A defect of the provider's server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Defect {
    /// The server presents the CA's certificate, but another CA signed its own.
    ForeignChain,
    WrongHost,
    WrongIssuer,
    OversizedKeys,
}

pub(crate) struct Issuer {
    /// The URL without `https://`.
    pub(crate) name: String,
    /// The thumbprint of the CA.
    pub(crate) thumbprint: String,
    pub(crate) connections: Arc<AtomicUsize>,
    key: EcdsaKeyPair,
    _server: JoinSet<()>,
}

impl Issuer {
    pub(crate) async fn start(defect: Option<Defect>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let name = listener.local_addr().expect("the socket is bound").to_string();
        let algorithm = &ECDSA_P256_SHA256_FIXED_SIGNING;
        let random = SystemRandom::new();
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(algorithm, &random).expect("a key is generated");
        let key = EcdsaKeyPair::from_pkcs8(algorithm, pkcs8.as_ref(), &random).expect("the key is valid");
        let (x, y) = key.public_key().as_ref()[1..].split_at(32);
        let padding = " ".repeat(if defect == Some(Defect::OversizedKeys) { 300_000 } else { 0 });
        // One document serves as both the discovery document and the key set.
        let document = json!({
            "issuer": format!("https://{name}{}", if defect == Some(Defect::WrongIssuer) { "/other" } else { "" }),
            "jwks_uri": format!("https://{name}/keys"),
            "keys": [{"kid": "1", "kty": "EC", "crv": "P-256", "x": encode(x), "y": encode(y)}],
        });
        let (acceptor, thumbprint) = tls(defect).expect("the certificates are generated");
        let connections = Arc::new(AtomicUsize::new(0));
        let mut server = JoinSet::new();
        let count = Arc::clone(&connections);
        let body = format!("{document}{padding}");
        server.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                count.fetch_add(1, Ordering::Relaxed);
                // A client that rejects the certificate closes the connection.
                let _ = respond(&acceptor, stream, &body).await;
            }
        });
        Self { name, thumbprint, connections, key, _server: server }
    }

    pub(crate) fn sign(&self, header: &Value, claims: &Value) -> String {
        let message = format!("{}.{}", encode(header.to_string()), encode(claims.to_string()));
        let signature = self.key.sign(&SystemRandom::new(), message.as_bytes()).expect("the token is signed");
        format!("{message}.{}", encode(signature))
    }
}

fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

fn tls(defect: Option<Defect>) -> Result<(TlsAcceptor, String), Box<dyn std::error::Error>> {
    let authority = || {
        let mut parameters = CertificateParams::default();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters.distinguished_name.push(DnType::CommonName, "CA");
        CertifiedIssuer::self_signed(parameters, KeyPair::generate()?)
    };
    let ca = authority()?;
    let foreign = authority()?;
    let key = KeyPair::generate()?;
    let host = if defect == Some(Defect::WrongHost) { "other.test" } else { "127.0.0.1" };
    let signer = if defect == Some(Defect::ForeignChain) { &foreign } else { &ca };
    let certificate = CertificateParams::new([host.to_owned()])?.signed_by(&key, signer)?;
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(
            vec![certificate.der().clone(), ca.der().clone()],
            PrivateKeyDer::try_from(key.serialize_der())?,
        )?;
    Ok((Arc::new(config).into(), hex::encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, ca.der()))))
}

async fn respond(acceptor: &TlsAcceptor, stream: TcpStream, body: &str) -> std::io::Result<()> {
    let mut stream = BufReader::new(acceptor.accept(stream).await?);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).await? > 0 {}
    let response =
        format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    stream.write_all(response.as_bytes()).await?;
    stream.shutdown().await
}
