//! Tests of operators with certificates: their principal, and the policies that restrict them.

use std::sync::Arc;
use std::time::Duration;

use barque_control::NodeIdentity;
use barque_identity::authorization::AuthorizationLayer;
use barque_identity::{CertificateAuthority, Clients, Identity, Role, Security};
use barque_operations::Caller;
use barque_proto::control::v1::cluster_service_client::ClusterServiceClient;
use barque_proto::control::v1::drill_service_client::DrillServiceClient;
use barque_proto::control::v1::exec_request::Message as ClientMessage;
use barque_proto::control::v1::identity_service_client::IdentityServiceClient;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::user_service_client::UserServiceClient;
use barque_proto::control::v1::{
    ChangeAttributesRequest, ChangeUserPoliciesRequest, CreateClusterRequest,
    DeregisterTaskDefinitionRequest, ExecOpen, ExecRequest, GetClusterRequest, ListRevocationsRequest,
    LogsRequest, RevokeIdentityRequest, WriteProbeRequest,
};
use barque_proto::types::v1::Attribute;
use expect_test::expect;
use tokio::net::TcpListener;
use tokio::task::AbortHandle;
use tonic::Code;
use tonic::transport::{Channel, Endpoint, Server};

use crate::agent::INSTANCE;
use crate::world::{World, next, with_timeout};

const HOUR: Duration = Duration::from_secs(60 * 60);

/// An additional TLS listener for the same master.
pub(crate) struct TlsListener {
    ca: Arc<CertificateAuthority>,
    address: String,
    server: AbortHandle,
}

impl Drop for TlsListener {
    fn drop(&mut self) {
        self.server.abort();
    }
}

impl TlsListener {
    pub(crate) async fn open(world: &World) -> Self {
        let ca = Arc::new(CertificateAuthority::generate().unwrap());
        let security = Security::for_master(Arc::clone(&ca), "m1", vec!["127.0.0.1".into()]).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let node = NodeIdentity { cluster_id: "test".into(), version: "1.2.3".into() };
        let routes = barque_control::routes(
            world.operations.clone(),
            node,
            crate::resources::catalog(),
            Default::default(),
        );
        let incoming = security.incoming(listener, Clients::Any).unwrap();
        let server = Server::builder()
            .layer(AuthorizationLayer::default())
            .add_routes(routes)
            .serve_with_incoming(incoming);
        let server = tokio::spawn(async { server.await.unwrap() }).abort_handle();
        Self { ca, address, server }
    }

    pub(crate) async fn operator(&self, name: &str) -> Channel {
        self.connect_as(Role::Operator, name).await
    }

    /// Connects with a certificate for this role and name.
    pub(crate) async fn connect_as(&self, role: Role, name: &str) -> Channel {
        let identity: Identity = format!("{}/{name}", role.as_str()).parse().unwrap();
        let credentials = self.ca.issue(&identity, &[], HOUR).unwrap();
        let endpoint = Endpoint::new(self.address.clone()).unwrap();
        Security::from_credentials(&credentials).unwrap().connect(&endpoint).await.unwrap()
    }
}

/// Creates a user with a policy of the same name that allows everything.
pub(crate) async fn create_administrator(world: &World, name: &str) {
    let caller = Caller { principal: "root".into() };
    world.operations.create_user(&caller, name, vec![]).await.unwrap();
    world.operations.put_policy(&caller, name, barque_operations::user::ALLOW_ALL_DOCUMENT).await.unwrap();
    world.operations.change_user_policies(&caller, name, &[name.into()], &[]).await.unwrap();
}

#[tokio::test]
async fn operator_acts_as_own_principal() {
    let world = World::start().await;
    create_administrator(&world, "ann").await;
    let listener = TlsListener::open(&world).await;
    let mut ann = ClusterServiceClient::new(listener.operator("ann").await);
    ann.create_cluster(CreateClusterRequest { name: "hers".into(), tags: vec![], ..Default::default() })
        .await
        .unwrap();
    let page = barque_operations::Page::default();
    let events = world.operations.list_past_events(&Default::default(), &page).await.unwrap().items;
    let event = events.iter().find(|event| event.concerns.iter().any(|about| about == "hers")).unwrap();
    assert_eq!(event.principal, "arn:aws:iam::000000000000:user/ann");
}

