//! Tests with three masters.

use barque_replica::Consistency;
use barque_test_support::master::{
    Masters, accept, create_cluster, has_cluster, has_row, linearizable, put_row,
};
use barque_test_support::wait;

#[tokio::test]
async fn follower_write_is_visible_locally_and_after_barrier() {
    let masters = Masters::three().await;
    let followers = masters.followers().await;
    for round in 0..20 {
        let name = format!("c-{round}");
        let writer = &masters.running[&followers[round % 2]];
        let reader = followers[(round + 1) % 2];
        let applied = writer.propose("test", create_cluster(&name)).await.unwrap();
        assert!(has_cluster(writer, &name), "read your writes");
        let reader = &masters.running[&reader];
        assert!(linearizable(reader).await >= applied.index);
        assert!(has_cluster(reader, &name), "linearizable");
    }
}

#[tokio::test]
async fn cluster_continues_after_leader_stops() {
    let mut masters = Masters::three().await;
    let leader = masters.leader().await;
    accept(&masters.running[&leader], create_cluster("before")).await;
    masters.stop(leader).await;
    let next = masters.leader().await;
    accept(&masters.running[&next], create_cluster("after")).await;
    masters.start(leader).await;
    let restarted = &masters.running[&leader];
    linearizable(restarted).await;
    assert!(has_cluster(restarted, "before") && has_cluster(restarted, "after"));
}

#[tokio::test]
async fn serves_stale_reads_without_quorum() {
    let mut masters = Masters::three().await;
    let followers = masters.followers().await;
    let leader = masters.leader().await;
    accept(&masters.running[&leader], create_cluster("blue")).await;
    linearizable(&masters.running[&followers[0]]).await;
    masters.stop(leader).await;
    masters.stop(followers[1]).await;
    let alone = &masters.running[&followers[0]];
    alone.ready(Consistency::Stale).await.unwrap();
    assert!(has_cluster(alone, "blue"));
}

#[tokio::test]
async fn snapshot_installation_expires_cursors_and_matches_leader() {
    let mut masters = Masters::bootstrap(3, |config| {
        config.snapshots.log_bytes_min = 10 << 10;
        config.snapshots.log_entries_kept_max = Some(1);
    })
    .await;
    let lagging = masters.followers().await[0];
    let leader = masters.leader().await;
    accept(&masters.running[&leader], create_cluster("early")).await;
    linearizable(&masters.running[&lagging]).await;
    let known = masters.running[&lagging].with_state(barque_state::State::last_applied);
    masters.stop(lagging).await;
    let leader = masters.leader().await;
    accept(&masters.running[&leader], put_row("missed")).await;
    let mut written = 0;
    while masters.running[&leader].consensus().status().purged_index < Some(known + 100) {
        accept(&masters.running[&leader], create_cluster(&format!("c-{written}"))).await;
        written += 1;
        assert!(written < 5000, "the log should have been purged");
    }
    masters.start(lagging).await;
    let restarted = &masters.running[&lagging];
    linearizable(restarted).await;
    assert!(has_cluster(restarted, "early") && has_cluster(restarted, &format!("c-{}", written - 1)));
    assert!(has_row(restarted, "missed"));
    let expired = restarted.changes_after(known, 1).unwrap_err();
    assert!(expired.oldest > known + 100 - 1, "{expired}");
    restarted.changes_after(expired.oldest, 1).unwrap();
    let state = |id: u64| masters.running[&id].with_state(|state| (state.last_applied(), state.digest()));
    wait::until_some("both states are equal", || (state(leader) == state(lagging)).then_some(())).await;
}
