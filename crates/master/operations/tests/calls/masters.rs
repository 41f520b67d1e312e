//! Tests of the overview, membership validation and watches.

use crate::world::{World, assert_rejected};
use barque_consensus::Node;
use barque_operations::master::Role;
use barque_operations::{Consistency, ErrorKind};
use barque_test_support::master::{accept, create_cluster};
use barque_test_support::wait::TIMEOUT;
use expect_test::expect;

#[tokio::test]
async fn overview_counts_resources() {
    let world = World::new().await;
    world.run(crate::world::run(3), None).await.unwrap();
    world.disconnect(2).await;
    let overview = world.operations.overview(Consistency::Linearizable).await.unwrap();
    assert_eq!((overview.answered_by.as_str(), overview.leader.as_str()), ("master-1", "master-1"));
    let counts = overview.counts;
    assert_eq!((counts.clusters, counts.instances, counts.connected_instances), (1, 2, 1));
    assert_eq!((counts.running_tasks, counts.pending_tasks, counts.services), (0, 3, 0));
    assert_eq!((overview.masters.len(), overview.masters[0].role), (1, Role::Leader));
    assert!(overview.masters[0].reachable);
}

#[tokio::test]
async fn validates_membership_changes() {
    let world = World::empty().await;
    let operations = &world.operations;
    let existing = world.masters.nodes[&1].clone();
    assert_rejected(
        operations.remove_master("nope", false).await,
        expect!["ResourceNotFound: There is no master 'nope'. The masters are: master-1."],
    );
    assert_rejected(
        operations.transfer_leadership(Some("nope")).await,
        expect!["ResourceNotFound: There is no master 'nope'. The masters are: master-1."],
    );
    assert_rejected(
        operations.add_learner(9, &Node::default()).await,
        expect!["InvalidParameter: A master's name must be 1 to 255 characters long."],
    );
    let conflicting = Node { raft_addr: "127.0.0.1:1".into(), ..existing };
    let error = operations.add_learner(9, &conflicting).await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::InvalidParameter, "{error}");
}

#[tokio::test]
async fn watch_delivers_changes_in_order_until_shutdown() {
    let mut world = World::empty().await;
    let mut watch = world.operations.watch(None, None).await.unwrap();
    let start = watch.cursor();
    for number in 0..300 {
        accept(world.replica(), create_cluster(&format!("c-{number}"))).await;
    }
    let mut indexes = Vec::new();
    while indexes.len() < 300 {
        let changes =
            tokio::time::timeout(TIMEOUT, watch.next()).await.expect("changes arrive before the timeout");
        let changes = changes.unwrap().expect("master is still running");
        assert_eq!(changes.last().unwrap().index, watch.cursor());
        indexes.extend(changes.iter().map(|change| change.index));
    }
    assert!(indexes.is_sorted_by(|a, b| a < b) && indexes[0] > start);
    // A watcher that reconnects resumes at its cursor.
    let mut resumed = world.operations.watch(None, Some(indexes[149])).await.unwrap();
    assert_eq!(resumed.next().await.unwrap().unwrap()[0].index, indexes[150]);

    world.masters.stop(1).await;
    let end = tokio::time::timeout(TIMEOUT, watch.next()).await.expect("watch ends before the timeout");
    assert!(end.unwrap().is_none());
    let error = world.operations.create_cluster(&world.caller, None, Vec::new()).await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Server, "{error}");
}
