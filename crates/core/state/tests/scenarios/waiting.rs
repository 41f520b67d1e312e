//! Tasks that wait for capacity.

use crate::support::render;
use crate::{apply_and_show, check, cluster_name};
use barque_model::capacity_provider::ManagedScaling;
use barque_model::{
    CapacityProviderName, InstanceId, PlacementConstraint, PlacementRules, TaskDefinitionId, TaskId,
};
use barque_state::Command;
use barque_state::builder::{Builder, new_task};
use barque_state::command::{NewTask, PlaceTasks, StartTasks};
use expect_test::expect;

fn waiting(number: u128, definition: &TaskDefinitionId) -> NewTask {
    let capacity_provider = Some(CapacityProviderName::new("spot").unwrap());
    NewTask { instance: None, capacity_provider, ..new_task(number, definition, InstanceId(0)) }
}

fn start(tasks: Vec<NewTask>) -> Command {
    Command::StartTasks(StartTasks { cluster: cluster_name("default"), tasks, token: None })
}

fn place(placements: &[(u128, u128)]) -> Command {
    let placements =
        placements.iter().map(|(task, instance)| (TaskId(*task), InstanceId(*instance))).collect();
    Command::PlaceTasks(PlaceTasks { cluster: cluster_name("default"), placements })
}

#[test]
fn waiting_task_is_placed_when_instance_registers() {
    check(
        |world: &mut Builder| {
            let job = world.definition("job", 400, 128, &[]);
            world.capacity_provider("spot", ManagedScaling::default());
            let mut text =
                apply_and_show(world, start(vec![waiting(1, &job), waiting(2, &job), waiting(3, &job)]));
            text += &apply_and_show(world, place(&[(1, 1)]));
            let i1 = world.instance(1, "a", 1024, 1024);
            text += &apply_and_show(world, place(&[(1, 1), (2, 1), (3, 1), (1, 1), (9, 1)]));
            assert_eq!(world.state().tasks_on(i1).count(), 2);
            assert_eq!(world.state().waiting_tasks().map(|task| task.id).collect::<Vec<_>>(), [TaskId(3)]);
            text
        },
        expect![[r#"
            task 1 PROVISIONING->RUNNING v1
            task 2 PROVISIONING->RUNNING v1
            task 3 PROVISIONING->RUNNING v1
              TaskQueued 1
              TaskQueued 2
              TaskQueued 3
            rejected 1: The specified container instance was not found.
            task 1 PENDING->RUNNING v2
            task 2 PENDING->RUNNING v2
            rejected 3: Container instance 00000000000000000000000000000001 has 224 CPU units and 768 MiB free, but the task requires 400 and 128.
            rejected 1: Task 00000000000000000000000000000001 is not waiting for capacity.
            rejected 9: The referenced task was not found.
              TaskStarted 1
              TaskStarted 2
        "#]],
    );
}

#[test]
fn waiting_task_stops_immediately() {
    check(
        |world| {
            let job = world.definition("job", 400, 128, &[]);
            world.capacity_provider("spot", ManagedScaling::default());
            let without_provider = NewTask { capacity_provider: None, ..waiting(2, &job) };
            let text = apply_and_show(world, start(vec![waiting(1, &job), without_provider]));
            world.stop(TaskId(1));
            text + &render(world.state())
        },
        expect![[r#"
            task 1 PROVISIONING->RUNNING v1
            rejected 2: An unplaced task requires a capacity provider.
              TaskQueued 1
            task 1 on no instance STOPPED->STOPPED UserInitiated "Task stopped by user" v2 g6
        "#]],
    );
}

#[test]
fn placement_enforces_waiting_task_constraints() {
    check(
        |world| {
            world.instance(1, "a", 1024, 1024);
            let job = world.definition("job", 100, 100, &[]);
            world.capacity_provider("spot", ManagedScaling::default());
            let placement = PlacementRules {
                constraints: vec![PlacementConstraint::DistinctInstance],
                strategy: Vec::new(),
            };
            let distinct = |number| NewTask { placement: placement.clone(), ..waiting(number, &job) };
            world.accept(start(vec![distinct(1), distinct(2)]));
            apply_and_show(world, place(&[(1, 1), (2, 1)]))
        },
        expect![[r#"
            task 1 PENDING->RUNNING v2
            rejected 2: Container instance 00000000000000000000000000000001 already has a task of this group.
              TaskStarted 1
        "#]],
    );
}
