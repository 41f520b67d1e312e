//! The cursor with which the loops follow their rows.

use barque_events::Changes;
use barque_test_support::master::Masters;

#[tokio::test]
async fn snapshot_ending_with_raft_entries_expires_cursor_once() {
    let masters = Masters::with_snapshot_ahead_of_state().await;
    let mut changes = Changes::new(masters.only());
    assert_eq!([(); 3].map(|()| changes.take(&[])), [None, Some(Vec::new()), Some(Vec::new())]);
}
