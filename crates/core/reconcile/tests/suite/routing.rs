//! Services behind a load balancer: target health, drains and the weights of listener rules.

use crate::world::{World, world};
use barque_model::routing::{DRAIN_MS_MAX, NAME_DRAIN_MS};
use barque_model::{
    AlarmState, DeploymentStrategy, InstanceStatus, ServiceDeploymentStatus, ServiceSettingsChange,
    TargetHealth, Task, TaskId, TaskStatus,
};
use barque_reconcile::plan_drains;
use barque_state::Command;
use barque_state::builder::{load_balanced, target_group_arn, timed_out};
use barque_state::command::{CreateService, DeleteService, ServiceChanges, SetAlarmState};
use expect_test::expect;
use std::collections::BTreeMap;

/// A world and its load balancer, which fails the health checks of the family `unresponsive`.
struct Balanced {
    world: World,
    /// The production weights of `blue` and `green`.
    weights: (u32, u32),
    /// Each change of the weights.
    history: Vec<(u32, u32)>,
}

fn balanced(zones: &[&str], desired: u32) -> Balanced {
    let mut world = world(zones, 0);
    let server = world.builder.server_definition("server");
    let new =
        CreateService { routing: load_balanced(), ..world.builder.new_service("site", &server, desired) };
    world.key = world.builder.create(new);
    let mut balanced = Balanced { world, weights: (100, 0), history: Vec::new() };
    balanced.run(20);
    balanced
}

fn is_in(task: &Task, group: &str) -> bool {
    task.routing.as_ref().unwrap().uses(&target_group_arn(group))
}

impl Balanced {
    /// Runs the scheduler, the agents and the load balancer for a number of seconds. Checks that every target
    /// group that has weight has a healthy target.
    fn run(&mut self, seconds: u32) {
        for _ in 0..seconds {
            let was_serving = self.is_serving();
            let planned = self.world.plan();
            assert!(self.is_serving() || !was_serving, "a plan emptied a group: {}", self.world.show());
            if let Some(shift) = planned.traffic {
                let weights = &shift.rules[0].weights;
                assert!(shift.rules[0].rule_arn.ends_with("/production") && shift.rules.len() == 2);
                if self.weights != (weights[0].1, weights[1].1) {
                    self.weights = (weights[0].1, weights[1].1);
                    self.history.push(self.weights);
                }
            }
            assert!(self.is_serving() || !was_serving, "traffic went to an empty group: {:?}", self.weights);
            self.world.step_agents();
            for task in self.world.tasks() {
                let fails = task.definition.family.as_str() == "unresponsive";
                self.world
                    .builder
                    .set_target_health(task.id, if fails { timed_out() } else { TargetHealth::Healthy });
                self.world.builder.release_drain(task.id);
            }
            self.world.builder.wait_ms(1000);
        }
    }

    fn is_serving(&self) -> bool {
        let tasks = self.world.tasks();
        let serves = |task: &&Task| task.is_registered() && task.target_health == TargetHealth::Healthy;
        let has_target = |group| tasks.iter().filter(serves).any(|task| is_in(task, group));
        (self.weights.0 == 0 || has_target("blue")) && (self.weights.1 == 0 || has_target("green"))
    }

    fn deploy(&mut self, family: &str) -> &mut Self {
        let definition = self.world.builder.server_definition(family);
        self.world.deploy(&definition);
        self
    }

    fn raise_alarm(&mut self) {
        let alarm = SetAlarmState {
            name: "errors".into(),
            state: Some(AlarmState::Alarm),
            reason: String::new(),
            since: None,
        };
        self.world.builder.accept(Command::SetAlarmState(alarm));
    }

    /// Returns the numbers of tasks in `blue` and in `green`, and the status of the latest deployment.
    fn outcome(&self) -> (usize, usize, ServiceDeploymentStatus) {
        let count = |group| self.world.tasks().iter().filter(|task| is_in(task, group)).count();
        (count("blue"), count("green"), self.world.service().history[0].status)
    }
}

fn draining(world: &World) -> Vec<TaskId> {
    world.builder.state().draining_tasks().map(|task| task.id).collect()
}

