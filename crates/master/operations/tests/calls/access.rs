//! Tests of authorization, its consistency, and the audit records of calls.

use crate::world::{World, service};
use barque_model::{AuditRecord, Scope, Timestamp};
use barque_operations::access::directory::{Directory, Documents, Identity, Lookup, Snapshot};
use barque_operations::access::{Permission, Principal, Requester, ResourceType};
use barque_operations::service::ServiceUpdate;
use barque_operations::{Caller, Consistency, ErrorKind, OperationError, Operations, Page};
use barque_test_support::master::{Masters, NoAgents, define, spec};
use expect_test::expect;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

fn requester(principal: Principal) -> Requester {
    Requester { principal, access_key_id: None, source: None, is_tls: true }
}

fn ann() -> Requester {
    requester(Principal::Operator("ann".to_owned(), Timestamp(0)))
}

fn root() -> Caller {
    Caller { principal: "root".to_owned() }
}

/// Runs `work` as a call of `requester`.
async fn call<T>(
    operations: &Operations,
    requester: Requester,
    work: impl AsyncFnOnce(Operations) -> Result<T, OperationError>,
) -> Result<T, OperationError> {
    let call = operations.begin_read();
    call.serve(work(operations.for_call(call.handle(requester)))).await
}

async fn list_clusters(operations: &Operations, requester: Requester) -> Result<(), OperationError> {
    let list = async |operations: Operations| {
        operations.list_clusters(&Page::default(), Consistency::Linearizable).await
    };
    call(operations, requester, list).await.map(drop)
}

/// Creates the user `ann` with a policy that consists of `statement`.
async fn allow(operations: &Operations, statement: &Value) {
    let document = json!({"Version": "2012-10-17", "Statement": statement}).to_string();
    operations.create_user(&root(), "ann", vec![]).await.expect("user is created");
    operations.put_policy(&root(), "hers", &document).await.expect("policy is stored");
    operations
        .change_user_policies(&root(), "ann", &["hers".to_owned()], &[])
        .await
        .expect("policy is attached");
}

/// Formats the audit trail as lines of action, resources and outcome.
async fn trail(operations: &Operations) -> String {
    let (calls, head) =
        operations.audit_trail(0, 100, Consistency::Linearizable).await.expect("audit trail is readable");
    assert_eq!(calls.last().map(barque_model::ChainedRecord::head).unwrap_or_default(), head);
    let line = |AuditRecord { action, resources, outcome, .. }: &AuditRecord| {
        format!("{action} {resources} {outcome}\n")
    };
    calls.iter().map(|call| line(&call.record)).collect()
}

