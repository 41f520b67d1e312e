//! Rotates the root on three masters under continuous traffic.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

use barque_identity::authorization::AuthorizationLayer;
use barque_identity::{
    CertificateAuthority, CertificateIssuer, Clients, Credentials, Identity, JoinToken, Proxy, Role,
    Security, enrol, renew, root_cause,
};
use barque_proto::agent::v1::IssueCertificateRequest;
use barque_proto::agent::v1::certificate_service_client::CertificateServiceClient;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tonic::transport::{Channel, Endpoint, Server};

const HOUR: Duration = Duration::from_secs(60 * 60);

/// Starts a master with its own copy of the CA file.
async fn master(name: &str, file: &str) -> (String, Security) {
    let ca = Arc::new(CertificateAuthority::from_pem(file).unwrap());
    let security = Security::for_master(Arc::clone(&ca), name, Vec::new()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let incoming = security.incoming(listener, Clients::Any).unwrap();
    let mut server = Server::builder().layer(AuthorizationLayer::default());
    tokio::spawn(
        server
            .add_service(CertificateIssuer::service(
                ca,
                Arc::new(|_, _, _, _| {}),
                Arc::new(|_, _| Box::pin(async { Ok(()) })),
            ))
            .serve_with_incoming(incoming),
    );
    (address, security)
}

async fn connect(security: &Security, address: &str) -> Result<Channel, String> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
    security.connect(&endpoint).await.map_err(|error| root_cause(&error))
}

/// Checks that a call reaches the service. The request is empty, so the service rejects it, but the transport
/// must not.
async fn call(channel: Channel) -> Result<(), String> {
    let mut client = CertificateServiceClient::new(channel);
    let status = client.issue_certificate(IssueCertificateRequest::default()).await.unwrap_err();
    let reached_service =
        ["signing request", "join token"].iter().any(|fragment| status.message().contains(fragment));
    if reached_service { Ok(()) } else { Err(status.to_string()) }
}

async fn reach(security: &Security, address: &str) -> Result<(), String> {
    call(connect(security, address).await?).await
}

/// Reconnects every caller to every master in rounds, until a call fails or the round counter's receiver is
/// dropped.
fn traffic(callers: Vec<Security>, masters: Vec<String>) -> (watch::Receiver<u32>, JoinHandle<String>) {
    let (rounds, seen) = watch::channel(0);
    let task = tokio::spawn(async move {
        while !rounds.is_closed() {
            for caller in &callers {
                for master in &masters {
                    if let Err(error) = reach(caller, master).await {
                        return format!("{:?} at {master}: {error}", caller.identity());
                    }
                }
            }
            rounds.send_modify(|rounds| *rounds += 1);
        }
        String::new()
    });
    (seen, task)
}

/// Waits for a complete round that starts after this call. Returns `false` if a call failed.
async fn wait_for_round(rounds: &mut watch::Receiver<u32>) -> bool {
    let now = *rounds.borrow();
    rounds.wait_for(|rounds| *rounds >= now + 2).await.is_ok()
}

#[tokio::test]
async fn rotation_under_traffic_retires_old_root() {
    let ca = CertificateAuthority::generate().unwrap();
    let mut masters = Vec::new();
    for name in ["m-1", "m-2", "m-3"] {
        masters.push(master(name, &ca.to_pem()).await);
    }
    let addresses: Vec<String> = masters.iter().map(|(address, _)| address.clone()).collect();
    let first_token = JoinToken::new(&ca, HOUR);
    let mut agent = enrol(&addresses, &first_token, &Proxy::default()).await.unwrap();
    let agent_security = Security::from_credentials(&agent).unwrap();
    // This client keeps one connection open and never learns the new root.
    let stale_security = Security::from_credentials(&agent).unwrap();
    let long_lived = connect(&stale_security, &addresses[0]).await.unwrap();
    let callers =
        masters.iter().map(|(_, security)| security.clone()).chain([agent_security.clone()]).collect();
    let (mut rounds, task) = traffic(callers, addresses.clone());

    let mut operators = Vec::new();
    let mut attackers = Vec::new();
    for step in 0..3 {
        call(long_lived.clone()).await.unwrap();
        let stolen = ca.issue(&Identity::new(Role::Agent, "i-9").unwrap(), &[], HOUR).unwrap();
        attackers.push(Security::from_credentials(&stolen).unwrap());
        ca.rotate().unwrap();
        // The masters reload the file one at a time.
        for (_, security) in &masters {
            assert!(security.replace_ca(CertificateAuthority::from_pem(&ca.to_pem()).unwrap()).unwrap());
            if !wait_for_round(&mut rounds).await {
                panic!("step {step}: {}", task.await.unwrap());
            }
        }
        agent = renew(&addresses, &Credentials::from_pem(&agent.to_pem()).unwrap(), &Proxy::default())
            .await
            .unwrap();
        agent_security.replace(&agent).unwrap();
        let ann = ca.issue(&Identity::new(Role::Operator, "ann").unwrap(), &[], HOUR).unwrap();
        operators.push(Security::from_credentials(&ann).unwrap());
        for ann in &operators {
            reach(ann, &addresses[1]).await.unwrap();
        }
    }
    assert!(wait_for_round(&mut rounds).await);
    drop(rounds);
    assert_eq!(task.await.unwrap(), "");

    // Certificates from the old root are rejected, and their open connections are closed.
    assert!(call(long_lived).await.is_err());
    for address in &addresses {
        assert!(reach(&stale_security, address).await.is_err());
        let [before, begun, switched] = &attackers[..] else { panic!("expected three steps") };
        assert!(reach(before, address).await.is_err());
        // This client trusts the new root, so the rejection comes from the master.
        assert!(reach(begun, address).await.is_err());
        reach(switched, address).await.unwrap();
    }
    enrol(&addresses, &first_token, &Proxy::default()).await.unwrap_err();
    enrol(&addresses, &JoinToken::new(&ca, HOUR), &Proxy::default()).await.unwrap();
}
