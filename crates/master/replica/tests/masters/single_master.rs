//! Tests with a single master.

use barque_codec::FEATURE_LEVEL;
use barque_codec::feature_level::LevelError;
use barque_replica::{Consistency, ProposeError, ReadError};
use barque_state::{Command, Event, RequestId};
use barque_test_support::master::{
    Masters, accept, create_cluster, has_cluster, linearizable, register_instance,
};
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(20);

#[tokio::test]
async fn proposer_reads_own_write_and_change() {
    let masters = Masters::one().await;
    let replica = masters.only();
    let before = linearizable(replica).await;
    let applied = replica.propose("test", create_cluster("blue")).await.unwrap();
    assert!(has_cluster(replica, "blue"));
    assert!(replica.ready(Consistency::Stale).await.unwrap() >= applied.index);
    let changes = replica.changes_after(before, 10).unwrap();
    assert_eq!(changes.len(), 1);
    assert_eq!(changes[0].index, applied.index);
    assert!(matches!(&*changes[0].events, [Event::ClusterCreated(name)] if name.as_str() == "blue"));
    assert!(replica.changes_after(applied.index, 10).unwrap().is_empty());
}

/// Once committed, such an entry would halt every master, also after a restart.
#[tokio::test]
async fn rejects_unsupported_feature_level_before_log() {
    let masters = Masters::one().await;
    let replica = masters.only();
    let level = FEATURE_LEVEL.end() + 1;
    let error = replica.propose("test", Command::RaiseFeatureLevel(level)).await.unwrap_err();
    assert_eq!(error, ProposeError::FeatureLevel(LevelError::Unsupported { level }));
    accept(replica, create_cluster("blue")).await;
}

#[tokio::test]
async fn rejected_command_has_entry_but_no_change() {
    let masters = Masters::one().await;
    let replica = masters.only();
    let before = linearizable(replica).await;
    let applied = replica.propose("test", register_instance(1, 1024, 1024)).await.unwrap();
    assert_eq!(applied.outcome.unwrap_err().to_string(), "Cluster not found.");
    assert!(applied.index > before);
    assert!(replica.changes_after(before, 10).unwrap().is_empty());
}

#[tokio::test]
async fn retried_request_applies_once_with_same_outcome() {
    let masters = Masters::one().await;
    let replica = masters.only();
    accept(replica, create_cluster("default")).await;
    let instance = register_instance(1, 1024, 1024);
    let first = replica.propose_with_id(RequestId(7), "test", instance.clone(), DEADLINE).await.unwrap();
    assert!(!first.events.is_empty());
    // If the second command were applied, the instance would have grown.
    let grown = register_instance(1, 4096, 4096);
    let again = replica.propose_with_id(RequestId(7), "test", grown, DEADLINE).await.unwrap();
    assert!(again.index > first.index);
    assert_eq!(again.outcome, first.outcome);
    assert_eq!(again.events, []);
}

#[tokio::test]
async fn restart_restores_state_and_digest() {
    let mut masters = Masters::one().await;
    for number in 0..100 {
        accept(masters.only(), create_cluster(&format!("c-{number}"))).await;
    }
    let view = |masters: &Masters| {
        let replica = masters.only();
        let digest = replica.with_state(|state| (state.digest(), state.clusters().count()));
        (digest, replica.newest_checkpoint())
    };
    let before = view(&masters);
    assert!(before.1.is_some(), "100 entries should produce a checkpoint");
    masters.stop(1).await;
    masters.start(1).await;
    linearizable(masters.only()).await;
    assert_eq!(view(&masters), before);
}

#[tokio::test]
async fn halted_master_rejects_requests_with_first_reason() {
    let masters = Masters::one().await;
    let replica = masters.only();
    replica.halt("first");
    replica.halt("second");
    assert_eq!(replica.halted().await, "first");
    let stopped = ProposeError::Stopped("first".to_owned());
    assert_eq!(replica.propose("test", create_cluster("blue")).await.unwrap_err(), stopped);
    for consistency in [Consistency::Stale, Consistency::Linearizable] {
        assert_eq!(replica.ready(consistency).await.unwrap_err(), ReadError::Stopped("first".to_owned()));
    }
}

#[tokio::test]
async fn only_panicking_component_halts_master() {
    let masters = Masters::one().await;
    let replica = masters.only();
    replica.supervise("short task", async {}).await;
    accept(replica, create_cluster("blue")).await;
    replica.supervise("faulty task", async { panic!("tripped") }).await;
    assert_eq!(replica.halted().await, "its faulty task panicked: tripped");
}
