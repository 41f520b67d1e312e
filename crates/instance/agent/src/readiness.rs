//! Whether the agent can receive assignments.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Shows whether the agent has a session with a master. Clones share the value.
#[derive(Debug, Clone, Default)]
pub struct Readiness(Arc<AtomicBool>);

impl Readiness {
    /// Returns whether a session is established. A session ends when its heartbeats are not acknowledged,
    /// which includes a master that has lost its quorum.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn set(&self, is_ready: bool) {
        self.0.store(is_ready, Ordering::Relaxed);
    }
}
