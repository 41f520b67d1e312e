//! The migration of the users and policies of feature level 5 to IAM.

use std::sync::Arc;

use barque_identity::Sealer;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{ContainerDefinition, Family, Scope, Tag, Timestamp};
use barque_operations::access::Principal;
use barque_operations::{Consistency, Operations, Page};
use barque_replica::Replica;
use barque_service_kit::{IAM_LEVEL, STORE_LEVEL};
use barque_state::Command;
use barque_state::command::RegisterTaskDefinition;
use barque_state::iam::is_migrated;
use barque_test_support::master::{Masters, NoAgents};
use barque_test_support::wait;
use serde_json::json;

use crate::iam_users::{allow, is_allowed, root, user};
use crate::master::Master;

async fn start_at_level_5() -> Master {
    let master = Master::start_before_store().await;
    master.propose(Command::RaiseFeatureLevel(STORE_LEVEL)).await;
    master
}

/// Creates a user and a policy of the same name that allows `action`.
async fn create_user(operations: &Operations, name: &str, action: &str) {
    let tags = vec![Tag { key: "team".to_owned(), value: "red".to_owned() }];
    operations.create_user(&root(), name, tags).await.unwrap();
    operations.put_policy(&root(), name, &allow(action)).await.unwrap();
    operations.change_user_policies(&root(), name, &[name.to_owned()], &[]).await.unwrap();
}

async fn register(master: &Master, task_role: &str, execution_role: &str) {
    let container =
        ContainerDefinition { name: "main".to_owned(), image: "web".to_owned(), ..Default::default() };
    let mut spec = TaskDefinitionSpec::new(Family::new("web").unwrap(), vec![container]);
    (spec.task_role_arn, spec.execution_role_arn) = (task_role.to_owned(), execution_role.to_owned());
    master
        .propose(Command::RegisterTaskDefinition(RegisterTaskDefinition::new(spec, "test".to_owned())))
        .await;
}

#[tokio::test]
async fn keeps_users_keys_and_permissions() {
    let master = start_at_level_5().await;
    let operations = &master.operations;
    create_user(operations, "ann", "ssm:DescribeParameters").await;
    create_user(operations, "detached", "*").await;
    operations.change_user_policies(&root(), "detached", &[], &["detached".to_owned()]).await.unwrap();
    operations.create_user(&root(), "founder", Vec::new()).await.unwrap();
    let active = operations.create_access_key(&root(), "ann").await.unwrap();
    let inactive = operations.create_access_key(&root(), "ann").await.unwrap();
    operations.set_access_key_status(&root(), &inactive.id, false).await.unwrap();
    let observe = async || {
        let mut users =
            operations.list_users(&Page::default(), Consistency::Linearizable).await.unwrap().items;
        for details in &mut users {
            let keys = &mut Arc::make_mut(&mut details.user).access_keys;
            keys.iter_mut().for_each(|key| key.sealed_secret.clear());
            keys.sort_by(|one, other| one.id.cmp(&other.id));
        }
        assert_eq!(
            operations.access_key_secret(&active.id),
            Some((active.user.clone(), active.secret.clone()))
        );
        assert_eq!(operations.access_key_secret(&inactive.id), None);
        let operator = |name: &str| Principal::Operator(name.to_owned(), Timestamp(0));
        for (principal, expected) in
            [(user("ann"), true), (operator("detached"), false), (operator("founder"), true)]
        {
            assert_eq!(is_allowed(&master, &principal, "ssm:DescribeParameters").await, expected);
        }
        (users, operations.list_policies(&Page::default(), Consistency::Linearizable).await.unwrap().items)
    };
    let before = observe().await;
    assert!(master.rejected("iam:ListUsers", json!({})).await.message.contains("--finalize"));

    master.propose(Command::RaiseFeatureLevel(IAM_LEVEL)).await;
    assert_eq!(observe().await, before, "the tables serve reads until the marker is written");
    assert!(!operations.replica().with_state(is_migrated));

    let attached = master.ok("iam:ListAttachedUserPolicies", json!({"UserName": "ann"})).await;
    assert_eq!(attached["AttachedPolicies"][0]["PolicyArn"], "arn:aws:iam::000000000000:policy/ann");
    assert_eq!(observe().await, before);
    operations.replica().with_state(|state| {
        assert_eq!((state.users().count(), state.policies().count(), state.revocations().len()), (0, 0, 0));
    });
}

#[tokio::test]
async fn creates_roles_that_task_definitions_name() {
    let master = start_at_level_5().await;
    create_user(&master.operations, "web", "ecs:ListTasks").await;
    create_user(&master.operations, "batch", "*").await;
    create_user(&master.operations, "unused", "*").await;
    register(&master, "arn:aws:iam::123456789012:role/web", "execution").await;
    register(&master, "arn:aws:iam::000000000000:role/jobs/batch", "not a name").await;
    master.propose(Command::RaiseFeatureLevel(IAM_LEVEL)).await;

    let listed = master.ok("iam:ListRoles", json!({})).await;
    let arns: Vec<_> = listed["Roles"].as_array().unwrap().iter().map(|role| role["Arn"].clone()).collect();
    assert_eq!(
        arns,
        ["jobs/batch", "execution", "web"].map(|name| format!("arn:aws:iam::000000000000:role/{name}"))
    );
    let identity = |name| {
        let role = barque_operations::role_session::ServiceRole::Task(name);
        let task = "arn:aws:ecs:us-east-1:000000000000:task/default/1";
        let trusted = master
            .operations
            .replica()
            .with_state(|state| master.operations.check_service_trust(state, role, task));
        trusted.unwrap().identity
    };
    let policies = |arn: &str| {
        let (operations, name) = (&master.operations, arn.rsplit('/').next().unwrap());
        let lookup = |state: &_| operations.directory().role_policies(operations.snapshot(state), name);
        operations.replica().with_state(lookup).unwrap().unwrap().policies
    };
    let web = identity("arn:aws:iam::123456789012:role/web");
    assert_eq!((policies(&web.arn), web.tags.len()), (vec![allow("ecs:ListTasks")], 1));
    // A role with a path never had the permissions of a user.
    for name in ["execution", "arn:aws:iam::000000000000:role/jobs/batch"] {
        assert_eq!(policies(&identity(name).arn), [""; 0]);
    }
    master.ok("iam:GetUser", json!({"UserName": "web"})).await;
}

