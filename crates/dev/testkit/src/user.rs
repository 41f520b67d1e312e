//! Simulated users, which send random requests during faults.

use crate::machine::{BROKEN_IMAGE, MISSING_IMAGE};
use crate::master::Purpose;
use crate::world::{Event, World};
use barque_model::id::{ServiceKey, TaskDefinitionId};
use barque_model::{
    CircuitBreaker, ClusterName, DeploymentConfiguration, DeploymentConfigurationChange, DeploymentId,
    DeploymentStrategy, EarlySuccess, InstanceStatus, PlacementConstraint, PropagateTags, RolloutChange,
    ServiceSettingsChange, Share, Steps, StopCode, Tag, TaggedResource, TaskId, limits,
};
use barque_placement::{Placed, Request, place};
use barque_rng::Random;
use barque_seed_runner::bank;
use barque_state::builder::{Builder, new_task};
use barque_state::command::{
    ChangeTags, ClientToken, CreateService, NewTask, ServiceChanges, SetInstanceStatus, StartTasks,
    StopTasks, UpdateService,
};
use barque_state::{Command, State};

pub(crate) const USER: &str = "arn:aws:iam::000000000000:user/simulated";

/// Pairs of minimum healthy percent and maximum percent that users choose from.
pub(crate) const CONFIGURATIONS: [(u32, u32); 6] =
    [(100, 200), (50, 100), (50, 200), (100, 150), (0, 100), (75, 150)];

/// The task definitions and services that users operate on.
pub(crate) struct Catalogue {
    pub(crate) cluster: ClusterName,
    /// Definitions whose tasks run until they are stopped.
    good: Vec<TaskDefinitionId>,
    /// A definition with a static host port.
    with_port: TaskDefinitionId,
    /// A definition that fits on every instance.
    pub(crate) small: TaskDefinitionId,
    /// Definitions that exit immediately, cannot be pulled, and fit on no instance.
    pub(crate) bad: [TaskDefinitionId; 3],
    /// Template for the probe service, which is created later.
    pub(crate) template: CreateService,
    daemon: ServiceKey,
    /// A definition that uses a large part of an instance.
    large: TaskDefinitionId,
    /// The service whose tasks use a static port.
    port_service: ServiceKey,
    /// Earlier `RunTask` calls, which may be repeated.
    calls: Vec<Call>,
}

/// A `RunTask` call with a client token.
#[derive(Debug, Clone, Copy)]
struct Call {
    token: u64,
    /// Selects the task definition.
    definition: u64,
    count: u32,
    is_distinct: bool,
}

/// Builds the initial state: a cluster with definitions and services but no instances.
pub(crate) fn initial_state(random: &mut Random) -> (State, Catalogue) {
    let mut builder = Builder::new("default");
    builder.wait_ms(1_800_000_000_000);
    let good = vec![builder.definition("web", 256, 128, &[]), builder.definition("big", 700, 300, &[])];
    let with_port = builder.definition("port", 128, 128, &[8080]);
    let large = builder.definition("large", 1500, 1500, &[]);
    let small = builder.definition("small", 0, 6, &[]);
    let bad = [(BROKEN_IMAGE, 6), (MISSING_IMAGE, 6), ("huge", 99_999)]
        .map(|(image, memory_mib)| builder.definition(image.trim_end_matches(":latest"), 0, memory_mib, &[]));
    builder.accept(Command::RaiseFeatureLevel(*barque_codec::FEATURE_LEVEL.end()));
    let daemon = builder.daemon("daemon", &small);
    let template = builder.new_service("probe", &small, 0);
    for name in ["one", "two"] {
        let definition = random.pick(&[0, 1]).and_then(|index: usize| good.get(index)).unwrap_or(&with_port);
        let desired = u32::try_from(random.below(6)).unwrap_or_default();
        builder.service(name, definition, desired);
    }
    let port_service = builder.service("port", &with_port, 1);
    let distinct = ServiceChanges {
        placement_constraints: Some(vec![PlacementConstraint::DistinctInstance]),
        ..ServiceChanges::default()
    };
    let deployment = DeploymentId::from_entropy(random.next_u64());
    let update = UpdateService { key: port_service.clone(), changes: distinct, deployment };
    builder.accept(Command::UpdateService(update));
    let cluster = port_service.cluster.clone();
    let catalogue = Catalogue {
        cluster,
        good,
        with_port,
        small,
        bad,
        template,
        daemon,
        large,
        port_service,
        calls: Vec::new(),
    };
    (builder.state().clone(), catalogue)
}

