//! Capacity providers: task distribution and fleet sizing.

use barque_model::capacity_provider::{ManagedScaling, StrategyItem};
use barque_model::container_definition::{ResourceRequirement, ResourceType};
use barque_model::limits::WAITING_TASK_MS_MAX;
use barque_model::task::ContainerOverride;
use barque_model::{
    CapacityProviderName, InstanceId, PlacementConstraint, PlacementRules, StopCode, TaskDefinitionId,
    TaskId, TaskOverride, TaskStatus,
};
use barque_reconcile::capacity::{distribute, plan_capacity, size_for};
use barque_reconcile::view::UncachedPlacer;
use barque_state::builder::{Builder, new_task};
use barque_state::command::NewTask;
use barque_state::{Command, Output};
use std::collections::BTreeMap;

/// Distributes `count` tasks given a strategy as `(name, base, weight)` and existing tasks as
/// `(name, count)`. Formats the result as `name count`.
fn shares(strategy: &[(&str, u32, u32)], present: &[(&str, u32)], count: u32) -> String {
    let name = |text: &str| CapacityProviderName::new(text).unwrap();
    let item = |&(provider, base, weight): &(&str, u32, u32)| StrategyItem {
        provider: name(provider),
        base,
        weight,
    };
    let strategy: Vec<StrategyItem> = strategy.iter().map(item).collect();
    let present: BTreeMap<_, _> = present.iter().map(|(provider, count)| (name(provider), *count)).collect();
    let distribution = distribute(&strategy, &present, count);
    distribution.iter().map(|(provider, count)| format!("{provider} {count}")).collect::<Vec<_>>().join(", ")
}

#[test]
fn weights_distribute_tasks_beyond_base() {
    // The ECS example: with weights 1 and 4, four tasks use B for each task that uses A.
    assert_eq!(shares(&[("a", 0, 1), ("b", 0, 4)], &[], 5), "a 1, b 4");
    assert_eq!(shares(&[("a", 0, 1), ("b", 0, 4)], &[], 50), "a 10, b 40");
    assert_eq!(shares(&[("a", 0, 1), ("b", 0, 1)], &[], 4), "a 2, b 2");
    // The base is satisfied first.
    assert_eq!(shares(&[("a", 2, 1), ("b", 0, 1)], &[], 2), "a 2");
    assert_eq!(shares(&[("a", 2, 1), ("b", 0, 1)], &[], 6), "a 4, b 2");
    // A provider with weight 0 gets no tasks unless it is the only one.
    assert_eq!(shares(&[("a", 0, 0), ("b", 0, 1)], &[], 3), "b 3");
    assert_eq!(shares(&[("a", 0, 0)], &[], 3), "a 3");
    // Existing tasks are taken into account.
    assert_eq!(shares(&[("a", 0, 1), ("b", 0, 1)], &[("a", 3)], 3), "b 3");
}

