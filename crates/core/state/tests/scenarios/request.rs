//! Request deduplication, feature levels and out-of-order entries.

use crate::support::show;
use crate::{apply_and_show, check, cluster_name};
use barque_model::{AuditHead, AuditRecord, TaskStatus, Timestamp};
use barque_state::builder::{Builder, new_task};
use barque_state::command::{CreateCluster, DeleteCluster, DeregisterInstance, StartTasks};
use barque_state::{Command, Entry, REQUEST_RETENTION_MS, REQUESTS_MAX, REQUESTS_MIN, RequestId, State};
use expect_test::expect;

const REQUEST: RequestId = RequestId(1 << 100);

#[test]
fn repeated_request_returns_current_state() {
    check(
        |world| {
            let i1 = world.instance(1, "a", 1024, 1024);
            let job = world.definition("job", 600, 128, &[]);
            let tasks = vec![new_task(1, &job, i1), new_task(2, &job, i1)];
            let command =
                Command::StartTasks(StartTasks { cluster: cluster_name("default"), tasks, token: None });
            let mut text = show(&world.apply_as(REQUEST, command.clone()));
            world.report(barque_model::TaskId(1), TaskStatus::Running);
            text += &show(&world.apply_as(REQUEST, command.clone()));
            // A retried request is recognized however far the clock jumps.
            world.wait_ms(1000 * REQUEST_RETENTION_MS);
            text += &show(&world.apply_as(REQUEST, command.clone()));
            for _ in 0..REQUESTS_MIN {
                world.apply(Command::RaiseFeatureLevel(0));
            }
            world.wait_ms(REQUEST_RETENTION_MS + 1);
            world.apply(Command::RaiseFeatureLevel(0));
            text + &show(&world.apply_as(REQUEST, command))
        },
        expect![[r#"
            task 1 PENDING->RUNNING v1
            rejected 2: Container instance 00000000000000000000000000000001 has 424 CPU units and 896 MiB free, but the task requires 600 and 128.
              TaskStarted 1
            task 1 RUNNING->RUNNING v2
            rejected 2: Container instance 00000000000000000000000000000001 has 424 CPU units and 896 MiB free, but the task requires 600 and 128.
            task 1 RUNNING->RUNNING v2
            rejected 2: Container instance 00000000000000000000000000000001 has 424 CPU units and 896 MiB free, but the task requires 600 and 128.
            rejected 1: Task 00000000000000000000000000000001 already exists.
            rejected 2: Container instance 00000000000000000000000000000001 has 424 CPU units and 896 MiB free, but the task requires 600 and 128.
        "#]],
    );
}

/// The caller may already have received the rejection.
#[test]
fn repeated_request_keeps_rejection() {
    check(
        |world| {
            let name = cluster_name("blue");
            let delete = Command::DeleteCluster(DeleteCluster { name: name.clone() });
            let mut text = show(&world.apply_as(REQUEST, delete.clone()));
            world.accept(Command::CreateCluster(CreateCluster { name, tags: Vec::new() }));
            text += &show(&world.apply_as(REQUEST, delete.clone()));
            text + &apply_and_show(world, delete)
        },
        expect![[r#"
            rejected: Cluster not found.
            rejected: Cluster not found.
            cluster blue INACTIVE
              ClusterDeleted blue
        "#]],
    );
}

#[test]
fn request_table_is_bounded() {
    let mut world = Builder::new("default");
    let command = || Command::RaiseFeatureLevel(0);
    world.apply_as(REQUEST, command());
    for _ in 0..REQUESTS_MAX - 1 {
        world.apply(command());
    }
    assert!(world.state().request(REQUEST).is_some());
    world.apply(command());
    assert!(world.state().request(REQUEST).is_none());
    assert_eq!(world.state().to_parts().requests.len(), REQUESTS_MAX);
}

#[test]
fn feature_level_only_increases() {
    check(
        |world| [2, 2, 1, 3].map(|level| apply_and_show(world, Command::RaiseFeatureLevel(level))).concat(),
        expect![[r#"
            done
              FeatureLevelRaised 2
            rejected: The feature level is 2 already.
            rejected: The feature level is 2 already.
            done
              FeatureLevelRaised 3
        "#]],
    );
}

#[test]
#[should_panic(expected = "entry 5 came after entry 5")]
fn panics_on_repeated_log_index() {
    let entry = |request| Entry {
        index: 5,
        proposed_at: Timestamp(0),
        request: RequestId(request),
        principal: "test".into(),
        calls: Vec::new(),
        command: Command::RaiseFeatureLevel(1),
    };
    let mut state = State::default();
    state.apply(&entry(1));
    state.apply(&entry(2));
}

/// A change and its audit record are applied atomically.
#[test]
fn audit_calls_are_recorded_with_accepted_command() {
    let call = AuditRecord {
        at: Timestamp(1),
        principal: "ann".into(),
        source: String::new(),
        action: "ecs:CreateCluster".into(),
        resources: String::new(),
        outcome: "OK".into(),
        master: "m-1".into(),
        count: 1,
    };
    let mut state = State::default();
    let mut apply = |index, request| {
        let create = CreateCluster { name: cluster_name("blue"), tags: Vec::new() };
        state.apply(&Entry {
            index,
            proposed_at: Timestamp(index),
            request: RequestId(request),
            principal: "ann".into(),
            calls: vec![call.clone()],
            command: if request == 3 {
                Command::DeleteCluster(DeleteCluster { name: cluster_name("red") })
            } else {
                Command::CreateCluster(create)
            },
        });
        state.audit()
    };
    let recorded = AuditHead::default().after(&call);
    assert_eq!(apply(1, 1), recorded);
    assert_eq!(apply(2, 1), recorded, "a repeated request adds no record");
    assert_eq!(apply(3, 3), recorded, "a rejected call is recorded separately by its proposer");
}

/// The instance exists only in the deregistered table by then.
#[test]
fn repeated_deregistration_returns_instance() {
    check(
        |world| {
            let instance = world.instance(1, "a", 1024, 1024);
            let cluster = cluster_name("default");
            let force = false;
            let deregister = Command::DeregisterInstance(DeregisterInstance { cluster, instance, force });
            let text = show(&world.apply_as(REQUEST, deregister.clone()));
            text + &show(&world.apply_as(REQUEST, deregister))
        },
        expect![[r#"
            instance 1 INACTIVE v2
              InstanceDeregistered 1
            instance 1 INACTIVE v2
        "#]],
    );
}
