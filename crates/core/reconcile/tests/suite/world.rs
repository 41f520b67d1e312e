//! A simulation with three parts: the state, a controller that plans and applies commands, and agents that
//! run their assigned tasks.
//!
//! Every plan is checked against the crate's invariants as it is applied; see [`World::plan`].

use barque_model::container_definition::HealthCheck;
use barque_model::id::ServiceKey;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{
    AlarmGuard, CircuitBreaker, ContainerDefinition, DeploymentConfiguration, DeploymentConfigurationChange,
    DeploymentId, DeploymentStrategy, DesiredStatus, EarlySuccess, Family, HealthStatus, InstanceId,
    InstanceStatus, RevisionCleanup, RolloutChange, SchedulingStrategy, Service, Share, Steps, Task,
    TaskDefinitionId, TaskId, TaskStatus,
};
use barque_reconcile::view::UncachedPlacer;
use barque_reconcile::{Plan, plan, plan_drains, plan_full};
use barque_state::builder::{Builder, task_report};
use barque_state::command::{ReportTasks, ServiceChanges, UpdateService};
use barque_state::{Command, Output};
use std::collections::BTreeMap;

pub(crate) struct World {
    pub(crate) builder: Builder,
    pub(crate) key: ServiceKey,
    /// Requested traffic shifts: the new revision's share of production and test traffic, in percent.
    pub(crate) shifts: Vec<(u32, u32)>,
    /// An instance on which every task fails to start.
    pub(crate) broken: Option<InstanceId>,
    seed: u64,
}

/// Creates a cluster `default` with one instance per entry of `zones` (`i1`, `i2`, ...) and a service `web`.
pub(crate) fn world(zones: &[&str], desired: u32) -> World {
    let mut builder = Builder::new("default");
    for (number, zone) in zones.iter().enumerate() {
        builder.instance(number as u128 + 1, zone, 4096, 8192);
    }
    let definition = builder.definition("web", 128, 256, &[]);
    let key = builder.service("web", &definition, desired);
    World { builder, key, shifts: Vec::new(), broken: None, seed: 1 }
}

/// Like [`world`], but with a DAEMON service.
pub(crate) fn daemon_world(zones: &[&str]) -> World {
    let World { mut builder, key, shifts, broken, seed } = world(zones, 0);
    let definition = builder.state().service(&key).unwrap().definition.clone().unwrap();
    let key = ServiceKey { name: "daemon".parse().unwrap(), ..key };
    builder.daemon("daemon", &definition);
    World { builder, key, shifts, broken, seed }
}

impl World {
    pub(crate) fn service(&self) -> Service {
        Service::clone(self.builder.state().service(&self.key).unwrap())
    }

    /// Returns the tasks that are not STOPPED, oldest first.
    pub(crate) fn tasks(&self) -> Vec<Task> {
        let tasks = self.builder.state().tasks_of_service(&self.key).filter(|task| !task.is_stopped());
        let mut tasks: Vec<Task> = tasks.map(|task| Task::clone(task)).collect();
        tasks.sort_by_key(|task| (task.times.created_at, task.id));
        tasks
    }

    fn is_connected(&self, task: &Task) -> bool {
        self.builder.state().instance_of(task).is_some_and(|instance| instance.connected)
    }

    /// Counts the tasks that are known to be healthy and receive traffic.
    pub(crate) fn healthy(&self) -> u32 {
        let now = self.builder.now();
        let service = self.service();
        let after_ms = service.healthy_after_ms();
        let serves = |task: &&Task| {
            let checked = has_health_check(task.definition.family.as_str());
            let is_old_enough = task.times.started_at.is_some_and(|at| now >= at.plus_ms(after_ms));
            let is_healthy = match task.health {
                _ if task.target_status().is_some_and(|status| status != HealthStatus::Healthy) => false,
                HealthStatus::Healthy => true,
                HealthStatus::Unknown => !checked && (is_old_enough || task.has_targets()),
                HealthStatus::Unhealthy => false,
            };
            let runs =
                task.last_status == TaskStatus::Running && task.desired_status == DesiredStatus::Running;
            // A leftover revision shares a target group with one of the two that run side by side.
            let revision = task.service.as_ref().unwrap().1;
            let gets_traffic =
                service.serves_traffic(revision) || task.has_targets() && !service.is_retained(revision);
            runs && is_healthy && self.is_connected(task) && gets_traffic
        };
        self.tasks().iter().filter(serves).count() as u32
    }

