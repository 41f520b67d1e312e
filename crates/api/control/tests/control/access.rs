//! Operators with certificates: in whose name they act, and what policies keep them from.

use std::sync::Arc;
use std::time::Duration;

use barque_control::NodeIdentity;
use barque_identity::gate::GateLayer;
use barque_identity::{Authority, Clients, Identity, Role, Security};
use barque_operations::Caller;
use barque_proto::control::v1::clusters_client::ClustersClient;
use barque_proto::control::v1::exec_request::Message as Say;
use barque_proto::control::v1::identities_client::IdentitiesClient;
use barque_proto::control::v1::tasks_client::TasksClient;
use barque_proto::control::v1::users_client::UsersClient;
use barque_proto::control::v1::{
    ChangeAttributesRequest, ChangeUserPoliciesRequest, CreateClusterRequest,
    DeregisterTaskDefinitionRequest, ExecOpen, ExecRequest, GetClusterRequest, ListRevocationsRequest,
    LogsRequest, RevokeIdentityRequest, SetAlarmStateRequest,
};
use barque_proto::types::v1::Attribute;
use expect_test::expect;
use tokio::net::TcpListener;
use tokio::task::AbortHandle;
use tonic::Code;
use tonic::transport::{Channel, Endpoint, Server};

use crate::agent::INSTANCE;
use crate::world::{World, next, within};

const HOUR: Duration = Duration::from_secs(60 * 60);

/// A port with TLS before the same master.
pub(crate) struct Door {
    authority: Arc<Authority>,
    address: String,
    server: AbortHandle,
}

impl Drop for Door {
    fn drop(&mut self) {
        self.server.abort();
    }
}

impl Door {
    pub(crate) async fn open(world: &World) -> Self {
        let authority = Arc::new(Authority::generate().unwrap());
        let security = Security::of_master(Arc::clone(&authority), "m1", vec!["127.0.0.1".into()]).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let node = NodeIdentity { cluster_id: "test".into(), version: "1.2.3".into() };
        let routes = barque_control::routes(world.operations.clone(), node);
        let incoming = security.incoming(listener, Clients::Everybody).unwrap();
        let server =
            Server::builder().layer(GateLayer::default()).add_routes(routes).serve_with_incoming(incoming);
        let server = tokio::spawn(async { server.await.unwrap() }).abort_handle();
        Self { authority, address, server }
    }

    pub(crate) async fn operator(&self, name: &str) -> Channel {
        self.enter(Role::Operator, name).await
    }

    /// A connection of somebody with a certificate.
    pub(crate) async fn enter(&self, role: Role, name: &str) -> Channel {
        let identity = Identity::new(role, name).unwrap();
        let own = self.authority.identify(&identity, &[], HOUR).unwrap();
        let endpoint = Endpoint::new(self.address.clone()).unwrap();
        Security::of(&own).unwrap().connect(&endpoint).await.unwrap()
    }
}

#[tokio::test]
async fn an_operator_acts_in_his_own_name() {
    let world = World::start().await;
    let door = Door::open(&world).await;
    let mut ann = ClustersClient::new(door.operator("ann").await);
    ann.create_cluster(CreateClusterRequest { name: "hers".into(), tags: vec![] }).await.unwrap();
    let page = barque_operations::Page::default();
    let events = world.operations.list_past_events(&Default::default(), &page).await.unwrap().items;
    let hers = events.iter().find(|event| event.concerns.iter().any(|about| about == "hers")).unwrap();
    assert_eq!(hers.principal, "arn:aws:iam::000000000000:user/ann");
}

#[tokio::test]
async fn policies_count_on_this_port_too() {
    let world = World::start().await;
    let door = Door::open(&world).await;
    let caller = Caller { principal: "root".into() };
    let read = r#"{"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "ecs:DescribeClusters", "Resource": "arn:aws:ecs:*:*:cluster/${aws:username}*"}]}"#;
    world.operations.create_user(&caller, "ann", vec![]).await.unwrap();
    world.operations.put_policy(&caller, "read", read).await.unwrap();
    world.operations.change_user_policies(&caller, "ann", &["read".into()], &[]).await.unwrap();
    for name in ["ann-1", "bob-1"] {
        world.operations.create_cluster(&caller, Some(name), vec![]).await.unwrap();
    }
    let mut ann = ClustersClient::new(door.operator("ann").await);
    let of = |cluster: &str| GetClusterRequest { cluster: cluster.into(), stale: false };
    let own = ann.get_cluster(of("ann-1")).await.unwrap().into_inner().cluster.unwrap();
    assert_eq!(own.arn, "arn:aws:ecs:us-east-1:000000000000:cluster/ann-1");
    let refusal = ann.get_cluster(of("bob-1")).await.unwrap_err();
    expect!["User: arn:aws:iam::000000000000:user/ann is not authorized to perform: ecs:DescribeClusters on resource: arn:aws:ecs:us-east-1:000000000000:cluster/bob-1 because no identity-based policy allows the ecs:DescribeClusters action"].assert_eq(refusal.message());
}

