//! Capacity providers: who gets which task, and how large fleets are.

use barque_model::capacity_provider::{ManagedScaling, StrategyItem};
use barque_model::container_definition::{ResourceRequirement, ResourceType};
use barque_model::limits::WAITING_TASK_MS_MAX;
use barque_model::task::ContainerOverride;
use barque_model::{
    CapacityProviderName, InstanceId, PlacementConstraint, PlacementWish, StopCode, TaskDefinitionId, TaskId,
    TaskOverride, TaskStatus,
};
use barque_reconcile::capacity::{distribute, plan_capacity, size_for};
use barque_reconcile::view::Fresh;
use barque_state::builder::{Builder, new_task};
use barque_state::command::NewTask;
use barque_state::{Command, Output};
use std::collections::BTreeMap;

/// Strategy as `name base weight`, what is present as `name count`; the answer likewise.
fn shares(strategy: &[(&str, u32, u32)], present: &[(&str, u32)], count: u32) -> String {
    let name = |text: &str| CapacityProviderName::new(text).unwrap();
    let item = |&(provider, base, weight): &(&str, u32, u32)| StrategyItem {
        provider: name(provider),
        base,
        weight,
    };
    let strategy: Vec<StrategyItem> = strategy.iter().map(item).collect();
    let present: BTreeMap<_, _> = present.iter().map(|(provider, count)| (name(provider), *count)).collect();
    let given = distribute(&strategy, &present, count);
    given.iter().map(|(provider, count)| format!("{provider} {count}")).collect::<Vec<_>>().join(", ")
}

#[test]
fn weights_share_what_is_beyond_the_base() {
    // The example of ECS: with 1 to 4, four tasks use B for each that uses A.
    assert_eq!(shares(&[("a", 0, 1), ("b", 0, 4)], &[], 5), "a 1, b 4");
    assert_eq!(shares(&[("a", 0, 1), ("b", 0, 4)], &[], 50), "a 10, b 40");
    assert_eq!(shares(&[("a", 0, 1), ("b", 0, 1)], &[], 4), "a 2, b 2");
    // The base first.
    assert_eq!(shares(&[("a", 2, 1), ("b", 0, 1)], &[], 2), "a 2");
    assert_eq!(shares(&[("a", 2, 1), ("b", 0, 1)], &[], 6), "a 4, b 2");
    // One of weight 0 has no part, unless there is no other.
    assert_eq!(shares(&[("a", 0, 0), ("b", 0, 1)], &[], 3), "b 3");
    assert_eq!(shares(&[("a", 0, 0)], &[], 3), "a 3");
    // What is there counts.
    assert_eq!(shares(&[("a", 0, 1), ("b", 0, 1)], &[("a", 3)], 3), "b 3");
}

#[test]
fn a_fleet_follows_what_is_needed() {
    let scaling = |target_percent, step_min, step_max| ManagedScaling {
        enabled: true,
        target_percent,
        step_min,
        step_max,
        warmup_s: 0,
    };
    assert_eq!(size_for(&scaling(100, 1, 100), 5, 4), 5);
    assert_eq!(size_for(&scaling(100, 1, 100), 3, 4), 3);
    assert_eq!(size_for(&scaling(100, 1, 100), 0, 4), 0);
    // A tenth in reserve.
    assert_eq!(size_for(&scaling(90, 1, 100), 9, 9), 10);
    assert_eq!(size_for(&scaling(100, 3, 100), 5, 4), 7);
    assert_eq!(size_for(&scaling(100, 1, 2), 50, 4), 6);
}

struct World {
    builder: Builder,
    provider: CapacityProviderName,
    job: TaskDefinitionId,
    seed: u64,
}

/// A cluster with a managed capacity provider `spot` and no machines; jobs take half of one.
fn world(warmup_s: u32) -> World {
    let mut builder = Builder::new("default");
    let scaling = ManagedScaling { enabled: true, warmup_s, ..ManagedScaling::default() };
    let provider = builder.capacity_provider("spot", scaling);
    let job = builder.definition("job", 512, 512, &[]);
    World { builder, provider, job, seed: 0 }
}

impl World {
    /// Starts tasks that wait.
    fn wait(&mut self, numbers: std::ops::Range<u128>) {
        for number in numbers {
            let capacity_provider = Some(self.provider.clone());
            let task = new_task(number, &self.job, InstanceId(0));
            self.builder.start(NewTask { instance: None, capacity_provider, ..task });
        }
    }

