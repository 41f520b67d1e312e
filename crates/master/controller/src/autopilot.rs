//! Automatically promotes and replaces masters while this master is the leader.

use barque_consensus::autopilot::{Change, next_change};
use barque_replica::{MasterAction, Replica};
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Manages the set of voting masters while this master is the leader.
#[derive(Debug)]
pub struct Autopilot {
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Autopilot {
    /// Starts the autopilot. `replace_after` is how long a voter may be silent before a spare master in its
    /// zone replaces it; `None` disables replacement.
    #[must_use]
    pub fn start(replica: Replica, replace_after: Option<Duration>) -> Self {
        let autopilot = Self { stop: CancellationToken::new(), tasks: TaskTracker::new() };
        let watched = replica.clone();
        let stop = autopilot.stop.clone();
        let watching = async move {
            // Cancelling is safe: a change in progress completes through the leader's log.
            tokio::select! {
                () = stop.cancelled() => {}
                () = run(&watched, replace_after) => {}
            }
        };
        autopilot.tasks.spawn(async move { replica.supervise("autopilot", watching).await });
        autopilot
    }

    /// Stops the autopilot.
    pub async fn shutdown(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

async fn run(replica: &Replica, replace_after: Option<Duration>) {
    let mut leader_since = None;
    loop {
        // A member's silence counts from `leader_since`, so silence during a drill never counts.
        if replica.consensus().leader_token().is_none() || replica.drill().suspends_autopilot(Instant::now())
        {
            leader_since = None;
        } else {
            let since: Instant = *leader_since.get_or_insert_with(Instant::now);
            let mut status = replica.consensus().status();
            let mut change = next_change(&status, since.elapsed(), replace_after);

            // The silent master may have the last copy of what a spare lacks.
            if matches!(change, Some(Change::Replace { .. })) {
                let faults = replica.health().faults;
                status.learners.retain(|id| !faults.contains_key(id));
                change = next_change(&status, since.elapsed(), replace_after);
            }

            if let Some(change) = change {
                apply_change(replica, change).await;
            }
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

async fn apply_change(replica: &Replica, change: Change) {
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
    match result {
        Ok(()) => {
            let others: Vec<&str> = other.as_deref().into_iter().collect();
            let master_action = MasterAction { action, master: &master, others: &others, message: &message };
            replica.record_action(master_action).await;
        }
        Err(error) => tracing::warn!(%master, action, %error, "failed to change the voting masters"),
    }
}