#[tokio::test]
async fn an_operator_with_a_lost_key_is_shut_out_by_another() {
    let world = World::start().await;
    let mut identities = IdentitiesClient::new(world.channel.clone());
    let mut revoke = async |identity: &str| {
        let request = RevokeIdentityRequest { identity: identity.into() };
        let answer = identities.revoke_identity(request).await;
        answer
            .map(|answer| answer.into_inner().revocation.unwrap().identity)
            .map_err(|status| status.message().to_owned())
    };
    assert_eq!(revoke("operator/ann").await.unwrap(), "operator/ann");
    assert_eq!(revoke("agent/machine-1").await.unwrap(), format!("agent/{INSTANCE}"));
    expect!["m1 is one of the masters: take it out first, with `barque master remove`."]
        .assert_eq(&revoke("master/m1").await.unwrap_err());
    expect!["'ann' is nobody: write operator/NAME, agent/ID or master/NAME"]
        .assert_eq(&revoke("ann").await.unwrap_err());
    let listed =
        identities.list_revocations(ListRevocationsRequest { stale: false }).await.unwrap().into_inner();
    assert_eq!(listed.revocations.len(), 2);
}

/// Whoever follows a log or has a shell when he is let go has it no longer than his right.
#[tokio::test]
async fn a_stream_ends_with_the_right_to_it() {
    let world = World::start().await;
    let door = Door::open(&world).await;
    let task = world.task().await.task.unwrap();
    let caller = Caller { principal: "root".into() };
    let logs = r#"{"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": ["barque:GetLogs", "ecs:ExecuteCommand"], "Resource": "*"}]}"#;
    world.operations.create_user(&caller, "ann", vec![]).await.unwrap();
    world.operations.put_policy(&caller, "logs", logs).await.unwrap();
    world.operations.change_user_policies(&caller, "ann", &["logs".into()], &[]).await.unwrap();
    let mut ann = TasksClient::new(door.operator("ann").await);
    let request = LogsRequest { task: task.id.clone(), follow: true, tail: 1, ..Default::default() };
    let mut lines = ann.logs(request).await.unwrap().into_inner();
    assert!(next(&mut lines).await.unwrap().is_some());
    let open = ExecOpen { task: task.id, command: vec!["echo".into()], ..Default::default() };
    let (say, said) = tokio::sync::mpsc::channel(4);
    say.send(ExecRequest { message: Some(Say::Open(open)) }).await.unwrap();
    let heard = ann.exec(tokio_stream::wrappers::ReceiverStream::new(said)).await;
    let mut heard = heard.unwrap().into_inner();
    say.send(ExecRequest { message: Some(Say::Input("hello".into())) }).await.unwrap();
    assert!(next(&mut heard).await.unwrap().is_some());

    world.operations.change_user_policies(&caller, "ann", &[], &["logs".into()]).await.unwrap();
    for refusal in [next(&mut lines).await.unwrap_err(), next(&mut heard).await.unwrap_err()] {
        assert_eq!(refusal.code(), Code::PermissionDenied, "{refusal:?}");
    }
    within(world.agent.left.notified()).await;
}

/// Until his first policy an operator may do everything. It binds what he has begun before, too.
#[tokio::test]
async fn a_stream_ends_with_the_first_policy_that_does_not_allow_it() {
    let world = World::start().await;
    let door = Door::open(&world).await;
    let task = world.task().await.task.unwrap();
    let mut bob = TasksClient::new(door.operator("bob").await);
    let request = LogsRequest { task: task.id, follow: true, tail: 1, ..Default::default() };
    let mut lines = bob.logs(request).await.unwrap().into_inner();
    assert!(next(&mut lines).await.unwrap().is_some());
    let caller = Caller { principal: "root".into() };
    let list = r#"{"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "ecs:ListClusters", "Resource": "*"}]}"#;
    world.operations.create_user(&caller, "bob", vec![]).await.unwrap();
    world.operations.put_policy(&caller, "list", list).await.unwrap();
    world.operations.change_user_policies(&caller, "bob", &["list".into()], &[]).await.unwrap();
    assert_eq!(next(&mut lines).await.unwrap_err().code(), Code::PermissionDenied);
}

/// A call can be several changes, and a change can be about more than policies ask for.
#[tokio::test]
async fn records_name_all_that_is_changed() {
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
    let attach =
        ChangeUserPoliciesRequest { user: "ann".into(), attached: vec!["all".into()], detached: vec![] };
    UsersClient::new(world.channel.clone()).change_user_policies(attach).await.unwrap();
    world.definition(crate::world::web()).await;
    let deregister = DeregisterTaskDefinitionRequest { task_definition: "web:1".into() };
    world.definitions().deregister_task_definition(deregister).await.unwrap();
    let request = SetAlarmStateRequest { name: "too slow".into(), state: "OK".into(), reason: String::new() };
    world.alarms().set_alarm_state(request).await.unwrap();
    world.operations.write_audit_trail().await;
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
        barque:SetAlarmState too_slow
    "#]]
    .assert_eq(&trail.await.unwrap().0.iter().map(line).collect::<String>());
}

#[tokio::test]
async fn changes_are_in_the_audit_trail_with_who_and_whence_refused_ones_too() {
    let world = World::start().await;
    let door = Door::open(&world).await;
    let mut ann = ClustersClient::new(door.operator("ann").await);
    ann.create_cluster(CreateClusterRequest { name: "hers".into(), tags: vec![] }).await.unwrap();
    ann.create_cluster(CreateClusterRequest { name: "no name".into(), tags: vec![] }).await.unwrap_err();
    ann.get_cluster(GetClusterRequest { cluster: "hers".into(), stale: false }).await.unwrap();
    world.operations.write_audit_trail().await;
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
