//! Authentication tests over real connections.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

use barque_identity::authorization::AuthorizationLayer;
use barque_identity::{
    CertificateAuthority, CertificateIssuer, Clients, Credentials, Identity, JoinToken, Proxy, Role,
    Security, enrol, fetch_ca, renew,
};
use barque_test_support::wait;
use expect_test::expect;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tonic::transport::{Endpoint, Server};

const HOUR: Duration = Duration::from_secs(60 * 60);

fn operator(ca: &CertificateAuthority, lifetime: Duration) -> Credentials {
    ca.issue(&Identity::new(Role::Operator, "ann").unwrap(), &[], lifetime).unwrap()
}

/// Starts a master that issues certificates and returns its address.
async fn master(ca: &Arc<CertificateAuthority>, clients: Clients) -> String {
    serve(&master_security(ca), ca, clients).await
}

fn master_security(ca: &Arc<CertificateAuthority>) -> Security {
    Security::for_master(Arc::clone(ca), "m-1", vec!["127.0.0.1".into()]).unwrap()
}

async fn serve(security: &Security, ca: &Arc<CertificateAuthority>, clients: Clients) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let incoming = security.incoming(listener, clients).unwrap();
    let service = CertificateIssuer::service(
        Arc::clone(ca),
        Arc::new(|_, _, _, _| {}),
        Arc::new(|_, _| Box::pin(async { Ok(()) })),
    );
    let server = Server::builder().layer(AuthorizationLayer::default()).add_service(service);
    tokio::spawn(server.serve_with_incoming(incoming));
    address
}

/// Returns whether a connection can be established and carries a call.
async fn reaches(address: &str, security: &Security) -> bool {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
    let Ok(channel) = security.connect(&endpoint).await else { return false };
    let mut client =
        barque_proto::agent::v1::certificate_service_client::CertificateServiceClient::new(channel);
    let response =
        client.issue_certificate(barque_proto::agent::v1::IssueCertificateRequest::default()).await;
    // The request is empty, so the service rejects it, but the transport must not.
    response.is_err_and(|status| {
        status.message().contains("join token") || status.message().contains("signing request")
    })
}

#[tokio::test]
async fn agent_joins_with_token_and_keeps_identity_on_renewal() {
    let ca = Arc::new(CertificateAuthority::generate().unwrap());
    let masters = vec!["127.0.0.1:1".to_owned(), master(&ca, Clients::Any).await];
    let token = JoinToken::parse(&JoinToken::new(&ca, HOUR).to_string()).unwrap();
    let credentials = enrol(&masters, &token, &Proxy::default()).await.unwrap();
    assert_eq!((credentials.identity().role(), credentials.identity().name().len()), (Role::Agent, 32));
    let renewed = renew(&masters, &Credentials::from_pem(&credentials.to_pem()).unwrap(), &Proxy::default())
        .await
        .unwrap();
    assert_eq!(renewed.identity(), credentials.identity());
    assert_ne!(renewed.to_pem(), credentials.to_pem());
    let other = enrol(&masters, &token, &Proxy::default()).await.unwrap();
    assert_ne!(other.identity(), credentials.identity());
}

#[tokio::test]
async fn only_agents_can_renew_expired_certificate() {
    let ca = Arc::new(CertificateAuthority::generate().unwrap());
    let masters = vec![master(&ca, Clients::Any).await];
    let agent = Identity::new(Role::Agent, &"7".repeat(32)).unwrap();
    let expired = ca.issue(&agent, &[], Duration::ZERO).unwrap();
    assert!(!expired.fresh_period().contains(&SystemTime::now()));
    let renewed =
        renew(&masters, &Credentials::from_pem(&expired.to_pem()).unwrap(), &Proxy::default()).await.unwrap();
    assert_eq!(renewed.identity(), &agent);
    assert!(renewed.fresh_period().contains(&SystemTime::now()));
    let operator = operator(&ca, Duration::ZERO);
    assert!(Credentials::from_pem(&operator.to_pem()).unwrap_err().to_string().contains("has expired"));
}

#[tokio::test]
async fn fetching_ca_requires_master_token() {
    let ca = Arc::new(CertificateAuthority::generate().unwrap());
    let masters = vec![master(&ca, Clients::Any).await];
    let for_agents = JoinToken::new(&ca, HOUR);
    let token = JoinToken::parse(&JoinToken::for_masters(&ca, HOUR).to_string()).unwrap();
    let fetched = fetch_ca(&masters, &token).await.unwrap();
    assert_eq!(fetched.to_pem(), ca.to_pem());
    let error = fetch_ca(&masters, &for_agents).await.unwrap_err().to_string();
    assert!(error.contains("the join token is for an agent, not for a master"), "{error}");
    let error = enrol(&masters, &token, &Proxy::default()).await.unwrap_err().to_string();
    assert!(error.contains("the join token is for a master, not for an agent"), "{error}");
    // Changing the prefix does not help, because each kind of token has its own signing key.
    let forged = for_agents.to_string().replace("barque-join-", "barque-master-");
    let error = fetch_ca(&masters, &JoinToken::parse(&forged).unwrap()).await.unwrap_err();
    assert!(error.to_string().contains("belongs to another installation"), "{error}");
}

