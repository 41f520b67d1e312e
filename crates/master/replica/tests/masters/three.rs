//! Three masters.

use crate::fixture::{Masters, accept, create_cluster, has_cluster, linearizable, until};
use barque_replica::Consistency;

#[tokio::test]
async fn a_write_at_a_follower_is_read_there_at_once_and_everywhere_after_a_barrier() {
    let masters = Masters::three().await;
    let followers = masters.followers().await;
    for round in 0..20 {
        let name = format!("c-{round}");
        let (writer, reader) = (&masters.running[&followers[round % 2]], followers[(round + 1) % 2]);
        let applied = writer.propose("test", create_cluster(&name)).await.unwrap();
        assert!(has_cluster(writer, &name), "read your writes");
        let reader = &masters.running[&reader];
        assert!(linearizable(reader).await >= applied.index);
        assert!(has_cluster(reader, &name), "linearizable");
    }
}

#[tokio::test]
async fn the_others_go_on_when_the_leader_ends() {
    let mut masters = Masters::three().await;
    let leader = masters.leader().await;
    accept(&masters.running[&leader], create_cluster("before")).await;
    masters.stop(leader).await;
    let next = masters.leader().await;
    accept(&masters.running[&next], create_cluster("after")).await;
    masters.start(leader).await;
    let back = &masters.running[&leader];
    linearizable(back).await;
    assert!(has_cluster(back, "before") && has_cluster(back, "after"));
}

#[tokio::test]
async fn masters_without_a_majority_still_answer_stale_reads() {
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
async fn a_follower_that_gets_a_snapshot_expires_older_cursors_and_is_equal() {
    let mut masters = Masters::founded(3, |config| {
        config.snapshot_every_entries = 20;
        config.log_entries_kept = 1;
    })
    .await;
    let away = masters.followers().await[0];
    let leader = masters.leader().await;
    accept(&masters.running[&leader], create_cluster("early")).await;
    linearizable(&masters.running[&away]).await;
    let known = masters.running[&away].with_state(barque_state::State::last_applied);
    masters.stop(away).await;
    let leader = masters.leader().await;
    let mut written = 0;
    while masters.running[&leader].consensus().status().purged_index < Some(known + 100) {
        accept(&masters.running[&leader], create_cluster(&format!("c-{written}"))).await;
        written += 1;
        assert!(written < 5000, "the log is never cut");
    }
    masters.start(away).await;
    let back = &masters.running[&away];
    linearizable(back).await;
    assert!(has_cluster(back, "early") && has_cluster(back, &format!("c-{}", written - 1)));
    let expired = back.changes_after(known, 1).unwrap_err();
    assert!(expired.oldest > known + 100 - 1, "{expired}");
    back.changes_after(expired.oldest, 1).unwrap();
    let state = |id: u64| masters.running[&id].with_state(|state| (state.last_applied(), state.digest()));
    until("both are equal", || (state(leader) == state(away)).then_some(())).await;
}
