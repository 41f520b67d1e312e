//! Applies commands as an API caller or as the controller, and checks which request each task is attributed to.

use super::*;
use barque_model::{InstanceId, StopCode, TaskDefinitionId, TaskStatus};
use barque_state::builder::{Builder, new_task, task_report};
use barque_state::command::{RecordServiceEvents, ServiceChanges, StartTasks, StopTasks};

const USER: &str = "arn:aws:iam::000000000000:root";
const CONTROLLER: &str = "barque:controller";

struct Fixture {
    builder: Builder,
    origins: Origins,
    definition: TaskDefinitionId,
    instance: InstanceId,
}

impl Fixture {
    fn new() -> Self {
        let mut builder = Builder::new("default");
        let instance = builder.instance(1, "a", 4096, 4096);
        let definition = builder.definition("web", 128, 64, &[]);
        Self { builder, origins: Origins::default(), definition, instance }
    }

    /// Applies a command and returns the request ID that its entry encodes.
    fn apply(&mut self, principal: &str, command: Command) -> RequestId {
        let index = self.builder.state().last_applied() + 1;
        let request = barque_state::RequestId(u128::from(index) << 96);
        let before = target(self.builder.state(), &command);
        let applied = self.builder.apply_as(request, command.clone());
        applied.outcome.unwrap();
        let proposed_at = self.builder.now();
        let principal = principal.to_owned();
        let entry = Entry { index, proposed_at, request, principal, calls: Vec::new(), command };
        self.origins.record(&entry, before, &applied.events, self.builder.state());
        RequestId::from_entry_id(request.0)
    }

    fn start(&mut self, principal: &str, number: u128, service: Option<&ServiceKey>) -> RequestId {
        let mut task = new_task(number, &self.definition, self.instance);
        if let Some(key) = service {
            let deployment = self.builder.state().service(key).unwrap().primary().unwrap().id;
            task.service = Some((key.name.clone(), deployment));
        }
        let cluster = self.builder.key("web").cluster;
        self.apply(principal, Command::StartTasks(StartTasks { cluster, tasks: vec![task], token: None }))
    }

    fn scale(&mut self, key: &ServiceKey, count: u32) -> RequestId {
        let changes = ServiceChanges { desired_count: Some(count), ..ServiceChanges::default() };
        let update = UpdateService { key: key.clone(), changes, deployment: DeploymentId(count.into()) };
        self.apply(USER, Command::UpdateService(update))
    }

    fn record_event(&mut self, key: &ServiceKey, message: &str) {
        let key = key.clone();
        let messages = vec![format!("(service web) {message}")];
        self.apply(CONTROLLER, Command::RecordServiceEvents(RecordServiceEvents { key, messages }));
    }

    fn report(&mut self, number: u128, status: TaskStatus) {
        let instance = self.instance;
        let reports = vec![task_report(TaskId(number), status)];
        self.apply(
            "barque:agent/1",
            Command::ReportTasks(barque_state::command::ReportTasks { instance, reports }),
        );
    }

    fn started_by(&self, number: u128) -> Option<RequestId> {
        self.origins.get(TaskId(number), DesiredStatus::Running)
    }
}

#[test]
fn keeps_request_until_task_reaches_requested_status() {
    let mut fixture = Fixture::new();
    let run = fixture.start(USER, 11, None);
    assert_eq!(fixture.started_by(11), Some(run));
    assert_eq!(fixture.origins.get(TaskId(11), DesiredStatus::Stopped), None);

    let cluster = fixture.builder.key("web").cluster;
    let tasks = vec![TaskId(11)];
    let stop = StopTasks { cluster, tasks, stop_code: StopCode::UserInitiated, reason: String::new() };
    let stop = fixture.apply(USER, Command::StopTasks(stop));
    // The agent's report of the start arrives after the stop was requested.
    fixture.report(11, TaskStatus::Running);
    assert_eq!(fixture.origins.get(TaskId(11), DesiredStatus::Stopped), Some(stop));
    fixture.report(11, TaskStatus::Stopped);

    fixture.start(USER, 12, None);
    fixture.report(12, TaskStatus::Running);
    assert!(fixture.origins.tasks.is_empty(), "{:?}", fixture.origins);
}

#[test]
fn attributes_service_tasks_to_latest_change_until_steady_state() {
    let mut fixture = Fixture::new();
    let new = fixture.builder.new_service("web", &fixture.definition, 2);
    let key = new.key.clone();
    let create = fixture.apply(USER, Command::CreateService(new));
    fixture.start(CONTROLLER, 11, Some(&key));
    assert_eq!(fixture.started_by(11), Some(create));

    fixture.record_event(&key, "has reached a steady state.");
    fixture.start(CONTROLLER, 10, Some(&key));
    assert_eq!(fixture.started_by(10), Some(create), "the event was outdated, because a task was missing");

    fixture.record_event(&key, "has reached a steady state.");
    fixture.scale(&key, 2);
    fixture.start(CONTROLLER, 12, Some(&key));
    assert_eq!(fixture.started_by(12), None, "no request has changed the target since the steady state");

    let update = fixture.scale(&key, 4);
    fixture.start(CONTROLLER, 13, Some(&key));
    fixture.record_event(&key, "has started 1 tasks.");
    fixture.start(CONTROLLER, 14, Some(&key));
    assert_eq!((fixture.started_by(13), fixture.started_by(14)), (Some(update), Some(update)));
}
