//! Requests that come twice, feature levels, and a log that is not one.

use crate::support::show;
use crate::{check, cluster_name, tell};
use barque_model::{AuditHead, AuditRecord, TaskStatus, Timestamp};
use barque_state::builder::{Builder, new_task};
use barque_state::command::{CreateCluster, DeleteCluster, DeregisterInstance, StartTasks};
use barque_state::{Command, Entry, REQUEST_KEPT_MS, REQUESTS_MAX, REQUESTS_MIN, RequestId, State};
use expect_test::expect;

const REQUEST: RequestId = RequestId(1 << 100);

#[test]
fn a_repeated_request_is_answered_with_what_is_now() {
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
            // However far the clock jumps, a request that is on its way again is known.
            world.wait_ms(1000 * REQUEST_KEPT_MS);
            text += &show(&world.apply_as(REQUEST, command.clone()));
            for _ in 0..REQUESTS_MIN {
                world.apply(Command::RaiseFeatureLevel(0));
            }
            world.wait_ms(REQUEST_KEPT_MS + 1);
            world.apply(Command::RaiseFeatureLevel(0));
            text + &show(&world.apply_as(REQUEST, command))
        },
        expect![[r#"
            task 1 PENDING->RUNNING v1
            refused 2: Container instance 00000000000000000000000000000001 has 424 CPU units and 896 MiB free, the task takes 600 and 128.
              TaskStarted 1
            task 1 RUNNING->RUNNING v2
            refused 2: Container instance 00000000000000000000000000000001 has 424 CPU units and 896 MiB free, the task takes 600 and 128.
            task 1 RUNNING->RUNNING v2
            refused 2: Container instance 00000000000000000000000000000001 has 424 CPU units and 896 MiB free, the task takes 600 and 128.
            refused 1: Task 00000000000000000000000000000001 exists already.
            refused 2: Container instance 00000000000000000000000000000001 has 424 CPU units and 896 MiB free, the task takes 600 and 128.
        "#]],
    );
}

/// The caller may have been told of the refusal already.
#[test]
fn a_refusal_stays_a_refusal() {
    check(
        |world| {
            let name = cluster_name("blue");
            let delete = Command::DeleteCluster(DeleteCluster { name: name.clone() });
            let mut text = show(&world.apply_as(REQUEST, delete.clone()));
            world.accept(Command::CreateCluster(CreateCluster { name, tags: Vec::new() }));
            text += &show(&world.apply_as(REQUEST, delete.clone()));
            text + &tell(world, delete)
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
fn only_so_many_requests_are_remembered() {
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
fn the_feature_level_only_rises() {
    check(
        |world| [2, 2, 1, 3].map(|level| tell(world, Command::RaiseFeatureLevel(level))).concat(),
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
fn an_entry_is_never_applied_twice() {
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

/// Who asked for a change is known from the moment on that it is made.
#[test]
fn the_calls_that_ask_for_a_change_are_recorded_with_it() {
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
    assert_eq!(apply(2, 1), recorded, "the same request again changes nothing");
    assert_eq!(apply(3, 3), recorded, "what is refused is told by whoever asked for it");
}

/// Nothing but descriptions knows the instance any more.
#[test]
fn a_repeated_deregistration_is_answered_with_the_instance() {
    check(
        |world| {
            let instance = world.instance(1, "a", 1024, 1024);
            let (cluster, force) = (cluster_name("default"), false);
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