#[tokio::test]
async fn rejects_expired_foreign_or_truncated_token() {
    let ca = Arc::new(CertificateAuthority::generate().unwrap());
    let foreign = CertificateAuthority::generate().unwrap();
    let masters = vec![master(&ca, Clients::Any).await];
    let old = enrol(&masters, &JoinToken::new(&ca, Duration::ZERO), &Proxy::default())
        .await
        .unwrap_err()
        .to_string();
    assert!(old.contains("the join token has expired"), "{old}");
    // The token's holder trusts another CA, so the handshake fails.
    let foreign =
        enrol(&masters, &JoinToken::new(&foreign, HOUR), &Proxy::default()).await.unwrap_err().to_string();
    assert!(foreign.contains("certificate"), "{foreign}");
    let whole = JoinToken::new(&ca, HOUR).to_string();
    for cut in [&whole[..whole.len() - 9], &whole[3..], "", "barque-join-"] {
        assert!(JoinToken::parse(cut).unwrap_err().to_string().contains("copy all of it"), "{cut}");
    }
}

#[tokio::test]
async fn accepts_only_valid_certificates_from_own_ca() {
    let ca = Arc::new(CertificateAuthority::generate().unwrap());
    let foreign = CertificateAuthority::generate().unwrap();
    let open = master(&ca, Clients::Any).await;
    let masters_only = master(&ca, Clients::Only(Role::Master)).await;
    let peer_master = Security::for_master(Arc::clone(&ca), "m-2", Vec::new()).unwrap();
    let agent = ca.issue(&Identity::new(Role::Agent, "a").unwrap(), &[], HOUR).unwrap();
    let security_for = |credentials: &Credentials| Security::from_credentials(credentials).unwrap();
    let expired = operator(&ca, Duration::ZERO);
    // Validity has one-second precision, so the certificate is valid for the rest of this second.
    wait::until_true("the certificate has expired", async || !reaches(&open, &security_for(&expired)).await)
        .await;
    let callers = [
        ("a master", peer_master),
        ("an operator", security_for(&operator(&ca, HOUR))),
        ("an agent", security_for(&agent)),
        ("an operator whose certificate has expired", security_for(&expired)),
        ("an operator of another installation", security_for(&operator(&foreign, HOUR))),
        ("a client without TLS", Security::plain()),
    ];
    let mut table = String::new();
    for (caller, security) in &callers {
        let ports = (reaches(&open, security).await, reaches(&masters_only, security).await);
        writeln!(table, "{caller}: gRPC {}, Raft {}", ports.0, ports.1).unwrap();
    }
    expect![[r#"
        a master: gRPC true, Raft true
        an operator: gRPC true, Raft false
        an agent: gRPC true, Raft false
        an operator whose certificate has expired: gRPC false, Raft false
        an operator of another installation: gRPC false, Raft false
        a client without TLS: gRPC false, Raft false
    "#]]
    .assert_eq(&table);
}

fn revoked(identity: &str) -> BTreeMap<String, SystemTime> {
    [(identity.to_owned(), SystemTime::now())].into()
}

#[tokio::test]
async fn rejects_revoked_identity_with_reason() {
    let ca = Arc::new(CertificateAuthority::generate().unwrap());
    let security = master_security(&ca);
    let address = serve(&security, &ca, Clients::Any).await;
    let masters = [address.clone()];
    let token = JoinToken::new(&ca, HOUR);
    let agent = enrol(&masters, &token, &Proxy::default()).await.unwrap();
    let ann = Security::from_credentials(&operator(&ca, HOUR)).unwrap();
    assert!(reaches(&address, &ann).await);

    security.revoke(revoked(&agent.identity().to_string()));
    let error = renew(&masters, &agent, &Proxy::default()).await.unwrap_err().to_string();
    assert!(error.ends_with("was revoked: request a new one"), "{error}");
    assert!(reaches(&address, &ann).await, "other identities should be unaffected");

    security.revoke(revoked("operator/ann"));
    assert!(!reaches(&address, &ann).await);
    // An operator certificate issued at least one second after the revocation is valid.
    wait::until_true("a new certificate postdates the revocation", async || {
        reaches(&address, &Security::from_credentials(&operator(&ca, HOUR)).unwrap()).await
    })
    .await;
    assert!(!reaches(&address, &ann).await);
}

#[tokio::test]
async fn revocation_closes_open_connections() {
    let ca = Arc::new(CertificateAuthority::generate().unwrap());
    let security = master_security(&ca);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = Endpoint::from_shared(format!("http://{}", listener.local_addr().unwrap())).unwrap();
    let acceptor = security.acceptor(Clients::Any).unwrap();
    let ann = Security::from_credentials(&operator(&ca, HOUR)).unwrap();
    let accepted = async { acceptor.accept(listener.accept().await.unwrap().0).await.unwrap() };
    let (mut connection, _channel) = tokio::join!(accepted, ann.connect(&endpoint));
    security.revoke(revoked("operator/ann"));
    let read = async {
        let mut buffer = [0; 1024];
        loop {
            // Skip the bytes that the client has already sent.
            if let Err(error) = connection.read(&mut buffer).await {
                return error.to_string();
            }
        }
    };
    let ended = tokio::time::timeout(Duration::from_secs(10), read).await.unwrap();
    assert_eq!(ended, "the peer's certificate was revoked");
}
