//! A realistic in-memory fleet: instances of three sizes in three zones, running services of many shapes.

use barque_model::id::{DeploymentId, ServiceKey, TaskDefinitionId};
use barque_model::{InstanceId, LaunchType, PlacementRules, TaskId, TaskOverride, TaskStatus};
use barque_reconcile::view::{Placer, UncachedPlacer};
use barque_rng::Random;
use barque_state::builder::{Builder, task_report};
use barque_state::command::{NewTask, ReportTasks, StartTasks};
use barque_state::{Applied, Command, Output};

use barque_placement::{Request, service_strategies};

/// Deterministic pseudo-random number generator (`SplitMix64`).
#[derive(Debug, Clone)]
pub(crate) struct Rng(Random);

impl Rng {
    pub(crate) const fn new(seed: u64) -> Self {
        Self(Random::from_state(seed))
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0.next_u64()
    }

    pub(crate) fn next_u128(&mut self) -> u128 {
        self.0.next_u128()
    }

    pub(crate) fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[(self.next() % items.len() as u64) as usize]
    }
}

/// A service and its placement request.
#[derive(Debug, Clone)]
pub(crate) struct Service {
    pub(crate) key: ServiceKey,
    pub(crate) definition: TaskDefinitionId,
    pub(crate) deployment: DeploymentId,
    pub(crate) request: Request,
}

pub(crate) struct Fleet {
    pub(crate) builder: Builder,
    pub(crate) services: Vec<Service>,
    pub(crate) rng: Rng,
}

impl Fleet {
    /// Creates a fleet of `instances` instances and `services` services, each with `tasks_each` RUNNING
    /// tasks.
    pub(crate) fn new(instances: usize, services: usize, tasks_each: u32) -> Self {
        let mut rng = Rng::new(1);
        let mut builder = Builder::new("default");
        for number in 0..instances {
            let size = *rng.pick(&[4, 8, 16]);
            let zone = ["us-east-1a", "us-east-1b", "us-east-1c"][number % 3];
            builder.instance(rng.next_u128(), zone, size * 1024, size * 4096);
        }
        let mut fleet = Self { builder, services: Vec::new(), rng };
        for number in 0..services {
            fleet.add_service(number, tasks_each);
        }
        fleet
    }

    fn add_service(&mut self, number: usize, tasks_each: u32) {
        let cpu_units = *self.rng.pick(&[64, 128, 256, 512]);
        let memory_mib = *self.rng.pick(&[100, 256, 300, 512, 1000, 1024]);
        let name = format!("service-{number}");
        let definition = self.builder.definition(&name, cpu_units, memory_mib, &[]);
        let mut new = self.builder.new_service(&name, &definition, tasks_each);
        // This is the default for new services.
        new.settings.availability_zone_rebalancing = true;
        let key = self.builder.create(new);
        let state = self.builder.state();
        let deployment =
            state.service(&key).and_then(|service| service.primary()).expect("the service should exist").id;
        let spec =
            &state.task_definition(&definition).expect("the task definition should be registered").spec;
        let request = Request::new(spec, format!("service:{name}"), tasks_each)
            .expect("a request without constraints should be valid");
        let request = request.with_strategies(service_strategies(&[]));
        let service = Service { key, definition, deployment, request };
        let seed = self.rng.next();
        let placement =
            UncachedPlacer.place(self.builder.state(), &service.key.cluster, &service.request, seed);
        assert!(placement.unplaced.is_none(), "the fleet must be large enough for its services");
        for placed in placement.placed {
            let (task, _) = self.start(&service, placed.instance);
            self.report(task, placed.instance, TaskStatus::Running);
        }
        self.services.push(service);
    }

    /// Starts a task of a service on an instance.
    pub(crate) fn start(&mut self, service: &Service, instance: InstanceId) -> (TaskId, Applied) {
        let id = TaskId(self.rng.next_u128());
        let task = NewTask {
            id,
            instance: Some(instance),
            definition: service.definition.clone(),
            overrides: TaskOverride::default(),
            group: service.request.group.clone(),
            started_by: service.deployment.to_string(),
            service: Some((service.key.name.clone(), service.deployment)),
            launch_type: LaunchType::Ec2,
            capacity_provider: None,
            placement: PlacementRules::default(),
            tags: Vec::new(),
            enable_execute_command: false,
            distinct_instance: false,
            network: None,
        };
        let cluster = service.key.cluster.clone();
        let applied =
            self.builder.apply(Command::StartTasks(StartTasks { cluster, tasks: vec![task], token: None }));
        let is_started =
            matches!(&applied.outcome, Ok(Output::Tasks { rejected, .. }) if rejected.is_empty());
        assert!(is_started, "the placed task must fit: {:?}", applied.outcome);
        (id, applied)
    }

    /// Applies an agent's status report for a task.
    pub(crate) fn report(&mut self, task: TaskId, instance: InstanceId, status: TaskStatus) -> Applied {
        let reports = vec![task_report(task, status)];
        self.builder.apply(Command::ReportTasks(ReportTasks { instance, reports }))
    }
}
