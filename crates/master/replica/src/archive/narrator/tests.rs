use super::*;
use barque_model::{DeploymentId, InstanceId, TaskId, TaskReport, TaskStatus};
use barque_state::builder::{Builder, new_task, task_report};
use barque_state::command::{RecordServiceEvents, ReportTasks, ServiceChanges, StartTasks, UpdateService};
use barque_state::{Applied, Command};
use expect_test::{Expect, expect};

/// A world whose entries are all told.
struct Told {
    world: Builder,
    narrator: Narrator,
    lines: Vec<String>,
}

impl Told {
    fn apply(&mut self, principal: &str, command: Command) {
        let Applied { index, outcome, events, .. } = self.world.apply(command);
        assert!(outcome.is_ok(), "{outcome:?}");
        let entry = SeenEntry::of(index, principal.into(), events.into(), self.world.state());
        for event in self.narrator.tell(&entry) {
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

fn check(script: impl FnOnce(&mut Told), expected: Expect) {
    let mut world = Builder::new("default");
    world.instance(1, "a", 2048, 4096);
    let web = world.definition("web", 128, 64, &[]);
    world.service("site", &web, 2);
    let mut told = Told { world, narrator: Narrator::default(), lines: Vec::new() };
    script(&mut told);
    expected.assert_eq(&told.lines.join("\n"));
}

#[test]
fn a_task_is_told_of_at_each_turn_and_no_oftener() {
    check(
        |told| {
            let site = told.world.state().service(&told.world.key("site")).expect("it is there");
            let web = site.definition.clone().expect("it runs something");
            let (task, tasks) = (TaskId(7 << 96), vec![new_task(7 << 96, &web, InstanceId(1))]);
            let cluster = ClusterName::new("default").expect("a name");
            told.apply(
                "arn:aws:iam::0:user/ann",
                Command::StartTasks(StartTasks { cluster, tasks, token: None }),
            );
            told.report(task_report(task, TaskStatus::Pending));
            told.report(task_report(task, TaskStatus::Running));
            told.report(task_report(task, TaskStatus::Running));
            told.report(task_report(task, TaskStatus::Stopped));
        },
        expect![[r#"
            0 TaskStarted: task 00000007 (web:1) was placed on i-1
            0 TaskCameToRun: task 00000007 (web:1) is RUNNING on i-1
            0 TaskStopped: task 00000007 (web:1) on i-1 has stopped: Essential container in task exited"#]],
    );
}

#[test]
fn a_service_tells_each_of_its_events_once_and_a_persons_change_in_any_case() {
    check(
        |told| {
            let key = told.world.key("site");
            let record = |message: &str| {
                Command::RecordServiceEvents(RecordServiceEvents {
                    key: key.clone(),
                    messages: vec![message.into()],
                })
            };
            // Two entries of one millisecond.
            told.apply("barque:controller", record("(service site) one"));
            told.apply("barque:controller", record("(service site) two"));
            let changes = ServiceChanges { desired_count: Some(5), ..ServiceChanges::default() };
            let update = UpdateService { key: key.clone(), changes, deployment: DeploymentId(2) };
            told.apply("arn:aws:iam::0:user/ann", Command::UpdateService(update));
        },
        expect![[r#"
            0 ServiceUpdated: (service site) one
            0 ServiceUpdated: (service site) two
            0 ServiceUpdated: service default/site was changed: 5 x web:1"#]],
    );
}
