//! What an agent clears away, and what it says of a disk that is nearly full.

use crate::fixture::{Bench, MACHINE, assignment, with_containers};
use crate::master::State;
use barque_agent::Cleanup;
use barque_model::{ContainerDefinition, TaskId};
use barque_proto::agent::v1::Assignment;
use barque_runtime::PullBehavior;
use std::time::Duration;

const GIB: u64 = 1 << 30;

/// A task of one container from the image `registry.example/NAME:1`.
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

/// The images on the machine, by the names above.
fn images(bench: &Bench) -> Vec<String> {
    let name =
        |image: &String| image.trim_start_matches("registry.example/").trim_end_matches(":1").to_owned();
    bench.world.images(MACHINE).iter().map(name).collect()
}

/// Which disk the masters know to be full.
fn full_disk(state: &State) -> Option<&str> {
    let (_, hello) = state.hellos.last()?;
    let attribute = hello.attributes.iter().find(|attribute| attribute.name == "barque.full-disk")?;
    attribute.value.as_deref()
}

#[tokio::test]
async fn images_go_when_no_task_needs_them_any_more() {
    let mut bench = Bench::new(1);
    bench.config.cleanup = Cleanup {
        task_wait: Duration::from_millis(50),
        image_interval: Duration::from_millis(20),
        image_age_min: Duration::ZERO,
        kept_images: vec!["registry.example/kept:1".to_owned()],
        ..Cleanup::default()
    };
    let _agent = bench.start();
    bench.control.assign(from_image(1, "running", "serve"));
    bench.control.assign(from_image(2, "kept", "exit 0"));
    bench.control.assign(from_image(3, "ended", "exit 0"));
    bench.running(TaskId(1)).await;
    bench.stopped(TaskId(2)).await;
    bench.stopped(TaskId(3)).await;
    bench
        .machine("the image of the ended task is gone", |_| !images(&bench).contains(&"ended".to_owned()))
        .await;
    assert_eq!(images(&bench), ["kept", "running"]);
    bench.control.assign(from_image(4, "ended", "serve"));
    bench.running(TaskId(4)).await;
}

#[tokio::test]
async fn so_many_images_go_at_a_time() {
    let mut bench = Bench::new(1);
    bench.config.cleanup =
        Cleanup { task_wait: Duration::from_millis(1), images: false, ..Cleanup::default() };
    let agent = bench.start();
    for (id, name) in [(1, "a"), (2, "b"), (3, "c"), (4, "d"), (5, "e")] {
        bench.control.assign(from_image(id, name, "exit 0"));
        bench.stopped(TaskId(id)).await;
    }
    bench.machine("no container needs an image", |world| world.containers(MACHINE).is_empty()).await;
    agent.stop().await.expect("ends well");
    bench.config.cleanup = Cleanup {
        image_interval: Duration::from_millis(10),
        image_age_min: Duration::ZERO,
        images_per_cycle: 2,
        ..Cleanup::default()
    };
    let _agent = bench.start();
    let looked = || bench.kept_images.lock().clone();
    bench.machine("all images are gone", |_| looked().last() == Some(&0)).await;
    let mut seen = looked();
    seen.dedup();
    assert_eq!(seen, [5, 3, 1, 0]);
}

#[tokio::test]
async fn a_full_disk_is_told_and_cleared_and_what_runs_runs_on() {
    let mut bench = Bench::new(1);
    bench.config.cleanup = Cleanup {
        image_age_min: Duration::ZERO,
        disk_interval: Duration::from_millis(10),
        ..Cleanup::default()
    };
    bench.world.set_disk(MACHINE, Some((50 * GIB, 100 * GIB)));
    let _agent = bench.start();
    bench.control.assign(from_image(1, "running", "serve"));
    for (id, name) in [(2, "a"), (3, "b"), (4, "c")] {
        bench.control.assign(from_image(id, name, "exit 0"));
        bench.stopped(TaskId(id)).await;
    }
    bench.running(TaskId(1)).await;
    assert_eq!(bench.control.look(|state| full_disk(state).map(str::to_owned)), None);

    bench.world.set_disk(MACHINE, Some((GIB, 100 * GIB)));
    bench.control.until("the masters are told", |state| full_disk(state) == Some("/simulated")).await;
    // Hours before their time, and then their images.
    bench.machine("finished tasks are cleared away", |world| world.containers(MACHINE).len() == 1).await;
    bench.machine("and their images", |_| images(&bench) == ["running"]).await;
    assert_eq!(bench.world.running_count(), 1);

    bench.world.set_disk(MACHINE, Some((50 * GIB, 100 * GIB)));
    bench.control.until("there is room again", |state| full_disk(state).is_none()).await;
    bench.control.assign(assignment(TaskId(5), "serve"));
    bench.running(TaskId(5)).await;
    assert_eq!(bench.world.running_count(), 2, "the sessions that came and went stopped nothing");
}

#[tokio::test]
async fn images_that_are_preferred_to_a_registry_stay_whatever_the_disk() {
    let mut bench = Bench::new(1);
    bench.config.pull_behavior = PullBehavior::PreferCached;
    bench.config.cleanup.image_age_min = Duration::ZERO;
    bench.config.cleanup.disk_interval = Duration::from_millis(10);
    let _agent = bench.start();
    bench.control.assign(from_image(1, "ended", "exit 0"));
    bench.stopped(TaskId(1)).await;
    bench.world.set_disk(MACHINE, Some((0, GIB)));
    bench.machine("the finished task is cleared away", |world| world.containers(MACHINE).is_empty()).await;
    // Judged once more, with nothing in its way.
    bench.world.set_disk(MACHINE, Some((GIB, GIB)));
    bench.control.until("there is room again", |state| full_disk(state).is_none()).await;
    assert_eq!(images(&bench), ["ended"]);
}
