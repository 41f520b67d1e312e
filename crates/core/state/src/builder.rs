//! Builds states for tests by applying log entries, as in production.
//!
//! ```
//! use barque_state::builder::Builder;
//! use barque_model::TaskStatus;
//!
//! let mut world = Builder::new("default");
//! let i1 = world.instance(1, "us-east-1a", 2048, 4096);
//! let web = world.definition("web", 256, 512, &[80]);
//! world.service("site", &web, 2);
//! let task = world.service_task(7, "site", i1);
//! world.report(task, TaskStatus::Running);
//! assert_eq!(world.state().usage(i1).map(|usage| usage.running_tasks), Some(1));
//! ```
//!
//! The builder panics on a rejection, which indicates a broken fixture. To test a rejection, use
//! [`Builder::apply`].

mod routing;

pub use routing::{load_balanced, target_group_arn, timed_out};

use crate::command::{
    Command, CreateCapacityProvider, CreateCluster, CreateService, NewTask, RegisterInstance,
    RegisterTaskDefinition, ReportTasks, SetInstanceStatus, SetInstancesConnected, StartTasks, StopTasks,
    UpdateCluster,
};
use crate::entry::{Applied, Entry, Output, RequestId};
use crate::state::State;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use alloc::{format, vec};
use barque_model::capacity_provider::{ManagedScaling, ProviderSettings};
use barque_model::container_definition::PortMapping;
use barque_model::id::ServiceKey;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{
    Attribute, CapacityProviderName, ClusterName, ContainerDefinition, ContainerReport,
    DeploymentConfiguration, DeploymentId, Family, HealthStatus, InstanceId, InstanceStatus, LaunchType,
    PlacementRules, Resources, Routing, SchedulingStrategy, ServiceName, ServiceSettings, StopCode,
    TaskDefinitionId, TaskId, TaskOverride, TaskReport, TaskStatus, Timestamp, Verbatim, attribute,
};

/// A state with a clock and a default cluster, which all helper methods use.
#[derive(Debug, Clone)]
pub struct Builder {
    state: State,
    cluster: ClusterName,
    now: Timestamp,
}

impl Builder {
    /// Creates a state with one cluster, at 1 000 s after the epoch.
    ///
    /// # Panics
    ///
    /// Panics if the name is invalid.
    #[must_use]
    pub fn new(cluster: &str) -> Self {
        let cluster = cluster_name(cluster);
        let now = Timestamp(1_000_000);
        let mut builder = Self { state: State::default(), cluster: cluster.clone(), now };
        builder.accept(Command::CreateCluster(CreateCluster { name: cluster, tags: Vec::new() }));
        builder
    }

    /// Returns the current state.
    #[must_use]
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Returns the timestamp of the next entry.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// Advances the clock.
    pub fn wait_ms(&mut self, ms: u64) -> &mut Self {
        self.now = self.now.plus_ms(ms);
        self
    }

    /// Applies a command as the next entry, with a unique request ID.
    pub fn apply(&mut self, command: Command) -> Applied {
        let index = self.state.last_applied() + 1;
        self.apply_as(RequestId(u128::from(index)), command)
    }

    /// Applies a command as the next entry, with the given request ID.
    pub fn apply_as(&mut self, request: RequestId, command: Command) -> Applied {
        let index = self.state.last_applied() + 1;
        let principal = String::from("test");
        self.state.apply(&Entry {
            index,
            proposed_at: self.now,
            request,
            principal,
            calls: Vec::new(),
            command,
        })
    }

    /// Applies a command that must be accepted.
    ///
    /// # Panics
    ///
    /// Panics if the command is rejected.
    pub fn accept(&mut self, command: Command) -> Output {
        let description = format!("{command:?}");
        match self.apply(command).outcome {
            Ok(output) => output,
            Err(rejection) => panic!("{rejection} ({rejection:?}) for {description}"),
        }
    }

    /// Registers an instance with ID `number` and host name `i-NUMBER`.
    pub fn instance(&mut self, number: u128, zone: &str, cpu_units: u32, memory_mib: u32) -> InstanceId {
        let id = InstanceId(number);
        let zone =
            Attribute { name: attribute::AVAILABILITY_ZONE.to_string(), value: Some(zone.to_string()) };
        self.accept(Command::RegisterInstance(RegisterInstance {
            id,
            cluster: self.cluster.clone(),
            name: format!("i-{number}"),
            registered: Resources { cpu_units, memory_mib },
            reserved_ports: Vec::new(),
            attributes: vec![zone],
            devices: Vec::new(),
            agent_version: String::from("1.0.0"),
            runtime_version: String::from("sim"),
            verbatim: Verbatim::default(),
        }));
        id
    }

    /// Sets an instance to ACTIVE or DRAINING.
    pub fn set_instance_status(&mut self, instance: InstanceId, status: InstanceStatus) -> &mut Self {
        let cluster = self.cluster.clone();
        self.accept(Command::SetInstanceStatus(SetInstanceStatus { cluster, instance, status }));
        self
    }

