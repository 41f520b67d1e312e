//! The meeting point of a task's invocations and its runtime.

use bytes::Bytes;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// An invocation as the runtime receives it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Invocation {
    pub(crate) request_id: String,
    pub(crate) function_arn: String,
    pub(crate) client_context: String,
    pub(crate) timeout: Duration,
    pub(crate) payload: Bytes,
}

/// What the runtime reports for an invocation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    Response(Bytes),
    Error(Bytes),
}

/// Returns an error in the format of Lambda's runtimes.
pub(crate) fn error_document(kind: &str, message: &str) -> Bytes {
    serde_json::json!({"errorType": kind, "errorMessage": message}).to_string().into()
}

#[derive(Debug, Default)]
struct State {
    is_reserved: bool,
    /// Whether the task accepts no further reservation.
    is_retired: bool,
    /// Whether the runtime has ever asked for an invocation.
    is_initialized: bool,
    queued: Option<Invocation>,
    /// The request ID of the delivered invocation, and the time of its delivery.
    delivered: Option<(String, Instant)>,
    outcome: Option<Outcome>,
    init_error: Option<Bytes>,
}

/// The state of one function task. An invocation is reserved, queued, delivered, answered and released.
#[derive(Debug, Default)]
pub(crate) struct Slot(watch::Sender<State>);

impl Slot {
    /// Reserves the task for one invocation. Returns false if it is busy or retired.
    pub(crate) fn reserve(&self) -> bool {
        self.0.send_if_modified(|state| !state.is_retired && !std::mem::replace(&mut state.is_reserved, true))
    }

    /// Ends the reservation. Returns whether the task is retired, so that the caller must stop it.
    pub(crate) fn release(&self) -> bool {
        self.0.send_modify(|state| {
            (state.is_reserved, state.queued, state.delivered, state.outcome) = (false, None, None, None);
        });
        self.is_retired()
    }

    /// Refuses further reservations. Returns whether the task is free, so that the caller must stop it.
    pub(crate) fn retire(&self) -> bool {
        self.0.send_modify(|state| state.is_retired = true);
        !self.0.borrow().is_reserved
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.0.borrow().is_retired
    }

    pub(crate) fn is_initialized(&self) -> bool {
        self.0.borrow().is_initialized
    }

    /// Queues the invocation for which the task is reserved.
    pub(crate) fn queue(&self, invocation: Invocation) {
        self.0.send_modify(|state| state.queued = Some(invocation));
    }

    /// Returns when the runtime received the invocation, if it has.
    pub(crate) fn delivered_at(&self) -> Option<Instant> {
        self.0.borrow().delivered.as_ref().map(|(_, at)| *at)
    }

    /// Returns the outcome of the invocation, or the error of the runtime's initialization.
    pub(crate) fn outcome(&self) -> Option<Outcome> {
        let state = self.0.borrow();
        state.outcome.clone().or_else(|| state.init_error.clone().map(Outcome::Error))
    }

    /// Waits until the runtime has received the invocation or has failed to initialize.
    pub(crate) async fn wait_for_delivery(&self) {
        let mut changes = self.0.subscribe();
        let _ = changes.wait_for(|state| state.delivered.is_some() || state.init_error.is_some()).await;
    }

    /// Waits until [`Slot::outcome`] returns a value.
    pub(crate) async fn wait_for_outcome(&self) {
        let mut changes = self.0.subscribe();
        let _ = changes.wait_for(|state| state.outcome.is_some() || state.init_error.is_some()).await;
    }

    /// Waits for the next invocation on behalf of the runtime. Returns `None` after retiring a task that has been
    /// idle for `idle_timeout`.
    pub(crate) async fn next(&self, idle_timeout: Duration) -> Option<Invocation> {
        self.0.send_modify(|state| state.is_initialized = true);
        let mut changes = self.0.subscribe();
        loop {
            let queued = changes.wait_for(|state| state.queued.is_some());
            let is_idle = tokio::time::timeout(idle_timeout, queued).await.is_err();
            let mut invocation = None;
            let mut has_retired = false;
            self.0.send_modify(|state| {
                invocation = state.queued.take();
                if let Some(invocation) = &invocation {
                    state.delivered = Some((invocation.request_id.clone(), Instant::now()));
                }
                has_retired = is_idle && !state.is_reserved;
                state.is_retired |= has_retired;
            });
            if invocation.is_some() || has_retired {
                return invocation;
            }
        }
    }

    /// Records the runtime's answer. Returns false unless `request_id` is the delivered, unanswered invocation.
    pub(crate) fn answer(&self, request_id: &str, outcome: Outcome) -> bool {
        self.0.send_if_modified(|state| {
            let is_current = state.delivered.as_ref().is_some_and(|(id, _)| id == request_id);
            let is_expected = is_current && state.outcome.is_none();
            if is_expected {
                state.outcome = Some(outcome);
            }
            is_expected
        })
    }

    /// Records that the runtime failed to initialize. Returns false if it has already asked for an invocation.
    pub(crate) fn fail_initialization(&self, error: Bytes) -> bool {
        self.0.send_if_modified(|state| {
            if !state.is_initialized {
                state.init_error = Some(error);
            }
            !state.is_initialized
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

    #[tokio::test(start_paused = true)]
    async fn serves_one_invocation_and_accepts_only_its_answer() {
        let slot = Slot::default();
        let response = Outcome::Response("1".into());
        assert_eq!([slot.reserve(), slot.reserve()], [true, false]);
        slot.queue(Invocation { request_id: "a".into(), ..Invocation::default() });
        assert!(!slot.answer("a", response.clone()), "the invocation has not been delivered");
        assert_eq!(slot.next(IDLE_TIMEOUT).await.unwrap().request_id, "a");
        assert_eq!(["b", "a", "a"].map(|id| slot.answer(id, response.clone())), [false, true, false]);
        assert_eq!(slot.outcome(), Some(response.clone()));
        assert!(!slot.release() && slot.reserve());
        assert!(!slot.answer("a", response) && slot.outcome().is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn retires_only_while_free() {
        let slot = Slot::default();
        assert!(slot.reserve());
        assert!(tokio::time::timeout(IDLE_TIMEOUT * 3, slot.next(IDLE_TIMEOUT)).await.is_err());
        assert!(!slot.release());
        assert!(slot.next(IDLE_TIMEOUT).await.is_none() && !slot.reserve());

        let outdated = Slot::default();
        assert!(outdated.reserve() && !outdated.retire() && outdated.release());
    }
}
