//! The state as it was at one moment, for a snapshot that is written while entries go on being applied.

use crate::request::TokenUse;
use crate::state::{State, StateParts};
use crate::table::{PieceMap, Requests};
use alloc::string::String;
use alloc::sync::Arc;
use barque_model::{Task, TaskId};

/// A state that can be taken apart later. What there may be 100 000 of it shares until then: taking the state apart touches each value,
/// and nothing is applied meanwhile.
#[derive(Debug, Clone)]
pub struct Capture {
    tasks: PieceMap<TaskId, Arc<Task>>,
    tokens: PieceMap<String, TokenUse>,
    requests: Requests,
    others: StateParts,
}

impl State {
    /// Captures the state.
    #[must_use]
    pub fn capture(&self) -> Capture {
        Capture {
            tasks: self.tasks.all().clone(),
            tokens: self.tokens.all().clone(),
            requests: self.requests.clone(),
            others: self.others(),
        }
    }

    /// Takes the state apart.
    #[must_use]
    pub fn to_parts(&self) -> StateParts {
        self.capture().to_parts()
    }
}

impl Capture {
    /// Takes the state apart.
    #[must_use]
    pub fn to_parts(&self) -> StateParts {
        StateParts {
            tasks: self.tasks.values().cloned().collect(),
            tokens: self.tokens.iter().map(|(token, used)| (token.clone(), used.clone())).collect(),
            requests: self.requests.iter().map(|(id, used)| (id, used.clone())).collect(),
            ..self.others.clone()
        }
    }
}
