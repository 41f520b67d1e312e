//! A point-in-time view of the state, so that a snapshot can be written while entries continue to be applied.

use crate::request::TokenRecord;
use crate::state::{State, StateParts};
use crate::table::{Requests, ShardedMap};
use alloc::string::String;
use alloc::sync::Arc;
use barque_model::{Task, TaskId};
use barque_store::Store;

/// A copy-on-write view of the state. The large tables (up to 100 000 values) stay shared until
/// [`Capture::to_parts`], because copying them touches every value and would block `apply`.
#[derive(Debug, Clone)]
pub struct Capture {
    tasks: ShardedMap<TaskId, Arc<Task>>,
    tokens: ShardedMap<String, TokenRecord>,
    requests: Requests,
    store: Store,
    small_tables: StateParts,
}

impl State {
    /// Captures the current state cheaply.
    #[must_use]
    pub fn capture(&self) -> Capture {
        Capture {
            tasks: self.tasks.all().clone(),
            tokens: self.tokens.all().clone(),
            requests: self.requests.clone(),
            store: self.store.clone(),
            small_tables: self.small_tables(),
        }
    }

    /// Returns the state's values without their indexes.
    #[must_use]
    pub fn to_parts(&self) -> StateParts {
        self.capture().to_parts()
    }
}

impl Capture {
    /// Returns the captured values without their indexes.
    #[must_use]
    pub fn to_parts(&self) -> StateParts {
        StateParts {
            tasks: self.tasks.values().cloned().collect(),
            tokens: self.tokens.iter().map(|(token, record)| (token.clone(), record.clone())).collect(),
            requests: self.requests.iter().map(|(id, record)| (id, record.clone())).collect(),
            rows: self.store.rows().cloned().collect(),
            ..self.small_tables.clone()
        }
    }
}
