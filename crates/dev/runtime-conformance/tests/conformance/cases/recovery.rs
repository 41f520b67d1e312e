//! Cases for recovery after an agent restart.

use barque_runtime::{ContainerState, LogQuery, LogSource};

use crate::case::cases;
use crate::fixture::{Fixture, exited, tcp, text, wait_for_exit_event};

cases! {
    "a reopened runtime finds running containers unchanged" => Life, finds_running;
    "a reopened runtime finds containers that exited in the meantime, with their exit codes" => Life, finds_exited;
    "a reopened runtime finds created containers" => Life, finds_created;
    "a reopened runtime publishes exits of containers that it did not start" => Life, publishes_exit;
    "a reopened runtime stops, removes and adds containers of an existing task" => Life, manages_existing_task;
    "a reopened runtime finds the logs" => Life, finds_logs;
}

async fn finds_running(mut fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["trap", "0"]);
    spec.port_mappings = vec![tcp(80, 0)];
    fixture.run(&spec).await;
    let before = fixture.observed(&spec.id).await.expect("listed");
    fixture.reopen().await;
    assert_eq!(fixture.observed(&spec.id).await.expect("the container is still listed"), before);
}

async fn finds_exited(mut fixture: Fixture) {
    fixture.prepare().await;
    let spec = fixture.spec("app", &["sleep", "0.2"]);
    let code = fixture.spec("code", &["exit", "17"]);
    fixture.run(&spec).await;
    fixture.run(&code).await;
    fixture.reopen().await;
    assert_eq!(fixture.wait_for_exit(&spec.id).await, exited(0));
    assert_eq!(fixture.wait_for_exit(&code.id).await, exited(17));
}

async fn finds_created(mut fixture: Fixture) {
    fixture.prepare().await;
    let spec = fixture.spec("app", &["exit", "4"]);
    fixture.runtime.create_container(&spec).await.expect("create");
    fixture.reopen().await;
    assert_eq!(fixture.state(&spec.id).await, ContainerState::Created);
    fixture.runtime.start_container(&spec.id).await.expect("start");
    assert_eq!(fixture.wait_for_exit(&spec.id).await, exited(4));
}

async fn publishes_exit(mut fixture: Fixture) {
    let id = fixture.run_app(&["trap", "8"]).await;
    fixture.wait_until_ready(&id).await;
    fixture.reopen().await;
    let mut events = fixture.runtime.events();
    fixture.runtime.signal_container(&id, 15).await.expect("signal");
    assert_eq!(wait_for_exit_event(&mut events, &id).await, exited(8));
}

async fn manages_existing_task(mut fixture: Fixture) {
    let old = fixture.run_app(&["trap", "0"]).await;
    fixture.wait_until_ready(&old).await;
    fixture.reopen().await;
    let added = fixture.spec("added", &["exit", "2"]);
    fixture.run(&added).await;
    assert_eq!(fixture.wait_for_exit(&added.id).await, exited(2));
    fixture.runtime.signal_container(&old, 15).await.expect("signal");
    assert_eq!(fixture.wait_for_exit(&old).await, exited(0));
    fixture.runtime.remove_container(&old).await.expect("remove");
    assert_eq!(fixture.observed(&old).await, None);
}

async fn finds_logs(mut fixture: Fixture) {
    let id = fixture.run_app(&["echo", "before the fall"]).await;
    fixture.wait_for_exit(&id).await;
    fixture.reopen().await;
    let lines = fixture.lines(&id, LogQuery::default()).await;
    assert_eq!(text(&lines, LogSource::Stdout), "before the fall");
    fixture.runtime.remove_container(&id).await.expect("remove");
    fixture.reopen().await;
    let lines = fixture.lines(&id, LogQuery::default()).await;
    assert_eq!(text(&lines, LogSource::Stdout), "before the fall");
}