impl World {
    pub(crate) fn submit(&mut self, command: Command) {
        let master = self.any_master();
        if self.masters[master].is_linked() {
            self.propose(master, USER, command, Purpose::Nothing);
        }
    }

    pub(crate) fn update(&mut self, key: ServiceKey, changes: ServiceChanges) {
        let deployment = DeploymentId::from_entropy(self.random.next_u64());
        self.submit(Command::UpdateService(UpdateService { key, changes, deployment }));
    }

    /// Sends a burst of commits, each based on the possibly stale state of one master, and schedules the next.
    pub(crate) fn random_commits(&mut self) {
        let wait = self.random.within(200..4000);
        self.schedule(wait, Event::Commit);
        for _ in 0..self.random.within(1..4) {
            let master = self.any_master();
            let commit = bank::next_commit(self.masters[master].state.store(), &mut self.random);
            self.submit(Command::Commit(commit));
        }
    }

    /// Sends one random request and schedules the next.
    pub(crate) fn random_request(&mut self) {
        let wait = self.random.within(200..8000);
        self.schedule(wait, Event::User);
        let services = self.live_services();
        let chosen = usize::try_from(self.random.below(services.len() as u64)).unwrap_or_default();
        let Some(key) = services.get(chosen).cloned() else { return };
        let takes_port = key == self.catalogue.port_service;
        match self.random.below(10) {
            0 | 1 => {
                let upper = if takes_port { 3 } else { 7 };
                let desired_count = u32::try_from(self.random.below(upper)).ok();
                self.update(key, ServiceChanges { desired_count, ..ServiceChanges::default() });
            }
            2 | 3 => {
                let is_bad = self.random.chance(400);
                let definition = self.definition(&key, is_bad);
                let changes =
                    ServiceChanges { definition, force_new_deployment: true, ..ServiceChanges::default() };
                self.update(key, changes);
            }
            4 => {
                let (min_percent, upper) = self.random.pick(&CONFIGURATIONS).unwrap_or((100, 200));
                let bounds = if key == self.catalogue.daemon {
                    (min_percent.min(75), 100)
                } else {
                    (min_percent, upper)
                };
                let mut deployment_configuration = configuration(bounds);
                let steps = Some(Steps { share: Share::percent(50), bake_minutes: 0 });
                let strategy = self.random.pick(DeploymentStrategy::ALL);
                let early =
                    EarlySuccess { enable: true, healthy_percent: min_percent.max(50), ..EarlySuccess::OFF };
                let early_success = (strategy == Some(DeploymentStrategy::Rolling)).then_some(early);
                let linear = steps;
                let canary = steps;
                deployment_configuration.rollout =
                    RolloutChange { strategy, linear, canary, early_success, ..RolloutChange::default() };
                self.update(key, ServiceChanges { deployment_configuration, ..ServiceChanges::default() });
            }
            5 => {
                let machine = self.any_machine();
                let statuses = [InstanceStatus::Active, InstanceStatus::Draining];
                let status = self.random.pick(&statuses).unwrap_or(InstanceStatus::Active);
                self.set_status(machine, status);
            }
            6 if self.random.chance(400) => self.stop_some_task(),
            6 => self.replace_contended_tasks(),
            7 => {
                let enable = self.random.chance(500);
                let rollback = self.random.chance(700);
                let deployment_configuration = DeploymentConfigurationChange {
                    circuit_breaker: Some(CircuitBreaker { enable, rollback, ..CircuitBreaker::default() }),
                    healthy_after_s: self.random.pick(&[0, 5, 40, 40]),
                    ..DeploymentConfigurationChange::default()
                };
                self.update(key, ServiceChanges { deployment_configuration, ..ServiceChanges::default() });
            }
            8 if self.random.chance(200) => self.propagate_largest_tags(key),
            // A burst of calls, each to a master that has not applied the others yet.
            _ => (0..self.random.within(1..5)).for_each(|_| self.run_tasks()),
        }
    }

