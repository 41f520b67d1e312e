//! Tests every RPC against every kind of caller, over real connections.

use super::AuthorizationLayer;
use crate::{CertificateAuthority, Clients, Identity, JoinToken, Role, Security};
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

/// Starts a server with no services, so that authorized calls return `Unimplemented`.
async fn master(security: &Security) -> Endpoint {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let incoming = security.incoming(listener, Clients::Any).unwrap();
    let server = Server::builder().layer(AuthorizationLayer::default()).add_routes(Routes::default());
    tokio::spawn(server.serve_with_incoming(incoming));
    Endpoint::from_shared(format!("http://{address}")).unwrap()
}

async fn is_authorized(channel: Channel, path: &str) -> bool {
    let mut client = Grpc::new(channel);
    let codec: ProstCodec<(), ()> = ProstCodec::default();
    client.ready().await.is_ok()
        && client
            .unary(Request::new(()), path.parse().unwrap(), codec)
            .await
            .is_err_and(|status| status.code() == Code::Unimplemented)
}

/// Returns each kind of caller with its connection settings.
fn callers(ca: &CertificateAuthority, token: &JoinToken) -> Vec<(&'static str, Security)> {
    let foreign = CertificateAuthority::generate().unwrap();
    let now = SystemTime::now();
    let certified =
        |issuer: &CertificateAuthority, role: Role, name: &str, valid: std::ops::Range<SystemTime>| {
            let identity = Identity::new(role, name).unwrap();
            Security::from_credentials(&issuer.issue_with_validity(&identity, &[], valid).unwrap()).unwrap()
        };
    let valid = || now - HOUR..now + HOUR;
    let operator =
        |issuer: &CertificateAuthority, name: &str, valid| certified(issuer, Role::Operator, name, valid);
    vec![
        ("without TLS", Security::plain()),
        ("without certificate", Security::from_join_token(token).unwrap()),
        ("operator of another installation", operator(&foreign, "ann", valid())),
        ("operator, expired", operator(ca, "ann", now - 2 * HOUR..now - HOUR)),
        ("operator, not yet valid", operator(ca, "ann", now + HOUR..now + 2 * HOUR)),
        ("agent, expired", certified(ca, Role::Agent, "a", now - 2 * HOUR..now - HOUR)),
        ("agent, expired long ago", certified(ca, Role::Agent, "a", now - 800 * HOUR..now - 721 * HOUR)),
        ("master, expired", certified(ca, Role::Master, "m-2", now - 2 * HOUR..now - HOUR)),
        ("operator, revoked", operator(ca, "lost", valid())),
        ("agent, revoked", certified(ca, Role::Agent, "lost", valid())),
        ("master, revoked", certified(ca, Role::Master, "lost", valid())),
        ("operator", operator(ca, "ann", valid())),
        ("agent", certified(ca, Role::Agent, "a", valid())),
        ("master", certified(ca, Role::Master, "m-2", valid())),
    ]
}

fn descriptors() -> DescriptorPool {
    let mut pool = DescriptorPool::decode(DESCRIPTORS).unwrap();
    pool.decode_file_descriptor_set(barque_proxy_api::DESCRIPTORS).unwrap();
    pool
}

/// Returns one line per service, with the callers that may use its RPCs.
async fn allowed_callers(channels: &[(&str, Channel)]) -> String {
    let mut table = String::new();
    for service in descriptors().services() {
        let mut permissions: Vec<String> = Vec::new();
        for call in service.methods() {
            let path = format!("/{}/{}", service.full_name(), call.name());
            let mut allowed = Vec::new();
            for (caller, channel) in channels {
                if is_authorized(channel.clone(), &path).await {
                    allowed.push(*caller);
                }
            }
            assert!(!allowed.is_empty(), "no caller may use {path}: add it to authorization::PERMISSIONS");
            permissions.push(allowed.join(", "));
        }
        permissions.dedup();
        writeln!(table, "{}: {}", service.full_name(), permissions.join(" | ")).unwrap();
    }
    table
}

/// A new service must be added to the table before any caller can use it.
#[tokio::test]
async fn every_rpc_allows_only_its_intended_callers() {
    let ca = Arc::new(CertificateAuthority::generate().unwrap());
    let security = Security::for_master(Arc::clone(&ca), "m-1", vec!["127.0.0.1".into()]).unwrap();
    let revoked = Role::ALL.map(|role| (format!("{}/lost", role.as_str()), SystemTime::now() + HOUR));
    security.revoke(revoked.into());
    let endpoint = master(&security).await;
    let callers = callers(&ca, &JoinToken::new(&ca, HOUR));
    let channels: Vec<_> =
        callers.iter().map(|(caller, security)| (*caller, security.connect_lazy(&endpoint))).collect();

    let table = allowed_callers(&channels).await;
    expect![[r#"
        barque.agent.v1.AgentService: agent
        barque.agent.v1.CertificateService: without certificate, agent, expired, operator, agent, master
        barque.agent.v1.RegistrationService: without certificate, agent, expired, operator, agent, master
        barque.agent.v1.LogService: agent
        barque.agent.v1.NameService: agent
        barque.agent.v1.TaskService: agent
        barque.backup.v1.VolumeBackupService: master
        barque.blobs.v1.BlobService: master
        barque.control.v1.UserService: operator
        barque.control.v1.PolicyService: operator
        barque.control.v1.IdentityService: operator
        barque.control.v1.AuditService: operator
        barque.control.v1.BackupService: operator
        barque.control.v1.ConsoleService: operator
        barque.control.v1.SummaryService: operator
        barque.control.v1.ClusterService: operator
        barque.control.v1.InstanceService: operator
        barque.control.v1.CapacityProviderService: operator
        barque.control.v1.TaskDefinitionService: operator
        barque.control.v1.TaskService: operator
        barque.control.v1.ServiceService: operator
        barque.control.v1.TaskSetService: operator
        barque.control.v1.NetworkService: operator
        barque.control.v1.SecurityGroupService: operator
        barque.control.v1.AlarmService: operator
        barque.control.v1.PlacementService: operator
        barque.control.v1.MasterService: operator
        barque.control.v1.TagService: operator
        barque.control.v1.AccountSettingService: operator
        barque.control.v1.WatchService: operator
        barque.control.v1.DrillService: operator
        barque.control.v1.MachineService: operator
        barque.control.v1.ResourceService: operator
        barque.control.v1.VolumeBackupService: operator
        barque.control.v1.VolumeService: operator
        barque.raft.v1.RaftService: master
        barque.peer.v1.PeerService: master
        barque.peer.v1.SettingsService: master
        barque.proxy.v1.ProxyService: agent
        barque.proxy.v1.ProxyReportService: master
        barque.dns.v1.ZoneService: agent
    "#]]
    .assert_eq(&table);
    for (caller, channel) in channels {
        assert!(!is_authorized(channel, "/barque.unknown.v1.Service/Call").await, "{caller}");
    }
}

#[test]
fn operators_reach_only_the_registry_of_the_aws_endpoint() {
    let allowed = |path| {
        let caller = |role| crate::Caller::Authenticated(Identity::new(role, "a").unwrap());
        [Role::Operator, Role::Agent, Role::Master].map(|role| super::authorize(&caller(role), path).is_ok())
    };
    assert_eq!(allowed("/aws/v2/web/manifests/1"), [true, true, false]);
    assert_eq!(allowed("/aws/"), [false, true, false]);
}