/// A master that crashes right after responding must not lose the audit record of a change.
#[tokio::test]
async fn change_and_audit_record_share_log_entry() {
    let world = World::empty().await;
    let operations = &world.operations;
    let root = requester(Principal::Root);
    let blue = "arn:aws:ecs:us-east-1:000000000000:cluster/blue";
    let begin = || operations.begin_action(&root, "ecs:CreateCluster", vec![blue.to_owned()]);
    let call = begin();
    let create = |name| operations.create_cluster(&world.caller, Some(name), Vec::new());
    call.execute(create("blue")).await.unwrap();
    expect![[r#"
        ecs:CreateCluster arn:aws:ecs:us-east-1:000000000000:cluster/blue OK
    "#]]
    .assert_eq(&trail(operations).await);
    call.end(None);

    // Calls that changed nothing are recorded later, once each. A call that failed after a change gets two
    // records.
    let rejected = begin();
    rejected.execute(create("no name")).await.unwrap_err();
    rejected.end(Some("InvalidParameterException"));
    let failed = begin();
    failed.execute(create("green")).await.unwrap();
    failed.end(Some("ServerException"));
    drop(begin());
    operations.flush_audit_trail().await;
    expect![[r#"
        ecs:CreateCluster arn:aws:ecs:us-east-1:000000000000:cluster/blue OK
        ecs:CreateCluster arn:aws:ecs:us-east-1:000000000000:cluster/blue OK
        ecs:CreateCluster arn:aws:ecs:us-east-1:000000000000:cluster/blue InvalidParameterException
        ecs:CreateCluster arn:aws:ecs:us-east-1:000000000000:cluster/blue ServerException
        ecs:CreateCluster arn:aws:ecs:us-east-1:000000000000:cluster/blue UNKNOWN
    "#]]
    .assert_eq(&trail(operations).await);
}

/// Unauthenticated calls are rejected by the listener, and can all differ so that they are not coalesced.
#[tokio::test]
async fn rejected_calls_do_not_evict_audit_records() {
    let world = World::empty().await;
    for number in 0..5000 {
        world.operations.audit_non_principal_call(
            "",
            None,
            &format!("ecs:{number}"),
            "InvalidSignatureException",
        );
    }
    world.operations.flush_audit_trail().await;
    let (calls, head) = world.operations.audit_trail(0, 1000, Consistency::Linearizable).await.unwrap();
    assert_eq!(head.count, 101);
    assert_eq!(calls.iter().map(|call| call.record.count).sum::<u32>(), 5000, "every call is counted");
}

/// Counts how often policies are read.
struct CountingDirectory {
    inner: Operations,
    reads: AtomicUsize,
}

impl Directory for CountingDirectory {
    fn user(&self, snapshot: Snapshot<'_>, name: &str) -> Lookup<Identity> {
        self.inner.directory().user(snapshot, name)
    }

    fn user_policies(&self, snapshot: Snapshot<'_>, name: &str) -> Lookup<Documents> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        self.inner.directory().user_policies(snapshot, name)
    }
}

#[tokio::test]
async fn each_call_reads_current_policies_once() {
    let world = World::new().await;
    allow(&world.operations, &json!({"Effect": "Allow", "Action": "ecs:ListClusters", "Resource": "*"}))
        .await;
    let directory =
        Arc::new(CountingDirectory { inner: world.operations.clone(), reads: AtomicUsize::new(0) });
    let operations = world
        .operations
        .clone()
        .configure(|master| master.with_directory(Arc::<CountingDirectory>::clone(&directory)));
    let call = async || list_clusters(&operations, ann()).await.is_ok();
    assert!(call().await && call().await);
    let other = json!({"Statement": {"Effect": "Allow", "Action": "ecs:ListTasks", "Resource": "*"}});
    world.operations.put_policy(&root(), "hers", &other.to_string()).await.unwrap();
    assert!(!call().await, "the cached document no longer applies");
    assert_eq!(directory.reads.load(Ordering::Relaxed), 3);
}

/// The policy is detached on the leader, and the call is authorized on a follower that lags behind.
#[tokio::test]
async fn detached_policy_is_enforced_on_followers() {
    let masters = Masters::three().await;
    let scope = Scope { region: "us-east-1".to_owned(), account: "000000000000".to_owned() };
    let operations_on = |id: u64| {
        Operations::new(masters.running[&id].clone(), scope.clone(), Arc::new(NoAgents))
            .configure(barque_iam::install)
    };
    let leader = operations_on(masters.leader().await);
    let follower = operations_on(masters.followers().await[0]);
    allow(&leader, &json!({"Effect": "Allow", "Action": "ecs:ListClusters", "Resource": "*"})).await;
    let policies = ["hers".to_owned()];
    follower.replica().ready(Consistency::Linearizable).await.unwrap();
    for _ in 0..10 {
        list_clusters(&follower, ann()).await.unwrap();
        leader.change_user_policies(&root(), "ann", &[], &policies).await.unwrap();
        let error = list_clusters(&follower, ann()).await.unwrap_err();
        assert_eq!(error.kind, ErrorKind::AccessDenied);
        leader.change_user_policies(&root(), "ann", &policies, &[]).await.unwrap();
    }
    // An unrestricted principal is authorized without waiting for a read index.
    let authorize =
        async |operations: Operations| operations.authorize(Permission::new("ecs:ListClusters")).await;
    let mut authorized = Box::pin(call(&follower, requester(Principal::Root), authorize));
    assert!(futures::poll!(&mut authorized).is_ready());
}

/// `web` resolves to a revision without a role when the call is authorized, and to one with the `admin` role
/// when the service is created. An attacker can win this race by retrying.
#[tokio::test]
async fn pass_role_is_rechecked_when_latest_revision_changes() {
    let world = World::new().await;
    let operations = &world.operations;
    let ann = ann();
    allow(operations, &json!({"Effect": "Allow", "Action": "ecs:*", "Resource": "*"})).await;
    let race = async |operations: Operations| {
        let authorized = operations
            .authorize(Permission::new("ecs:CreateService").on(ResourceType::RolesOf, ["web"]))
            .await?;
        let mut definition = spec("web", 100, 100, &[]);
        definition.task_role_arn = "admin".to_owned();
        define(world.replica(), definition).await;
        authorized.create_service(&world.caller, None, service("site", 1), None).await
    };
    let error = call(operations, ann, race).await.unwrap_err();
    expect!["User: arn:aws:iam::000000000000:user/ann is not authorized to perform: iam:PassRole on resource: arn:aws:iam::000000000000:role/admin because no identity-based policy allows the iam:PassRole action"].assert_eq(&error.message);
    let created = operations.create_service(&world.caller, None, service("site", 1), None);
    created.await.expect("operations outside a call skip authorization");
}

/// An earlier revision used the `admin` role, so rolling back would pass that role again.
#[tokio::test]
async fn pass_role_is_checked_on_rollback() {
    let world = World::empty().await;
    let operations = &world.operations;
    let ann = ann();
    let mut definition = spec("web", 100, 100, &[]);
    definition.task_role_arn = "admin".to_owned();
    define(world.replica(), definition).await;
    let created = operations.create_service(&world.caller, None, service("site", 0), None).await.unwrap();
    let old_revision = created.service.revisions[0].id.to_string();
    define(world.replica(), spec("web", 100, 100, &[])).await;
    let update = ServiceUpdate { task_definition: Some("web".to_owned()), ..ServiceUpdate::default() };
    operations.update_service(&world.caller, None, "site", update).await.unwrap();

    allow(operations, &json!({"Effect": "Allow", "Action": "ecs:*", "Resource": "*"})).await;
    let rollback = async |operations: Operations| {
        operations.roll_back_service(&world.caller, None, "site", Some(&old_revision)).await
    };
    let error = call(operations, ann, rollback).await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::AccessDenied, "{error}");
}

/// Condition keys are copied into every access request, and even a caller without permissions can send a
/// maximum-size message.
#[tokio::test]
async fn rejects_oversized_input_during_authorization() {
    let world = World::empty().await;
    allow(&world.operations, &json!({"Effect": "Deny", "Action": "*", "Resource": "*"})).await;
    let check = async |instances: usize, tag: &str, kind: ErrorKind| {
        let instances: Vec<String> = (0..instances).map(|number| format!("{number:032x}")).collect();
        let permission = Permission::new("ecs:StartTask")
            .for_each("ecs:container-instances", ResourceType::Instance, &instances)
            .key("aws:RequestTag/a", Some(tag));
        let authorize = async |operations: Operations| operations.authorize(permission).await;
        let error = call(&world.operations, ann(), authorize).await.unwrap_err();
        assert_eq!(error.kind, kind, "{error}");
    };
    check(10, "b", ErrorKind::AccessDenied).await;
    check(10, &"b".repeat(200_000), ErrorKind::InvalidParameter).await;
    check(1000, "b", ErrorKind::InvalidParameter).await;
}

/// A surface that called the master's own operations in a caller's call would skip the policies.
#[tokio::test]
async fn call_that_was_not_authorized_changes_nothing() {
    let world = World::empty().await;
    let unchecked = async |_| world.operations.create_cluster(&world.caller, Some("blue"), Vec::new()).await;

    let error = call(&world.operations, ann(), unchecked).await.unwrap_err();

    assert_eq!(error.kind, ErrorKind::Server, "{error}");
}

#[tokio::test]
async fn task_definitions_are_charged_by_size_until_they_are_deleted() {
    let world = World::empty().await;
    let operations = &world.operations;
    allow(operations, &json!({"Effect": "Allow", "Action": "ecs:*", "Resource": "*"})).await;
    let claims = || operations.replica().with_state(|state| state.store().count("claim:task-definition"));

    let mut large = spec("web", 0, 32, &[]);
    large.containers[0].command = vec!["x".repeat(20_000)];
    let register = |requester| {
        call(operations, requester, async |operations: Operations| {
            operations.register_task_definition(&root(), large.clone()).await
        })
    };
    for registered in futures::future::join_all((0..8).map(|_| register(ann()))).await {
        registered.unwrap();
    }
    register(requester(Principal::Root)).await.unwrap();
    assert_eq!(claims(), 8 * 3);

    operations.deregister_task_definition(&root(), "web:1").await.unwrap();
    operations.delete_task_definitions(&root(), &["web:1".to_owned()]).await.unwrap();
    assert_eq!(claims(), 7 * 3);
}