    /// Sets whether an instance's agent is connected.
    pub fn set_connected(&mut self, instance: InstanceId, connected: bool) -> &mut Self {
        let changes = vec![(instance, connected)];
        self.accept(Command::SetInstancesConnected(SetInstancesConnected { changes }));
        self
    }

    /// Registers a revision with one essential container, `main`, that publishes each port on the same host
    /// port.
    ///
    /// # Panics
    ///
    /// Panics if the family name is invalid.
    pub fn definition(
        &mut self,
        family: &str,
        cpu_units: u32,
        memory_mib: u32,
        host_ports: &[u16],
    ) -> TaskDefinitionId {
        let family = Family::new(family).expect("family name should be valid");
        let mapping =
            |&port: &u16| PortMapping { container_port: port, host_port: port, ..PortMapping::default() };
        let container = ContainerDefinition {
            name: String::from("main"),
            image: format!("{family}:latest"),
            cpu_units,
            memory_mib: Some(memory_mib),
            essential: true,
            port_mappings: host_ports.iter().map(mapping).collect(),
            ..ContainerDefinition::default()
        };
        self.register(TaskDefinitionSpec::new(family, vec![container]))
    }

    /// Registers a revision.
    ///
    /// # Panics
    ///
    /// Panics if the command is rejected.
    pub fn register(&mut self, spec: TaskDefinitionSpec) -> TaskDefinitionId {
        let registered_by = String::from("test");
        let command = RegisterTaskDefinition::new(spec, registered_by);
        let output = self.accept(Command::RegisterTaskDefinition(command));
        let Output::TaskDefinition(definition) = output else {
            panic!("expected a task definition, got {output:?}")
        };
        definition.id.clone()
    }

    /// Creates a REPLICA service (100 % to 200 %). The first deployment's ID is derived from the log index.
    pub fn service(&mut self, name: &str, definition: &TaskDefinitionId, desired_count: u32) -> ServiceKey {
        let new = self.new_service(name, definition, desired_count);
        self.create(new)
    }

    /// Creates a DAEMON service (0 % to 100 %).
    pub fn daemon(&mut self, name: &str, definition: &TaskDefinitionId) -> ServiceKey {
        let new = CreateService {
            scheduling_strategy: SchedulingStrategy::Daemon,
            deployment_configuration: DeploymentConfiguration::DAEMON,
            ..self.new_service(name, definition, 0)
        };
        self.create(new)
    }

    /// Creates a service.
    pub fn create(&mut self, new: CreateService) -> ServiceKey {
        let key = new.key.clone();
        self.accept(Command::CreateService(new));
        key
    }

    /// Returns a command that creates a REPLICA service, for a test to customize.
    #[must_use]
    pub fn new_service(
        &self,
        name: &str,
        definition: &TaskDefinitionId,
        desired_count: u32,
    ) -> CreateService {
        CreateService {
            key: self.key(name),
            definition: Some(definition.clone()),
            desired_count,
            scheduling_strategy: SchedulingStrategy::Replica,
            deployment_configuration: DeploymentConfiguration::REPLICA,
            placement_constraints: Vec::new(),
            placement_strategy: Vec::new(),
            launch_type: LaunchType::Ec2,
            capacity_provider_strategy: Vec::new(),
            network: None,
            settings: ServiceSettings::default(),
            tags: Vec::new(),
            deployment: DeploymentId::from_entropy(self.state.last_applied() + 1),
            created_by: String::from("test"),
            token: None,
            routing: Routing::default(),
            volumes: Vec::new(),
            verbatim: Verbatim::default(),
        }
    }

    /// Creates a capacity provider for the instance group of the same name and associates it with the
    /// cluster.
    ///
    /// # Panics
    ///
    /// Panics if the name is invalid.
    pub fn capacity_provider(&mut self, name: &str, scaling: ManagedScaling) -> CapacityProviderName {
        let name = CapacityProviderName::new(name).expect("capacity provider name should be valid");
        self.accept(Command::CreateCapacityProvider(CreateCapacityProvider {
            name: name.clone(),
            group: name.to_string(),
            settings: ProviderSettings { scaling, ..ProviderSettings::default() },
            tags: Vec::new(),
        }));
        let existing = self.state.cluster(&self.cluster).map(|cluster| cluster.settings.capacity.clone());
        let mut capacity = existing.unwrap_or_default();
        capacity.providers.push(name.clone());
        self.accept(Command::UpdateCluster(UpdateCluster {
            default_namespace_arn: None,
            name: self.cluster.clone(),
            container_insights: None,
            execute_command: None,
            capacity: Some(capacity),
            verbatim: Verbatim::default(),
        }));
        name
    }

