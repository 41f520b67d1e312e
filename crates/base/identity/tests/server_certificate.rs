//! Tests of an operator-supplied certificate for web clients.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

use barque_identity::{Acceptor, ServerCertificate};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;

const HOST: &str = "ecs.example.com";

/// An external CA.
struct Ca {
    certificate: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
}

impl Ca {
    fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap().der().clone();
        let issuer = Issuer::from_ca_cert_der(&certificate, key).unwrap();
        Self { certificate, issuer }
    }

    /// Issues a certificate and its key.
    fn issue(&self) -> [String; 2] {
        let params = CertificateParams::new(vec![HOST.to_owned()]).unwrap();
        let key = KeyPair::generate().unwrap();
        [params.signed_by(&key, &self.issuer).unwrap().pem(), key.serialize_pem()]
    }

    /// Returns whether a client that trusts only this CA can connect.
    async fn is_trusted_at(&self, address: &str) -> bool {
        let mut roots = RootCertStore::empty();
        roots.add(self.certificate.clone()).unwrap();
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let config = config.unwrap().with_root_certificates(roots).with_no_client_auth();
        let socket = TcpStream::connect(address).await.unwrap();
        let host = ServerName::try_from(HOST).unwrap();
        TlsConnector::from(Arc::new(config)).connect(host, socket).await.is_ok()
    }
}

/// Writes a certificate file and a key file.
fn files(dir: &TempDir, [certificate, key]: &[String; 2]) -> [PathBuf; 2] {
    let paths = ["certificate.pem", "key.pem"].map(|name| dir.path().join(name));
    fs::write(&paths[0], certificate).unwrap();
    fs::write(&paths[1], key).unwrap();
    paths
}

#[tokio::test]
async fn serves_external_certificate_and_reloads_it() {
    let dir = tempfile::tempdir().unwrap();
    let first = Ca::new();
    let second = Ca::new();
    let [certificate, key] = files(&dir, &first.issue());
    let server_certificate = Arc::new(ServerCertificate::read(&certificate, &key).unwrap());
    let acceptor = Acceptor::with_server_certificate(Arc::clone(&server_certificate)).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        loop {
            let _ = acceptor.accept(listener.accept().await.unwrap().0).await;
        }
    });
    assert!(first.is_trusted_at(&address).await && !second.is_trusted_at(&address).await);
    assert!(!server_certificate.reload().unwrap(), "the certificate should be unchanged");

    // A renewal writes the two files one after the other.
    let [new_certificate, new_key] = second.issue();
    fs::write(&certificate, new_certificate).unwrap();
    assert!(
        server_certificate.reload().unwrap_err().to_string().contains("does not match the first certificate")
    );
    assert!(first.is_trusted_at(&address).await);
    fs::write(&key, new_key).unwrap();
    assert!(server_certificate.reload().unwrap());
    assert!(second.is_trusted_at(&address).await && !first.is_trusted_at(&address).await);
}

#[test]
fn errors_describe_invalid_files() {
    let dir = tempfile::tempdir().unwrap();
    let ca = Ca::new();
    let [certificate, key] = ca.issue();
    let [_, other_key] = ca.issue();
    let locked = key.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY");
    let both = [certificate.as_str(), &key].concat();
    let junk = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n".to_owned();
    for (certificate, key, expected) in [
        (&certificate, &other_key, "key.pem does not match the first certificate in"),
        (&certificate, &locked, "key.pem has no private key, or only one with a passphrase"),
        (&key, &key, "certificate.pem has no certificate"),
        (&junk, &key, "certificate.pem cannot be used for TLS"),
        (&both[..both.len() - 9].to_owned(), &key, "certificate.pem is not a valid PEM file"),
    ] {
        let [certificate, key] = files(&dir, &[certificate.clone(), key.clone()]);
        let error = ServerCertificate::read(&certificate, &key).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let [certificate, _] = files(&dir, &[both, String::new()]);
    ServerCertificate::read(&certificate, &certificate).unwrap();
    let error = ServerCertificate::read(&dir.path().join("none.pem"), &certificate).unwrap_err().to_string();
    assert!(error.contains("none.pem: No such file"), "{error}");
}