#[test]
fn deployment_waits_for_target_health_and_for_the_drain() {
    let mut balanced = balanced(&["a", "b"], 1);
    let world = &mut balanced.deploy("server").world;
    world.run_for_ms(100_000);
    let [old, new] = <[Task; 2]>::try_from(world.tasks()).unwrap();
    assert!(old.is_registered() && new.is_registered(), "no task stops while the new target is unchecked");
    world.builder.set_target_health(new.id, TargetHealth::Healthy);
    world.run_for_ms(100_000);
    assert_eq!(draining(world), [old.id]);
    assert!(world.service().active_deployment().is_some());
    world.builder.release_drain(old.id);
    world.settle();
    expect![[r#"
        (service site) has started 1 tasks: (task *).
        (service site) registered 1 targets in (target-group blue)
        (service site) deregistered 1 targets in (target-group blue)
        (service site) has begun draining connections on 1 tasks.
        (service site) has stopped 1 running tasks: (task *).
        (service site) (deployment ecs-svc/*) deployment completed.
        (service site) has reached a steady state."#]]
    .assert_eq(&world.events(7).replace(&target_group_arn("blue"), "blue"));
}

#[test]
fn scale_in_instance_draining_and_deletion_drain_first() {
    let causes: [fn(&mut World); 3] = [
        |world| _ = world.scale(1),
        |world| _ = world.configure(50, 100).set_status(1, InstanceStatus::Draining),
        |world| {
            let delete = DeleteService { key: world.key.clone(), force: true };
            world.builder.accept(Command::DeleteService(delete));
        },
    ];
    for (cause, expected) in causes.into_iter().zip([1, 1, 2]) {
        let mut world = balanced(&["a", "b"], 2).world;
        cause(&mut world);
        world.run_for_ms(60_000);
        assert_eq!(draining(&world).len(), expected);
        assert!(world.tasks().iter().all(|task| task.last_status == TaskStatus::Running));
        assert_eq!(world.tasks().len(), 2);
    }
}

#[test]
fn rebalancing_continues_across_target_events() {
    let mut balanced = balanced(&["a"], 4);
    balanced.world.builder.instance(2, "b", 4096, 8192);
    let settings = ServiceSettingsChange { availability_zone_rebalancing: Some(true), ..Default::default() };
    balanced.world.update(ServiceChanges { settings, ..ServiceChanges::default() });
    balanced.run(200);
    let mut per_instance = BTreeMap::new();
    balanced.world.tasks().iter().for_each(|task| *per_instance.entry(task.instance).or_insert(0) += 1);
    assert_eq!(per_instance.into_values().collect::<Vec<_>>(), [2, 2]);
    assert!(balanced.world.has_event("is AZ balanced") && balanced.world.has_event("has begun draining"));
}

#[test]
fn unhealthy_target_is_replaced_after_the_grace_period() {
    let mut world = balanced(&["a"], 1).world;
    let settings = ServiceSettingsChange { health_check_grace_period_s: Some(60), ..Default::default() };
    world.update(ServiceChanges { settings, ..ServiceChanges::default() });
    let task = world.tasks()[0].id;
    world.builder.set_target_health(task, timed_out());
    assert_eq!(world.run_for_ms(30_000).tasks().len(), 1);
    world.run_for_ms(30_000);
    assert_eq!(draining(&world), [task]);
    let group = format!("(target-group {})", target_group_arn("blue"));
    assert!(
        world.has_event(&format!("(port 80) is unhealthy in {group} due to (reason Request timed out)."))
    );
    let reason = &world.builder.state().task(task).unwrap().stopped_reason;
    assert_eq!(*reason, format!("Task failed ELB health checks in {group}"));
}

#[test]
fn mass_loss_does_not_hold_a_task_that_fails_its_health_checks() {
    let mut world = balanced(&["a", "b", "c"], 3).world;
    assert!(world.connect(1, false).connect(2, false).plan().report.has_alarm());

    for task in world.tasks().iter().filter(|task| task.instance != Some(barque_model::InstanceId(3))) {
        world.builder.set_target_health(task.id, timed_out());
    }

    assert!(!world.plan().report.has_alarm());
    assert_eq!(world.tasks().len(), 5);
}

#[test]
fn unhealthy_targets_trip_the_circuit_breaker() {
    let mut balanced = balanced(&["a", "b"], 2);
    balanced.world.enable_circuit_breaker(true);
    balanced.deploy("unresponsive").run(200);
    assert_eq!(balanced.outcome(), (2, 0, ServiceDeploymentStatus::RollbackSuccessful));
    assert!(balanced.world.service().history[0].tripped);
}

#[test]
fn target_groups_swap_roles_in_each_deployment() {
    let mut balanced = balanced(&["a", "b"], 2);
    balanced.world.set_strategy(DeploymentStrategy::Linear, 0);
    balanced.deploy("server").run(30);
    assert_eq!(balanced.outcome(), (0, 2, ServiceDeploymentStatus::Successful));
    balanced.world.set_strategy(DeploymentStrategy::Rolling, 0);
    balanced.deploy("server").run(30);
    assert_eq!(balanced.outcome(), (0, 2, ServiceDeploymentStatus::Successful));
    balanced.world.set_strategy(DeploymentStrategy::BlueGreen, 0);
    balanced.deploy("server").run(30);
    assert_eq!(balanced.outcome(), (2, 0, ServiceDeploymentStatus::Successful));
    assert_eq!(balanced.history, [(50, 50), (0, 100), (100, 0)]);
}

#[test]
fn rollback_shifts_traffic_back() {
    let mut balanced = balanced(&["a", "b"], 2);
    balanced.world.set_strategy(DeploymentStrategy::Canary, 5);
    balanced.deploy("server").run(30);
    balanced.raise_alarm();
    balanced.run(30);
    assert_eq!(balanced.outcome(), (2, 0, ServiceDeploymentStatus::RollbackSuccessful));
    assert_eq!(balanced.history, [(50, 50), (100, 0)]);
}

/// The rolling deployment runs in `green`, and its rollback revision in `blue`.
#[test]
fn rolling_deployment_that_interrupts_a_canary_rolls_back_to_the_other_group() {
    let mut balanced = balanced(&["a", "b"], 2);
    balanced.world.set_strategy(DeploymentStrategy::Canary, 5);
    balanced.deploy("server").run(30);
    balanced.world.set_strategy(DeploymentStrategy::Rolling, 5);
    balanced.deploy("unresponsive").run(30);
    assert_eq!(balanced.outcome().0, 0);
    balanced.raise_alarm();
    balanced.run(30);
    assert_eq!(balanced.outcome(), (2, 0, ServiceDeploymentStatus::RollbackSuccessful));
    assert_eq!(balanced.history, [(50, 50), (0, 100), (100, 0)]);
}

#[test]
fn drain_ends_at_its_deadline() {
    for (is_released, duration_ms) in [(true, NAME_DRAIN_MS), (false, DRAIN_MS_MAX)] {
        let mut world = balanced(&["a"], 1).world;
        let task = world.tasks()[0].id;
        world.builder.stop(task);
        if is_released {
            world.builder.release_drain(task);
        }
        let deadline = world.builder.now().plus_ms(duration_ms);
        world.builder.wait_ms(duration_ms - 1);
        let early = plan_drains(world.builder.state(), world.builder.now());
        assert_eq!((early.is_empty(), early.wake_at), (true, Some(deadline)));
        world.builder.wait_ms(1);
        for command in plan_drains(world.builder.state(), deadline).commands {
            world.builder.accept(command);
        }
        assert_eq!(draining(&world), []);
    }
}

/// Interrupts deployments at random points, with other strategies, bad revisions and rollbacks.
#[test]
fn traffic_never_goes_to_a_group_without_healthy_targets() {
    // The last seeds start a deployment while a rollback scales up.
    for seed in [0, 1, 2, 28, 46, 113] {
        let mut random = barque_rng::Random::new(seed);
        let mut balanced = balanced(&["a", "b"], 2);
        for _ in 0..5 {
            let strategy = random.pick(DeploymentStrategy::ALL).unwrap();
            balanced.world.set_strategy(strategy, random.pick(&[0, 5]).unwrap());
            let clear =
                SetAlarmState { name: "errors".into(), state: None, reason: String::new(), since: None };
            balanced.world.builder.apply(Command::SetAlarmState(clear));
            let family = if random.chance(250) { "unresponsive" } else { "server" };
            balanced.deploy(family).run(random.pick(&[1, 2, 4, 6, 15]).unwrap());
            if random.chance(300) {
                balanced.raise_alarm();
                balanced.run(random.pick(&[1, 2, 15]).unwrap());
            }
        }
        balanced.world.set_strategy(DeploymentStrategy::BlueGreen, 0);
        balanced.deploy("server").run(40);
        let (blue, green) = if balanced.weights == (100, 0) { (2, 0) } else { (0, 2) };
        assert_eq!(balanced.outcome(), (blue, green, ServiceDeploymentStatus::Successful), "seed {seed}");
        assert!(balanced.is_serving(), "seed {seed}");
    }
}