    fn definition(&mut self, key: &ServiceKey, is_bad: bool) -> Option<TaskDefinitionId> {
        let Catalogue { good, bad, small, with_port, daemon, port_service, .. } = &self.catalogue;
        let choices = match key {
            _ if is_bad => bad.as_slice(),
            key if key == daemon => std::slice::from_ref(small),
            key if key == port_service => std::slice::from_ref(with_port),
            _ => good.as_slice(),
        };
        choices.get(usize::try_from(self.random.below(choices.len() as u64)).ok()?).cloned()
    }

    /// Gives a service the largest valid set of tags and propagates them to its tasks.
    pub(crate) fn propagate_largest_tags(&mut self, key: ServiceKey) {
        let wide = |length: usize| "\u{20000}".repeat(length);
        let tag = |number: usize| Tag {
            key: format!("{number:02}{}", wide(limits::TAG_KEY_LENGTH_MAX - 2)),
            value: wide(limits::TAG_VALUE_LENGTH_MAX),
        };
        let resource = TaggedResource::Service(key.clone());
        let set = (0..limits::TAGS_MAX).map(tag).collect();
        self.submit(Command::ChangeTags(ChangeTags { resource, set, removed: Vec::new() }));
        let settings =
            ServiceSettingsChange { propagate_tags: Some(PropagateTags::Service), ..Default::default() };
        self.update(key, ServiceChanges { settings, ..ServiceChanges::default() });
    }

    pub(crate) fn set_status(&mut self, machine: usize, status: InstanceStatus) {
        let cluster = self.catalogue.cluster.clone();
        let instance = self.machines[machine].id;
        self.submit(Command::SetInstanceStatus(SetInstanceStatus { cluster, instance, status }));
    }

    fn stop_some_task(&mut self) {
        let tasks: Vec<TaskId> =
            self.state().tasks().filter(|task| !task.is_stopped()).map(|task| task.id).collect();
        let task = self.random.pick(&tasks);
        self.stop_tasks(task.into_iter().collect());
    }

    /// Stops the running tasks that hold a port or a large part of an instance, and at once starts the same
    /// definitions on the same instances. The agents must queue the successors.
    fn replace_contended_tasks(&mut self) {
        let master = self.any_master();
        let number = self.random.next_u128();
        let Catalogue { cluster, with_port, large, .. } = &self.catalogue;
        let mut stopped = Vec::new();
        let mut tasks = Vec::new();
        for task in self.state().tasks().filter(|task| !task.is_terminating()) {
            let is_contended = [with_port, large].contains(&&task.definition);
            if let Some(instance) = task.instance.filter(|_| is_contended && task.times.started_at.is_some())
            {
                stopped.push(task.id);
                tasks.push(new_task(number ^ task.id.0, &task.definition, instance));
            }
        }
        if tasks.is_empty() || !self.masters[master].is_linked() {
            return;
        }
        let cluster = cluster.clone();
        let stop_code = StopCode::UserInitiated;
        let stop =
            StopTasks { cluster: cluster.clone(), tasks: stopped, stop_code, reason: "Replaced".to_owned() };
        for command in
            [Command::StopTasks(stop), Command::StartTasks(StartTasks { cluster, tasks, token: None })]
        {
            self.propose(master, USER, command, Purpose::Nothing);
        }
    }