    /// Registers an instance in an instance group.
    pub fn member(&mut self, number: u128, group: &str, cpu_units: u32, memory_mib: u32) -> InstanceId {
        let id = InstanceId(number);
        let attribute =
            |name: &str, value: &str| Attribute { name: name.to_string(), value: Some(value.to_string()) };
        self.accept(Command::RegisterInstance(RegisterInstance {
            id,
            cluster: self.cluster.clone(),
            name: format!("{group}-{number}"),
            registered: Resources { cpu_units, memory_mib },
            reserved_ports: Vec::new(),
            attributes: vec![attribute(attribute::INSTANCE_GROUP, group)],
            devices: Vec::new(),
            agent_version: String::from("1.0.0"),
            runtime_version: String::from("sim"),
            verbatim: Verbatim::default(),
        }));
        id
    }

    /// Starts a standalone task with ID `number` in its family's group.
    pub fn task(&mut self, number: u128, definition: &TaskDefinitionId, instance: InstanceId) -> TaskId {
        let new = new_task(number, definition, instance);
        self.start(new)
    }

    /// Starts a task with ID `number` in a service's PRIMARY deployment.
    ///
    /// # Panics
    ///
    /// Panics if the service has no PRIMARY deployment.
    pub fn service_task(&mut self, number: u128, service: &str, instance: InstanceId) -> TaskId {
        let key = self.key(service);
        let primary = self.state.service(&key).and_then(|service| service.primary()).cloned();
        let primary = primary.expect("service should have a PRIMARY deployment");
        let mut new = new_task(number, &primary.definition, instance);
        new.group = format!("service:{service}");
        new.started_by = primary.id.to_string();
        new.service = Some((key.name, primary.id));
        self.start(new)
    }

    /// Starts a task.
    ///
    /// # Panics
    ///
    /// Panics if the task is rejected.
    pub fn start(&mut self, new: NewTask) -> TaskId {
        let id = new.id;
        let command = StartTasks { cluster: self.cluster.clone(), tasks: vec![new], token: None };
        let output = self.accept(Command::StartTasks(command));
        let is_started = matches!(&output, Output::Tasks { rejected, .. } if rejected.is_empty());
        assert!(is_started, "the task was not started: {output:?}");
        id
    }

    /// Requests a user-initiated stop of a task.
    pub fn stop(&mut self, task: TaskId) -> &mut Self {
        self.accept(Command::StopTasks(StopTasks {
            cluster: self.cluster.clone(),
            tasks: vec![task],
            stop_code: StopCode::UserInitiated,
            reason: String::from("Task stopped by user"),
        }));
        self
    }

    /// Applies an agent report that puts a task and all its containers in `status`.
    ///
    /// # Panics
    ///
    /// Panics if the task does not exist or is waiting for capacity.
    pub fn report(&mut self, task: TaskId, status: TaskStatus) -> &mut Self {
        let existing = self.state.task(task).expect("task should exist");
        let instance = existing.instance.expect("task should be placed on an instance");
        let containers = existing.containers.iter().map(|container| ContainerReport {
            name: container.name.clone(),
            last_status: status,
            runtime_id: format!("{}-{}", container.name, task.0),
            image_digest: String::new(),
            is_from_registry: false,
            exit_code: (status == TaskStatus::Stopped).then_some(0),
            reason: String::new(),
            health: HealthStatus::Unknown,
            network_bindings: Vec::new(),
            restart_count: 0,
        });
        let report = TaskReport { containers: containers.collect(), ..task_report(task, status) };
        self.accept(Command::ReportTasks(ReportTasks { instance, reports: vec![report] }));
        self
    }

    /// Returns the key of a service in the builder's cluster.
    ///
    /// # Panics
    ///
    /// Panics if the name is invalid.
    #[must_use]
    pub fn key(&self, service: &str) -> ServiceKey {
        let name = ServiceName::new(service).expect("service name should be valid");
        ServiceKey { cluster: self.cluster.clone(), name }
    }
}

/// Returns a standalone task in its family's group, for a test to customize.
#[must_use]
pub fn new_task(number: u128, definition: &TaskDefinitionId, instance: InstanceId) -> NewTask {
    NewTask {
        id: TaskId(number),
        instance: Some(instance),
        definition: definition.clone(),
        overrides: TaskOverride::default(),
        group: format!("family:{}", definition.family),
        started_by: String::new(),
        service: None,
        launch_type: LaunchType::Ec2,
        capacity_provider: None,
        placement: PlacementRules::default(),
        tags: Vec::new(),
        enable_execute_command: false,
        distinct_instance: false,
        network: None,
    }
}

/// Returns a report that contains only the status.
#[must_use]
pub fn task_report(task: TaskId, status: TaskStatus) -> TaskReport {
    TaskReport {
        task,
        last_status: status,
        containers: Vec::new(),
        health: HealthStatus::Unknown,
        stop_code: None,
        reason: String::new(),
        pull_started_at: None,
        pull_stopped_at: None,
        started_at: None,
        execution_stopped_at: None,
    }
}

fn cluster_name(name: &str) -> ClusterName {
    ClusterName::new(name).expect("cluster name should be valid")
}