#[tokio::test]
async fn policies_apply_to_grpc_api() {
    let world = World::start().await;
    let listener = TlsListener::open(&world).await;
    let caller = Caller { principal: "root".into() };
    let read = r#"{"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "ecs:DescribeClusters", "Resource": "arn:aws:ecs:*:*:cluster/${aws:username}*"}]}"#;
    world.operations.create_user(&caller, "ann", vec![]).await.unwrap();
    world.operations.put_policy(&caller, "read", read).await.unwrap();
    world.operations.change_user_policies(&caller, "ann", &["read".into()], &[]).await.unwrap();
    for name in ["ann-1", "bob-1"] {
        world.operations.create_cluster(&caller, Some(name), vec![]).await.unwrap();
    }
    let mut ann = ClusterServiceClient::new(listener.operator("ann").await);
    let get_request = |cluster: &str| GetClusterRequest { cluster: cluster.into(), stale: false };
    let own = ann.get_cluster(get_request("ann-1")).await.unwrap().into_inner().cluster.unwrap();
    assert_eq!(own.arn, "arn:aws:ecs:us-east-1:000000000000:cluster/ann-1");
    let denial = ann.get_cluster(get_request("bob-1")).await.unwrap_err();
    expect!["User: arn:aws:iam::000000000000:user/ann is not authorized to perform: ecs:DescribeClusters on resource: arn:aws:ecs:us-east-1:000000000000:cluster/bob-1 because no identity-based policy allows the ecs:DescribeClusters action"].assert_eq(denial.message());
}

#[tokio::test]
async fn revokes_and_lists_identities() {
    let world = World::start().await;
    let mut identities = IdentityServiceClient::new(world.channel.clone());
    let mut revoke = async |identity: &str| {
        let request = RevokeIdentityRequest { identity: identity.into() };
        let response = identities.revoke_identity(request).await;
        response
            .map(|response| response.into_inner().revocation.unwrap().identity)
            .map_err(|status| status.message().to_owned())
    };
    assert_eq!(revoke("operator/ann").await.unwrap(), "operator/ann");
    assert_eq!(revoke("agent/machine-1").await.unwrap(), format!("agent/{INSTANCE}"));
    expect!["Master m1 is still a member. Remove it first with `barque master rm`."]
        .assert_eq(&revoke("master/m1").await.unwrap_err());
    expect!["invalid identity 'ann': expected operator/NAME, agent/ID or master/NAME"]
        .assert_eq(&revoke("ann").await.unwrap_err());
    let listed =
        identities.list_revocations(ListRevocationsRequest { stale: false }).await.unwrap().into_inner();
    assert_eq!(listed.revocations.len(), 2);
}

/// A followed log or exec session ends when its permission is revoked.
#[tokio::test]
async fn stream_ends_when_permission_is_revoked() {
    let world = World::start().await;
    let listener = TlsListener::open(&world).await;
    let task = world.task().await.task.unwrap();
    let caller = Caller { principal: "root".into() };
    let logs = r#"{"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": ["barque:GetLogs", "ecs:ExecuteCommand", "barque:ForceExecuteCommand"], "Resource": "*"}]}"#;
    world.operations.create_user(&caller, "ann", vec![]).await.unwrap();
    world.operations.put_policy(&caller, "logs", logs).await.unwrap();
    world.operations.change_user_policies(&caller, "ann", &["logs".into()], &[]).await.unwrap();
    let mut ann = TaskServiceClient::new(listener.operator("ann").await);
    let request = LogsRequest { task: task.id.clone(), follow: true, tail: 1, ..Default::default() };
    let mut lines = ann.logs(request).await.unwrap().into_inner();
    assert!(next(&mut lines).await.unwrap().is_some());
    let open = ExecOpen { task: task.id, command: vec!["echo".into()], ..Default::default() };
    let (sender, receiver) = tokio::sync::mpsc::channel(4);
    sender.send(ExecRequest { message: Some(ClientMessage::Open(open)) }).await.unwrap();
    let responses = ann.exec(tokio_stream::wrappers::ReceiverStream::new(receiver)).await;
    let mut responses = responses.unwrap().into_inner();
    sender.send(ExecRequest { message: Some(ClientMessage::Input("hello".into())) }).await.unwrap();
    assert!(next(&mut responses).await.unwrap().is_some());

    world.operations.change_user_policies(&caller, "ann", &[], &["logs".into()]).await.unwrap();
    for denial in [next(&mut lines).await.unwrap_err(), next(&mut responses).await.unwrap_err()] {
        assert_eq!(denial.code(), Code::PermissionDenied, "{denial:?}");
    }
    with_timeout(world.agent.reader_disconnected.notified()).await;
}

/// A change of policy also applies to streams that are already open.
#[tokio::test]
async fn stream_ends_when_first_policy_denies_it() {
    let world = World::start().await;
    let listener = TlsListener::open(&world).await;
    let task = world.task().await.task.unwrap();
    create_administrator(&world, "bob").await;
    let mut bob = TaskServiceClient::new(listener.operator("bob").await);
    let request = LogsRequest { task: task.id, follow: true, tail: 1, ..Default::default() };
    let mut lines = bob.logs(request).await.unwrap().into_inner();
    assert!(next(&mut lines).await.unwrap().is_some());
    let caller = Caller { principal: "root".into() };
    let list = r#"{"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "ecs:ListClusters", "Resource": "*"}]}"#;
    world.operations.put_policy(&caller, "bob", list).await.unwrap();
    assert_eq!(next(&mut lines).await.unwrap_err().code(), Code::PermissionDenied);
}