    /// Plans until nothing is left to do; answers the size of the fleet and who leaves it.
    fn settle(&mut self) -> (u32, Vec<u128>) {
        for _ in 0..20 {
            self.seed += 1;
            let plan = plan_capacity(&Fresh, self.builder.state(), self.builder.now(), self.seed);
            if plan.is_empty() {
                let provider = self.builder.state().capacity_provider(&self.provider).unwrap();
                return (provider.fleet.size, provider.fleet.leaving.iter().map(|id| id.0).collect());
            }
            for command in plan.commands {
                if let Output::Tasks { refused, .. } = self.builder.accept(command) {
                    assert_eq!(refused, [], "every decision is accepted");
                }
            }
            assert_eq!(self.builder.state().check(), Vec::<String>::new());
        }
        panic!("plans never end");
    }

    fn waiting(&self) -> usize {
        self.builder.state().waiting_tasks().count()
    }
}

#[test]
fn machines_come_for_tasks_that_wait_and_go_when_they_are_idle() {
    let mut world = world(60);
    assert_eq!(world.settle(), (0, vec![]));
    world.wait(1..6);
    assert_eq!(world.settle(), (1, vec![]), "the first machine tells how large they are");
    world.builder.member(100, "spot", 1024, 1024);
    assert_eq!((world.settle(), world.waiting()), ((3, vec![]), 3), "two fit each");
    world.builder.member(101, "spot", 1024, 1024);
    assert_eq!((world.settle(), world.waiting()), ((3, vec![]), 1), "the third is on its way");
    world.builder.member(102, "spot", 1024, 1024);
    assert_eq!((world.settle(), world.waiting()), ((3, vec![]), 0));

    for number in 1..6 {
        world.builder.report(TaskId(number), TaskStatus::Running);
    }
    let on_first: Vec<TaskId> = world.builder.state().tasks_on(InstanceId(100)).map(|task| task.id).collect();
    for task in on_first {
        world.builder.stop(task).report(task, TaskStatus::Stopped);
    }
    assert_eq!(world.settle(), (3, vec![]), "idle, but not for long");
    world.builder.wait_ms(60_000);
    assert_eq!(world.settle(), (2, vec![100]));
}

#[test]
fn tasks_that_an_idle_machine_does_not_take_call_for_no_other() {
    let mut world = world(0);
    let task = new_task(1, &world.job, InstanceId(0));
    let elsewhere = PlacementWish {
        constraints: vec![PlacementConstraint::MemberOf("attribute:rack == 7".into())],
        ..PlacementWish::default()
    };
    let capacity_provider = Some(world.provider.clone());
    world.builder.start(NewTask { instance: None, capacity_provider, placement: elsewhere, ..task });
    world.builder.member(100, "spot", 1024, 1024);
    assert_eq!((world.settle(), world.waiting()), ((1, vec![]), 1));
}

#[test]
fn a_task_that_wants_what_nobody_has_keeps_no_other_waiting() {
    let mut world = world(0);
    let gpu = ResourceRequirement { kind: ResourceType::Gpu, value: "1".into(), sharing: None };
    let container =
        world.builder.state().task_definition(&world.job).unwrap().spec.containers[0].name.clone();
    let wish = ContainerOverride {
        name: container,
        resource_requirements: vec![gpu],
        ..ContainerOverride::default()
    };
    let overrides = TaskOverride { containers: vec![wish], ..TaskOverride::default() };
    let capacity_provider = Some(world.provider.clone());
    let task = new_task(1, &world.job, InstanceId(0));
    world.builder.start(NewTask { instance: None, capacity_provider, overrides, ..task });
    world.wait(2..3);
    world.builder.member(100, "spot", 1024, 1024);
    world.settle();
    let waiting: Vec<TaskId> = world.builder.state().waiting_tasks().map(|task| task.id).collect();
    assert_eq!(waiting, [TaskId(1)], "only who wants a GPU");
}

#[test]
fn a_task_too_large_for_the_machines_calls_for_none_and_is_given_up() {
    let mut world = world(0);
    world.builder.member(100, "spot", 256, 256);
    world.wait(1..2);
    assert_eq!(world.settle(), (1, vec![]), "the one that is there stays: without it another would be tried");
    let plan = plan_capacity(&Fresh, world.builder.state(), world.builder.now(), 1);
    assert!(plan.wake_at.is_some());
    world.builder.wait_ms(WAITING_TASK_MS_MAX);
    let plan = plan_capacity(&Fresh, world.builder.state(), world.builder.now(), 1);
    let Some(Command::StopTasks(stop)) = plan.commands.first() else { panic!("{plan:?}") };
    assert_eq!(stop.stop_code, StopCode::TaskFailedToStart);
    assert!(stop.reason.contains("capacity provider spot had no room"), "{}", stop.reason);
}
