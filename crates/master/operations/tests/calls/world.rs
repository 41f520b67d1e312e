//! A single-master test fixture, and request builders.

use barque_model::id::{InstanceId, TaskId};
use barque_model::{
    DeploymentConfigurationChange, DeploymentController, HealthStatus, LaunchType, PropagateTags, Routing,
    SchedulingStrategy, Scope, StopCode, TaskOverride, TaskReport, TaskStatus, Verbatim,
};
use barque_operations::capacity_provider::Capacity;
use barque_operations::run_task::{Launch, RunTask, Started};
use barque_operations::service::ServiceRequest;
use barque_operations::{Caller, Described, OperationError, Operations};
use barque_replica::Replica;
use barque_state::Command;
use barque_state::command::{ReportTasks, SetInstancesConnected, StopTasks};
use barque_test_support::master::{
    Masters, NoAgents, accept, create_cluster, define, name, register_instance, spec,
};
use expect_test::Expect;
use std::fmt::Debug;
use std::sync::Arc;

pub(crate) const UNKNOWN: &str = "0123456789abcdef0123456789abcdef";

/// A master with the cluster `default`, and its `Operations`.
pub(crate) struct World {
    pub(crate) masters: Masters,
    pub(crate) operations: Operations,
    pub(crate) caller: Caller,
}

impl World {
    /// Creates a fixture that contains only the cluster.
    pub(crate) async fn empty() -> Self {
        let masters = Masters::one().await;
        let replica = masters.only().clone();
        accept(&replica, create_cluster("default")).await;
        let scope = Scope { region: "us-east-1".to_owned(), account: "000000000000".to_owned() };
        let operations = Operations::new(replica, scope, Arc::new(NoAgents)).configure(barque_iam::install);
        let caller = Caller { principal: "arn:aws:iam::000000000000:root".to_owned() };
        Self { masters, operations, caller }
    }

    /// Creates a fixture with two instances of 1000 CPU units and 1000 MiB, and a definition `web:1` that
    /// needs 100 of each.
    pub(crate) async fn new() -> Self {
        let world = Self::empty().await;
        for number in 1..=2 {
            accept(world.replica(), register_instance(number, 1000, 1000)).await;
        }
        define(world.replica(), spec("web", 100, 100, &[])).await;
        world
    }

    pub(crate) fn replica(&self) -> &Replica {
        self.masters.only()
    }

    pub(crate) async fn run(
        &self,
        request: RunTask,
        client_token: Option<&str>,
    ) -> Result<Started, OperationError> {
        self.operations.run_task(&self.caller, None, request, client_token).await
    }

    /// Reports a task status on behalf of the task's agent.
    pub(crate) async fn report(&self, task: TaskId, last_status: TaskStatus) {
        let instance = self.replica().with_state(|state| state.task(task)?.instance);
        let report = TaskReport {
            task,
            last_status,
            health: HealthStatus::Unknown,
            containers: Vec::new(),
            stop_code: None,
            reason: String::new(),
            pull_started_at: None,
            pull_stopped_at: None,
            started_at: None,
            execution_stopped_at: None,
        };
        let instance = instance.expect("task exists and is placed");
        accept(self.replica(), Command::ReportTasks(ReportTasks { instance, reports: vec![report] })).await;
    }

    pub(crate) async fn stop(&self, task: TaskId) {
        let stop = StopTasks {
            cluster: name("default"),
            tasks: vec![task],
            stop_code: StopCode::UserInitiated,
            reason: "because".to_owned(),
        };
        accept(self.replica(), Command::StopTasks(stop)).await;
    }

    pub(crate) async fn disconnect(&self, instance: u128) {
        let changes = vec![(InstanceId(instance), false)];
        accept(self.replica(), Command::SetInstancesConnected(SetInstancesConnected { changes })).await;
    }
}

/// Builds a request for `count` tasks of the latest `web` revision.
pub(crate) fn run(count: u32) -> RunTask {
    RunTask {
        task_definition: "web".to_owned(),
        count,
        placement_constraints: Vec::new(),
        placement_strategy: Vec::new(),
        capacity: Capacity::default(),
        launch: launch(),
    }
}

pub(crate) fn launch() -> Launch {
    Launch {
        overrides: TaskOverride::default(),
        group: None,
        started_by: None,
        launch_type: LaunchType::Ec2,
        network: None,
        tags: Vec::new(),
        propagate_tags: PropagateTags::None,
        enable_managed_tags: false,
        enable_execute_command: false,
    }
}

pub(crate) fn service(name: &str, desired_count: u32) -> ServiceRequest {
    ServiceRequest {
        role: None,
        name: name.to_owned(),
        controller: DeploymentController::Ecs,
        task_definition: "web".to_owned(),
        desired_count: Some(desired_count),
        deployment_configuration: DeploymentConfigurationChange::default(),
        scheduling_strategy: SchedulingStrategy::Replica,
        placement_constraints: Vec::new(),
        placement_strategy: Vec::new(),
        launch_type: LaunchType::Ec2,
        capacity: Capacity::default(),
        network: None,
        settings: barque_model::ServiceSettingsChange::default(),
        tags: Vec::new(),
        verbatim: Verbatim::default(),
        routing: Routing::default(),
        volumes: Vec::new(),
    }
}

pub(crate) fn id(number: u128) -> String {
    InstanceId(number).to_string()
}

pub(crate) fn ids(started: &Started) -> Vec<TaskId> {
    started.tasks.iter().map(|view| view.task.id).collect()
}

/// Asserts the kind and message of an error.
pub(crate) fn assert_rejected<T: Debug>(result: Result<T, OperationError>, expected: Expect) {
    let error = result.expect_err("call is rejected");
    expected.assert_eq(&format!("{:?}: {}", error.kind, error.message));
}

/// Formats failures, one per line: the last ARN segment, the reason and the detail.
pub(crate) fn failures(failures: &[barque_operations::Failure]) -> String {
    let line = |failure: &barque_operations::Failure| {
        let name = failure.arn.rsplit('/').next().unwrap_or_default().trim_start_matches('0');
        format!("{name} {} ({})\n", failure.reason, failure.detail)
    };
    failures.iter().map(line).collect()
}

pub(crate) fn missing<T>(described: &Described<T>) -> String {
    failures(&described.failures)
}
