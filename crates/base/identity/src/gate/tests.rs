//! The whole matrix over real connections: every call of every service against everybody who may knock.

use super::GateLayer;
use crate::{Authority, Clients, Identity, JoinToken, Role, Security};
use barque_proto::DESCRIPTORS;
use expect_test::expect;
use prost_reflect::DescriptorPool;
use std::fmt::Write;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::net::TcpListener;
use tonic::client::Grpc;
use tonic::service::Routes;
use tonic::transport::{Channel, Endpoint, Server};
use tonic::{Code, Request};
use tonic_prost::ProstCodec;

const HOUR: Duration = Duration::from_secs(60 * 60);

/// A master behind whose gate nothing is: whom it lets in hears that nothing is implemented.
async fn master(security: &Security) -> Endpoint {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let incoming = security.incoming(listener, Clients::Everybody).unwrap();
    let server = Server::builder().layer(GateLayer::default()).add_routes(Routes::default());
    tokio::spawn(server.serve_with_incoming(incoming));
    Endpoint::from_shared(format!("http://{address}")).unwrap()
}

async fn comes_in(channel: Channel, path: &str) -> bool {
    let mut client = Grpc::new(channel);
    let codec: ProstCodec<(), ()> = ProstCodec::default();
    client.ready().await.is_ok()
        && client
            .unary(Request::new(()), path.parse().unwrap(), codec)
            .await
            .is_err_and(|status| status.code() == Code::Unimplemented)
}

/// Everybody, with how he connects.
fn callers(ours: &Authority, token: &JoinToken) -> Vec<(&'static str, Security)> {
    let foreign = Authority::generate().unwrap();
    let now = SystemTime::now();
    let certified = |by: &Authority, role: Role, name: &str, valid: std::ops::Range<SystemTime>| {
        let identity = Identity::new(role, name).unwrap();
        Security::of(&by.identify_between(&identity, &[], valid).unwrap()).unwrap()
    };
    let valid = || now - HOUR..now + HOUR;
    let operator = |by: &Authority, name: &str, valid| certified(by, Role::Operator, name, valid);
    vec![
        ("without TLS", Security::plain()),
        ("without certificate", Security::joining(token).unwrap()),
        ("operator of another installation", operator(&foreign, "ann", valid())),
        ("operator, expired", operator(ours, "ann", now - 2 * HOUR..now - HOUR)),
        ("operator, not yet valid", operator(ours, "ann", now + HOUR..now + 2 * HOUR)),
        ("agent, expired", certified(ours, Role::Agent, "a", now - 2 * HOUR..now - HOUR)),
        ("agent, expired long ago", certified(ours, Role::Agent, "a", now - 800 * HOUR..now - 721 * HOUR)),
        ("master, expired", certified(ours, Role::Master, "m-2", now - 2 * HOUR..now - HOUR)),
        ("operator, revoked", operator(ours, "lost", valid())),
        ("agent, revoked", certified(ours, Role::Agent, "lost", valid())),
        ("master, revoked", certified(ours, Role::Master, "lost", valid())),
        ("operator", operator(ours, "ann", valid())),
        ("agent", certified(ours, Role::Agent, "a", valid())),
        ("master", certified(ours, Role::Master, "m-2", valid())),
    ]
}

/// A new service must be put into the table before anybody can use it.
#[tokio::test]
async fn every_call_lets_in_whom_it_is_for_and_nobody_else() {
    let ours = Arc::new(Authority::generate().unwrap());
    let security = Security::of_master(Arc::clone(&ours), "m-1", vec!["127.0.0.1".into()]).unwrap();
    let lost = Role::ALL.map(|role| (format!("{}/lost", role.as_str()), SystemTime::now() + HOUR));
    security.revoke(lost.into());
    let endpoint = master(&security).await;
    let callers = callers(&ours, &JoinToken::new(&ours, HOUR));
    let mut channels = Vec::new();
    for (who, security) in &callers {
        channels.push((*who, security.connect_lazy(&endpoint)));
    }
    let mut table = String::new();
    for service in DescriptorPool::decode(DESCRIPTORS).unwrap().services() {
        let mut rights: Vec<String> = Vec::new();
        for call in service.methods() {
            let path = format!("/{}/{}", service.full_name(), call.name());
            let mut welcome = Vec::new();
            for (who, channel) in &channels {
                if comes_in(channel.clone(), &path).await {
                    welcome.push(*who);
                }
            }
            assert!(!welcome.is_empty(), "{path} is open to nobody: put it into gate::RIGHTS");
            rights.push(welcome.join(", "));
        }
        rights.dedup();
        writeln!(table, "{}: {}", service.full_name(), rights.join(" | ")).unwrap();
    }
    expect![[r#"
        barque.agent.v1.AgentService: agent
        barque.agent.v1.CertificateService: without certificate, agent, expired, operator, agent, master
        barque.agent.v1.NameService: agent
        barque.agent.v1.TaskService: agent
        barque.control.v1.Users: operator
        barque.control.v1.Policies: operator
        barque.control.v1.Identities: operator
        barque.control.v1.Audit: operator
        barque.control.v1.Backups: operator
        barque.control.v1.Clusters: operator
        barque.control.v1.Instances: operator
        barque.control.v1.CapacityProviders: operator
        barque.control.v1.TaskDefinitions: operator
        barque.control.v1.Tasks: operator
        barque.control.v1.Services: operator
        barque.control.v1.TaskSets: operator
        barque.control.v1.Networks: operator
        barque.control.v1.SecurityGroups: operator
        barque.control.v1.Alarms: operator
        barque.control.v1.Placements: operator
        barque.control.v1.Masters: operator
        barque.control.v1.Tags: operator
        barque.control.v1.AccountSettings: operator
        barque.control.v1.Watches: operator
        barque.control.v1.Machines: operator
        barque.raft.v1.RaftService: master
        barque.peer.v1.PeerService: master
    "#]]
    .assert_eq(&table);
    for (who, channel) in channels {
        assert!(!comes_in(channel, "/barque.unknown.v1.Service/Call").await, "{who}");
    }
}
