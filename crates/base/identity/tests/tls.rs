//! Who gets in: real connections.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use barque_identity::gate::GateLayer;
use barque_identity::{
    Authority, CertificateIssuer, Clients, Credentials, Identity, JoinToken, Role, Security,
    ask_for_authority, enrol, renew,
};
use expect_test::expect;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tonic::transport::{Endpoint, Server};

const HOUR: Duration = Duration::from_secs(60 * 60);

fn operator(of: &Authority, lasts: Duration) -> Credentials {
    of.identify(&Identity::new(Role::Operator, "ann").unwrap(), &[], lasts).unwrap()
}

/// A master that issues certificates; its address.
async fn master(authority: &Arc<Authority>, clients: Clients) -> String {
    serve(&of_master(authority), authority, clients).await
}

fn of_master(authority: &Arc<Authority>) -> Security {
    Security::of_master(Arc::clone(authority), "m-1", vec!["127.0.0.1".into()]).unwrap()
}

async fn serve(security: &Security, authority: &Arc<Authority>, clients: Clients) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let incoming = security.incoming(listener, clients).unwrap();
    let service = CertificateIssuer::service(Arc::clone(authority), Arc::new(|_, _, _, _| {}));
    let server = Server::builder().layer(GateLayer::default()).add_service(service);
    tokio::spawn(server.serve_with_incoming(incoming));
    address
}

/// Whether a connection comes to be and carries a call.
async fn reaches(address: &str, security: &Security) -> bool {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
    let Ok(channel) = security.connect(&endpoint).await else { return false };
    let mut client =
        barque_proto::agent::v1::certificate_service_client::CertificateServiceClient::new(channel);
    let answer = client.issue_certificate(barque_proto::agent::v1::IssueCertificateRequest::default()).await;
    // It asks for nothing, so it is refused; but by the service, not by the connection.
    answer.is_err_and(|status| {
        status.message().contains("join token") || status.message().contains("signing request")
    })
}

#[tokio::test]
async fn an_agent_joins_with_a_token_and_stays_the_same_instance_when_it_renews() {
    let authority = Arc::new(Authority::generate().unwrap());
    let masters = vec!["127.0.0.1:1".to_owned(), master(&authority, Clients::Everybody).await];
    let token = JoinToken::read(&JoinToken::new(&authority, HOUR).to_string()).unwrap();
    let own = enrol(&masters, &token).await.unwrap();
    assert_eq!((own.identity().role(), own.identity().name().len()), (Role::Agent, 32));
    let again = renew(&masters, &Credentials::read(&own.to_pem()).unwrap()).await.unwrap();
    assert_eq!(again.identity(), own.identity());
    assert_ne!(again.to_pem(), own.to_pem());
    let other = enrol(&masters, &token).await.unwrap();
    assert_ne!(other.identity(), own.identity());
}

#[tokio::test]
async fn an_agent_that_was_off_for_some_days_gets_a_new_certificate_for_the_old_one_and_nobody_else_does() {
    let authority = Arc::new(Authority::generate().unwrap());
    let masters = vec![master(&authority, Clients::Everybody).await];
    let agent = Identity::new(Role::Agent, "i-7").unwrap();
    let expired = authority.identify(&agent, &[], Duration::ZERO).unwrap();
    assert!(!expired.fresh().contains(&SystemTime::now()));
    let renewed = renew(&masters, &Credentials::read(&expired.to_pem()).unwrap()).await.unwrap();
    assert_eq!(renewed.identity(), &agent);
    assert!(renewed.fresh().contains(&SystemTime::now()));
    let operator = operator(&authority, Duration::ZERO);
    assert!(Credentials::read(&operator.to_pem()).unwrap_err().to_string().contains("has expired"));
}

#[tokio::test]
async fn a_new_master_gets_the_authority_for_a_token_of_its_own_kind() {
    let authority = Arc::new(Authority::generate().unwrap());
    let masters = vec![master(&authority, Clients::Everybody).await];
    let for_agents = JoinToken::new(&authority, HOUR);
    let token = JoinToken::read(&JoinToken::for_masters(&authority, HOUR).to_string()).unwrap();
    let given = ask_for_authority(&masters, &token).await.unwrap();
    assert_eq!(given.to_pem(), authority.to_pem());
    let refused = ask_for_authority(&masters, &for_agents).await.unwrap_err().to_string();
    assert!(refused.contains("the join token is for an agent, and not for a master"), "{refused}");
    let refused = enrol(&masters, &token).await.unwrap_err().to_string();
    assert!(refused.contains("the join token is for a master, and not for an agent"), "{refused}");
    // Who writes another beginning to it has the proof of another kind.
    let forged = for_agents.to_string().replace("barque-join-", "barque-master-");
    let refused = ask_for_authority(&masters, &JoinToken::read(&forged).unwrap()).await.unwrap_err();
    assert!(refused.to_string().contains("of another installation"), "{refused}");
}

