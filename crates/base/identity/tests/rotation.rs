//! Another root takes the place of one, on three masters, while everybody connects all the time.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use barque_identity::gate::GateLayer;
use barque_identity::{
    Authority, CertificateIssuer, Clients, Credentials, Identity, JoinToken, Role, Security, enrol, renew,
    root_cause,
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

/// A master with a copy of the authority's file, as one on another machine has it.
async fn master(name: &str, file: &str) -> (String, Security) {
    let authority = Arc::new(Authority::read(file).unwrap());
    let security = Security::of_master(Arc::clone(&authority), name, Vec::new()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let incoming = security.incoming(listener, Clients::Everybody).unwrap();
    let mut server = Server::builder().layer(GateLayer::default());
    tokio::spawn(
        server
            .add_service(CertificateIssuer::service(authority, Arc::new(|_, _, _, _| {})))
            .serve_with_incoming(incoming),
    );
    (address, security)
}

async fn connect(security: &Security, address: &str) -> Result<Channel, String> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
    security.connect(&endpoint).await.map_err(|error| root_cause(&error))
}

/// Whether a call gets through. It asks for nothing, so it is refused; but by the service, not on the way.
async fn call(channel: Channel) -> Result<(), String> {
    let mut client = CertificateServiceClient::new(channel);
    let refusal = client.issue_certificate(IssueCertificateRequest::default()).await.unwrap_err();
    let is_there = ["signing request", "join token"].iter().any(|asked| refusal.message().contains(asked));
    if is_there { Ok(()) } else { Err(refusal.to_string()) }
}

async fn reach(security: &Security, address: &str) -> Result<(), String> {
    call(connect(security, address).await?).await
}

/// Connects everybody to every master anew, round after round, until somebody is refused or nobody listens to the count of rounds.
fn traffic(callers: Vec<Security>, masters: Vec<String>) -> (watch::Receiver<u32>, JoinHandle<String>) {
    let (rounds, seen) = watch::channel(0);
    let task = tokio::spawn(async move {
        while !rounds.is_closed() {
            for caller in &callers {
                for master in &masters {
                    if let Err(why) = reach(caller, master).await {
                        return format!("{:?} at {master}: {why}", caller.identity());
                    }
                }
            }
            rounds.send_modify(|rounds| *rounds += 1);
        }
        String::new()
    });
    (seen, task)
}

/// Waits for a whole round that began after this. None comes if somebody was refused.
async fn a_round(rounds: &mut watch::Receiver<u32>) -> bool {
    let now = *rounds.borrow();
    rounds.wait_for(|rounds| *rounds >= now + 2).await.is_ok()
}

#[tokio::test]
async fn a_new_root_takes_over_under_traffic_and_the_old_one_ends() {
    let authority = Authority::generate().unwrap();
    let mut masters = Vec::new();
    for name in ["m-1", "m-2", "m-3"] {
        masters.push(master(name, &authority.to_pem()).await);
    }
    let addresses: Vec<String> = masters.iter().map(|(address, _)| address.clone()).collect();
    let first_token = JoinToken::new(&authority, HOUR);
    let mut agent = enrol(&addresses, &first_token).await.unwrap();
    let of_agent = Security::of(&agent).unwrap();
    // It has a connection that lasts, and never hears of anything new.
    let of_old = Security::of(&agent).unwrap();
    let lasting = connect(&of_old, &addresses[0]).await.unwrap();
    let callers = masters.iter().map(|(_, security)| security.clone()).chain([of_agent.clone()]).collect();
    let (mut rounds, task) = traffic(callers, addresses.clone());

    let (mut people, mut thieves) = (Vec::new(), Vec::new());
    for step in 0..3 {
        call(lasting.clone()).await.unwrap();
        let stolen = authority.identify(&Identity::new(Role::Agent, "i-9").unwrap(), &[], HOUR).unwrap();
        thieves.push(Security::of(&stolen).unwrap());
        authority.rotate().unwrap();
        // One master after the other gets the file.
        for (_, security) in &masters {
            assert!(security.replace_authority(Authority::read(&authority.to_pem()).unwrap()).unwrap());
            if !a_round(&mut rounds).await {
                panic!("step {step}: {}", task.await.unwrap());
            }
        }
        agent = renew(&addresses, &Credentials::read(&agent.to_pem()).unwrap()).await.unwrap();
        of_agent.replace(&agent).unwrap();
        let ann = authority.identify(&Identity::new(Role::Operator, "ann").unwrap(), &[], HOUR).unwrap();
        people.push(Security::of(&ann).unwrap());
        for ann in &people {
            reach(ann, &addresses[1]).await.unwrap();
        }
    }
    assert!(a_round(&mut rounds).await);
    drop(rounds);
    assert_eq!(task.await.unwrap(), "");

    // Whoever has the old root, or something that it signed, stays outside; and who was in is out.
    assert!(call(lasting).await.is_err());
    for address in &addresses {
        assert!(reach(&of_old, address).await.is_err());
        let [before, begun, switched] = &thieves[..] else { panic!("three steps") };
        assert!(reach(before, address).await.is_err());
        // This one trusts the new root, so it is the master that refuses.
        assert!(reach(begun, address).await.is_err());
        reach(switched, address).await.unwrap();
    }
    enrol(&addresses, &first_token).await.unwrap_err();
    enrol(&addresses, &JoinToken::new(&authority, HOUR)).await.unwrap();
}
