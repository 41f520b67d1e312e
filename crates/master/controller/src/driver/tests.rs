use super::*;

#[test]
fn backoff_grows_to_limit_with_jitter() {
    let shortest: Vec<u64> = (1..=8).map(|failures| retry_ms(failures, 0)).collect();
    assert_eq!(shortest, [100, 200, 400, 800, 1600, 3200, 5000, 5000]);
    assert_eq!(retry_ms(1, 99), 199);
    assert_eq!(retry_ms(u32::MAX, u64::MAX) / RETRY_MS_MAX, 0);
}

#[tokio::test]
async fn snapshot_ending_with_raft_entries_wakes_all_jobs_once() {
    let masters = barque_test_support::master::Masters::with_snapshot_ahead_of_state().await;
    let mut driver = Driver::new(masters.only().clone(), Retention::default(), Arc::new(NoLoadBalancer));
    let mut after = 0;
    let woken = [(); 3].map(|()| {
        after = driver.read_changes(after);
        std::iter::from_fn(|| driver.queue.take(Timestamp::default(), |_| true)).count()
    });
    assert_eq!(woken, [3, 0, 0]);
}