#[tokio::test]
async fn a_token_that_is_old_foreign_or_cut_lets_nobody_join() {
    let (ours, foreign) = (Arc::new(Authority::generate().unwrap()), Authority::generate().unwrap());
    let masters = vec![master(&ours, Clients::Everybody).await];
    let old = enrol(&masters, &JoinToken::new(&ours, Duration::ZERO)).await.unwrap_err().to_string();
    assert!(old.contains("the join token has expired"), "{old}");
    // Its holder trusts another authority, and does not even connect.
    let foreign = enrol(&masters, &JoinToken::new(&foreign, HOUR)).await.unwrap_err().to_string();
    assert!(foreign.contains("certificate"), "{foreign}");
    let whole = JoinToken::new(&ours, HOUR).to_string();
    for cut in [&whole[..whole.len() - 9], &whole[3..], "", "barque-join-"] {
        assert!(JoinToken::read(cut).unwrap_err().to_string().contains("copy all of it"), "{cut}");
    }
}

#[tokio::test]
async fn only_certificates_of_the_authority_that_have_not_expired_come_in() {
    let (ours, foreign) = (Arc::new(Authority::generate().unwrap()), Authority::generate().unwrap());
    let open = master(&ours, Clients::Everybody).await;
    let masters_only = master(&ours, Clients::Only(Role::Master)).await;
    let a_master = Security::of_master(Arc::clone(&ours), "m-2", Vec::new()).unwrap();
    let agent = ours.identify(&Identity::new(Role::Agent, "a").unwrap(), &[], HOUR).unwrap();
    let of = |credentials: &Credentials| Security::of(credentials).unwrap();
    let expired = operator(&ours, Duration::ZERO);
    // Whole seconds count: it is good for the rest of this one.
    while reaches(&open, &of(&expired)).await {
        // polls: whether the certificate has expired
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let callers = [
        ("a master", a_master),
        ("an operator", of(&operator(&ours, HOUR))),
        ("an agent", of(&agent)),
        ("an operator whose certificate has expired", of(&expired)),
        ("an operator of another installation", of(&operator(&foreign, HOUR))),
        ("somebody without TLS", Security::plain()),
    ];
    let mut table = String::new();
    for (who, security) in &callers {
        let ports = (reaches(&open, security).await, reaches(&masters_only, security).await);
        writeln!(table, "{who}: gRPC {}, Raft {}", ports.0, ports.1).unwrap();
    }
    expect![[r#"
        a master: gRPC true, Raft true
        an operator: gRPC true, Raft false
        an agent: gRPC true, Raft false
        an operator whose certificate has expired: gRPC false, Raft false
        an operator of another installation: gRPC false, Raft false
        somebody without TLS: gRPC false, Raft false
    "#]]
    .assert_eq(&table);
}

fn revoked(identity: &str) -> BTreeMap<String, SystemTime> {
    [(identity.to_owned(), SystemTime::now())].into()
}

#[tokio::test]
async fn who_is_revoked_comes_in_no_more_and_is_told_why() {
    let authority = Arc::new(Authority::generate().unwrap());
    let security = of_master(&authority);
    let address = serve(&security, &authority, Clients::Everybody).await;
    let masters = [address.clone()];
    let token = JoinToken::new(&authority, HOUR);
    let agent = enrol(&masters, &token).await.unwrap();
    let ann = Security::of(&operator(&authority, HOUR)).unwrap();
    assert!(reaches(&address, &ann).await);

    security.revoke(revoked(&agent.identity().to_string()));
    let refusal = renew(&masters, &agent).await.unwrap_err().to_string();
    assert!(refusal.ends_with("was revoked: ask for a new one"), "{refusal}");
    assert!(reaches(&address, &ann).await, "nobody else is concerned");

    security.revoke(revoked("operator/ann"));
    assert!(!reaches(&address, &ann).await);
    // She is a person: what she is given later is good, as soon as a second has gone by.
    while !reaches(&address, &Security::of(&operator(&authority, HOUR)).unwrap()).await {
        // polls: whether a certificate made now is younger than the revocation
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(!reaches(&address, &ann).await);
}

#[tokio::test]
async fn open_connections_end_with_their_certificate() {
    let authority = Arc::new(Authority::generate().unwrap());
    let security = of_master(&authority);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = Endpoint::from_shared(format!("http://{}", listener.local_addr().unwrap())).unwrap();
    let acceptor = security.acceptor(Clients::Everybody).unwrap();
    let ann = Security::of(&operator(&authority, HOUR)).unwrap();
    let accepted = async { acceptor.accept(listener.accept().await.unwrap().0).await.unwrap() };
    let (mut connection, _channel) = tokio::join!(accepted, ann.connect(&endpoint));
    security.revoke(revoked("operator/ann"));
    let read = async {
        let mut heard = [0; 1024];
        loop {
            // The client has greeted already.
            if let Err(error) = connection.read(&mut heard).await {
                return error.to_string();
            }
        }
    };
    let ended = tokio::time::timeout(Duration::from_secs(10), read).await.unwrap();
    assert_eq!(ended, "its certificate was revoked");
}
