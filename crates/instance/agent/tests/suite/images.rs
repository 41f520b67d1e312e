//! Tests of the references and credentials used for image pulls.

use crate::fixture::{Fixture, assignment, with_containers};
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
async fn pulls_with_secret_or_host_credentials() {
    let mut fixture = Fixture::new(1);
    let secret = r#"{"username":"ann","password":"p"}"#;
    fixture.config.secrets.values.insert("registry".into(), secret.into());
    let host_credentials = RegistryCredentials { user: "machine".into(), password: "p".into() };
    fixture.config.registry_auth.insert("r.example", host_credentials);
    let _agent = fixture.start();
    let containers = [
        container("app", "r.example/app:1", "registry"),
        container("side", "r.example/side:1", ""),
        container("more", "other.example/more:1", ""),
    ];
    fixture.control.assign(with_containers(TASK, containers.into()));
    fixture.running(TASK).await;
    assert_eq!(
        fixture.pulls(),
        ["other.example/more:1", "r.example/app:1 as ann", "r.example/side:1 as machine"]
    );
}

#[tokio::test]
async fn pulls_pinned_image_by_digest() {
    let fixture = Fixture::new(1);
    let _agent = fixture.start();
    let digest = format!("sha256:{}", "1".repeat(64));
    let mut pinned = assignment(TASK, "serve");
    pinned.image_digests.insert("app".into(), digest.clone());
    fixture.control.assign(pinned);
    fixture.control.assign(assignment(TaskId(2), "serve"));
    fixture.running(TASK).await;
    fixture.running(TaskId(2)).await;
    assert_eq!(
        fixture.pulls(),
        ["registry.example/app:1".to_owned(), format!("registry.example/app@{digest}")]
    );
    let reported = |task| {
        let report = fixture.control.read(|state| state.report(task).cloned()).expect("task has a report");
        (report.containers[0].image_digest.clone(), report.containers[0].is_from_registry)
    };
    assert_eq!(reported(TASK), (digest.clone(), true));
    assert!(reported(TaskId(2)).1 && reported(TaskId(2)).0 != digest);
}