#[test]
fn fleet_size_tracks_demand() {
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
    // Ten percent spare capacity.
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

/// Creates a cluster with a managed capacity provider `spot` and no machines. Each job needs half a machine.
fn world(warmup_s: u32) -> World {
    let mut builder = Builder::new("default");
    let scaling = ManagedScaling { enabled: true, warmup_s, ..ManagedScaling::default() };
    let provider = builder.capacity_provider("spot", scaling);
    let job = builder.definition("job", 512, 512, &[]);
    World { builder, provider, job, seed: 0 }
}

impl World {
    /// Queues tasks that wait for capacity.
    fn queue_tasks(&mut self, numbers: std::ops::Range<u128>) {
        for number in numbers {
            let capacity_provider = Some(self.provider.clone());
            let task = new_task(number, &self.job, InstanceId(0));
            self.builder.start(NewTask { instance: None, capacity_provider, ..task });
        }
    }

    /// Plans until idle, then returns the fleet size and the instances being removed.
    fn settle(&mut self) -> (u32, Vec<u128>) {
        for _ in 0..20 {
            self.seed += 1;
            let plan = plan_capacity(&UncachedPlacer, self.builder.state(), self.builder.now(), self.seed);
            if plan.is_empty() {
                let provider = self.builder.state().capacity_provider(&self.provider).unwrap();
                return (provider.fleet.size, provider.fleet.leaving.iter().map(|id| id.0).collect());
            }
            for command in plan.commands {
                if let Output::Tasks { rejected, .. } = self.builder.accept(command) {
                    assert_eq!(rejected, [], "every decision should be accepted");
                }
            }
            assert_eq!(self.builder.state().check(), Vec::<String>::new());
        }
        panic!("planning did not converge");
    }

    fn waiting(&self) -> usize {
        self.builder.state().waiting_tasks().count()
    }
}

#[test]
fn scales_out_for_waiting_tasks_and_in_when_idle() {
    let mut world = world(60);
    assert_eq!(world.settle(), (0, vec![]));
    world.queue_tasks(1..6);
    assert_eq!(world.settle(), (1, vec![]), "one machine should be launched first to learn the machine size");
    world.builder.member(100, "spot", 1024, 1024);
    assert_eq!((world.settle(), world.waiting()), ((3, vec![]), 3), "two tasks should fit on each machine");
    world.builder.member(101, "spot", 1024, 1024);
    assert_eq!(
        (world.settle(), world.waiting()),
        ((3, vec![]), 1),
        "the third machine should already be requested"
    );
    world.builder.member(102, "spot", 1024, 1024);
    assert_eq!((world.settle(), world.waiting()), ((3, vec![]), 0));

    for number in 1..6 {
        world.builder.report(TaskId(number), TaskStatus::Running);
    }
    let on_first: Vec<TaskId> = world.builder.state().tasks_on(InstanceId(100)).map(|task| task.id).collect();
    for task in on_first {
        world.builder.stop(task).report(task, TaskStatus::Stopped);
    }
    assert_eq!(world.settle(), (3, vec![]), "a recently idle machine should be kept");
    world.builder.wait_ms(60_000);
    assert_eq!(world.settle(), (2, vec![100]));
}

#[test]
fn no_scale_out_for_tasks_rejected_by_idle_machine() {
    let mut world = world(0);
    let task = new_task(1, &world.job, InstanceId(0));
    let unsatisfiable = PlacementRules {
        constraints: vec![PlacementConstraint::MemberOf("attribute:rack == 7".into())],
        ..PlacementRules::default()
    };
    let capacity_provider = Some(world.provider.clone());
    world.builder.start(NewTask { instance: None, capacity_provider, placement: unsatisfiable, ..task });
    world.builder.member(100, "spot", 1024, 1024);
    assert_eq!((world.settle(), world.waiting()), ((1, vec![]), 1));
}

#[test]
fn unplaceable_task_does_not_block_others() {
    let mut world = world(0);
    let gpu = ResourceRequirement { kind: ResourceType::Gpu, value: "1".into(), sharing: None };
    let container =
        world.builder.state().task_definition(&world.job).unwrap().spec.containers[0].name.clone();
    let container_override = ContainerOverride {
        name: container,
        resource_requirements: vec![gpu],
        ..ContainerOverride::default()
    };
    let overrides = TaskOverride { containers: vec![container_override], ..TaskOverride::default() };
    let capacity_provider = Some(world.provider.clone());
    let task = new_task(1, &world.job, InstanceId(0));
    world.builder.start(NewTask { instance: None, capacity_provider, overrides, ..task });
    world.queue_tasks(2..3);
    world.builder.member(100, "spot", 1024, 1024);
    world.settle();
    let task = |number| world.builder.state().task(TaskId(number)).unwrap();
    assert!(task(1).stopped_reason.starts_with("TaskFailedToStart: RESOURCE:GPU"), "{:?}", task(1));
    assert_eq!(task(2).instance, Some(InstanceId(100)));
}

#[test]
fn oversized_task_fails_once_the_machine_size_is_known() {
    let mut world = world(60);
    world.queue_tasks(1..2);
    assert_eq!((world.settle(), world.waiting()), ((1, vec![]), 1));
    world.builder.member(100, "spot", 1024, 256);
    assert_eq!((world.settle(), world.waiting()), ((1, vec![]), 0));
    let task = world.builder.state().task(TaskId(1)).unwrap();
    assert_eq!(task.stop_code, Some(StopCode::TaskFailedToStart));
    assert!(task.stopped_reason.contains("RESOURCE:MEMORY"), "{}", task.stopped_reason);
    assert!(task.stopped_reason.contains("256 free of 512"), "{}", task.stopped_reason);
}

#[test]
fn scales_out_for_task_that_fits_only_the_machine_with_less_cpu() {
    let mut world = world(60);
    world.builder.member(100, "spot", 4096, 256);
    world.builder.member(101, "spot", 512, 512);
    let small = world.builder.definition("small", 1, 1, &[]);
    world.builder.task(50, &small, InstanceId(100));
    world.queue_tasks(1..3);
    assert_eq!((world.settle(), world.waiting()), ((3, vec![]), 1));
}

#[test]
fn task_times_out_if_no_machine_registers() {
    let mut world = world(0);
    world.queue_tasks(1..2);
    assert_eq!(world.settle(), (1, vec![]));
    let plan = plan_capacity(&UncachedPlacer, world.builder.state(), world.builder.now(), 1);
    assert!(plan.wake_at.is_some());
    world.builder.wait_ms(WAITING_TASK_MS_MAX);
    let plan = plan_capacity(&UncachedPlacer, world.builder.state(), world.builder.now(), 1);
    let Some(Command::StopTasks(stop)) = plan.commands.first() else { panic!("{plan:?}") };
    assert_eq!(stop.stop_code, StopCode::TaskFailedToStart);
    assert!(stop.reason.contains("capacity provider spot provided no capacity"), "{}", stop.reason);
}
