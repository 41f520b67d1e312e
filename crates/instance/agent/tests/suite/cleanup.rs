//! Tests of task cleanup, image garbage collection and full-disk reporting.

use crate::fixture::{Fixture, MACHINE, assignment, with_containers};
use crate::master::State;
use barque_agent::Cleanup;
use barque_model::{ContainerDefinition, TaskId};
use barque_proto::agent::v1::Assignment;
use barque_runtime::PullBehavior;
use std::time::Duration;

const GIB: u64 = 1 << 30;

/// Builds a task with one container that uses the image `registry.example/NAME:1`.
fn from_image(id: u128, name: &str, command: &str) -> Assignment {
    let app = ContainerDefinition {
        name: "app".into(),
        image: format!("registry.example/{name}:1"),
        command: command.split_whitespace().map(str::to_owned).collect(),
        essential: true,
        ..ContainerDefinition::default()
    };
    with_containers(TaskId(id), vec![app])
}

/// Returns the `NAME` of each image on the host.
fn images(fixture: &Fixture) -> Vec<String> {
    let name =
        |image: &String| image.trim_start_matches("registry.example/").trim_end_matches(":1").to_owned();
    fixture.world.images(MACHINE).iter().map(name).collect()
}

/// Returns the disk that the agent last reported as full.
fn full_disk(state: &State) -> Option<&str> {
    let (_, hello) = state.hellos.last()?;
    let attribute = hello.attributes.iter().find(|attribute| attribute.name == "barque.full-disk")?;
    attribute.value.as_deref()
}

#[tokio::test]
async fn removes_unused_images() {
    let mut fixture = Fixture::new(1);
    fixture.config.cleanup = Cleanup {
        task_wait: Duration::from_millis(50),
        image_interval: Duration::from_millis(20),
        image_age_min: Duration::ZERO,
        kept_images: vec!["registry.example/kept:1".to_owned()],
        ..Cleanup::default()
    };
    let _agent = fixture.start();
    fixture.control.assign(from_image(1, "running", "serve"));
    fixture.control.assign(from_image(2, "kept", "exit 0"));
    fixture.control.assign(from_image(3, "ended", "exit 0"));
    fixture.running(TaskId(1)).await;
    fixture.stopped(TaskId(2)).await;
    fixture.stopped(TaskId(3)).await;
    fixture
        .wait_for_host("the stopped task's image is removed", |_| {
            !images(&fixture).contains(&"ended".to_owned())
        })
        .await;
    assert_eq!(images(&fixture), ["kept", "running"]);
    fixture.control.assign(from_image(4, "ended", "serve"));
    fixture.running(TaskId(4)).await;
}

#[tokio::test]
async fn limits_images_removed_per_cycle() {
    let mut fixture = Fixture::new(1);
    fixture.config.cleanup =
        Cleanup { task_wait: Duration::from_millis(1), images: false, ..Cleanup::default() };
    let agent = fixture.start();
    for (id, name) in [(1, "a"), (2, "b"), (3, "c"), (4, "d"), (5, "e")] {
        fixture.control.assign(from_image(id, name, "exit 0"));
        fixture.stopped(TaskId(id)).await;
    }
    fixture.wait_for_host("all containers are removed", |world| world.containers(MACHINE).is_empty()).await;
    agent.stop().await.expect("agent stops cleanly");
    fixture.config.cleanup = Cleanup {
        image_interval: Duration::from_millis(10),
        image_age_min: Duration::ZERO,
        images_per_cycle: 2,
        ..Cleanup::default()
    };
    let _agent = fixture.start();
    let image_counts = || fixture.image_counts.lock().clone();
    fixture.wait_for_host("all images are removed", |_| image_counts().last() == Some(&0)).await;
    let mut seen = image_counts();
    seen.dedup();
    assert_eq!(seen, [5, 3, 1, 0]);
}

#[tokio::test]
async fn full_disk_is_reported_and_cleaned_without_stopping_tasks() {
    let mut fixture = Fixture::new(1);
    fixture.config.cleanup = Cleanup {
        image_age_min: Duration::ZERO,
        disk_interval: Duration::from_millis(10),
        ..Cleanup::default()
    };
    fixture.world.set_disk(MACHINE, Some((50 * GIB, 100 * GIB)));
    let _agent = fixture.start();
    fixture.control.assign(from_image(1, "running", "serve"));
    for (id, name) in [(2, "a"), (3, "b"), (4, "c")] {
        fixture.control.assign(from_image(id, name, "exit 0"));
        fixture.stopped(TaskId(id)).await;
    }
    fixture.running(TaskId(1)).await;
    assert_eq!(fixture.control.read(|state| full_disk(state).map(str::to_owned)), None);

    fixture.world.set_disk(MACHINE, Some((GIB, 100 * GIB)));
    fixture.control.until("the full disk is reported", |state| full_disk(state) == Some("/simulated")).await;
    // Disk pressure removes stopped tasks long before their retention ends, and then their images.
    fixture.wait_for_host("stopped tasks are removed", |world| world.containers(MACHINE).len() == 1).await;
    fixture.wait_for_host("their images are removed", |_| images(&fixture) == ["running"]).await;
    assert_eq!(fixture.world.running_count(), 1);

    fixture.world.set_disk(MACHINE, Some((50 * GIB, 100 * GIB)));
    fixture.control.until("the disk has free space again", |state| full_disk(state).is_none()).await;
    fixture.control.assign(assignment(TaskId(5), "serve"));
    fixture.running(TaskId(5)).await;
    assert_eq!(fixture.world.running_count(), 2, "reconnecting stopped no task");
}

#[tokio::test]
async fn prefer_cached_keeps_images_when_disk_is_full() {
    let mut fixture = Fixture::new(1);
    fixture.config.pull_behavior = PullBehavior::PreferCached;
    fixture.config.cleanup.image_age_min = Duration::ZERO;
    fixture.config.cleanup.disk_interval = Duration::from_millis(10);
    let _agent = fixture.start();
    fixture.control.assign(from_image(1, "ended", "exit 0"));
    fixture.stopped(TaskId(1)).await;
    fixture.world.set_disk(MACHINE, Some((0, GIB)));
    fixture.wait_for_host("the stopped task is removed", |world| world.containers(MACHINE).is_empty()).await;
    // The disk is evaluated again, now that no container uses the image.
    fixture.world.set_disk(MACHINE, Some((GIB, GIB)));
    fixture.control.until("the disk has free space again", |state| full_disk(state).is_none()).await;
    assert_eq!(images(&fixture), ["ended"]);
}
