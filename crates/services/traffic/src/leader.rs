//! The loops that run on the leader. Each is level-triggered: it compares the model with the proxies' statuses, and
//! commits the difference.

mod claims;
mod drain;
mod health;
mod nodes;
mod placement;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use barque_operations::{Caller, Consistency, OperationError};
use barque_replica::LeaderToken;
use barque_service_kit::{StoreError, Transaction, transact};
use barque_state::{Command, RequestId};
use tokio::time::Instant;

use crate::Traffic;
use crate::model::Model;
use crate::reports::Statuses;

/// The principal of the loops' proposals.
const PRINCIPAL: &str = "barque:traffic";
/// Timeout of a proposal.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest time between passes, which bounds how late a deadline is noticed.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The shortest time between passes.
const PAUSE_MIN: Duration = Duration::from_millis(5);
/// Retry backoff after a failed pass.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);
/// Maximum number of rows or tasks in one proposal.
const BATCH_MAX: usize = 500;

/// The inputs of one pass of a loop.
struct Pass {
    traffic: Traffic,
    token: LeaderToken,
    /// When this master began to lead.
    leader_since: Instant,
    model: Arc<Model>,
    statuses: Statuses,
}

impl Traffic {
    pub(crate) async fn lead(&self) -> Infallible {
        let failing_since = parking_lot::Mutex::default();
        tokio::select! {
            never = self.repeat("release drains", drain::release) => never,
            never = self.repeat("record target health", health::record) => never,
            never = self.repeat("record the claims of listeners", claims::record) => never,
            never = self.repeat("place load balancer nodes", placement::place) => never,
            never = self.repeat("record the state of nodes", |pass| nodes::record(pass, &failing_since)) => never,
        }
    }

    async fn repeat<F: Future<Output = Result<(), StoreError>>>(
        &self,
        action: &str,
        run: impl Fn(Pass) -> F,
    ) -> Infallible {
        let mut models = self.model.subscribe();
        let mut reports = self.reports.changed.subscribe();
        let replica = self.operations.replica();
        let mut term = None;
        loop {
            if let Some(token) = replica.consensus().leader_token() {
                // A new leader must first apply the decisions of its predecessor.
                if term.is_none_or(|(term, _)| term != token.term)
                    && self.operations.ready(Consistency::Linearizable).await.is_ok()
                {
                    term = Some((token.term, Instant::now()));
                }
                if let Some((_, leader_since)) = term.filter(|(term, _)| *term == token.term) {
                    let started = Instant::now();
                    let applied = *replica.applied().borrow();
                    self.compiled(applied).await;
                    let model = Arc::clone(&models.borrow_and_update());
                    let statuses = self.reports.statuses();
                    let result =
                        run(Pass { traffic: self.clone(), token, leader_since, model, statuses }).await;
                    if let Err(error) = &result {
                        tracing::warn!(%error, "failed to {action}; retrying");
                    }
                    // Resting as long as the pass took keeps a stream of reports from occupying a thread.
                    let pause = started.elapsed().clamp(PAUSE_MIN, POLL_INTERVAL);
                    tokio::time::sleep(if result.is_ok() { pause } else { RETRY_BACKOFF }).await;
                }
            }
            tokio::select! {
                _ = models.changed() => {}
                _ = reports.changed() => {}
                () = tokio::time::sleep(POLL_INTERVAL) => {}
            }
        }
    }

    pub(crate) async fn transact<T, E: From<StoreError>>(
        &self,
        mutation: impl FnMut(&mut Transaction<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        transact(&self.operations, &Caller { principal: PRINCIPAL.to_owned() }, mutation).await
    }
}

impl Pass {
    /// Proposes an idempotent command under this pass's leadership.
    async fn propose(&self, command: Command) -> Result<(), StoreError> {
        let replica = self.traffic.operations.replica();
        let request = RequestId(rand::random());
        let applied = replica.propose_under(&self.token, request, PRINCIPAL, command, PROPOSE_TIMEOUT).await;
        applied.map_err(OperationError::from)?.outcome.map_err(OperationError::from)?;
        Ok(())
    }
}
