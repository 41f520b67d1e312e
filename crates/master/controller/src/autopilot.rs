//! Votes of masters: who gets one without anybody asking. Runs while this master leads.

use barque_consensus::autopilot::{Change, next_change};
use barque_replica::{MasterAction, Replica};
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How often to look.
const LOOK: Duration = Duration::from_secs(1);

/// Sees to the votes of masters while this one leads.
#[derive(Debug)]
pub struct Autopilot {
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Autopilot {
    /// Starts to see to them. `replace_after`: how long a voter may be silent before a spare master of its zone gets its vote; `None` for
    /// ever.
    #[must_use]
    pub fn start(replica: Replica, replace_after: Option<Duration>) -> Self {
        let autopilot = Self { stop: CancellationToken::new(), tasks: TaskTracker::new() };
        let (watched, stop) = (replica.clone(), autopilot.stop.clone());
        let watching = async move {
            // A change that is under way ends with the leader's log, whoever waits for it.
            tokio::select! {
                () = stop.cancelled() => {}
                () = run(&watched, replace_after) => {}
            }
        };
        autopilot.tasks.spawn(async move { replica.supervise("autopilot", watching).await });
        autopilot
    }

    /// Stops.
    pub async fn shutdown(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

async fn run(replica: &Replica, replace_after: Option<Duration>) {
    let mut leads_since = None;
    loop {
        if replica.consensus().leader_token().is_none() {
            leads_since = None;
        } else {
            let since: Instant = *leads_since.get_or_insert_with(Instant::now);
            let status = replica.consensus().status();
            if let Some(change) = next_change(&status, since.elapsed(), replace_after) {
                carry_out(replica, change).await;
            }
        }
        tokio::time::sleep(LOOK).await;
    }
}

async fn carry_out(replica: &Replica, change: Change) {
    let members = replica.consensus().status().members;
    let node = |id: u64| members.get(&id).cloned().unwrap_or_default();
    let (changed, action, master, other, message) = match change {
        Change::Promote(id) => {
            let name = node(id).name;
            let message = format!("master {name} has caught up, and has a vote now");
            (replica.consensus().promote(id).await, "barque:PromoteLearner", name, None, message)
        }
        Change::Replace { old, new } => {
            let (silent, name) = (node(old).name, node(new).name);
            let message =
                format!("master {name} has the vote of master {silent}, which is silent and was taken out");
            let changed = replica.consensus().replace(old, new, &node(new)).await;
            (changed, "barque:ReplaceMaster", name, Some(silent), message)
        }
    };
    match changed {
        Ok(()) => {
            let others: Vec<&str> = other.as_deref().into_iter().collect();
            let what = MasterAction { action, master: &master, others: &others, message: &message };
            replica.record(what).await;
        }
        Err(error) => tracing::warn!(?change, %error, "the votes of masters cannot be changed now"),
    }
}
