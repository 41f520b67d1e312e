//! What web clients are shown, where an operator has a certificate of his own.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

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

/// Somebody's authority.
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

    /// A certificate and its key.
    fn issue(&self) -> [String; 2] {
        let (params, key) =
            (CertificateParams::new(vec![HOST.to_owned()]).unwrap(), KeyPair::generate().unwrap());
        [params.signed_by(&key, &self.issuer).unwrap().pem(), key.serialize_pem()]
    }

    /// Whether a client that trusts nobody else connects.
    async fn is_shown_at(&self, address: &str) -> bool {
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

/// The files of a certificate and of a key.
fn files(dir: &TempDir, [certificate, key]: &[String; 2]) -> [PathBuf; 2] {
    let paths = ["certificate.pem", "key.pem"].map(|name| dir.path().join(name));
    fs::write(&paths[0], certificate).unwrap();
    fs::write(&paths[1], key).unwrap();
    paths
}

#[tokio::test]
async fn clients_that_know_only_the_operators_authority_are_let_in_and_see_each_new_certificate() {
    let (dir, first, second) = (tempfile::tempdir().unwrap(), Ca::new(), Ca::new());
    let [certificate, key] = files(&dir, &first.issue());
    let shown = Arc::new(ServerCertificate::read(&certificate, &key).unwrap());
    let acceptor = Acceptor::showing(Arc::clone(&shown)).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        loop {
            let _ = acceptor.accept(listener.accept().await.unwrap().0).await;
        }
    });
    assert!(first.is_shown_at(&address).await && !second.is_shown_at(&address).await);
    assert!(!shown.reread().unwrap(), "nothing is new");

    // Whoever renews them writes one file after the other.
    let [new_certificate, new_key] = second.issue();
    fs::write(&certificate, new_certificate).unwrap();
    assert!(shown.reread().unwrap_err().to_string().contains("is not that of the first certificate"));
    assert!(first.is_shown_at(&address).await);
    fs::write(&key, new_key).unwrap();
    assert!(shown.reread().unwrap());
    assert!(second.is_shown_at(&address).await && !first.is_shown_at(&address).await);
}

#[test]
fn what_is_wrong_with_a_file_is_said() {
    let (dir, ca) = (tempfile::tempdir().unwrap(), Ca::new());
    let ([certificate, key], [_, other_key]) = (ca.issue(), ca.issue());
    let locked = key.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY");
    let both = [certificate.as_str(), &key].concat();
    let junk = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n".to_owned();
    for (certificate, key, expected) in [
        (&certificate, &other_key, "key.pem is not that of the first certificate in"),
        (&certificate, &locked, "key.pem has no private key, or only one with a passphrase"),
        (&key, &key, "certificate.pem has no certificate"),
        (&junk, &key, "certificate.pem cannot be used for TLS"),
        (&both[..both.len() - 9].to_owned(), &key, "certificate.pem is no whole PEM file"),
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
