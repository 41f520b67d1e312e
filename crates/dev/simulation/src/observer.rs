//! Those who look at a master all the time, and tell the oracle what they see.

use std::time::Duration;

use barque_replica::{Change, Replica};

use crate::oracle::{Oracle, Position};
use crate::rules::Services;
use crate::system;

/// How often a master is looked at, when nothing else happens.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Begins to look at a master, until it dies.
pub(crate) fn begin(replica: &Replica, oracle: &Oracle) {
    tokio::spawn(watch(replica.clone(), oracle.clone()));
    tokio::spawn(follow(replica.clone(), oracle.clone()));
}

/// Sees how this master stands, and whether it leads.
async fn watch(replica: Replica, oracle: Oracle) {
    let consensus = replica.consensus();
    let id = consensus.node_id();
    let mut applied = replica.applied();
    let mut services = Services::default();
    let (mut has_moved, mut led, mut cursor) = (true, 0, None);
    loop {
        if has_moved {
            let index = *applied.borrow_and_update();
            // With a snapshot came changes that nobody here was told of.
            if let Some(Ok(changes)) = cursor.map(|cursor| replica.changes_after(cursor, usize::MAX)) {
                oracle.told(id, cursor.unwrap_or_default(), &told(&changes));
            }
            cursor = Some(index);
            let is_new = oracle.is_new(index);
            let stand = if oracle.is_mended() { Position::in_full } else { Position::of };
            let (position, broken) = replica.with_state(|state| {
                let broken = is_new.then(|| services.broken_rule(state)).flatten();
                (stand(state), broken)
            });
            oracle.stands(id, position);
            if let Some((invariant, found)) = broken {
                oracle.violate(invariant, found);
            }
        }
        oracle.has_directory(id, consensus.directory_id(), consensus.has_vote());
        let leadership = *consensus.watch_leader().borrow();
        oracle.is_in_term(id, leadership.term);
        if leadership.is_local && leadership.term != led {
            led = leadership.term;
            oracle.leads(id, led);
        }
        if !consensus.is_ready() {
            oracle.unready(id);
        }
        match consensus.leader_token() {
            Some(token) => oracle.permitted(id, token.term, token.valid_until),
            None => oracle.steps_down(id),
        }
        has_moved = tokio::select! {
            _ = applied.changed() => true,
            () = tokio::time::sleep(LOOK_EVERY) => false,
        };
    }
}

/// Somebody far away wants to hear of all that happens. He asks now this master and now that one, and goes on where he was.
async fn follow(replica: Replica, oracle: Oracle) {
    loop {
        tokio::time::sleep(Duration::from_millis(system::below(3000))).await;
        let cursor = oracle.cursor();
        match replica.changes_after(cursor, 20) {
            Ok(changes) => {
                oracle.told(replica.consensus().node_id(), cursor, &told(&changes));
                changes.last().into_iter().for_each(|last| oracle.set_cursor(last.index));
            }
            // He comes too late, looks at everything, and goes on from there.
            Err(_) => oracle.set_cursor(*replica.applied().borrow()),
        }
    }
}

fn told(changes: &[Change]) -> Vec<(u64, usize)> {
    changes.iter().map(|change| (change.index, change.events.len())).collect()
}