    /// Returns the tasks that a user sees as RUNNING and not UNHEALTHY, regardless of their age.
    pub(crate) fn running(&self) -> Vec<Task> {
        let service = self.service();
        let runs = |task: &Task| {
            (task.last_status, task.desired_status) == (TaskStatus::Running, DesiredStatus::Running)
                && !task.is_unhealthy()
                && self.is_connected(task)
                && service.serves_traffic(task.service.as_ref().unwrap().1)
        };
        self.tasks().into_iter().filter(runs).collect()
    }

    /// Counts the tasks on connected instances, by deployment.
    fn connected_counts(&self) -> BTreeMap<DeploymentId, u32> {
        let mut connected = BTreeMap::new();
        for task in self.tasks().iter().filter(|task| self.is_connected(task)) {
            *connected.entry(task.service.as_ref().unwrap().1).or_default() += 1;
        }
        connected
    }

    /// Plans once, applies the commands and checks the invariants of every plan.
    pub(crate) fn plan(&mut self) -> Plan {
        let healthy = self.healthy();
        let connected = self.connected_counts();
        let running = self.running();
        let may_need_more_plans = self.service().deployments.len() > 1
            || self.service().deployment_configuration.circuit_breaker.enable;
        self.seed += 1;
        let planned = plan(self.builder.state(), &self.key, self.builder.now(), self.seed);
        for command in &planned.commands {
            if let Output::Tasks { rejected, .. } = self.builder.accept(command.clone()) {
                assert_eq!(rejected, [], "every decision should be accepted");
            }
        }
        let service = self.service();
        let configuration = &service.deployment_configuration;
        let healthy_min = configuration.healthy_min(service.desired_count);
        assert!(
            self.healthy() >= healthy.min(healthy_min),
            "the plan left {} of {healthy} healthy tasks, but the minimum is {healthy_min}",
            self.healthy(),
        );
        let is_stopped = |task: &Task| self.builder.state().task(task.id).unwrap().is_terminating();
        let left = self.running().len() as u32;
        assert!(
            left >= healthy_min || !running.iter().any(is_stopped),
            "the plan left {left} running tasks, but the minimum is {healthy_min}",
        );
        // Daemon tasks are bounded by the instance count, which includes draining instances that still run
        // their last tasks.
        let total_max = match service.scheduling_strategy {
            SchedulingStrategy::Replica => configuration.total_max(service.desired_count),
            SchedulingStrategy::Daemon => self.builder.state().instances().count() as u32,
        };
        let check = |before: u32, after: u32| {
            assert!(after <= before.max(total_max), "{after} tasks exceed the maximum of {total_max}");
        };
        let now = self.connected_counts();
        if service.side_by_side_deployment().is_some() {
            // Revisions that run side by side are bounded separately.
            now.iter().for_each(|(id, after)| check(connected.get(id).copied().unwrap_or_default(), *after));
        } else {
            check(connected.values().sum(), now.values().sum());
        }
        assert_eq!(self.builder.state().check(), Vec::<String>::new());
        let full_plan = plan_full(
            &UncachedPlacer,
            self.builder.state(),
            &self.service(),
            self.builder.now(),
            self.seed + 1,
        );
        let second = plan(self.builder.state(), &self.key, self.builder.now(), self.seed + 1);
        if !second.commands.is_empty() {
            assert!(
                may_need_more_plans,
                "the second plan should be empty after: {}\n{:?}",
                planned.report, second.commands
            );
            self.check_convergence();
        }
        assert_eq!(second, full_plan, "the steady-state fast path should match a full plan");
        if let Some(shift) = &planned.traffic {
            let percent = |share: Share| share.thousandths() / 1000;
            self.shifts.push((percent(shift.production), percent(shift.test)));
            self.builder.accept(shift.completion_command());
        }
        planned
    }

