//! TLS termination.

use crate::fixture::{Fixture, Plan, WEB, get, named_target, ping};
use barque_proxy_api::{Certificate, Protocol};
use barque_proxy_http::target_tls_config;
use rustls::pki_types::ServerName;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// Adds or replaces a certificate of a node's listener, and returns it in DER.
pub(crate) fn import(plan: &mut Plan, node: &str, id: &str, name: &str, is_ecdsa: bool) -> Vec<u8> {
    let algorithm = if is_ecdsa { &rcgen::PKCS_ECDSA_P256_SHA256 } else { &rcgen::PKCS_ED25519 };
    let key = rcgen::KeyPair::generate_for(algorithm).unwrap();
    let certificate = rcgen::CertificateParams::new([name.to_owned()]).unwrap().self_signed(&key).unwrap();
    let source = Certificate { chain_pem: certificate.pem(), private_key_pem: key.serialize_pem() };
    if plan.config.certificates.insert(id.into(), source).is_none() {
        plan.listener(node).tls.get_or_insert_default().certificates.push(id.into());
    }
    certificate.der().to_vec()
}

/// Connects without resuming a session, and returns the server's certificate too.
async fn connect(address: SocketAddr, name: &str) -> (TlsStream<TcpStream>, Vec<u8>) {
    let mut config = Arc::unwrap_or_clone(target_tls_config(false));
    (config.resumption, config.enable_sni) = (rustls::client::Resumption::disabled(), true);
    let name = ServerName::try_from(name.to_owned()).unwrap();
    let socket = TcpStream::connect(address).await.unwrap();
    let stream = TlsConnector::from(Arc::new(config)).connect(name, socket).await.unwrap();
    let certificate = stream.get_ref().1.peer_certificates().unwrap()[0].to_vec();
    (stream, certificate)
}

#[tokio::test]
async fn sni_prefers_ecdsa_and_falls_back_to_the_default() {
    let mut plan = Plan::forwarding(Protocol::Tls);
    plan.register("a", named_target(b'a').await);
    let default = import(&mut plan, WEB, "default", "default.test", true);
    import(&mut plan, WEB, "other-key", "a.test", false);
    let ecdsa = import(&mut plan, WEB, "ecdsa", "a.test", true);
    let wildcard = import(&mut plan, WEB, "wildcard", "*.b.test", false);
    let _fixture = Fixture::start(&mut plan);
    for (name, expected) in
        [("a.test", &ecdsa), ("X.b.test", &wildcard), ("x.y.b.test", &default), ("127.0.0.1", &default)]
    {
        let (mut stream, certificate) = connect(plan.address, name).await;
        assert!(certificate == *expected, "{name}");
        assert_eq!(ping(&mut stream).await.unwrap(), b'a');
    }
}

#[tokio::test]
async fn a_replaced_certificate_applies_to_new_connections_and_an_invalid_one_is_refused() {
    let mut plan = Plan::new();
    plan.add_site("site", Protocol::Https);
    let first = import(&mut plan, "site", "c", "a.test", true);
    let first_key = plan.config.certificates["c"].private_key_pem.clone();
    let mut fixture = Fixture::start(&mut plan);
    let (mut open, certificate) = connect(plan.address, "a.test").await;
    assert_eq!(certificate, first);
    let second = import(&mut plan, "site", "c", "a.test", true);
    fixture.apply(&mut plan);
    assert_eq!(connect(plan.address, "a.test").await.1, second);
    assert_eq!(get(&mut open, "a.test").await.unwrap().1, "site");
    import(&mut plan, "site", "c", "a.test", true);
    plan.config.certificates.get_mut("c").unwrap().private_key_pem = first_key;
    fixture.apply(&mut plan);
    assert!(fixture.errors("site").contains("certificate c is unusable"), "{}", fixture.errors("site"));
    assert_eq!(connect(plan.address, "a.test").await.1, second);
}

#[tokio::test]
async fn load_balancers_share_a_port_by_the_names_in_their_certificates() {
    let mut plan = Plan::new();
    plan.add_site("old", Protocol::Https);
    plan.add_site("new", Protocol::Https);
    let old = import(&mut plan, "old", "1", "a.example", true);
    let new = import(&mut plan, "new", "2", "b.example", true);
    let _fixture = Fixture::start(&mut plan);
    for (name, expected, body) in
        [("b.example", &new, "new"), ("new.test", &new, "new"), ("c.example", &old, "old")]
    {
        let (mut stream, certificate) = connect(plan.address, name).await;
        assert!(certificate == *expected, "{name}");
        assert_eq!(get(&mut stream, "unknown").await.unwrap().1, body);
    }
}

#[tokio::test]
async fn another_listeners_handshake_does_not_bypass_a_security_policy() {
    let mut plan = Plan::new();
    for id in ["lax", "strict"] {
        plan.add_site(id, Protocol::Https);
        import(&mut plan, id, id, &format!("{id}.test"), true);
    }
    plan.listener("strict").tls.as_mut().unwrap().requires_tls13 = true;
    let _fixture = Fixture::start(&mut plan);
    assert_eq!(get(&mut connect(plan.address, "lax.test").await.0, "strict.test").await.unwrap().1, "strict");

    let (_, certificate) = connect(plan.address, "lax.test").await;
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certificate.into()).unwrap();
    let config = rustls::ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
        .with_protocol_versions(&[&rustls::version::TLS12])
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let name = "lax.test".try_into().unwrap();
    let socket = TcpStream::connect(plan.address).await.unwrap();
    let mut stream = TlsConnector::from(Arc::new(config)).connect(name, socket).await.unwrap();
    assert_eq!(get(&mut stream, "lax.test").await.unwrap().1, "lax");
    assert!(get(&mut stream, "strict.test").await.unwrap().0.starts_with("http/1.1 503"));
}
