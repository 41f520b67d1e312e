//! What a control loop provides to the driver, and what it gets from it.

use crate::error::ProviderError;
use barque_model::Timestamp;
use barque_replica::{LeaderToken, ProposeError, Replica};
use barque_state::{Applied, Command, Event, RequestId, State};
use std::fmt::Display;
use std::time::Duration;

/// Timeout of one proposal attempt. It is longer than an election.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Retry backoff after the first failure. It doubles with each further one.
const BACKOFF_MS_MIN: u64 = 200;
const BACKOFF_MS_MAX: u64 = 10_000;

/// When a key needs another pass even if no change affects it, or why its pass failed.
pub type PassResult = Result<Option<Timestamp>, ProviderError>;

/// A control loop, which [`drive`](crate::drive) runs on the leader.
///
/// A pass must be safe to repeat at any time, and to cancel at any `await`.
pub trait Reconciler: Send + Sync + 'static {
    /// What one pass works on. Alarms show it, so it names the resource.
    type Key: Clone + Ord + Display + Send + Sync;

    /// What a key keeps between passes. It is dropped when a pass panics or asks for no further one, and at an election.
    type Memory: Default + Send;

    /// Maximum number of passes in progress. A key has at most one.
    const CONCURRENCY_MAX: usize = 32;

    /// Minimum time between two passes of a key, in which changes accumulate.
    const PAUSE_MS: u64 = 0;

    /// Returns the loop's name, which is unique on a master.
    fn name(&self) -> &'static str;

    /// Returns every key that may need a pass. It blocks the state machine, so it should decode no row.
    fn all(&self, state: &State) -> Vec<Self::Key>;

    /// Returns the keys that `events` may affect. `state` includes all of them.
    fn affected(&self, state: &State, events: &[&Event]) -> Vec<Self::Key>;

    /// Returns whether an event is worth waking the driver. It runs on the apply thread, so it must be fast.
    fn concerns(&self, state: &State, event: &Event) -> bool {
        !self.affected(state, &[event]).is_empty()
    }

    /// Waits until something outside the replicated state affects some keys. It must be cancel safe.
    fn woken(&self) -> impl Future<Output = Vec<Self::Key>> + Send {
        std::future::pending()
    }

    /// Moves one resource towards its desired state. It must succeed for a resource that no longer exists.
    fn reconcile(
        &self,
        leader: &Leader,
        key: &Self::Key,
        memory: &mut Self::Memory,
    ) -> impl Future<Output = PassResult> + Send;

    /// Returns when to repeat a pass after `failures` consecutive failures, unless a change affects the key earlier.
    /// After repeated failures, such a change waits for up to a second.
    fn retry_at(&self, now: Timestamp, failures: u32) -> Timestamp {
        now.plus_ms(backoff_ms(failures, rand::random()))
    }
}

/// Returns a backoff that is half fixed, and half jitter from `entropy`.
fn backoff_ms(failures: u32, entropy: u64) -> u64 {
    let doubled = BACKOFF_MS_MIN.saturating_mul(1 << failures.saturating_sub(1).min(16));
    let longest = doubled.min(BACKOFF_MS_MAX);
    longest / 2 + entropy % (longest / 2)
}

/// The leadership under which a pass runs. The local state includes everything that earlier leaders have committed.
#[derive(Debug, Clone)]
pub struct Leader {
    /// This master's replica.
    pub replica: Replica,
    /// Since when this master is known to have been the leader. Before that, agents may have had none to report to.
    pub since: Timestamp,
    /// Number of consecutive failed passes of the key.
    pub failures: u32,
    pub(crate) token: LeaderToken,
}

impl Leader {
    /// Returns the installation's time.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        self.replica.now()
    }

    /// Proposes a decision, which enters the log only under this leadership.
    ///
    /// # Errors
    ///
    /// Returns [`ProposeError::NoLeader`] if the leadership has ended, and never [`ProposeError::OutcomeUnknown`].
    pub async fn propose(&self, principal: &str, command: Command) -> Result<Applied, ProposeError> {
        let request = RequestId(rand::random());
        loop {
            match self
                .replica
                .propose_under(&self.token, request, principal, command.clone(), PROPOSE_TIMEOUT)
                .await
            {
                // The command may be in the log, and the next pass would not account for it. Retrying with the same
                // request ID applies it once and returns its outcome.
                Err(ProposeError::OutcomeUnknown) => {
                    tracing::debug!("the outcome of a command is unknown; retrying")
                }
                result => return result,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_grows_to_limit_with_jitter() {
        let shortest: Vec<u64> = (1..=8).map(|failures| backoff_ms(failures, 0)).collect();
        assert_eq!(shortest, [100, 200, 400, 800, 1600, 3200, 5000, 5000]);
        assert_eq!(backoff_ms(1, 99), 199);
        assert_eq!(backoff_ms(u32::MAX, u64::MAX) / BACKOFF_MS_MAX, 0);
    }
}
