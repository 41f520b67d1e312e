//! Automatically promotes and replaces masters while this master is the leader.

use crate::error::ProviderError;
use crate::periodic::Periodic;
use crate::reconciler::Leader;
use barque_consensus::autopilot::{Change, next_change};
use barque_model::Timestamp;
use barque_replica::{MasterAction, Replica};
use std::time::{Duration, Instant};

/// Manages the set of voting masters.
#[derive(Debug)]
pub struct Autopilot {
    /// How long a voter may be silent before a spare master in its zone replaces it; `None` disables replacement.
    pub replace_after: Option<Duration>,
}

impl Periodic for Autopilot {
    /// The value of [`Leader::since`], and from when a member's silence counts under it.
    type Memory = Option<(Timestamp, Instant)>;

    const INTERVAL_MS: u64 = 1000;

    fn name(&self) -> &'static str {
        "autopilot"
    }

    async fn run(&self, leader: &Leader, watching: &mut Self::Memory) -> Result<(), ProviderError> {
        // Silence during a drill, or while this master had no lease, never counts.
        let replica = &leader.replica;
        if replica.drill().suspends_autopilot(Instant::now()) {
            *watching = None;
            return Ok(());
        }
        watching.take_if(|(leader_since, _)| *leader_since != leader.since);
        let (_, since) = watching.get_or_insert_with(|| (leader.since, Instant::now()));

        let mut status = replica.consensus().status();
        let mut change = next_change(&status, since.elapsed(), self.replace_after);

        // The silent master may have the last copy of what a spare lacks.
        if matches!(change, Some(Change::Replace { .. })) {
            let faults = replica.health().faults;
            status.learners.retain(|id| !faults.contains_key(id));
            change = next_change(&status, since.elapsed(), self.replace_after);
        }

        let Some(change) = change else { return Ok(()) };
        apply_change(replica, change).await
    }
}

/// Cancelling is safe: a change in progress completes through the leader's log.
async fn apply_change(replica: &Replica, change: Change) -> Result<(), ProviderError> {
    let members = replica.consensus().status().members;
    let node = |id: u64| members.get(&id).cloned().unwrap_or_default();
    let (result, action, master, other, message) = match change {
        Change::Promote(id) => {
            let name = node(id).name;
            let message = format!("master {name} has caught up and is now a voter");
            (replica.consensus().promote(id).await, "barque:PromoteLearner", name, None, message)
        }
        Change::Replace { old, new } => {
            let silent = node(old).name;
            let name = node(new).name;
            let message = format!(
                "master {name} has replaced master {silent} as a voter, because {silent} is unresponsive"
            );
            let result = replica.consensus().replace(old, new, &node(new)).await;
            (result, "barque:ReplaceMaster", name, Some(silent), message)
        }
    };
    result?;

    let others: Vec<&str> = other.as_deref().into_iter().collect();
    replica.record_action(MasterAction { action, master: &master, others: &others, message: &message }).await;
    Ok(())
}
