//! Continuously samples each master and reports to the oracle.

use std::time::Duration;

use barque_replica::{Change, Replica};

use crate::oracle::{Oracle, Position};
use crate::rules::Services;
use crate::system;

/// Sampling interval while the master applies nothing.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(10);

/// Spawns the observers of a master, which run until it dies.
pub(crate) fn spawn(replica: &Replica, oracle: &Oracle) {
    tokio::spawn(watch(replica.clone(), oracle.clone()));
    tokio::spawn(follow(replica.clone(), oracle.clone()));
}

/// Samples the master's state and leadership.
async fn watch(replica: Replica, oracle: Oracle) {
    let consensus = replica.consensus();
    let id = consensus.node_id();
    let mut applied = replica.applied();
    let mut services = Services::default();
    let mut has_applied = true;
    let mut led_term = 0;
    let mut cursor = None;
    let mut confirmations = 0;
    loop {
        if has_applied {
            let index = *applied.borrow_and_update();
            // Changes that arrived in a snapshot are not available as events.
            if let Some(Ok(changes)) = cursor.map(|cursor| replica.changes_after(cursor, usize::MAX)) {
                oracle.record_watch(id, cursor.unwrap_or_default(), &event_counts(&changes));
            }
            cursor = Some(index);
            let is_new = oracle.is_new(index);
            let position_of = if oracle.is_repaired() { Position::with_convergence } else { Position::of };
            let (position, violation) = replica.with_state(|state| {
                let violation = is_new.then(|| services.find_violation(state)).flatten();
                (position_of(state), violation)
            });
            oracle.record_position(id, position);
            if let Some((invariant, found)) = violation {
                oracle.violate(invariant, found);
            }
        }
        oracle.check_directory(id, consensus.directory_id(), consensus.has_vote());
        let leadership = *consensus.watch_leader().borrow();
        oracle.check_term(id, leadership.term);
        if leadership.is_local && leadership.term != led_term {
            led_term = leadership.term;
            oracle.record_leader(id, led_term);
        }
        if !consensus.is_ready() {
            oracle.record_unready(id);
        }
        let earlier = std::mem::replace(&mut confirmations, consensus.lease_confirmations());
        oracle.add_lease_confirmations(confirmations - earlier);
        match consensus.leader_token() {
            Some(token) => oracle.record_lease(id, token.term, token.valid_until),
            None => oracle.record_step_down(id),
        }
        has_applied = tokio::select! {
            _ = applied.changed() => true,
            () = tokio::time::sleep(SAMPLE_INTERVAL) => false,
        };
    }
}

/// Simulates a remote watcher that polls random masters and resumes from its cursor.
async fn follow(replica: Replica, oracle: Oracle) {
    loop {
        tokio::time::sleep(Duration::from_millis(system::below(3000))).await;
        let cursor = oracle.cursor();
        match replica.changes_after(cursor, 20) {
            Ok(changes) => {
                oracle.record_watch(replica.consensus().node_id(), cursor, &event_counts(&changes));
                changes.last().into_iter().for_each(|last| oracle.set_cursor(last.index));
            }
            // The cursor has expired, so the watcher relists and resumes from the current index.
            Err(_) => oracle.set_cursor(*replica.applied().borrow()),
        }
    }
}

fn event_counts(changes: &[Change]) -> Vec<(u64, usize)> {
    changes.iter().map(|change| (change.index, change.events.len())).collect()
}
