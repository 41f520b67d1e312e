use super::*;
use barque_model::{DeploymentId, InstanceId, TaskId, TaskReport, TaskStatus};
use barque_state::builder::{Builder, new_task, task_report};
use barque_state::command::{RecordServiceEvents, ReportTasks, ServiceChanges, StartTasks, UpdateService};
use barque_state::{Applied, Command};
use expect_test::{Expect, expect};

/// Applies commands to a state and collects the formatted events.
struct Fixture {
    world: Builder,
    formatter: EventFormatter,
    lines: Vec<String>,
}

impl Fixture {
    fn apply(&mut self, principal: &str, command: Command) {
        let Applied { index, outcome, events, .. } = self.world.apply(command);
        assert!(outcome.is_ok(), "{outcome:?}");
        let entry = ObservedEntry::capture(index, principal.into(), events.into(), self.world.state());
        for event in self.formatter.format_entry(&entry) {
            self.lines.push(format!("{} {}: {}", event.ordinal, event.kind, event.message));
        }
    }

    fn report(&mut self, report: TaskReport) {
        self.apply(
            "barque:agent/1",
            Command::ReportTasks(ReportTasks { instance: InstanceId(1), reports: vec![report] }),
        );
    }
}

fn check(script: impl FnOnce(&mut Fixture), expected: Expect) {
    let mut world = Builder::new("default");
    world.instance(1, "a", 2048, 4096);
    let web = world.definition("web", 128, 64, &[]);
    world.service("site", &web, 2);
    let mut fixture = Fixture { world, formatter: EventFormatter::default(), lines: Vec::new() };
    script(&mut fixture);
    expected.assert_eq(&fixture.lines.join("\n"));
}

#[test]
fn reports_each_task_transition_once() {
    check(
        |fixture| {
            let site = fixture.world.state().service(&fixture.world.key("site")).expect("the service exists");
            let web = site.definition.clone().expect("the service has a task definition");
            let task = TaskId(7 << 96);
            let tasks = vec![new_task(7 << 96, &web, InstanceId(1))];
            let cluster = ClusterName::new("default").expect("a name");
            fixture.apply(
                "arn:aws:iam::0:user/ann",
                Command::StartTasks(StartTasks { cluster, tasks, token: None }),
            );
            fixture.report(task_report(task, TaskStatus::Pending));
            fixture.report(task_report(task, TaskStatus::Running));
            fixture.report(task_report(task, TaskStatus::Running));
            fixture.report(task_report(task, TaskStatus::Stopped));
        },
        expect![[r#"
            0 TaskStarted: task 00000007 (web:1) was placed on i-1
            0 TaskReachedRunning: task 00000007 (web:1) is RUNNING on i-1
            0 TaskStopped: task 00000007 (web:1) on i-1 has stopped: Essential container in task exited"#]],
    );
}

#[test]
fn reports_service_events_once_and_user_changes_always() {
    check(
        |fixture| {
            let key = fixture.world.key("site");
            let record = |message: &str| {
                Command::RecordServiceEvents(RecordServiceEvents {
                    key: key.clone(),
                    messages: vec![message.into()],
                })
            };
            // Two entries in the same millisecond.
            fixture.apply("barque:controller", record("(service site) one"));
            fixture.apply("barque:controller", record("(service site) two"));
            let changes = ServiceChanges { desired_count: Some(5), ..ServiceChanges::default() };
            let update = UpdateService { key: key.clone(), changes, deployment: DeploymentId(2) };
            fixture.apply("arn:aws:iam::0:user/ann", Command::UpdateService(update));
        },
        expect![[r#"
            0 ServiceUpdated: (service site) one
            0 ServiceUpdated: (service site) two
            0 ServiceUpdated: service default/site was changed: 5 x web:1"#]],
    );
}