    /// Ends the drains that are due, and plans once. The plan also wakes for the next drain.
    fn step_controller(&mut self) -> Plan {
        for command in plan_drains(self.builder.state(), self.builder.now()).commands {
            self.builder.accept(command);
        }

        let mut planned = self.plan();
        let next_drain_at = plan_drains(self.builder.state(), self.builder.now()).wake_at;
        planned.wake_at = planned.wake_at.into_iter().chain(next_drain_at).min();
        planned
    }

    /// Asserts that a few more plans converge to an empty plan without time passing.
    fn check_convergence(&self) {
        let mut builder = self.builder.clone();
        for seed in 0..4 {
            for command in plan(builder.state(), &self.key, builder.now(), seed).commands {
                builder.accept(command);
            }
        }
        assert_eq!(plan(builder.state(), &self.key, builder.now(), 4).commands, [], "plans should converge");
    }

    /// Advances every task on a connected instance by one step. Returns whether any task changed.
    pub(crate) fn step_agents(&mut self) -> bool {
        let mut changed = false;
        for task in self.tasks() {
            if self.is_connected(&task) {
                changed |= self.step_task(&task);
            }
        }
        changed
    }

    pub(crate) fn step_task(&mut self, task: &Task) -> bool {
        let family = task.definition.family.as_str();
        let cannot_start = family == "broken" || self.broken.is_some() && task.instance == self.broken;
        let next = match (task.desired_status, task.last_status) {
            (DesiredStatus::Stopped, _) if task.drain.is_some() => return false,
            (DesiredStatus::Stopped, _) => TaskStatus::Stopped,
            (DesiredStatus::Running, TaskStatus::Provisioning) => TaskStatus::Pending,
            (DesiredStatus::Running, TaskStatus::Pending) if cannot_start => TaskStatus::Stopped,
            (DesiredStatus::Running, TaskStatus::Pending) if family == "hanging" => TaskStatus::Pending,
            (DesiredStatus::Running, TaskStatus::Pending) => TaskStatus::Running,
            (DesiredStatus::Running, TaskStatus::Running) if family == "crashing" => TaskStatus::Stopped,
            (DesiredStatus::Running, status) => status,
        };
        let awaits_health_check = has_health_check(family) && task.health == HealthStatus::Unknown;
        if next == task.last_status && awaits_health_check {
            let health = if family == "sick" { HealthStatus::Unhealthy } else { HealthStatus::Healthy };
            self.report(task, next, health);
            return true;
        }
        if next != task.last_status {
            self.report(task, next, task.health);
        }
        next != task.last_status
    }

    pub(crate) fn report(&mut self, task: &Task, status: TaskStatus, health: HealthStatus) {
        let report = barque_model::TaskReport { health, ..task_report(task.id, status) };
        let instance = task.instance.expect("the task should be placed on an instance");
        self.builder.accept(Command::ReportTasks(ReportTasks { instance, reports: vec![report] }));
    }

    /// Runs the controller and the agents, advancing time, until both are idle and nothing is due within
    /// `limit_ms`.
    pub(crate) fn settle_within_ms(&mut self, limit_ms: u64) -> &mut Self {
        let end = self.builder.now().plus_ms(limit_ms);
        loop {
            let planned = self.step_controller();
            if self.step_agents() || !planned.is_empty() {
                self.builder.wait_ms(10);
                assert!(self.builder.now() <= end, "still busy: {}", planned.report);
                continue;
            }
            match planned.wake_at.filter(|at| *at <= end) {
                Some(at) => self.builder.wait_ms(at.since_ms(self.builder.now()).max(10)),
                None => return self,
            };
        }
    }

