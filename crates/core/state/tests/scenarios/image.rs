//! Image digest pinning for service revisions.

use crate::check;
use barque_model::container_definition::ContainerDefinition;
use barque_model::id::Family;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{ContainerReport, DeploymentId, HealthStatus, InstanceId, TaskId, TaskReport, TaskStatus};
use barque_state::Command;
use barque_state::builder::{Builder, task_report};
use barque_state::command::{ReportTasks, ServiceChanges, UpdateService};
use expect_test::expect;

/// Creates one instance and a service whose container `loose` has version consistency disabled.
fn setup_site(world: &mut Builder) -> InstanceId {
    let i1 = world.instance(1, "a", 4096, 4096);
    let container = |name: &str, version_consistency| ContainerDefinition {
        name: name.into(),
        image: format!("{name}:latest"),
        memory_mib: Some(64),
        essential: true,
        version_consistency,
        ..ContainerDefinition::default()
    };
    let containers = vec![container("main", None), container("side", None), container("loose", Some(false))];
    let definition = world.register(TaskDefinitionSpec::new(Family::new("site").unwrap(), containers));
    world.service("site", &definition, 2);
    i1
}

/// Reports a task's images, each as `NAME=DIGIT`, with a trailing `!` if it is not from a registry.
fn report_images(world: &mut Builder, task: u128, images: &str) {
    let container = |word: &str| {
        let (name, digit) = word.trim_end_matches('!').split_once('=').unwrap();
        ContainerReport {
            name: name.into(),
            last_status: TaskStatus::Pending,
            runtime_id: String::new(),
            image_digest: format!("sha256:{}", digit.repeat(64)),
            is_from_registry: !word.ends_with('!'),
            exit_code: None,
            reason: String::new(),
            health: HealthStatus::Unknown,
            network_bindings: Vec::new(),
            restart_count: 0,
        }
    };
    let containers = images.split_whitespace().map(container).collect();
    let report = TaskReport { containers, ..task_report(TaskId(task), TaskStatus::Pending) };
    world.accept(Command::ReportTasks(ReportTasks { instance: InstanceId(1), reports: vec![report] }));
}

/// Formats each revision's digests by their first digit, newest revision first.
fn revisions(world: &Builder) -> String {
    let service = world.state().services().next().unwrap();
    let images = service.revisions.iter().map(|revision| {
        let image = |(name, digest): (&String, &String)| format!("{name}={}", &digest[7..8]);
        revision.image_digests.iter().map(image).collect::<Vec<_>>().join(" ")
    });
    images.map(|images| format!("[{images}]")).collect::<Vec<_>>().join(" ") + "\n"
}

#[test]
fn first_task_pins_digests_for_revision() {
    check(
        |world| {
            let i1 = setup_site(world);
            world.service_task(1, "site", i1);
            world.service_task(2, "site", i1);
            report_images(world, 1, "main=1 loose=1");
            let first = revisions(world);
            report_images(world, 2, "main=2 side=2");
            let both = revisions(world);
            let key = world.state().services().next().unwrap().key.clone();
            let changes = ServiceChanges { force_new_deployment: true, ..ServiceChanges::default() };
            world.accept(Command::UpdateService(UpdateService {
                key,
                changes,
                deployment: DeploymentId(77),
            }));
            world.service_task(3, "site", i1);
            report_images(world, 3, "main=3");
            [first, both, revisions(world)].concat()
        },
        expect![[r#"
            [main=1]
            [main=1 side=2]
            [main=3] [main=1 side=2]
        "#]],
    );
}

#[test]
fn local_image_is_not_pinned() {
    check(
        |world| {
            let i1 = setup_site(world);
            world.service_task(1, "site", i1);
            report_images(world, 1, "main=1! side=1");
            revisions(world)
        },
        expect![[r#"
            [side=1]
        "#]],
    );
}
