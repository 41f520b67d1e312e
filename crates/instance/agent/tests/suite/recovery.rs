//! Masters that come back with an earlier state: from a backup, or from the one of them that was left.

use crate::fixture::{Bench, assignment, stop};
use barque_agent::AgentError;
use barque_model::TaskId;

const KEPT: TaskId = TaskId(1);
const STOPPED_SINCE: TaskId = TaskId(2);
const STARTED_SINCE: TaskId = TaskId(3);
const FORGOTTEN: TaskId = TaskId(4);

#[tokio::test]
async fn what_runs_runs_on_and_what_has_ended_is_not_begun_again() {
    let bench = Bench::new(1);
    let agent = bench.start();
    for task in [KEPT, STOPPED_SINCE] {
        bench.control.assign(assignment(task, "serve"));
        bench.running(task).await;
    }
    let mut backup = bench.control.look(|state| state.tasks.clone());
    bench.control.assign(stop(assignment(STOPPED_SINCE, "serve")));
    bench.stopped(STOPPED_SINCE).await;
    bench.control.assign(assignment(STARTED_SINCE, "serve"));
    bench.running(STARTED_SINCE).await;
    agent.stop().await.expect("ends well");

    // Of a time that the agent has seen, and it does not know it: its task was over long ago.
    let mut forgotten = assignment(FORGOTTEN, "serve");
    forgotten.generation = 3;
    backup.insert(FORGOTTEN, forgotten);
    bench.control.change(|state| {
        state.former_cluster_ids = vec!["cluster-0".into(), state.cluster_id.clone()];
        state.cluster_id = "cluster-2".into();
        state.index = 1 << 40;
        state.tasks = backup;
        state.reports.clear();
    });
    let agent = bench.start();
    bench.running(KEPT).await;
    for task in [STOPPED_SINCE, FORGOTTEN] {
        bench.stopped(task).await;
    }
    bench.machine("what the masters do not know is gone", |world| world.running_count() == 1).await;
    assert_eq!(bench.created(), [KEPT, STOPPED_SINCE, STARTED_SINCE], "each once, before");
    agent.stop().await.expect("ends well");

    // Those whose place was taken are strangers from now on.
    bench.control.change(|state| {
        state.former_cluster_ids.clear();
        state.cluster_id = "cluster-1".into();
    });
    let error = bench.start().end().await.expect_err("it does not go back");
    assert!(matches!(&error, AgentError::ForeignCluster { ours, .. } if ours == "cluster-2"), "{error}");
}