    /// Runs the controller and the agents for `duration_ms`, whether or not the service reaches a steady
    /// state.
    pub(crate) fn run_for_ms(&mut self, duration_ms: u64) -> &mut Self {
        let end = self.builder.now().plus_ms(duration_ms);
        while self.builder.now() < end {
            let planned = self.step_controller();
            assert!(
                self.builder.state().tasks().count() < 400,
                "tasks are started in a loop: {}",
                self.show()
            );
            let is_busy = self.step_agents() || !planned.is_empty();
            let idle_ms = planned.wake_at.map_or(end, |at| at.min(end)).since_ms(self.builder.now());
            self.builder.wait_ms(if is_busy { 50 } else { idle_ms.max(10) });
        }
        self
    }

    /// Applies ECS's 40 s delay before a task counts as healthy.
    pub(crate) fn use_production_defaults(&mut self) -> &mut Self {
        let deployment_configuration =
            DeploymentConfigurationChange { healthy_after_s: Some(40), ..Default::default() };
        self.update(ServiceChanges { deployment_configuration, ..ServiceChanges::default() })
    }

    /// Returns whether any service event contains `text`.
    pub(crate) fn has_event(&self, text: &str) -> bool {
        self.service().events.iter().any(|event| event.message.contains(text))
    }

    pub(crate) fn settle(&mut self) -> &mut Self {
        self.settle_within_ms(4000)
    }

    /// Enables the deployment circuit breaker.
    pub(crate) fn enable_circuit_breaker(&mut self, rollback: bool) -> &mut Self {
        let circuit_breaker = Some(CircuitBreaker { enable: true, rollback, ..CircuitBreaker::default() });
        let deployment_configuration =
            DeploymentConfigurationChange { circuit_breaker, ..Default::default() };
        self.update(ServiceChanges { deployment_configuration, ..ServiceChanges::default() })
    }

    /// Sets the deployment strategy, with 50% traffic steps and rollback on the alarm `errors`. Daemon
    /// services always use the rolling strategy.
    pub(crate) fn set_strategy(&mut self, strategy: DeploymentStrategy, bake_min: u32) -> &mut Self {
        let is_daemon = self.service().scheduling_strategy == SchedulingStrategy::Daemon;
        let strategy = if is_daemon { DeploymentStrategy::Rolling } else { strategy };
        let steps = Some(Steps { share: Share::percent(50), bake_minutes: bake_min });
        let alarms = Some(AlarmGuard { enable: true, rollback: true, names: vec!["errors".into()] });
        let rollout = RolloutChange {
            strategy: Some(strategy),
            linear: steps,
            canary: steps,
            bake_minutes: Some(bake_min),
            alarms,
            ..RolloutChange::default()
        };
        let deployment_configuration = DeploymentConfigurationChange { rollout, ..Default::default() };
        self.update(ServiceChanges { deployment_configuration, ..ServiceChanges::default() })
    }

    /// Makes later deployments succeed as soon as they reach the minimum healthy percent.
    pub(crate) fn enable_early_success(&mut self, cleanup: RevisionCleanup) -> &mut Self {
        let healthy_percent = self.service().deployment_configuration.minimum_healthy_percent;
        let early_success = Some(EarlySuccess { enable: true, healthy_percent, cleanup });
        let strategy = Some(DeploymentStrategy::Rolling);
        let rollout = RolloutChange { strategy, early_success, ..RolloutChange::default() };
        let deployment_configuration = DeploymentConfigurationChange { rollout, ..Default::default() };
        self.update(ServiceChanges { deployment_configuration, ..ServiceChanges::default() })
    }

    /// Registers a revision of `web`, of `checked` (with a health check), of `sick` (fails that check), of
    /// `broken` (fails to start), of `hanging` (stays PENDING) or of `crashing` (RUNNING for a moment).
    pub(crate) fn definition(&mut self, family: &str, memory_mib: u32) -> TaskDefinitionId {
        let check = HealthCheck {
            command: vec!["CMD-SHELL".into(), "true".into()],
            interval_s: 5,
            timeout_s: 2,
            retries: 3,
            start_period_s: None,
        };
        let container = ContainerDefinition {
            name: "main".into(),
            image: "image".into(),
            cpu_units: 128,
            memory_mib: Some(memory_mib),
            essential: true,
            health_check: has_health_check(family).then_some(check),
            ..ContainerDefinition::default()
        };
        self.builder.register(TaskDefinitionSpec::new(Family::new(family).unwrap(), vec![container]))
    }