/// A call can perform several actions, and an action can change more resources than are authorized.
#[tokio::test]
async fn audit_records_name_all_changed_resources() {
    let world = World::start().await;
    let caller = Caller { principal: "root".into() };
    let all =
        r#"{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}"#;
    world.operations.create_user(&caller, "ann", vec![]).await.unwrap();
    world.operations.put_policy(&caller, "all", all).await.unwrap();
    let attribute = |name: &str| Attribute { name: name.into(), value: Some("x".into()) };
    let change = |set: &[&str], remove: &[&str]| ChangeAttributesRequest {
        instance: INSTANCE.to_string(),
        set: set.iter().map(|name| attribute(name)).collect(),
        remove: remove.iter().map(|name| (*name).to_owned()).collect(),
        ..Default::default()
    };
    world.instances().change_attributes(change(&["rack"], &[])).await.unwrap();
    world.instances().change_attributes(change(&["row"], &["rack"])).await.unwrap();
    let attach = ChangeUserPoliciesRequest {
        user: "ann".into(),
        attached: vec!["all".into()],
        detached: vec![],
        ..Default::default()
    };
    UserServiceClient::new(world.channel.clone()).change_user_policies(attach).await.unwrap();
    world.definition(crate::world::web()).await;
    let deregister = DeregisterTaskDefinitionRequest { task_definition: "web:1".into() };
    world.definitions().deregister_task_definition(deregister).await.unwrap();
    let request = WriteProbeRequest { name: "barque-drill-a b".into(), delete: false };
    DrillServiceClient::new(world.channel.clone()).write_probe(request).await.unwrap();
    world.operations.flush_audit_trail().await;
    let trail = world.operations.audit_trail(0, 100, barque_operations::Consistency::Linearizable);
    let line = |call: &barque_model::ChainedRecord| {
        format!("{} {}\n", call.record.action, call.record.resources.replace("000000000000", "0"))
    };
    expect![[r#"
        ecs:PutAttributes arn:aws:ecs:us-east-1:0:container-instance/default/abcd000001
        ecs:PutAttributes arn:aws:ecs:us-east-1:0:container-instance/default/abcd000001
        ecs:DeleteAttributes arn:aws:ecs:us-east-1:0:container-instance/default/abcd000001
        iam:AttachUserPolicy arn:aws:iam::0:user/ann arn:aws:iam::0:policy/all
        ecs:RegisterTaskDefinition arn:aws:ecs:us-east-1:0:task-definition/web:*
        ecs:DeregisterTaskDefinition arn:aws:ecs:us-east-1:0:task-definition/web:1
        barque:WriteDrillProbe barque-drill-a_b
    "#]]
    .assert_eq(&trail.await.unwrap().0.iter().map(line).collect::<String>());
}

#[tokio::test]
async fn audits_successful_and_rejected_mutations() {
    let world = World::start().await;
    create_administrator(&world, "ann").await;
    let listener = TlsListener::open(&world).await;
    let mut ann = ClusterServiceClient::new(listener.operator("ann").await);
    ann.create_cluster(CreateClusterRequest { name: "hers".into(), tags: vec![], ..Default::default() })
        .await
        .unwrap();
    ann.create_cluster(CreateClusterRequest { name: "no name".into(), tags: vec![], ..Default::default() })
        .await
        .unwrap_err();
    ann.get_cluster(GetClusterRequest { cluster: "hers".into(), stale: false }).await.unwrap();
    world.operations.flush_audit_trail().await;
    let trail = world.operations.audit_trail(0, 100, barque_operations::Consistency::Linearizable);
    let (calls, head) = trail.await.unwrap();
    let line = |call: &barque_model::ChainedRecord| {
        let record = &call.record;
        format!(
            "{} {} {} {} {} {} {}\n",
            call.number,
            record.principal,
            record.source,
            record.action,
            record.resources,
            record.outcome,
            record.master
        )
    };
    expect![[r#"
        1 arn:aws:iam::000000000000:user/ann 127.0.0.1 ecs:CreateCluster arn:aws:ecs:us-east-1:000000000000:cluster/hers OK m1
        2 arn:aws:iam::000000000000:user/ann 127.0.0.1 ecs:CreateCluster arn:aws:ecs:us-east-1:000000000000:cluster/* InvalidParameterException m1
    "#]].assert_eq(&calls.iter().map(line).collect::<String>());
    assert_eq!(calls.last().unwrap().head(), head);
}
