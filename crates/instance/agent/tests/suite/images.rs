//! By which name images are asked for, and as whom.

use crate::fixture::{Bench, assignment, with_containers};
use barque_model::{ContainerDefinition, TaskId};
use barque_runtime::RegistryCredentials;

const TASK: TaskId = TaskId(1);

fn container(name: &str, image: &str, secret: &str) -> ContainerDefinition {
    ContainerDefinition {
        name: name.into(),
        image: image.into(),
        repository_credentials: secret.into(),
        command: vec!["serve".into()],
        essential: true,
        ..ContainerDefinition::default()
    }
}

#[tokio::test]
async fn a_registry_is_asked_as_the_user_of_the_secret_or_of_the_machine() {
    let mut bench = Bench::new(1);
    let secret = r#"{"username":"ann","password":"p"}"#;
    bench.config.secrets.values.insert("registry".into(), secret.into());
    let machine = RegistryCredentials { user: "machine".into(), password: "p".into() };
    bench.config.registry_users.insert("r.example", machine);
    let _agent = bench.start();
    let containers = [
        container("app", "r.example/app:1", "registry"),
        container("side", "r.example/side:1", ""),
        container("more", "other.example/more:1", ""),
    ];
    bench.control.assign(with_containers(TASK, containers.into()));
    bench.running(TASK).await;
    assert_eq!(
        bench.pulls(),
        ["other.example/more:1", "r.example/app:1 as ann", "r.example/side:1 as machine"]
    );
}

#[tokio::test]
async fn a_secret_that_is_not_here_is_the_reason_of_the_container() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    bench.control.assign(with_containers(TASK, vec![container("app", "r.example/app:1", "registry")]));
    bench.stopped(TASK).await;
    let report = bench.control.look(|state| state.report(TASK).cloned()).expect("a report");
    let reason = "CannotPullContainerError: unable to pull secrets: secret registry was not found on this container instance";
    assert_eq!(report.containers[0].reason, reason);
}

#[tokio::test]
async fn what_a_revision_has_pinned_is_asked_for_by_its_digest() {
    let bench = Bench::new(1);
    let _agent = bench.start();
    let digest = format!("sha256:{}", "1".repeat(64));
    let mut pinned = assignment(TASK, "serve");
    pinned.image_digests.insert("app".into(), digest.clone());
    bench.control.assign(pinned);
    bench.control.assign(assignment(TaskId(2), "serve"));
    bench.running(TASK).await;
    bench.running(TaskId(2)).await;
    assert_eq!(
        bench.pulls(),
        ["registry.example/app:1".to_owned(), format!("registry.example/app@{digest}")]
    );
    let told = |task| {
        let report = bench.control.look(|state| state.report(task).cloned()).expect("a report");
        (report.containers[0].image_digest.clone(), report.containers[0].is_from_registry)
    };
    assert_eq!(told(TASK), (digest.clone(), true));
    assert!(told(TaskId(2)).1 && told(TaskId(2)).0 != digest);
}