    pub(crate) fn update(&mut self, changes: ServiceChanges) -> &mut Self {
        let deployment = DeploymentId::from_entropy(self.builder.state().last_applied() + 1);
        let key = self.key.clone();
        self.builder.accept(Command::UpdateService(UpdateService { key, changes, deployment }));
        self
    }

    pub(crate) fn deploy(&mut self, definition: &TaskDefinitionId) -> &mut Self {
        self.update(ServiceChanges { definition: Some(definition.clone()), ..ServiceChanges::default() })
    }

    pub(crate) fn scale(&mut self, desired: u32) -> &mut Self {
        self.update(ServiceChanges { desired_count: Some(desired), ..ServiceChanges::default() })
    }

    pub(crate) fn configure(&mut self, min: u32, max: u32) -> &mut Self {
        let deployment_configuration = DeploymentConfiguration::between(min, max).into();
        self.update(ServiceChanges { deployment_configuration, ..ServiceChanges::default() })
    }

    pub(crate) fn connect(&mut self, instance: u128, connected: bool) -> &mut Self {
        self.builder.set_connected(InstanceId(instance), connected);
        self
    }

    pub(crate) fn set_status(&mut self, instance: u128, status: InstanceStatus) -> &mut Self {
        self.builder.set_instance_status(InstanceId(instance), status);
        self
    }

    /// Kills a task's container: its agent reports it STOPPED.
    pub(crate) fn kill(&mut self, task: TaskId) -> &mut Self {
        self.builder.report(task, TaskStatus::Stopped);
        self
    }

    /// Formats task placement (`i1 2 running, i2 1 starting`, with `(lost)` after disconnected instances),
    /// then the deployments, newest first.
    pub(crate) fn show(&self) -> String {
        let mut placements: BTreeMap<(InstanceId, &str), u32> = BTreeMap::new();
        let tasks = self.tasks();
        for task in &tasks {
            let phase = match (task.desired_status, task.last_status) {
                (DesiredStatus::Stopped, _) => "stopping",
                (DesiredStatus::Running, TaskStatus::Running) if task.health == HealthStatus::Unhealthy => {
                    "unhealthy"
                }
                (DesiredStatus::Running, TaskStatus::Running) => "running",
                (DesiredStatus::Running, _) => "starting",
            };
            *placements
                .entry((task.instance.expect("the task should be placed on an instance"), phase))
                .or_default() += 1;
        }
        let format_placement = |((id, phase), number): (&(InstanceId, &str), &u32)| {
            let lost = if self.builder.state().instance(*id).unwrap().connected { "" } else { " (lost)" };
            format!("i{}{lost} {number} {phase}", id.0)
        };
        let placements: Vec<String> = placements.iter().map(format_placement).collect();
        let service = self.service();
        let deployments = service.deployments.iter().map(|deployment| {
            format!("{} {} {}", deployment.status, deployment.definition, deployment.rollout_state)
        });
        format!("{}\n{}", placements.join(", "), deployments.collect::<Vec<_>>().join(", "))
    }

    /// Formats the `newest` most recent events, oldest first, with every ID replaced by `*`.
    pub(crate) fn events(&self, newest: usize) -> String {
        let service = self.service();
        let mask_ids = |text: &str| {
            let is_id = |word: &str| word.len() >= 19 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
            let parts = text.split_inclusive([' ', '/', ')']).map(|part| {
                let word = part.trim_end_matches([' ', '/', ')']);
                if is_id(word) { part.replace(word, "*") } else { part.to_string() }
            });
            parts.collect::<String>()
        };
        let mut events: Vec<String> =
            service.events.iter().take(newest).map(|event| mask_ids(&event.message)).collect();
        events.reverse();
        events.join("\n")
    }
}

fn has_health_check(family: &str) -> bool {
    matches!(family, "checked" | "sick")
}