/// The tables distinguish case, and IAM does not.
#[tokio::test]
async fn keeps_names_that_differ_only_in_case_apart() {
    let master = start_at_level_5().await;
    create_user(&master.operations, "Ann", "iam:ListUsers").await;
    create_user(&master.operations, "ann", "iam:ListGroups").await;
    register(&master, "Ann", "ann").await;
    master.propose(Command::RaiseFeatureLevel(IAM_LEVEL)).await;
    for (name, policy, allowed, denied) in [
        ("Ann", "Ann", "iam:ListUsers", "iam:ListGroups"),
        ("ann", "ann-2", "iam:ListGroups", "iam:ListUsers"),
    ] {
        assert!(
            is_allowed(&master, &user(name), allowed).await
                && !is_allowed(&master, &user(name), denied).await
        );
        let attached = master.ok("iam:ListAttachedRolePolicies", json!({"RoleName": name})).await;
        assert_eq!(attached["AttachedPolicies"][0]["PolicyName"], policy);
    }
    master.operations.delete_user(&root(), "Ann").await.unwrap();
    assert!(is_allowed(&master, &user("ann"), "iam:ListGroups").await);
}

fn operations(replica: &Replica) -> Operations {
    let scope = Scope { region: "us-east-1".to_owned(), account: "000000000000".to_owned() };
    barque_services::install(Operations::new(replica.clone(), scope, Arc::new(NoAgents)))
        .with_sealer(Sealer::from_secret(b"test").unwrap())
}

#[tokio::test]
async fn next_leader_completes_interrupted_migration() {
    const USERS: usize = 70;
    let mut masters = Masters::three().await;
    let leader = masters.leader().await;
    let first = operations(&masters.running[&leader]);
    let names: Vec<String> = (0..USERS).map(|number| format!("user-{number}")).collect();
    let create = async |name: &String| {
        first.create_user(&root(), name, Vec::new()).await.unwrap();
        first.create_access_key(&root(), name).await.unwrap()
    };
    let keys = futures::future::join_all(names.iter().map(create)).await;
    first.replica().propose("test", Command::RaiseFeatureLevel(IAM_LEVEL)).await.unwrap().outcome.unwrap();

    // The worker is polled only while no row exists, so it proposes nothing after the first batch.
    let mut worker = Box::pin(barque_services::run_workers(&first));
    let has_rows = || first.replica().with_state(|state| state.store().rows().next().is_some());
    std::future::poll_fn(|context| {
        if has_rows() {
            return std::task::Poll::Ready(());
        }
        worker.as_mut().poll(context).map(|never| match never {})
    })
    .await;
    drop(worker);
    assert!(!first.replica().with_state(is_migrated));
    drop(first);
    masters.stop(leader).await;

    let others: Vec<Operations> = masters.running.values().map(operations).collect();
    let workers = futures::future::join_all(others.iter().map(barque_services::run_workers));
    let is_complete = || others.iter().all(|other| other.replica().with_state(is_migrated)).then_some(());
    tokio::select! {
        _ = workers => {}
        () = wait::until_some("the migration is complete", is_complete) => {}
    }
    for (other, key) in others.iter().flat_map(|other| keys.iter().map(move |key| (other, key))) {
        assert_eq!(other.access_key_secret(&key.id), Some((key.user.clone(), key.secret.clone())));
    }
}

/// Each change is proposed as a command on the tables or as a commit, depending on when it sees the new level.
#[tokio::test]
async fn changes_during_migration_take_effect() {
    let master = start_at_level_5().await;
    let operations = &master.operations;
    let mut keys = Vec::new();
    for number in 0..8 {
        create_user(operations, &format!("user-{number}"), "*").await;
        keys.push(operations.create_access_key(&root(), &format!("user-{number}")).await.unwrap().id);
    }
    let delete = async |number| operations.delete_user(&root(), &format!("user-{number}")).await.unwrap();
    let deletes = |numbers: std::ops::Range<u32>| futures::future::join_all(numbers.map(delete));
    tokio::join!(deletes(0..2), master.propose(Command::RaiseFeatureLevel(IAM_LEVEL)), deletes(2..7));
    let listed = master.ok("iam:ListUsers", json!({})).await;
    assert_eq!(listed["Users"].as_array().unwrap().len(), 1, "{listed}");
    assert_eq!(keys.iter().filter(|id| operations.access_key_secret(id).is_some()).count(), 1);
    assert_eq!(operations.replica().with_state(|state| state.revocations().len()), 7);
}
