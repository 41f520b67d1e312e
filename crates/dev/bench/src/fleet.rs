//! A fleet that looks like one: machines of three sizes in three zones, and services of many shapes on them.

use barque_model::id::{DeploymentId, ServiceKey, TaskDefinitionId};
use barque_model::{InstanceId, LaunchType, PlacementWish, TaskId, TaskOverride, TaskStatus};
use barque_reconcile::view::{Fresh, Placer};
use barque_rng::Random;
use barque_state::builder::{Builder, task_report};
use barque_state::command::{NewTask, ReportTasks, StartTasks};
use barque_state::{Applied, Command, Output};

use barque_placement::{Request, service_strategies};

/// Numbers that look random and are the same in every run.
#[derive(Debug, Clone)]
pub(crate) struct Numbers(Random);

impl Numbers {
    pub(crate) const fn new(seed: u64) -> Self {
        Self(Random::from_state(seed))
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0.next_u64()
    }

    pub(crate) fn wide(&mut self) -> u128 {
        self.0.next_u128()
    }

    pub(crate) fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[(self.next() % items.len() as u64) as usize]
    }
}

/// A service and what it runs.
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
    pub(crate) numbers: Numbers,
}

impl Fleet {
    /// `instances` instances, and `services` services with `tasks_each` RUNNING tasks each.
    pub(crate) fn new(instances: usize, services: usize, tasks_each: u32) -> Self {
        let mut numbers = Numbers::new(1);
        let mut builder = Builder::new("default");
        for number in 0..instances {
            let size = *numbers.pick(&[4, 8, 16]);
            let zone = ["us-east-1a", "us-east-1b", "us-east-1c"][number % 3];
            builder.instance(numbers.wide(), zone, size * 1024, size * 4096);
        }
        let mut fleet = Self { builder, services: Vec::new(), numbers };
        for number in 0..services {
            fleet.add_service(number, tasks_each);
        }
        fleet
    }

    fn add_service(&mut self, number: usize, tasks_each: u32) {
        let cpu_units = *self.numbers.pick(&[64, 128, 256, 512]);
        let memory_mib = *self.numbers.pick(&[100, 256, 300, 512, 1000, 1024]);
        let name = format!("service-{number}");
        let definition = self.builder.definition(&name, cpu_units, memory_mib, &[]);
        let mut new = self.builder.new_service(&name, &definition, tasks_each);
        // As every service that is created without a word about it.
        new.settings.availability_zone_rebalancing = true;
        let key = self.builder.create(new);
        let state = self.builder.state();
        let deployment =
            state.service(&key).and_then(|service| service.primary()).expect("it was created").id;
        let spec = &state.task_definition(&definition).expect("it was registered").spec;
        let request =
            Request::new(spec, format!("service:{name}"), tasks_each).expect("it has no constraints");
        let request = request.with_strategies(service_strategies(&[]));
        let service = Service { key, definition, deployment, request };
        let seed = self.numbers.next();
        let placement = Fresh.place(self.builder.state(), &service.key.cluster, &service.request, seed);
        assert!(placement.refused.is_none(), "the fleet is large enough for its services");
        for placed in placement.placed {
            let (task, _) = self.start(&service, placed.instance);
            self.report(task, placed.instance, TaskStatus::Running);
        }
        self.services.push(service);
    }

    /// Starts a task of a service on an instance.
    pub(crate) fn start(&mut self, service: &Service, instance: InstanceId) -> (TaskId, Applied) {
        let id = TaskId(self.numbers.wide());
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
            placement: PlacementWish::default(),
            tags: Vec::new(),
            enable_execute_command: false,
            distinct_instance: false,
            network: None,
        };
        let cluster = service.key.cluster.clone();
        let applied =
            self.builder.apply(Command::StartTasks(StartTasks { cluster, tasks: vec![task], token: None }));
        let is_started = matches!(&applied.outcome, Ok(Output::Tasks { refused, .. }) if refused.is_empty());
        assert!(is_started, "a decision fits: {:?}", applied.outcome);
        (id, applied)
    }

    /// Lets the agent report the status of a task.
    pub(crate) fn report(&mut self, task: TaskId, instance: InstanceId, status: TaskStatus) -> Applied {
        let reports = vec![task_report(task, status)];
        self.builder.apply(Command::ReportTasks(ReportTasks { instance, reports }))
    }
}
