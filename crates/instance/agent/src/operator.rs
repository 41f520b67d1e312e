//! What operators may do on the machine itself, from afar. The owner of the machine decides, not who has the masters.

use serde::{Deserialize, Serialize};

/// The agent's configuration does not allow an operation.
#[derive(Debug, thiserror::Error)]
#[error(
    "operators may not {what}: set `{key} = true` under `[operators]` in the agent's configuration and restart the agent"
)]
pub(crate) struct OperationDisabled {
    key: &'static str,
    what: &'static str,
}

/// What operators may do. By default nothing that could do harm: what is pruned and collected is the agent's own.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct OperatorPolicy {
    /// Run commands as the agent's user (`barque instance run`).
    pub commands: bool,
    /// Put another program in the place of the agent (`barque instance update-agent`).
    pub updates: bool,
}

impl OperatorPolicy {
    /// Whether commands may be run.
    ///
    /// # Errors
    /// What to set, if not.
    pub(crate) fn admit_command(&self) -> Result<(), OperationDisabled> {
        admit(self.commands, "commands", "run commands on this machine")
    }

    /// Whether the agent may be replaced.
    ///
    /// # Errors
    /// What to set, if not.
    pub(crate) fn admit_update(&self) -> Result<(), OperationDisabled> {
        admit(self.updates, "updates", "update the agent of this machine")
    }
}

fn admit(is_allowed: bool, key: &'static str, what: &'static str) -> Result<(), OperationDisabled> {
    if is_allowed {
        return Ok(());
    }
    Err(OperationDisabled { key, what })
}
