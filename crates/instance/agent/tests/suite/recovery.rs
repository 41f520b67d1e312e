//! Tests with masters that return with an earlier state, restored from a backup or from a sole surviving
//! master.

use crate::fixture::{Fixture, assignment, stop};
use barque_agent::AgentError;
use barque_identity::lineage::successor_id;
use barque_model::TaskId;

const KEPT: TaskId = TaskId(1);
const STOPPED_SINCE: TaskId = TaskId(2);
const STARTED_SINCE: TaskId = TaskId(3);
const FORGOTTEN: TaskId = TaskId(4);

#[tokio::test]
async fn restore_keeps_running_tasks_and_does_not_restart_stopped_ones() {
    let fixture = Fixture::new(1);
    let agent = fixture.start();
    for task in [KEPT, STOPPED_SINCE] {
        fixture.control.assign(assignment(task, "serve"));
        fixture.running(task).await;
    }
    let mut backup = fixture.control.read(|state| state.tasks.clone());
    fixture.control.assign(stop(assignment(STOPPED_SINCE, "serve")));
    fixture.stopped(STOPPED_SINCE).await;
    fixture.control.assign(assignment(STARTED_SINCE, "serve"));
    fixture.running(STARTED_SINCE).await;
    agent.stop().await.expect("agent stops cleanly");

    // The backup also contains a task that ended long ago. The agent has seen its generation but no longer
    // tracks the task.
    let mut forgotten = assignment(FORGOTTEN, "serve");
    forgotten.generation = 3;
    backup.insert(FORGOTTEN, forgotten);
    fixture.control.change(|state| {
        state.former_cluster_ids = vec!["cluster-0".into(), state.cluster_id.clone()];
        state.cluster_id = "cluster-2".into();
        state.index = 1 << 40;
        state.tasks = backup;
        state.reports.clear();
    });
    let agent = fixture.start();
    fixture.running(KEPT).await;
    for task in [STOPPED_SINCE, FORGOTTEN] {
        fixture.stopped(task).await;
    }
    fixture
        .wait_for_host("tasks unknown to the masters are stopped", |world| world.running_count() == 1)
        .await;
    assert_eq!(
        fixture.created(),
        [KEPT, STOPPED_SINCE, STARTED_SINCE],
        "each task was created once, before the restore"
    );
    agent.stop().await.expect("agent stops cleanly");

    // The replaced cluster is now treated as foreign.
    fixture.control.change(|state| {
        state.former_cluster_ids.clear();
        state.cluster_id = "cluster-1".into();
    });
    let error = fixture.start().wait_for_exit().await.expect_err("agent rejects the replaced cluster");
    assert!(
        matches!(&error, AgentError::ForeignCluster { agent_cluster_id: ours, .. } if ours == "cluster-2"),
        "{error}"
    );
}

/// A backup that predates a recovery does not list the recovered cluster among its ancestors.
#[tokio::test]
async fn follows_restore_of_backup_that_predates_a_recovery() {
    let fixture = Fixture::new(1);
    let first = vec!["cluster-1".to_owned()];
    let switch_to = |created_at_ms| {
        fixture.control.change(|state| {
            state.cluster_id = successor_id(&first, created_at_ms, 0);
            state.former_cluster_ids.clone_from(&first);
        });
    };
    for created_at_ms in [1000, 2000] {
        switch_to(created_at_ms);
        let agent = fixture.start();
        let task = TaskId(created_at_ms.into());
        fixture.control.assign(assignment(task, "serve"));
        fixture.running(task).await;
        agent.stop().await.expect("agent stops cleanly");
    }
    switch_to(1000);
    let error = fixture.start().wait_for_exit().await.expect_err("agent rejects the abandoned branch");
    assert!(matches!(error, AgentError::ForeignCluster { .. }), "{error}");
}