    fn stop_tasks(&mut self, tasks: Vec<TaskId>) {
        if !tasks.is_empty() {
            self.submit(Command::StopTasks(StopTasks {
                cluster: self.catalogue.cluster.clone(),
                tasks,
                stop_code: StopCode::UserInitiated,
                reason: "Task stopped by user".to_owned(),
            }));
        }
    }

    /// Runs tasks through a random master, which places them from its own applied state. Some calls repeat an
    /// earlier one, as a client retry would.
    fn run_tasks(&mut self) {
        let new = Call {
            token: self.random.next_u64(),
            definition: self.random.below(4),
            count: u32::try_from(self.random.within(1..6)).unwrap_or(1),
            is_distinct: self.random.chance(300),
        };
        let repeated = self.random.pick(&self.catalogue.calls).filter(|_| self.random.chance(400));
        let call = repeated.unwrap_or(new);
        self.catalogue.calls.push(call);
        let master = self.any_master();
        let seed = self.random.next_u64();
        let number = self.random.next_u128();
        if let Some(command) = self.placed_by(master, call, (seed, number)) {
            self.propose(master, USER, Command::StartTasks(command), Purpose::Nothing);
        }
    }

    fn placed_by(&self, master: usize, call: Call, (seed, number): (u64, u128)) -> Option<StartTasks> {
        let Catalogue { cluster, good, with_port, large, .. } = &self.catalogue;
        let id = match call.definition {
            0 => with_port,
            1 => large,
            _ => good.first()?,
        };
        let state = &self.masters[master].state;
        let group = format!("family:{}", id.family);
        let mut request = Request::new(&state.task_definition(id)?.spec, group, call.count).ok()?;
        request.distinct_instance = call.is_distinct;
        let mut view = barque_reconcile::view::for_cluster(state, cluster, &request);
        let placed = place(&request, &mut view, seed).placed;
        let new = |placed: &Placed| NewTask {
            distinct_instance: call.is_distinct,
            ..new_task(number.wrapping_add(u128::from(placed.slot)), id, placed.instance)
        };
        let token = format!("RunTask {}", call.token);
        let parameters_digest = u128::from(call.token);
        Some(StartTasks {
            cluster: cluster.clone(),
            tasks: placed.iter().map(new).collect(),
            token: Some(ClientToken { token, parameters_digest }),
        })
    }

    /// Drains one instance, after the system has converged.
    pub(crate) fn drain_one(&mut self) {
        self.set_status(1, InstanceStatus::Draining);
    }

    /// Replaces all desired state with a satisfiable one.
    pub(crate) fn request_satisfiable_state(&mut self) {
        for machine in 0..self.fleet {
            // In a large fleet, one instance stays drained.
            let is_spare = machine == 4;
            let status = if is_spare { InstanceStatus::Draining } else { InstanceStatus::Active };
            self.set_status(machine, status);
        }
        let others = self.state().tasks().filter(|task| task.service.is_none() && !task.is_stopped());
        let tasks: Vec<TaskId> = others.map(|task| task.id).collect();
        self.stop_tasks(tasks);
        for key in self.live_services() {
            let takes_port = key == self.catalogue.port_service;
            let upper = if takes_port { 2 } else { 6 };
            let is_daemon = key == self.catalogue.daemon;
            let bounds = if is_daemon { (0, 100) } else { (50, 200) };
            let changes = ServiceChanges {
                desired_count: u32::try_from(self.random.below(upper)).ok().filter(|_| !is_daemon),
                definition: self.definition(&key, false),
                deployment_configuration: DeploymentConfigurationChange {
                    healthy_after_s: Some(0),
                    ..configuration(bounds)
                },
                force_new_deployment: true,
                ..ServiceChanges::default()
            };
            self.update(key, changes);
        }
    }
}

fn configuration((min_percent, upper): (u32, u32)) -> DeploymentConfigurationChange {
    DeploymentConfiguration::between(min_percent, upper).into()
}
